package clienttest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// A fullCase is a consumer with a backlog, whose dead-letter queue is full for a time.
type fullCase struct {
	product         string
	options         amqpjms.ConsumeOptions // with a Batch, the consumer calls ConsumeBatches
	preSettled      bool
	backlog, groups int
	poison          func(i int) bool
	handle, listen  time.Duration    // how long a good message takes, and Settled; without listen, Settled is nil
	full            time.Duration    // until then is called; 0 means ten minutes
	passed          int              // at least so many good messages are handled by that time
	then            func(*fullScene) // afterwards the queue has room
	drainsWithin    time.Duration    // once there is room; 0 means 11 s, for the longest default backoff
	overruns        int              // stops that outlast Grace
}

func firstFew(n int) func(int) bool { return func(i int) bool { return i < n } }
func oneIn(n int) func(int) bool    { return func(i int) bool { return i%n == 1 } }

// In each case, every message is handled or dead-lettered once, groups stay in order, and no more callbacks run at once
// than Handlers allows. Busy never shows a copy's wait for its turn. If a handler outlasts Grace, a letter is still released.
func TestFullDeadLetterQueue(t *testing.T) {
	type options = amqpjms.ConsumeOptions
	const ms = time.Millisecond
	cut, restart := (*fullScene).cut, (*fullScene).restart
	restartBehind := func(s *fullScene) { // returned messages make a stop wait for the handlers, and then catch up
		s.restart()
		s.pass(200 * time.Second)
		s.cut()
		s.pass(303 * time.Second)
		s.restart()
	}
	afterRoom := func(then func(*fullScene)) func(*fullScene) {
		return func(s *fullScene) { s.makeRoom(); s.until(s.hasLetter); s.pass(time.Second); then(s) }
	}
	movesAll := func(s *fullScene) { // one letter may be in its backoff, and wait for a second call
		s.makeRoom()
		require.Less(s.t, s.until(func() bool { return len(s.letters()) == len(s.poisonTexts) }), 2*s.handle)
	}
	oneMoves := func(s *fullScene) { // the next copy blocks a handler once more
		s.broker.Grant("dead", 1)
		s.until(s.hasLetter)
		s.pass(20 * time.Second)
		require.Greater(s.t, s.Status().Consumers[0].Busy, 15*time.Second)
		s.pass(160 * time.Second)
		require.Len(s.t, s.letters(), 1)
		require.Greater(s.t, s.Status().Consumers[0].Handled, int64(25+140))
	}
	briefly := func(s *fullScene) { // the queue has room for one message at a time, and another sender wants it too
		go func() {
			for !s.hasLetter() {
				_ = s.sendText("dead", "other")
			}
		}()
		require.Less(s.t, s.until(func() bool { s.broker.Grant("dead", 1); return s.hasLetter() }), 15*time.Second)
	}
	withRigs(t, map[string]fullCase{
		"two poison messages":    {backlog: 400, poison: firstFew(2), full: 61 * time.Second, passed: 398},
		"1% poison":              {backlog: 12_000, poison: oneIn(100), handle: 5 * ms, full: time.Hour, passed: 10_000, drainsWithin: 13 * time.Second},
		"a Backoff of 0":         {options: options{Backoff: func(int) time.Duration { return 0 }}, backlog: 4, poison: firstFew(2), passed: 2},
		"credit for one":         {backlog: 1, poison: firstFew(1), then: briefly},
		"room for one letter":    {backlog: 1000, poison: firstFew(3), handle: time.Second, full: 2 * time.Minute, passed: 25, then: oneMoves, drainsWithin: time.Hour},
		"busy handlers":          {options: options{Handlers: 3}, backlog: 600, poison: oneIn(50), handle: 701 * ms, listen: 53 * ms, passed: 588},
		"slow handlers":          {backlog: 8, poison: firstFew(4), handle: 2 * time.Minute, full: 5 * time.Minute, passed: 1, drainsWithin: 8 * time.Minute},
		"all groups are stuck":   {backlog: 600, groups: 2, poison: firstFew(2)},
		"some groups are free":   {backlog: 200, groups: 5, poison: firstFew(2), listen: ms, passed: 120},
		"a job with a Limit":     {options: options{Limit: 30}, backlog: 30, poison: oneIn(10), passed: 27},
		"a job until empty":      {options: options{UntilEmpty: true}, backlog: 30, poison: oneIn(10), listen: ms, passed: 27},
		"batches":                {options: options{Batch: 10}, backlog: 500, groups: 50, poison: oneIn(97), listen: ms, passed: 400, then: cut},
		"batches with 1% poison": {options: options{Batch: 100}, backlog: 2000, poison: oneIn(100), full: 11 * time.Minute, passed: 1980},
		"a batch's rest does not wait for Backoff": {options: options{Batch: 100, Backoff: func(int) time.Duration { return 5 * time.Minute }},
			backlog: 100, poison: oneIn(40), full: 100 * time.Second, passed: 97, drainsWithin: 5 * time.Minute},
		"letters go before a slow handler's next call": {backlog: 20, poison: firstFew(10), handle: 2 * time.Minute, listen: ms, then: movesAll, drainsWithin: time.Hour},

		"a dropped connection":          {backlog: 30, poison: oneIn(10), passed: 27, then: cut},
		"a stop":                        {backlog: 400, poison: oneIn(10), full: 21 * time.Minute, passed: 360, then: restart},
		"Classic's stops":               {product: "ActiveMQ", backlog: 600, groups: 5, poison: firstFew(5), then: restartBehind},
		"Classic's stops, slow handler": {product: "ActiveMQ", backlog: 100, groups: 5, poison: firstFew(2), handle: 29 * time.Second, passed: 15, then: restartBehind, drainsWithin: time.Hour},
		"a stop with room and Settled":  {backlog: 20, poison: firstFew(20), listen: 3 * time.Second, full: 11 * time.Minute, then: afterRoom(restart), drainsWithin: time.Minute},
		"a pre-settled stop with room":  {preSettled: true, backlog: 20, poison: oneIn(4), passed: 15, then: func(s *fullScene) { time.AfterFunc(5*time.Second, s.makeRoom); s.restart() }},

		// The letter's call of Settled waits for a slow handler, but its acceptance must not.
		"a drop after the copy":      {backlog: 3, poison: firstFew(1), handle: 50 * time.Second, listen: ms, full: 45 * time.Second, then: afterRoom(cut), drainsWithin: 3 * time.Minute},
		"an overrun after the copy":  {backlog: 3, poison: firstFew(1), handle: 90 * time.Second, listen: ms, full: 45 * time.Second, then: afterRoom(restart), drainsWithin: 4 * time.Minute, overruns: 1},
		"an overrun before the copy": {backlog: 3, poison: firstFew(1), handle: 3 * time.Minute, full: 4 * time.Minute, passed: 1, then: restart, drainsWithin: 4 * time.Minute, overruns: 1},
	}, func(t *testing.T, g *rig, c fullCase) {
		s := newFullScene(g, c)
		s.start()
		defer time.Sleep(c.handle) // after a failure, for the handler
		defer func() { s.cancel() }()
		s.pass(cmp.Or(c.full, 10*time.Minute) + 7*ms)
		status := g.Status()
		require.GreaterOrEqual(t, int(status.Consumers[0].Handled), c.passed)
		require.ErrorContains(t, status.Err, "cannot move it to the dead-letter queue")
		if c.then != nil {
			c.then(s)
		}
		s.makeRoom()
		require.LessOrEqual(t, s.until(s.isDrained), cmp.Or(c.drainsWithin, 11*time.Second))
		s.stop()

		s.mu.Lock()
		defer s.mu.Unlock()
		require.Equal(t, s.poisonTexts, slices.Sorted(slices.Values(s.letters())))
		require.Equal(t, s.goodTexts, slices.Sorted(slices.Values(s.good)))
		if c.listen > 0 {
			require.Equal(t, s.poisonTexts, slices.Sorted(slices.Values(s.reported)), "calls of Settled")
		}
		require.Empty(t, g.stored(s.address("q")))
		require.Empty(t, s.faults)
		require.Equal(t, c.overruns, s.overran)
		require.LessOrEqual(t, s.mostCalls, cmp.Or(c.options.Handlers, 1), "callbacks at once")
		require.LessOrEqual(t, s.longestBusy, max(30*time.Second, c.handle)+c.listen+ms, "Busy")
	})
}

// A broker may store a copy without answering. One handler sends 120 copies an hour, and each letter's first try adds one.
func TestUnansweredDeadLettersDoNotMultiply(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Outcome = func(string, []byte) []byte { return amqptest.NoAnswer() }
		s := newFullScene(g, fullCase{backlog: 400, poison: oneIn(10)})
		s.makeRoom()
		s.start()
		s.pass(time.Hour)
		require.EqualValues(t, 360, g.Status().Consumers[0].Handled)
		require.LessOrEqual(t, len(s.letters()), 120+40)
		s.stop()
	})
}

// With locks, the window does not read past a retry, so a freed handler would have nothing to do.
func TestBlockedDeadLetterKeepsItsHandlerOnServiceBus(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.options.Peer = "", amqpjms.ServiceBus()
		s := newFullScene(g, fullCase{backlog: 1, poison: firstFew(1)})
		s.start()
		s.pass(55 * time.Second)
		require.Greater(t, g.Status().Consumers[0].Busy, 20*time.Second)
		s.stop()
	})
}

// A fullScene runs a fullCase, and records what its callbacks see.
type fullScene struct {
	*rig
	fullCase
	goodTexts, poisonTexts []string // sorted
	hasRoom                atomic.Bool
	cancel                 func()
	ended                  <-chan error
	overran                int
	longestBusy            time.Duration

	mu               sync.Mutex
	calls, mostCalls int
	backoffs         int
	good, reported   []string
	lastOfGroup      map[string]string
	faults           []string
}

// newFullScene publishes the backlog. A message's text is its group, if any, its number and its kind: "3/00013 bad".
func newFullScene(g *rig, c fullCase) *fullScene {
	s := &fullScene{rig: g, fullCase: c, lastOfGroup: map[string]string{}}
	if c.product != "" {
		g.broker.Product, g.broker.ReturnsBehind = c.product, true
	}
	g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
		return amqptest.Answer{Blocked: a.Address == s.address("dead") && !s.hasRoom.Load()}
	}
	g.broker.Redeliver = func(m []byte, failed bool) []byte {
		if failed && c.overruns > 0 && strings.HasSuffix(string(m), "bad") {
			s.note(&s.faults, "a stop has left a letter unsettled")
		}
		return m
	}
	g.dial()
	for i := range c.backlog {
		text := fmt.Sprintf("%05d", i)
		if c.groups > 0 {
			text = fmt.Sprint(i%c.groups, "/", text)
		}
		if c.poison(i) {
			text += " bad"
			s.poisonTexts = append(s.poisonTexts, text)
		} else {
			s.goodTexts = append(s.goodTexts, text)
		}
		g.publish(s.address("q"), text)
	}
	slices.Sort(s.goodTexts)
	slices.Sort(s.poisonTexts)
	return s
}

func (s *fullScene) address(queue string) string {
	return must(s.Peer().Address(amqpjms.Queue.Named(queue)))
}

func (s *fullScene) note(list *[]string, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*list = append(*list, text)
}

// call stands for a callback that takes d, whatever its context says.
func (s *fullScene) call(d time.Duration) {
	s.mu.Lock()
	s.calls++
	s.mostCalls = max(s.mostCalls, s.calls)
	s.mu.Unlock()
	time.Sleep(d)
	s.mu.Lock()
	s.calls--
	s.mu.Unlock()
}

func (s *fullScene) handleAll(ctx context.Context, views []amqpjms.View) error {
	if slices.ContainsFunc(views, func(v amqpjms.View) bool { return strings.HasSuffix(textIn(v), "bad") }) {
		return amqpjms.Permanent(io.EOF)
	}
	s.call(s.handle)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range views {
		text := textIn(v)
		s.good = append(s.good, text)
		if group, _, ok := strings.Cut(text, "/"); ok {
			if text < s.lastOfGroup[group] {
				s.faults = append(s.faults, text+" is late")
			}
			s.lastOfGroup[group] = text
		}
	}
	return nil
}

func (s *fullScene) start() {
	o, from := s.fullCase.options, amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: s.preSettled}
	o.DeadLetter = amqpjms.Queue.Named("dead")
	backoff := o.Backoff
	o.Backoff = func(n int) time.Duration {
		s.call(time.Millisecond)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.backoffs++
		if s.backoffs == 1000 {
			s.faults = append(s.faults, "retries spin")
		}
		if backoff != nil {
			return backoff(n)
		}
		return min(100*time.Millisecond<<min(n-1, 10), 10*time.Second)
	}
	if s.listen > 0 {
		o.Settled = func(v amqpjms.View, err error) {
			s.call(s.listen)
			if err != nil {
				s.note(&s.reported, textIn(v))
			}
		}
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	s.cancel, s.ended = cancel, inBackground(func() error {
		if o.Batch > 0 {
			return s.ConsumeBatches(ctx, from, &o, s.handleAll)
		}
		return s.Consume(ctx, from, &o, func(ctx context.Context, v amqpjms.View) error { return s.handleAll(ctx, []amqpjms.View{v}) })
	})
}

// stop ends the consumer, and waits for a handler that has outlasted Grace.
func (s *fullScene) stop() {
	s.pass(time.Second) // a job needs a moment to end by itself
	s.cancel()
	if err := <-s.ended; err != nil {
		require.ErrorIs(s.t, err, amqpjms.ErrGraceOverrun)
		s.overran++
		time.Sleep(s.handle)
	}
}

func (s *fullScene) restart() {
	s.stop()
	s.start()
}

func (s *fullScene) cut() {
	s.broker.Cut()
	s.pass(time.Second)
}

func (s *fullScene) makeRoom() {
	s.hasRoom.Store(true)
	s.broker.Unblock(s.address("dead"))
}

// pass lets time pass, and probes Busy meanwhile.
func (s *fullScene) pass(d time.Duration) {
	for ; d > 0; d -= 7 * time.Second {
		time.Sleep(min(d, 7*time.Second))
		for _, c := range s.Status().Consumers {
			s.longestBusy = max(s.longestBusy, c.Busy)
		}
	}
}

// until returns how many whole seconds pass until reached is true, and fails after an hour.
func (s *fullScene) until(reached func() bool) (d time.Duration) {
	for ; !reached(); d += time.Second {
		require.Less(s.t, d, time.Hour)
		s.pass(time.Second)
	}
	return d
}

// letters returns the texts of the dead letters.
func (s *fullScene) letters() (texts []string) {
	for _, encoded := range s.broker.Messages(s.address("dead")) {
		m := new(amqpjms.RawMessage)
		if text := textIn(amqpjms.Consumer{}.ViewRaw(must(m, m.Parse(encoded)), time.Now())); text != "other" {
			texts = append(texts, text)
		}
	}
	return texts
}

func (s *fullScene) hasLetter() bool { return len(s.letters()) > 0 }

func (s *fullScene) isDrained() bool {
	letters := len(s.letters())
	s.mu.Lock()
	defer s.mu.Unlock()
	return letters >= len(s.poisonTexts) && len(s.good) >= len(s.goodTexts) && s.calls == 0
}
