package parity

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// A world is one run of a scenario. Its methods fail the test on any error.
type world struct {
	t      *testing.T
	ctx    context.Context
	broker Broker
	name   string // no other run has it

	client       *amqpjms.Client
	queue, topic amqpjms.Destination
	noted        []string
}

// note adds a part to the result.
func (w *world) note(format string, args ...any) {
	w.noted = append(w.noted, fmt.Sprintf(format, args...))
}

func (w *world) notes() string { return strings.Join(w.noted, "; ") }

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("after %q: %v", w.notes(), err)
	}
}

// dial returns a Client that closes with the test.
func (w *world) dial(clientID string) *amqpjms.Client {
	w.t.Helper()
	o := w.broker.Options()
	o.ClientID = clientID
	return w.dialWith(o)
}

func (w *world) dialWith(o *amqpjms.ClientOptions) *amqpjms.Client {
	w.t.Helper()
	o.Logger = slog.New(slog.DiscardHandler)
	c, err := amqpjms.Dial(w.ctx, w.broker.URL, o)
	w.must(err)
	w.t.Cleanup(func() { _ = c.Close(context.Background()) }) // it fails only with its context
	return c
}

// dialPlain returns a connection of go-amqp, for what a Client never does.
func (w *world) dialPlain() *amqp.Conn {
	w.t.Helper()
	u, err := url.Parse(w.broker.URL)
	w.must(err)
	socket, err := w.broker.Options().DialContext(w.ctx, "tcp", u.Host)
	w.must(err)
	password, _ := u.User.Password()
	conn, err := amqp.NewConn(w.ctx, socket, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(u.User.Username(), password)})
	w.must(err)
	w.t.Cleanup(func() { _ = conn.Close() }) // it may have been cut
	return conn
}

// message returns a text message that also has its text and the run's name as properties.
func (w *world) message(text string) *amqpjms.Message {
	m := amqpjms.NewText(text)
	m.Properties = []amqpjms.Entry{{Name: "text", Value: text}, {Name: "run", Value: w.name}}
	return m
}

func (w *world) send(to amqpjms.Destination, texts ...string) {
	w.t.Helper()
	for _, text := range texts {
		w.sendWith(amqpjms.Producer{Destination: to}, w.message(text))
	}
}

func (w *world) sendWith(p amqpjms.Producer, m *amqpjms.Message) amqpjms.Stamp {
	w.t.Helper()
	stamp, err := w.client.Send(w.ctx, p, m)
	w.must(err)
	return stamp
}

// from returns the plain consumer of a destination.
func from(d amqpjms.Destination) amqpjms.Consumer { return amqpjms.Consumer{Destination: d} }

// deadLetters returns the consumer of this run's messages in DLQ, which all runs share.
func (w *world) deadLetters() amqpjms.Consumer {
	return amqpjms.Consumer{Destination: amqpjms.Queue.Named("DLQ"), Selector: "run = '" + w.name + "'"}
}

// take waits for n messages, and accepts them.
func (w *world) take(c *amqpjms.Client, from amqpjms.Consumer, n int) views {
	w.t.Helper()
	return w.collect(c, from, amqpjms.ConsumeOptions{Limit: n})
}

// rest accepts messages until the broker says that it has no more.
func (w *world) rest(c *amqpjms.Client, from amqpjms.Consumer) views {
	w.t.Helper()
	return w.collect(c, from, amqpjms.ConsumeOptions{UntilEmpty: true})
}

func (w *world) collect(c *amqpjms.Client, from amqpjms.Consumer, o amqpjms.ConsumeOptions) (got views) {
	w.t.Helper()
	w.must(c.Consume(w.ctx, from, &o, func(_ context.Context, v amqpjms.View) error {
		got = append(got, v)
		return nil
	}))
	return got
}

// A listener is a consumer that runs beside its scenario.
type listener struct {
	w        *world
	arrivals chan amqpjms.View
	stop     func()
}

// listen returns a listener that is attached, and accepts all messages.
func (w *world) listen(c *amqpjms.Client, from amqpjms.Consumer) listener {
	w.t.Helper()
	arrivals := make(chan amqpjms.View, 100)
	return listener{w, arrivals, w.serve(c, from, func(_ context.Context, v amqpjms.View) error {
		arrivals <- v
		return nil
	})}
}

// next waits for n messages.
func (l listener) next(n int) (got views) {
	l.w.t.Helper()
	for range n {
		got = append(got, await(l.w, l.arrivals))
	}
	return got
}

// serve consumes until stop is called or the test ends. It returns once the consumer is attached.
func (w *world) serve(c *amqpjms.Client, from amqpjms.Consumer, handle func(context.Context, amqpjms.View) error) (stop func()) {
	w.t.Helper()
	return w.serveWith(c, from, amqpjms.ConsumeOptions{}, handle)
}

func (w *world) serveWith(c *amqpjms.Client, from amqpjms.Consumer, o amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) (stop func()) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.ctx)
	started := make(chan error, 2)
	o.Attached = sync.OnceFunc(func() { started <- nil })
	var running sync.WaitGroup
	running.Go(func() { started <- c.Consume(ctx, from, &o, handle) })
	stop = func() {
		cancel()
		running.Wait()
	}
	w.t.Cleanup(stop)
	w.must(await(w, started))
	return stop
}

func await[T any](w *world, c <-chan T) (v T) {
	w.t.Helper()
	select {
	case v = <-c:
	case <-w.ctx.Done():
		w.must(w.ctx.Err())
	}
	return v
}

// views print as their texts. A message that was delivered before has its JMSXDeliveryCount, as in "a/2".
type views []amqpjms.View

func (vs views) String() string {
	if len(vs) == 0 {
		return "none"
	}
	var words []string
	for _, v := range vs {
		word := textOf(v)
		if v.Redelivered() {
			word += fmt.Sprint("/", v.DeliveryCount())
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func textOf(v amqpjms.View) string {
	text, _ := v.Text() // another body shows as a wrong result
	return text.Or("")
}
