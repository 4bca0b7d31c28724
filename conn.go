package amqpjms

import (
	"net"

	"github.com/amqpjms/amqpjms/internal/chars"
)

// A CharRewriter lets go-amqp receive messages with Java chars, which otherwise end its link: it
// turns each char into a uint with its code point. The type is lost, so do not use it in programs
// that forward or store messages. The zero value is ready to use, for any number of connections.
//
// go-amqp still ends a link on symbolic section descriptors, arrays of arrays, lists or described
// values, and some map keys, and panics on maps with described lists as keys.
//
// go-amqp also ends a link on a map of over 32,768 entries or a list of over 65,536, from version 1.7.0. It panics on a map
// whose key is a described map, array or binary too. [Check] reports all of these.
//
// go-amqp's limit of 65,536 elements applies to an array too.
type CharRewriter struct {
	// Decimals also turns decimal32, decimal64 and decimal128 into uint, ulong and uuid, with
	// meaningless values. Set it before Wrap.
	Decimals bool

	counts chars.Counts
}

// Wrap returns a connection for amqp.NewConn that rewrites the data read from c. With TLS, wrap the
// TLS connection. It uses up to 2 KB for each of at most 128 incomplete deliveries, buffers no
// messages, and does not allocate per frame.
func (r *CharRewriter) Wrap(c net.Conn) net.Conn {
	return chars.Rewrite(c, &r.counts, r.Decimals)
}

// Counts returns the number of values changed, with an array as one, and of deliveries and
// connections that it stopped rewriting: malformed deliveries or ones nested more than 100 deep,
// deliveries that were resumed or exceeded the limit of 128, and connections with malformed frames.
// It can be called at any time.
func (r *CharRewriter) Counts() (values, malformed, unfollowed, unframed uint64) {
	return r.counts.Values.Load(), r.counts.Malformed.Load(), r.counts.Unfollowed.Load(), r.counts.Unframed.Load()
}
