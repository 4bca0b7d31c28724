//go:build interop

package interop

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Classic counts each graceful shutdown of a durable subscriber as a delivery. In a transacted session, which is
// Spring Boot's default, OpenWire rejects a message that has been redelivered more than 6 times.
func TestTakeoverRollsBackAfterRestarts(t *testing.T) {
	t.Parallel()
	classic := activeMQ()
	at := classic.shared(t)
	url := "openwire://" + at.openWire
	a := startApp(t, url)
	for _, c := range []struct {
		name, options string
		stops         int
		javaGets      []string
	}{
		{"6 stops keep the backlog", "", 6, []string{"old 1", "old 2", "between"}},
		{"after 7 stops Java rejects it", "", 7, []string{"between"}},
		{"the manual's option keeps it", "?jms.redeliveryPolicy.preDispatchCheck=false", 7, []string{"old 1", "old 2", "between"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := newTakeover(t, a, route{classic, at.hostPort, url + c.options}, javaSubscriber{id: "billing*", name: "sales", transacted: true})
			for stops := range c.stops {
				for _, v := range o.failAndStop(t) {
					require.EqualValues(t, stops+1, v.DeliveryCount())
					require.Equal(t, stops > 0, v.Redelivered())
				}
			}
			o.rollBack(t, c.javaGets...)
		})
	}
}

// failAndStop runs a Go service that fails once on both messages of the backlog, and shuts down gracefully.
// It returns those messages.
func (o takeover) failAndStop(t *testing.T) [2]amqpjms.View {
	t.Helper()
	s, from := o.withSameSettings(t)
	defer s.close(t)
	options := amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return time.Hour }}
	in := s.start(t, from, options, func(context.Context, amqpjms.View) error { return errors.New("the database is down") })
	defer in.stop()
	return [2]amqpjms.View{in.next(t), in.next(t)}
}
