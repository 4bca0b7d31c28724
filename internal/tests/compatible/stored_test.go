package compatible

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"encoding/xml"
	"os"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The files of 4e56a4a in storedDir hold the result of newStored as that release encoded it: whole in
// JSON and XML, and its field Plain in gob, which refuses an Opt. Never write them again.
type storedSettings struct {
	Producer amqpjms.Producer
	Stamp    amqpjms.Stamp
	Key      amqpjms.GroupKey
	Value    amqpjms.Value
	Plain    struct {
		Consumer amqpjms.Consumer
		Modes    []amqpjms.DeliveryMode                           `xml:"-"`
		ByMode   map[amqpjms.DeliveryMode]amqpjms.DestinationKind `xml:"-"`
		ByKind   map[amqpjms.DestinationKind]amqpjms.DeliveryMode `xml:"-"`
		Quoted   amqpjms.DeliveryMode                             `json:",string" xml:",attr"`

		// These embedded the package's types, and have had the edit under "Embedded types" in docs/connecting.md#embedded-types.
		Route struct {
			Destination
			Weight int
		}
		Broker struct {
			Peer
			URL string
		}
		Count struct {
			DeliveryMode
			N int
		}
	}
	Sender struct {
		amqpjms.Producer
		Retries int
	}
}

type (
	Destination  amqpjms.Destination
	Peer         amqpjms.Peer
	DeliveryMode amqpjms.DeliveryMode
)

func newStored(t *testing.T) (s storedSettings) {
	to := amqpjms.Destination{Kind: amqpjms.Topic, Name: "news", Address: "<news>"}
	peer := amqpjms.Peer{Product: "ActiveMQ Artemis", Delay: amqpjms.DelayRelative, QueuePrefix: "q/", Topics: true, CorrelationIDs: amqpjms.IDFormBare}
	id, err := amqpjms.ParseID("ID:AMQP_BINARY:ABCD")
	require.NoError(t, err)
	s.Producer = amqpjms.Producer{Peer: peer, Destination: to, Mode: amqpjms.NonPersistent, TimeToLive: time.Minute}
	s.Stamp = amqpjms.Stamp{Header: amqpjms.Header{Mode: amqpjms.Persistent}, Destination: to, MessageID: id, Timestamp: 1}
	s.Sender.Mode, s.Sender.Retries = amqpjms.Persistent, 5
	p := &s.Plain
	p.Consumer = amqpjms.Consumer{Peer: peer, Destination: to, NodeDefault: amqpjms.Persistent, Selector: "a < 1"}
	p.Modes = []amqpjms.DeliveryMode{amqpjms.NonPersistent, amqpjms.Persistent}
	p.ByMode = map[amqpjms.DeliveryMode]amqpjms.DestinationKind{amqpjms.Persistent: amqpjms.Queue, 200: 201}
	p.ByKind = map[amqpjms.DestinationKind]amqpjms.DeliveryMode{amqpjms.TemporaryTopic: amqpjms.NonPersistent, 201: 200}
	p.Quoted = amqpjms.Persistent
	p.Route.Destination, p.Route.Weight = Destination(to), 3
	p.Broker.Peer, p.Broker.URL = Peer(peer), "amqp://broker"
	p.Count.DeliveryMode, p.Count.N = DeliveryMode(amqpjms.Persistent), 4
	return s
}

func TestStoredByEarlierRelease(t *testing.T) {
	file := func(format string) []byte {
		b, err := os.ReadFile(storedDir + "4e56a4a." + format)
		require.NoError(t, err)
		return b
	}
	want := newStored(t)
	var fromJSON, fromGob, fromXML storedSettings

	require.NoError(t, json.Unmarshal(file("json"), &fromJSON))
	assert.Equal(t, want, fromJSON)
	written, err := json.Marshal(want)
	require.NoError(t, err)
	assert.Equal(t, string(file("json")), string(written))

	require.NoError(t, gob.NewDecoder(bytes.NewReader(file("gob"))).Decode(&fromGob.Plain))
	assert.Equal(t, want.Plain, fromGob.Plain)

	want.Plain.Modes, want.Plain.ByMode, want.Plain.ByKind = nil, nil, nil
	require.NoError(t, xml.Unmarshal(file("xml"), &fromXML))
	assert.Equal(t, want, fromXML)
}

func TestEmbeddingLosesNoFieldSilently(t *testing.T) {
	var route struct {
		amqpjms.Destination
		Weight int
	}
	assert.ErrorContains(t, json.Unmarshal([]byte(`{"Name":"a","Weight":3}`), &route), `unknown field "Weight"`)
	assert.ErrorContains(t, xml.Unmarshal([]byte(`<r><Name>a</Name><Weight>3</Weight></r>`), &route), `"Weight": unknown`)
}

// Gob stores the name of a type that an interface holds, so this file needs the step in docs/upgrading/2027-01-06.md.
func TestReceiverInAnInterface(t *testing.T) {
	gob.RegisterName("github.com/amqpjms/amqpjms.Receiver", amqpjms.Consumer{})
	data, err := os.ReadFile(storedDir + "99da3d5-receiver.gob")
	require.NoError(t, err)
	var stored struct {
		Held any
		Own  int
	}
	require.NoError(t, gob.NewDecoder(bytes.NewReader(data)).Decode(&stored))
	assert.Equal(t, amqpjms.Consumer{
		Peer:        amqpjms.Peer{Product: "ActiveMQ Artemis", QueuePrefix: "q/"},
		Destination: amqpjms.Destination{Kind: amqpjms.Topic, Name: "news"},
		NodeDefault: amqpjms.Persistent,
	}, stored.Held)
	assert.Equal(t, 7, stored.Own)
}
