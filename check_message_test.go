package amqpjms

import (
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/testsize"
	"github.com/stretchr/testify/require"
)

// For a message that Prepare or Complete has accepted, CheckMessage says what Check says of go-amqp's bytes.
func TestCheckMessageTakesEveryStampedMessage(t *testing.T) {
	values, places := encodableValues(t), placesOfAnyValue()
	values = append(values, "\xff", amqp.Symbol("é"), []any{1, uint(2)}, time.Time{}, time.Unix(math.MaxInt64/2, 0), struct{}{})
	for _, v := range values {
		pointer := reflect.New(reflect.TypeOf(v))
		pointer.Elem().Set(reflect.ValueOf(v))
		values = append(values, pointer.Interface())
	}
	places["to"] = func(m *amqp.Message, v any) { m.Properties.To, _ = v.(*string) }
	places["content-type"] = func(m *amqp.Message, v any) { m.Properties.ContentType, _ = v.(*string) }
	places["creation-time"] = func(m *amqp.Message, v any) { m.Properties.CreationTime, _ = v.(*time.Time) }
	places["expiry"] = func(m *amqp.Message, v any) { m.Properties.AbsoluteExpiryTime, _ = v.(*time.Time) }
	names, peers := slices.Sorted(maps.Keys(places)), []Peer{{}, Artemis(), ActiveMQ(), BrokerJ(), RabbitMQ(), ServiceBus()}

	for name, stamp := range map[string]func(Producer, *amqp.Message, time.Time) (Stamp, error){"Prepare": Producer.Prepare, "Complete": Producer.Complete} {
		t.Run(name, func(t *testing.T) {
			seeds, accepted := testsize.Pick(5000, 300_000), 0
			for seed := range seeds {
				random := rand.New(rand.NewPCG(uint64(seed), 0))
				m := &amqp.Message{Value: "text", Properties: &amqp.MessageProperties{}}
				for range 1 + random.IntN(3) {
					places[names[random.IntN(len(names))]](m, values[random.IntN(len(values))])
				}
				p := Producer{Peer: peers[random.IntN(len(peers))], DeliveryDelay: time.Duration(random.IntN(2)) * time.Hour}
				_, err := stamp(p, m, sentAt())
				if err != nil {
					continue
				}
				accepted++
				problems, err := CheckMessage(m, p.Peer)
				require.NoError(t, err, "seed %d", seed)
				require.ElementsMatch(t, Check(must(m.MarshalBinary()), p.Peer), problems, "seed %d", seed)
			}
			require.Greater(t, accepted, seeds/10)
		})
	}
}

// These brokers read x-opt-delivery-time whichever form a Producer writes for them.
func TestCheckReportsTimestampAsDeliveryTimeForEachForm(t *testing.T) {
	m := &amqp.Message{Value: "text", Annotations: amqp.Annotations{AnnotationDeliveryTime: sentAt()}}
	for _, p := range []Peer{Artemis(), ActiveMQ()} {
		for _, p.Delay = range []DelayForm{DelayAbsolute, DelayRelative, DelayProperty} {
			t.Run(p.Product+" with "+p.Delay.String(), func(t *testing.T) {
				want := Problem{"annotation " + AnnotationDeliveryTime, p.Product, "got timestamp, want long: the message is delivered at once"}
				require.Contains(t, must(CheckMessage(m, p)), want)
			})
		}
	}
}
