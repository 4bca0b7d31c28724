package amqpjms

import (
	"errors"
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

// limits reports values that make a go-amqp receiver close its link. The message stays unsettled and is redelivered, so
// it closes every new link too, and blocks the messages behind it.
func (c *checker) limits() {
	for s, err := range c.m.Sections() {
		if err != nil {
			return // already reported
		}
		in := s.place()
		if s.Bytes[1] != 0x53 && s.Bytes[1] != 0x80 {
			// qpid-jms-receive: header-descriptor-symbol-sym32
			c.undecodable(in, "symbolic section descriptor"+harmsLink)
		}
		if s.Kind > SectionHeader {
			r := wire.NewReader(s.Value)
			c.scan(&r, in, 0)
		}
	}
	c.askGoAMQP()
}

// undecodable records why go-amqp cannot decode the message.
func (c *checker) undecodable(in, what string) {
	c.add(in, whoGoAMQP, what)
	c.undecoded = true
}

// place returns Problem.In for the section.
func (s *Section) place() string {
	if s.Kind >= SectionData && s.Kind <= SectionAMQPValue {
		return "body"
	}
	return s.Kind.String()
}

// askGoAMQP decodes the sections with go-amqp, to find failures that scan misses. It passes only well-formed values of
// limited depth, because other values can exhaust go-amqp's stack or memory.
func (c *checker) askGoAMQP() {
	var in, what string
	safe, scratch := true, new(amqp.Message)
	for s := range c.m.Sections() {
		if s.Kind == SectionHeader || s.Kind == SectionProperties || s.Kind == SectionData { // checked in full
			continue
		}
		valid := !c.invalid[s.place()] && c.wellFormed(&s)
		switch {
		case !valid:
			safe = false
		case !c.undecoded:
			if failure := goAMQPFailure(scratch, s.Bytes); failure != "" {
				in, what = s.place(), failure
			}
		}
	}
	// go-amqp refuses some arrays only when few bytes follow them, so confirm the failure on the whole message.
	if what != "" && (!safe || len(c.invalid) > 0 || goAMQPFailure(scratch, c.m.msg) != "") {
		c.undecodable(in, what)
	}
}

// wellFormed reports whether the whole section is readable, and adds a problem if not.
func (c *checker) wellFormed(s *Section) bool {
	r := wire.NewReader(s.Value)
	r.Walk()
	switch {
	case r.Err() == nil:
		return true
	case errors.As(r.Err().Err, new(wire.ZeroWidthError)):
		c.undecodable(s.place(), r.Err().Err.Error()+harmsLink)
	case r.Err().Err == wire.ErrTooDeep:
		c.add(s.place(), whoGoAMQP, "nested more than "+strconv.Itoa(wire.MaxDepth)+" deep, and not checked: such a value can overflow the stack")
	default:
		c.add(s.place(), whoAMQP, r.Err().Err.Error())
	}
	return false
}

// goAMQPFailure describes how go-amqp fails to decode sections, or returns "".
func goAMQPFailure(scratch *amqp.Message, sections []byte) string {
	*scratch = amqp.Message{}
	switch err := unmarshalRecovering(scratch, sections); err {
	case nil:
		return ""
	case errGoAMQPPanics:
		return "cannot be decoded" + harmsProgram
	default:
		return "cannot be decoded (" + quote(err.Error()) + ")" + harmsLink
	}
}

var errGoAMQPPanics = errors.New("its decoder panics")

// unmarshalRecovering decodes sections into m, and returns errGoAMQPPanics instead of panicking.
func unmarshalRecovering(m *amqp.Message, sections []byte) (err error) {
	defer func() {
		if recover() != nil {
			err = errGoAMQPPanics
		}
	}()
	return m.UnmarshalBinary(sections)
}

// scan reports values that go-amqp is known to fail on.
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

// mapKey reports a key that a Go map cannot hold. go-amqp returns an error for most such keys, but panics on described
// keys and annotation keys.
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
