//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestLedger sends and consumes persistent messages with Clients while connections, brokers, handlers
// and consumers fail, and accounts for every message.
// It fails unless all of this holds:
//   - A message whose Send returned nil is handled or dead-lettered, and is dead-lettered only if the Client gave up on it.
//   - A message that was reported as not sent never left the Client, and no message left it twice.
//   - The messages of a group are handled one at a time, in the order in which they arrived on their link. Classic and
//     Broker-J sometimes deliver a message ahead of an earlier, unfinished one, which the test only counts.
//   - No connection or goroutine is left after Close.
func TestLedger(t *testing.T) {
	t.Run("single", func(t *testing.T) { testLedger(t, startLedger) })
	t.Run("batches", func(t *testing.T) { testLedger(t, startBatchLedger) })
}

func testLedger(t *testing.T, start func(t *testing.T, c cluster, queueType string, messages, groups int) *ledgerRun) {
	forbidLeftGoroutines(t)
	run := func(name string, b broker, queueType string) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := start(t, cluster{broker: b, servers: []*server{b.own(t)}}, queueType, testsize.Pick(4000, 100_000), testsize.Pick(100, 1000))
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
	ledgerSenders  = 50 // goroutines
	ledgerOutboxes = 4  // goroutines, with SendAll
	ledgerBurst    = 4  // consecutive messages are in one group, so that a consumer holds several of it
	ledgerStall    = time.Minute
)

// ledgerQueue is the queue whose consumers are cut. Its prefix avoids a race in Artemis; see README.md.
const ledgerQueue = "ledger.work"

// A ledgerRun is TestLedger on one queue.
type ledgerRun struct {
	*book
	t           *testing.T
	cluster     cluster
	server      *server // the first, where Clients begin
	queue, dead node
	declared    time.Time
	log         *slog.Logger
	batches     bool // use SendAll and ConsumeBatches

	producer  ledgerClient
	consumer  *ledgerConsumer
	replicas  []*ledgerConsumer // at other servers
	senders   sync.WaitGroup
	sends     atomic.Int64 // messages that have a result
	sendCalls atomic.Int64
}

func startLedger(t *testing.T, c cluster, queueType string, messages, groups int) *ledgerRun {
	r := newLedgerRun(t, c, queueType, messages, groups)
	r.startConsumer()
	return r
}

func startBatchLedger(t *testing.T, c cluster, queueType string, messages, groups int) *ledgerRun {
	r := newLedgerRun(t, c, queueType, messages, groups)
	r.batches = true
	r.startConsumer()
	return r
}

// newLedgerRun declares the queues and connects the producer.
func newLedgerRun(t *testing.T, c cluster, queueType string, messages, groups int) *ledgerRun {
	r := &ledgerRun{t: t, cluster: c, server: c.servers[0]}
	r.book = newBook(messages, func(n serial) int { return int(n) / ledgerBurst % groups })
	s := &site{client: c.dial(t, r.server.hostPort), name: "ledger"}
	if queueType == "quorum" {
		r.queue, r.dead = s.typed(t, "work", queueType), s.typed(t, "dead", queueType)
	} else {
		r.queue, r.dead = s.queue(t, ledgerQueue), s.queue(t, "dead")
	}
	r.declared = time.Now()
	log := newPeerLog()
	r.log = slog.New(slog.NewTextHandler(log, nil))
	t.Cleanup(func() {
		r.senders.Wait()
		if t.Failed() {
			t.Logf("log of the Clients:\n%s", log.tail())
		}
	})
	r.producer = r.dial("producer", func() proxyTaps {
		return proxyTaps{toBroker: scanSerials(func(n serial) { r.with(func() { r.transferred(n) }) })}
	})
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
		c.Client, err = amqpjms.Dial(patiently(r.t), r.cluster.url(0), &options)
		if err == nil {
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
			done = condition()
			if r.progress != progress {
				progress, since = r.progress, time.Now()
			}
		})
		if done {
			return
		}
	}
	r.t.Fatalf("no progress for %v while waiting for %s", ledgerStall, what)
}

// sendThrough sends all messages in rounds. Every other round meets a fault, and the next one shows
// that both Clients have recovered.
func (r *ledgerRun) sendThrough(faults []ledgerFault) {
	rounds := 2*len(faults) + 1
	for i := range rounds {
		from, to := serial(i*len(r.entries)/rounds), serial((i+1)*len(r.entries)/rounds)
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

// startSending sends a round in the background. One goroutine sends all messages of a group.
func (r *ledgerRun) startSending(from, to serial) {
	senders, send := ledgerSenders, r.sendEach
	if r.batches {
		senders, send = ledgerOutboxes, r.sendInBatches
	}
	shares := make([][]serial, senders)
	for n := from; n < to; n++ {
		sender := r.groupOf(n) % senders
		shares[sender] = append(shares[sender], n)
	}
	for _, share := range shares {
		r.senders.Go(func() { send(share) })
	}
}

func (r *ledgerRun) sendEach(ns []serial) {
	for _, n := range ns {
		ctx, cancel := r.sendContext(47)
		stamp, err := r.producer.Send(ctx, r.queue.producer(), r.message(n))
		r.with(func() { r.sent(n, stamp, err) })
		r.forbidGivingUp(ctx, n, err)
		cancel()
		r.sends.Add(1)
	}
}

func (r *ledgerRun) sendInBatches(ns []serial) {
	for batch := range slices.Chunk(ns, testsize.Pick(15, 150)) {
		var ms []*amqpjms.Message
		for _, n := range batch {
			ms = append(ms, r.message(n))
		}
		ctx, cancel := r.sendContext(7)
		results, err := r.producer.SendAll(ctx, r.queue.producer(), ms)
		r.with(func() { r.sentAll(batch, results, err) })
		r.forbidGivingUp(ctx, batch[0], err)
		cancel()
		r.sends.Add(int64(len(batch)))
	}
}

// sendContext returns the context of a call. One in so many ends before, during or after the transfer.
func (r *ledgerRun) sendContext(oneIn int64) (context.Context, func()) {
	call := r.sendCalls.Add(1)
	if call%oneIn != 0 {
		return r.t.Context(), func() {}
	}
	return context.WithTimeout(r.t.Context(), [...]time.Duration{0, 20, 100, 500, 5000}[call%5]*time.Microsecond)
}

func (r *ledgerRun) message(n serial) *amqpjms.Message { return n.inGroup(strconv.Itoa(r.groupOf(n))) }

func (r *ledgerRun) forbidGivingUp(ctx context.Context, n serial, err error) {
	if errors.Is(err, amqpjms.ErrNotSent) {
		r.with(func() { r.forbid(ctx.Err() == nil, "a send gave up before its context ended: "+err.Error(), n) })
	}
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
		r.closeConsumer(c)
	}
}

// A ledgerFault breaks something. It calls traffic, which starts a round and returns halfway through.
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
// The kill is simulated within the test's process, and the connection ends without another byte.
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
	r.closeConsumer(r.consumer)
	r.startConsumer()
}

// A ledgerConsumer stands for one process of a service.
type ledgerConsumer struct {
	ledgerClient
	book               *book
	dying, interrupted atomic.Bool
	closing            atomic.Bool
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
		ctx, o := context.Background(), &amqpjms.ConsumeOptions{
			Handlers: 16, Attempts: ledgerAttempts, DeadLetter: r.dead.destination, Attached: c.attached,
			Backoff: func(int) time.Duration { return 10 * time.Millisecond },
		}
		var err error
		if r.batches {
			o.Handlers, o.Batch, o.BatchWait = 8, 25, 20*time.Millisecond
			err = c.ConsumeBatches(ctx, r.queue.consumer(), o, c.handle)
		} else {
			err = c.Consume(ctx, r.queue.consumer(), o, func(ctx context.Context, v amqpjms.View) error { return c.handle(ctx, []amqpjms.View{v}) })
		}
		if !c.dying.Load() {
			assert.NoError(r.t, err, "Consume")
		}
	})
	r.consumer = c
}

func (r *ledgerRun) closeConsumer(c *ledgerConsumer) {
	c.closing.Store(true)
	r.close(c.ledgerClient)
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
		connection := c.connections
		c.inbox = newInbox()
		c.inbox.ending = func() bool { return c.closing.Load() || !c.Connected() || c.connections != connection }
		c.inboxes[connection] = c.inbox
	})
}

func (c *ledgerConsumer) handle(ctx context.Context, views []amqpjms.View) error {
	if c.dying.Load() {
		c.interrupted.Store(true)
		<-ctx.Done()
		return ctx.Err()
	}
	batch, err := serialsOf(views)
	if err != nil {
		return err // and the messages will be missing
	}
	b, overlaps := c.book, map[int]bool{} // by group
	for _, n := range batch {
		group := b.groupOf(n)
		if _, seen := overlaps[group]; !seen {
			_, overlaps[group] = c.busy.LoadOrStore(group, nil)
			defer c.busy.Delete(group)
		}
	}
	time.Sleep(time.Duration(batch[0]%3) * time.Millisecond)
	b.with(func() {
		for i, n := range batch {
			b.forbid(overlaps[b.groupOf(n)], "its group was in two handlers at once", n)
			b.entries[n].received, _ = views[i].MessageID() // the audit finds a missing one
		}
		err = b.called(c.inbox, batch...)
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
