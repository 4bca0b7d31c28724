package amqpjms

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestErrorsNameTheCallThatWorks(t *testing.T) {
	data, text := Body{Data: [][]byte{{'1'}}}, Body{ContentType: "application/json", Data: [][]byte{{'1'}}}
	delay := func(p Peer) error {
		return errorOnly(Producer{Peer: p, DeliveryDelay: time.Second}.Stamp(sentAt(), NewID()))
	}
	for name, row := range map[string]struct {
		refused, advised error
		want             string
	}{
		"Text of bytes":        {errorOnly(data.Text()), errorOnly(data.Payload()), "Payload reads both"},
		"Bytes of text":        {errorOnly(text.Bytes()), errorOnly(text.Payload()), "Payload reads both"},
		"Int of an int":        {errorOnly(ValueOf("p", 1).Int()), errorOnly(ValueOf("p", 1).Long()), "use Long"},
		"Short of a uint32":    {errorOnly(ValueOf("p", uint32(1)).Short()), errorOnly(ValueOf("p", uint32(1)).Long()), "use Long"},
		"Float of a float64":   {errorOnly(ValueOf("p", 1.5).Float()), errorOnly(ValueOf("p", 1.5).Double()), "use Double"},
		"delay without a Peer": {delay(Peer{}), delay(Artemis()), "such as Artemis()"},
		"delay without a form": {delay(Peer{}), delay(Peer{Delay: DelayAbsolute}), "set its Delay"},
	} {
		t.Run(name, func(t *testing.T) {
			require.ErrorContains(t, row.refused, row.want)
			require.NoError(t, row.advised)
		})
	}
}

func TestDestinationSetRespellsString(t *testing.T) {
	for _, want := range []Destination{Queue.Named("orders"), Topic.Named("a b"), TemporaryQueue.Named("a"), TemporaryTopic.Named("a"), Queue.Named("a\tb"), {}} {
		t.Run(want.String(), func(t *testing.T) {
			var got Destination
			err := got.Set(want.String())
			require.ErrorContains(t, err, ": write ")
			_, advised, _ := strings.Cut(err.Error(), ": write ")
			require.NoError(t, got.Set(must(strconv.Unquote(advised))))
			require.Equal(t, want, got)
		})
	}
}
