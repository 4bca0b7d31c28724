//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestLedger sends and consumes persistent messages with Clients while connections, brokers, handlers
// and consumers fail, and accounts for every message.
func TestLedger(t *testing.T) {
	forbidLeftGoroutines(t)
	run := func(name string, b broker, queueType string) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startLedger(t, cluster{broker: b, servers: []*server{b.own(t)}}, queueType, testsize.Pick(4000, 100_000), testsize.Pick(100, 1000))
			defer r.with(func() { r.audit(t) })
			others := []ledgerFault{r.silence, r.killConsumer, r.restartBroker, r.replaceConsumer, r.restartBroker}
			var faults []ledgerFault
			for _, other := range others[:testsize.Pick(4, 5)] {
				for range testsize.Pick(1, 4) {
					faults = append(faults, r.cut)
				}
				faults = append(faults, other)
			}
			r.sendThrough(faults)
			r.finish()
		})
	}
	for _, b := range installed() {
		run(b.name, b, "classic")
	}
	run("quorum", installedRabbitMQ(), "quorum")
}

const (
	ledgerSenders = 50 // goroutines
	ledgerBurst   = 4  // consecutive messages are in one group, so that a consumer holds several of it
	ledgerStall   = time.Minute
)

// A ledgerRun is TestLedger on one queue.
type ledgerRun struct {
	*book
	t           *testing.T
	cluster     cluster
	server      *server // the first, where Clients begin
	queue, dead node
	declared    time.Time
	log         *slog.Logger

	producer ledgerClient
	consumer *ledgerConsumer
	replicas []*ledgerConsumer // at other servers
	senders  sync.WaitGroup
	sends    atomic.Int64 // that have returned
}

func startLedger(t *testing.T, c cluster, queueType string, messages, groups int) *ledgerRun {
	r := &ledgerRun{t: t, cluster: c, server: c.servers[0]}
	r.book = newBook(messages, func(n serial) int { return int(n) / ledgerBurst % groups })
	s := &site{client: c.dial(t, r.server.hostPort), name: "ledger"}
	if queueType == "quorum" {
		r.queue, r.dead = s.typed(t, "work", queueType), s.typed(t, "dead", queueType)
	} else {
		r.queue, r.dead = s.queue(t, "work"), s.queue(t, "dead")
	}
	r.declared = time.Now()
	log := newPeerLog()
	r.log = slog.New(slog.NewTextHandler(log, nil))
	t.Cleanup(func() {
		if r.senders.Wait(); t.Failed() {
			t.Logf("log of the Clients:\n%s", log.tail())
		}
	})
	r.producer = r.dial("producer", func() proxyTaps {
		return proxyTaps{toBroker: scanSerials(func(n serial) { r.with(func() { r.entries[n].transfers++ }) })}
	})
	r.startConsumer()
	return r
}

// A ledgerClient is a Client behind proxies of its own.
type ledgerClient struct {
	*amqpjms.Client
	proxy ledgerProxies
}

// ledgerProxies holds a proxy for the address of each server.
type ledgerProxies map[string]*faultProxy

func (ps ledgerProxies) dial(ctx context.Context, network, address string) (net.Conn, error) {
	p, ok := ps[address]
	if !ok {
		return nil, fmt.Errorf("%s is not a server of this test", address)
	}
	return new(net.Dialer).DialContext(ctx, network, p.hostPort)
}

func (ps ledgerProxies) cut() {
	for _, p := range ps {
		p.cut()
	}
}

func (ps ledgerProxies) silence() {
	for _, p := range ps {
		p.silence()
	}
}

func (ps ledgerProxies) idle() bool {
	for _, p := range ps {
		if !p.idle() {
			return false
		}
	}
	return true
}

func (r *ledgerRun) dial(name string, tap func() proxyTaps) ledgerClient {
	c := ledgerClient{proxy: ledgerProxies{}}
	for _, s := range r.cluster.servers {
		c.proxy[s.hostPort] = startFaultProxy(r.t, s.hostPort, tap)
	}
	options := r.cluster.options()
	options.DialContext, options.Conn.IdleTimeout, options.Logger = c.proxy.dial, 5*time.Second, r.log.With("client", name)
	var err error
	for range 3 { // on a busy machine, a broker can miss so short a timeout
		if c.Client, err = amqpjms.Dial(patiently(r.t), r.cluster.url(0), &options); err == nil {
			break
		}
	}
	require.NoError(r.t, err)
	r.t.Cleanup(c.abort)
	return c
}

// abort ends the Client without a word to the broker.
func (c ledgerClient) abort() {
	c.proxy.silence()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	c.Close(ctx)
	c.proxy.cut()
}

func (r *ledgerRun) close(c ledgerClient) {
	require.NoError(r.t, c.Close(patiently(r.t)))
	r.await("a closed Client to disconnect", c.proxy.idle)
}

// await waits for a condition, which it checks with the book's lock, as long as messages make progress.
func (r *ledgerRun) await(what string, condition func() bool) {
	r.t.Helper()
	for progress, since := 0, time.Now(); time.Since(since) < ledgerStall; time.Sleep(2 * time.Millisecond) {
		var done bool
		r.with(func() {
			if done = condition(); r.progress != progress {
				progress, since = r.progress, time.Now()
			}
		})
		if done {
			return
		}
	}
	r.t.Fatalf("no progress for %v while waiting for %s", ledgerStall, what)
}

// sendThrough sends all messages in batches. Every other batch meets a fault, and the next one shows
// that both Clients have recovered.
func (r *ledgerRun) sendThrough(faults []ledgerFault) {
	batches := 2*len(faults) + 1
	for i := range batches {
		from, to := serial(i*len(r.entries)/batches), serial((i+1)*len(r.entries)/batches)
		sentUpTo := func(n serial) { r.await("Send", func() bool { return r.sends.Load() >= int64(n) }) }
		traffic := func() {
			r.startSending(from, to)
			sentUpTo((from + to) / 2)
		}
		if i%2 == 1 {
			faults[i/2](traffic)
		} else {
			traffic()
			r.await("the consumer to catch up", func() bool { return r.newest >= from })
		}
		sentUpTo(to)
	}
}

// startSending sends a batch in the background. One goroutine sends all messages of a group.
func (r *ledgerRun) startSending(from, to serial) {
	for sender := range ledgerSenders {
		r.senders.Go(func() {
			for n := from; n < to; n++ {
				if r.groupOf(n)%ledgerSenders == sender {
					r.send(n)
				}
			}
		})
	}
}

func (r *ledgerRun) send(n serial) {
	defer r.sends.Add(1)
	ctx := r.t.Context()
	if n%47 == 0 { // cancelled before, during or after the transfer
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, [...]time.Duration{0, 20, 100, 500, 5000}[n%5]*time.Microsecond)
		defer cancel()
	}
	m := amqpjms.NewText(n.text())
	m.GroupID = amqpjms.Some(strconv.Itoa(r.groupOf(n)))
	_, err := r.producer.Send(ctx, amqpjms.Producer{Destination: r.queue.destination}, m)
	r.with(func() {
		r.sent(n, err)
		if errors.Is(err, amqpjms.ErrNotSent) {
			r.forbid(ctx.Err() == nil, "Send gave up before its context ended: "+err.Error(), n)
		}
	})
}

// finish reads the dead letters without a Client, waits until no message is missing, and closes.
func (r *ledgerRun) finish() {
	r.close(r.producer)
	consumers := append([]*ledgerConsumer{r.consumer}, r.replicas...)
	var readers []*receiver
	for _, c := range consumers {
		dead, err := r.cluster.connect(r.t, c.Status().Address).tryOpen(r.t, r.dead, amqp.ReceiverOptions{Credit: 500})
		require.NoError(r.t, err)
		readers = append(readers, dead)
	}
	r.await("the missing messages", func() bool {
		for _, dead := range readers {
			for m := dead.Prefetched(); m != nil; m = dead.Prefetched() {
				letter := dead.received(r.t, m)
				n, err := serialOf(letter.view)
				require.NoError(r.t, err)
				r.died(n)
				dead.accept(r.t, letter)
			}
		}
		return r.count(bookEntry.missing) == 0
	})
	for _, c := range consumers {
		r.close(c.ledgerClient)
	}
}

// A ledgerFault breaks something. It calls traffic, which starts a batch and returns halfway through.
type ledgerFault func(traffic func())

func (r *ledgerRun) cut(traffic func()) {
	traffic()
	r.producer.proxy.cut()
	r.consumer.proxy.cut()
}

func (r *ledgerRun) silence(traffic func()) {
	r.producer.proxy.silence()
	r.consumer.proxy.silence()
	traffic()
}

func (r *ledgerRun) restartBroker(traffic func()) {
	time.Sleep(quorumQueueSaved - time.Since(r.declared))
	traffic()
	r.server.restart(r.t)
}

// failOver kills the first broker, and waits until both Clients have moved to another. It
// starts the broker again only if no other has its messages.
func (r *ledgerRun) failOver(traffic func()) {
	time.Sleep(quorumQueueSaved - time.Since(r.declared))
	traffic()
	r.server.kill(r.t)
	for _, c := range []ledgerClient{r.producer, r.consumer.ledgerClient} {
		awaitMove(r.t, c.Client, r.server)
	}
	if r.cluster.separateStores {
		r.server.restart(r.t)
	}
	if r.cluster.keepsGroups { // the first server needs a consumer of its own again
		r.replicas = append(r.replicas, r.consumer)
		r.startConsumer()
	}
}

// killConsumer ends the consumer as a crash would: handlers stop halfway and nothing more is settled.
func (r *ledgerRun) killConsumer(traffic func()) {
	r.consumer.dying.Store(true)
	traffic()
	r.await("a handler to start", r.consumer.interrupted.Load)
	r.consumer.abort()
	r.startConsumer()
}

// replaceConsumer closes the consumer and starts another, as a deployment does.
func (r *ledgerRun) replaceConsumer(traffic func()) {
	traffic()
	r.close(r.consumer.ledgerClient)
	r.startConsumer()
}

// A ledgerConsumer stands for one process of a service.
type ledgerConsumer struct {
	ledgerClient
	book               *book
	dying, interrupted atomic.Bool
	busy               sync.Map // has a key for each group that is in a handler

	// The book's lock guards these fields.
	connections int            // so far
	inboxes     map[int]*inbox // of the last link of each connection
	inbox       *inbox         // of the last link
}

func (r *ledgerRun) startConsumer() {
	c := &ledgerConsumer{book: r.book, inboxes: map[int]*inbox{}}
	var consuming sync.WaitGroup
	r.t.Cleanup(consuming.Wait)
	c.ledgerClient = r.dial("consumer", c.tap)
	consuming.Go(func() {
		err := c.Consume(context.Background(), amqpjms.Consumer{Destination: r.queue.destination}, &amqpjms.ConsumeOptions{
			Handlers: 16, Attempts: ledgerAttempts, DeadLetter: r.dead.destination, Attached: c.attached,
			Backoff: func(int) time.Duration { return 10 * time.Millisecond },
		}, c.handle)
		if !c.dying.Load() {
			assert.NoError(r.t, err, "Consume")
		}
	})
	r.consumer = c
}

func (c *ledgerConsumer) tap() proxyTaps {
	var connection int
	c.book.with(func() {
		c.connections++
		connection = c.connections
	})
	return proxyTaps{toClient: scanSerials(func(n serial) {
		c.book.with(func() { c.book.arrived(c.inboxes[connection], n) })
	})}
}

// attached runs before the link has credit, so the new inbox misses no delivery.
func (c *ledgerConsumer) attached() {
	c.book.with(func() {
		c.inbox = newInbox()
		c.inboxes[c.connections] = c.inbox
	})
}

func (c *ledgerConsumer) handle(ctx context.Context, v amqpjms.View) error {
	if c.dying.Load() {
		c.interrupted.Store(true)
		<-ctx.Done()
		return ctx.Err()
	}
	n, err := serialOf(v)
	if err != nil {
		return err // and the message will be missing
	}
	b := c.book
	_, overlaps := c.busy.LoadOrStore(b.groupOf(n), nil)
	defer c.busy.Delete(b.groupOf(n))
	time.Sleep(time.Duration(n%3) * time.Millisecond)
	b.with(func() {
		b.forbid(overlaps, "handled at the same time as another message of its group", n)
		err = b.called(c.inbox, n)
	})
	if err == errLedgerPanic {
		panic(err)
	}
	return err
}

// forbidLeftGoroutines fails a test that leaves a new goroutine in this module or go-amqp. Only its own
// subtests may run in parallel with it.
func forbidLeftGoroutines(t *testing.T) {
	stacks := func() map[string]string {
		byID, all := map[string]string{}, make([]byte, 8<<20)
		for stack := range strings.SplitSeq(string(all[:runtime.Stack(all, true)]), "\n\n") {
			if strings.Contains(stack, "/amqpjms") || strings.Contains(stack, "/go-amqp") {
				byID[strings.Fields(stack)[1]] = stack
			}
		}
		return byID
	}
	before := stacks()
	t.Cleanup(func() {
		for start := time.Now(); ; time.Sleep(50 * time.Millisecond) {
			var left []string
			for id, stack := range stacks() {
				if before[id] == "" {
					left = append(left, stack)
				}
			}
			if len(left) == 0 {
				return
			}
			if time.Since(start) > patience {
				t.Fatalf("goroutines are left:\n%s", strings.Join(left, "\n\n"))
			}
		}
	})
}
