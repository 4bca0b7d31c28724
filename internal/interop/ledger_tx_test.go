//go:build interop

package interop

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestLedgerTx has two processes turn each input into two outputs while connections, the broker,
// handlers and the processes fail. With ConsumeTx each output must appear exactly once. The control, with
// Consume and Send, shows that these faults cause duplicates and that the ledger finds them.
// After its first send, each handler asks the test whether to succeed, fail, give up or panic, so every fault meets work in progress.
func TestLedgerTx(t *testing.T) {
	program := buildProgram(t, "splitter")
	splitter := func(flags ...string) splitterCommand {
		return func(args ...string) *exec.Cmd {
			return exec.Command(program, slices.Concat(flags, []string{"-attempts", strconv.Itoa(ledgerAttempts)}, args)...)
		}
	}
	for _, b := range javaBrokers() {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			t.Run("ConsumeTx", func(t *testing.T) { runTxLedger(t, b, splitter()).auditExactlyOnce(t) })
			t.Run("control", func(t *testing.T) { runTxLedger(t, b, splitter("-plain")).auditDuplicates(t) })
		})
	}
}

const txLedgerGroups = 200

// A splitterCommand returns the command for a process, given the URL and the queues.
type splitterCommand func(args ...string) *exec.Cmd

// A txLedger is one run of TestLedgerTx. Each handler waits for the test's answer after its first send,
// so the faults are spread over the inputs and meet work in progress, however fast the machine is.
type txLedger struct {
	t       *testing.T
	broker  broker
	server  *server
	command splitterCommand

	inputs, first, second, dead node

	splitters [2]*splitterProcess
	book      txBook
	begun     int // inputs that have reached a handler
}

// A txFault breaks something. Its victim is the index of a splitter that is at work.
type txFault struct {
	name   string
	strike func(victim int)
}

func runTxLedger(t *testing.T, b broker, command splitterCommand) txBook {
	r := &txLedger{t: t, broker: b, server: b.own(t), command: command, book: make(txBook, testsize.Pick(1500, 20_000))}
	r.sendInputs()
	for i := range r.splitters {
		r.start(i)
	}
	faults, random := r.faults(), rand.New(rand.NewPCG(1, 2))
	for i, fault := range faults {
		victim := r.workUpTo((i + 1) * len(r.book) / (len(faults) + 1))
		time.Sleep(time.Duration(random.IntN(10_000)) * time.Microsecond) // to meet each step of a transaction
		t.Logf("%s after %d inputs", fault.name, r.begun)
		fault.strike(victim)
	}
	r.finish()
	r.book.logTotals(t)
	return r.book
}

func (r *txLedger) sendInputs() {
	c := r.broker.dial(r.t, r.server.hostPort)
	r.inputs, r.first, r.second, r.dead = c.queue(r.t, ledgerQueue), c.queue(r.t, "first"), c.queue(r.t, "second"), c.queue(r.t, "dead")
	inputs := make([]*amqpjms.Message, len(r.book))
	for n := range inputs {
		inputs[n] = amqpjms.NewText(serial(n).text())
		inputs[n].GroupID = amqpjms.Some(strconv.Itoa(n / ledgerBurst % txLedgerGroups))
	}
	producer := c.service(r.t)
	defer producer.close(r.t)
	_, err := producer.SendAll(r.t.Context(), r.inputs.producer(), inputs)
	require.NoError(r.t, err)
}

func (r *txLedger) faults() (faults []txFault) {
	cuts := slices.Repeat([]txFault{{"cut", func(victim int) { r.splitters[victim].proxy.cut() }}}, testsize.Pick(2, 6))
	kill, crash := txFault{"SIGKILL", r.replace}, txFault{"broker crash", r.crashBroker}
	for _, other := range []txFault{{"silence", r.silence}, kill, crash, kill, crash}[:testsize.Pick(3, 5)] {
		faults = append(append(faults, cuts...), other)
	}
	return faults
}

// silence lets the victim work on a silent connection until it opens another.
func (r *txLedger) silence(victim int) {
	s := r.splitters[victim]
	before, start := s.connections.Load(), time.Now()
	for s.proxy.silence(); s.connections.Load() == before; {
		require.Less(r.t, time.Since(start), ledgerStall, "time to give up a silent connection")
		select {
		case n := <-s.calls:
			r.answer(s, n)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func (r *txLedger) replace(victim int) {
	require.NoError(r.t, r.splitters[victim].kill())
	r.start(victim)
}

func (r *txLedger) crashBroker(int) {
	r.server.restart(r.t)
	for _, s := range r.splitters { // or else the first to reconnect could do all that is left
		require.Eventually(r.t, func() bool { return !s.proxy.idle() }, ledgerStall, 10*time.Millisecond, "reconnect")
	}
}

// workUpTo answers handlers until so many inputs have reached one, and returns the splitter of the last.
func (r *txLedger) workUpTo(inputs int) (last int) {
	for ok := true; r.begun < inputs; {
		last, ok = r.answerNext(ledgerStall)
		require.True(r.t, ok, "no handler was called for %v, after %d inputs", ledgerStall, r.begun)
	}
	return last
}

// answerNext answers the next handler of either splitter, if one asks in time.
func (r *txLedger) answerNext(limit time.Duration) (splitter int, ok bool) {
	var n serial
	select {
	case n = <-r.splitters[0].calls:
	case n = <-r.splitters[1].calls:
		splitter = 1
	case <-time.After(limit):
		return 0, false
	}
	r.answer(r.splitters[splitter], n)
	return splitter, true
}

func (r *txLedger) answer(s *splitterProcess, n serial) {
	if r.book[n].calls == 0 {
		r.begun++
	}
	_, err := fmt.Fprintln(s.verdicts, r.book.called(n))
	require.NoError(r.t, err)
}

// finish waits until no input is missing or nothing moves, stops the splitters, and reads every queue to
// its end. It reads without a Client and after the last fault, so reading adds no duplicates.
func (r *txLedger) finish() {
	c := r.broker.connect(r.t, r.server.hostPort)
	tallies := []tally{
		r.tally(c, r.first, func(e *txEntry) { e.first++ }),
		r.tally(c, r.second, func(e *txEntry) { e.second++ }),
		r.tally(c, r.dead, func(e *txEntry) { e.dead++ }),
	}
	for moved := time.Now(); slices.ContainsFunc(r.book, txEntry.missing) && time.Since(moved) < ledgerStall; {
		r.answerNext(2 * time.Millisecond)
		for _, y := range tallies {
			for m := y.Prefetched(); m != nil; m = y.Prefetched() {
				y.count(m)
				moved = time.Now()
			}
		}
	}
	for _, s := range r.splitters {
		assert.NoError(r.t, s.cmd.Process.Signal(syscall.SIGTERM))
		for start := time.Now(); (s.running() || !s.proxy.idle()) && time.Since(start) < ledgerStall; {
			r.answerNext(10 * time.Millisecond)
		}
		require.False(r.t, s.running(), "a splitter runs after SIGTERM")
		assert.NoError(r.t, s.err)
	}
	for _, y := range append(tallies, r.tally(c, r.inputs, func(e *txEntry) { e.left++ })) {
		c.send(r.t, c.producer(y.queue), &amqp.Message{Value: "end"})
		for {
			m, err := y.Receive(patiently(r.t), nil)
			require.NoError(r.t, err, "reading %v to its end", y.queue.destination)
			if m.Value == "end" {
				break
			}
			y.count(m)
		}
	}
}

// A tally counts the messages of a queue in the book.
type tally struct {
	*receiver
	queue node
	count func(*amqp.Message)
}

func (r *txLedger) tally(c *client, queue node, add func(*txEntry)) tally {
	in, err := c.again(r.t).tryOpen(r.t, queue, amqp.ReceiverOptions{Credit: 500})
	require.NoError(r.t, err)
	return tally{in, queue, func(m *amqp.Message) {
		n, err := serialOf(in.as.View(m, time.Now()))
		require.NoError(r.t, err)
		add(&r.book[n])
		require.NoError(r.t, in.AcceptMessage(context.Background(), m))
	}}
}

// A splitterProcess is a running splitter, behind a proxy of its own.
type splitterProcess struct {
	*peer
	cmd         *exec.Cmd
	proxy       *faultProxy
	connections atomic.Int32 // so far
	calls       chan serial  // it asks about one at a time
	verdicts    io.Writer
}

func (r *txLedger) start(index int) {
	s := &splitterProcess{calls: make(chan serial, 1)}
	s.proxy = startFaultProxy(r.t, r.server.hostPort, func() proxyTaps {
		s.connections.Add(1)
		return proxyTaps{}
	})
	s.cmd = r.command(r.broker.urlAt("amqp", s.proxy.hostPort),
		r.inputs.destination.Name, r.first.destination.Name, r.second.destination.Name, r.dead.destination.Name)
	s.cmd.Stdout = scanWriter(scanSerials(func(n serial) { s.calls <- n }))
	s.verdicts = must(s.cmd.StdinPipe())
	s.peer = startPeer(r.t, fmt.Sprint("splitter ", index), s.cmd)
	s.waitFor(r.t, "READY", ledgerStall)
	r.splitters[index] = s
}

func (s *splitterProcess) running() bool {
	select {
	case <-s.exited:
		return false
	default:
		return true
	}
}

type scanWriter func([]byte)

func (scan scanWriter) Write(b []byte) (int, error) {
	scan(b)
	return len(b), nil
}
