package golden

import "cmp"

// A Route leads from an AMQP sender through a broker to a Java consumer. Each is a key of testdata/java-consumers.
type Route string

// The routes of the census.
const (
	ArtemisCore     Route = "artemis.core"
	ArtemisOpenWire Route = "artemis.openwire"
	ArtemisQpid     Route = "artemis.qpid"
	ClassicJMS      Route = "classic.jms"    // to OpenWire, with the jms transformer
	ClassicNative   Route = "classic.native" // to OpenWire, with the native transformer
)

// Routes returns all routes.
func Routes() []Route {
	return []Route{ArtemisCore, ArtemisOpenWire, ArtemisQpid, ClassicJMS, ClassicNative}
}

// An Outcome is what happened to a message on a route.
type Outcome string

// The outcomes of the census.
const (
	Arrives        Outcome = "arrives"
	AsBytes        Outcome = "arrives as bytes"   // although the body is not binary; ClassicNative always does that, and has Arrives
	Unreadable     Outcome = "arrives unreadable" // reading the body or listing the properties throws
	Rejected       Outcome = "rejected"           // the sender is told, and keeps its link
	NeverArrives   Outcome = "never arrives"      // on Artemis, whether or not the consumer is closed
	ClosesSender   Outcome = "closes sender"      // its link, session or connection
	ClosesConsumer Outcome = "closes consumer"    // or its connection
)

// CensusKeys returns the keys of testdata/java-consumers: the bytes sent, and the outcome on each route.
func CensusKeys() []Key {
	ks := kind(Wire, "wire")
	for _, r := range Routes() {
		ks = append(ks, Key{Name: string(r), Kind: Text})
	}
	return ks
}

// Outcome returns what happened to the case's message on a route.
func (c Case) Outcome(r Route) Outcome { return cmp.Or(Outcome(c.Text(string(r))), Arrives) }
