package transport

import "github.com/amqpjms/amqpjms/internal/wire"

const (
	attachOffered          = 11
	sourceDistributionMode = 6
)

// An Offer is what the peer's attach says about a source, and go-amqp does not pass on.
type Offer struct {
	Capabilities     []string
	DistributionMode string // "move", "copy", or "" if it is not stated
}

// offer reads an attach. A malformed field counts as absent, and is left to go-amqp.
func (f *frame) offer() (o Offer) {
	if f.has(attachOffered) {
		r := wire.NewReader(f.fields[attachOffered])
		o.Capabilities = r.Symbols()
	}
	if f.has(attachSource) {
		r := wire.NewReader(f.fields[attachSource])
		r.Descriptor()
		if _, n := r.List(); n > sourceDistributionMode {
			r.SkipN(sourceDistributionMode)
			o.DistributionMode = string(r.Text())
		}
	}
	return o
}

// Offer returns what the peer has said about the link's source.
func (l *Link) Offer() Offer {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.offer
}
