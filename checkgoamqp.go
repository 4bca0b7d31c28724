package amqpjms

import (
	"strconv"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/goamqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// What happens when go-amqp cannot decode a message.
const (
	harmsLink    = ": ends the link"
	harmsProgram = ": panics, which ends the program"
)

// limits reports what ends the link of a go-amqp receiver. As the message stays unsettled, it also
// ends every new link, and hides the messages after it.
func (c *checker) limits() {
	for s, err := range c.m.Sections() {
		if err != nil {
			return // already reported
		}
		in := s.Kind.String()
		if s.Kind >= SectionData && s.Kind <= SectionAMQPValue {
			in = "body"
		}
		if s.Bytes[1] != 0x53 && s.Bytes[1] != 0x80 {
			// qpid-jms-receive: header-descriptor-symbol-sym32
			c.undecodable(in, "symbolic section descriptor"+harmsLink)
		}
		if s.Kind > SectionHeader {
			r := wire.NewReader(s.Value)
			c.scan(&r, in, 0)
			c.decodable(s, in)
		}
	}
}

// undecodable adds a reason why go-amqp cannot decode the message.
func (c *checker) undecodable(in, what string) {
	c.add(in, whoGoAMQP, what)
	c.undecoded = true
}

// decodable asks go-amqp itself about a section, unless that is already known to be invalid. go-amqp
// gets only well-formed values of limited depth, because others can exhaust its stack or memory.
func (c *checker) decodable(s Section, in string) {
	if c.invalid[in] || s.Kind == SectionProperties || s.Kind == SectionData { // these two are checked in full
		return
	}
	r := wire.NewReader(s.Value)
	start := r
	r.Walk()
	switch err := r.Err(); {
	case err != nil && start.TooDeep(0):
		c.add(in, whoGoAMQP, "nested more than "+strconv.Itoa(wire.MaxDepth)+" deep, and not checked: such a value can overflow the stack")
	case err != nil:
		c.add(in, whoAMQP, err.Err.Error())
	case !c.undecoded:
		defer func() {
			if recover() != nil {
				c.undecodable(in, "cannot be decoded"+harmsProgram)
			}
		}()
		if err := new(amqp.Message).UnmarshalBinary(s.Bytes); err != nil {
			c.undecodable(in, "cannot be decoded ("+quote(err.Error())+")"+harmsLink)
		}
	}
}

// scan names the values that go-amqp is known not to decode.
func (c *checker) scan(r *wire.Reader, in string, depth int) {
	ends := func(what string) { c.undecodable(in, what+harmsLink) }
	if depth > wire.MaxDepth {
		r.Skip()
		return
	}
	switch t := r.Next(); t {
	case wire.Char, wire.Decimal32, wire.Decimal64, wire.Decimal128:
		// qpid-jms-receive: body-value-char, body-value-decimal64, property-decimal32, property-decimal128
		ends(t.String())
		if t == wire.Char || t == wire.Decimal128 {
			// service-bus: receive-jms-body-map-char, receive-sdk-python-property-decimal
			c.defect(in, productServiceBus, t.String()+": the Go and Python SDKs get no message")
		}
		r.Skip()
	case wire.List:
		outer, n := r.List()
		for i := 0; i < n && r.Err() == nil; i++ {
			c.scan(r, in, depth+1)
		}
		r.Leave(outer)
	case wire.Map:
		outer, n := r.Map()
		for i := 0; i < n && r.Err() == nil; i++ {
			c.mapKey(*r, in, depth)
			c.scan(r, in, depth+1)
			c.scan(r, in, depth+1)
		}
		r.Leave(outer)
	case wire.Array:
		inside := *r
		_, constructor, _ := inside.Array()
		if len(constructor) > 0 {
			element := wire.NewReader(constructor)
			switch e := element.Next(); e {
			case wire.Char, wire.Decimal32, wire.Decimal64, wire.Decimal128, wire.Array, wire.List, wire.Described:
				ends("array of " + e.String())
			}
		}
		r.Skip()
	case wire.Described:
		r.Descriptor()
		c.scan(r, in, depth+1)
	default:
		r.Skip()
	}
}

// mapKey reports a key that cannot be a key of a Go map. go-amqp returns an error for most, but
// panics for described ones and those of annotations.
func (c *checker) mapKey(r wire.Reader, in string, depth int) {
	t := r.Next()
	var descriptor uint64 // of the value itself
	key, panics := t.String(), depth == 0 && in != SectionApplicationProperties.String() && in != "body"
	if t == wire.Described {
		for t == wire.Described && r.Err() == nil {
			descriptor, _ = r.Descriptor()
			t = r.Next()
		}
		key, panics = "described "+t.String(), true
	}
	composite := goamqp.IsComposite(descriptor) // decoded from a list, into a pointer
	switch {
	case composite && t == wire.List:
	case !composite && t != wire.List && t != wire.Map && t != wire.Array && t != wire.Binary:
	case panics && !composite:
		c.undecodable(in, "map key of type "+key+harmsProgram)
	default:
		c.undecodable(in, "map key of type "+key+harmsLink)
	}
}
