//go:build interop

package interop

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
)

// A serial is the number of a message in a book. It also decides how the message's handler behaves.
type serial int

const ledgerAttempts = 3

func (n serial) failsOnce() bool        { return n%37 == 1 }
func (n serial) panicsOnce() bool       { return n%101 == 2 }
func (n serial) failsPermanently() bool { return n%103 == 3 }
func (n serial) failsAlways() bool      { return n%107 == 4 }

// text returns the body of the message, which can be found in the bytes of a connection.
func (n serial) text() string { return fmt.Sprintf("<serial %07d>", n) }

func (n serial) inGroup(group string) *amqpjms.Message {
	m := amqpjms.NewText(n.text())
	m.GroupID = amqpjms.Some(group)
	return m
}

var serialText = regexp.MustCompile(`<serial (\d{7})>`)

// scanSerials returns a function that takes a stream in pieces, and calls found for each message.
func scanSerials(found func(serial)) func([]byte) {
	var rest []byte
	incomplete := len(serial(0).text()) - 1
	return func(b []byte) {
		rest = append(rest, b...)
		for _, match := range serialText.FindAllSubmatch(rest, -1) {
			n, _ := strconv.Atoi(string(match[1]))
			found(serial(n))
		}
		rest = append(rest[:0], rest[max(0, len(rest)-incomplete):]...)
	}
}

func serialOf(v amqpjms.View) (n serial, err error) {
	text, err := v.Text()
	if err == nil {
		_, err = fmt.Sscanf(text.Or(""), "<serial %d>", &n)
	}
	return n, err
}

func serialsOf(views []amqpjms.View) (ns []serial, err error) {
	ns = make([]serial, len(views))
	for i, v := range views {
		ns[i], err = serialOf(v)
		if err != nil {
			return nil, err
		}
	}
	return ns, nil
}

// A book records what becomes of each message, and which guarantees were broken.
type book struct {
	mu       sync.Mutex // guards the book and its inboxes
	entries  []bookEntry
	groups   map[int][]serial // those that were confirmed, in order
	groupOf  func(serial) int
	departed int                 // transfers so far
	newest   serial              // the highest that was handled
	progress int                 // grows whenever a message first reaches a stage
	broken   map[string][]serial // by what went wrong
}

type bookEntry struct {
	confirmed, unknown, notSent bool       // the result of Send
	stamped, received           amqpjms.ID // its id, by the sender's Stamp and by the handler's View
	follows                     *bookEntry // the message before it in a call of SendAll

	departure int    // its place among all transfers
	transfers int    // seen on the way to the broker
	arrivedIn *inbox // the last one
	early     bool   // the broker delivered it ahead of an unfinished message of its group
	calls     int    // of a handler
	handled   int    // calls that returned nil
	givenUp   bool
	dead      int // copies in the dead-letter queue
}

func (e bookEntry) finished() bool { return e.handled > 0 || e.givenUp }
func (e bookEntry) missing() bool  { return e.confirmed && e.handled == 0 && e.dead == 0 }

// An inbox holds the unfinished deliveries of one link by group, in their order on the wire. That is
// the broker's order: a handler that departs from it is the Client's fault.
type inbox struct {
	waiting  map[int][]serial
	attempts map[serial]int // in which it failed alone
	spent    map[int]serial // by group, if the group's latest call used up the attempts of a message
	ending   func() bool    // reports whether the link is lost or its Client is closing
}

func newInbox() *inbox {
	return &inbox{waiting: map[int][]serial{}, attempts: map[serial]int{}, spent: map[int]serial{}, ending: func() bool { return false }}
}

// allowUncounted gives a message its turn back, if it is called again after what looked like its last attempt. The
// Client does not count a failure on a link that is ending, and the retry can be due before the link has ended.
func (in *inbox) allowUncounted(group int, n serial) {
	if spent, ok := in.spent[group]; ok && spent == n && in.ending() {
		in.waiting[group] = slices.Insert(in.waiting[group], 0, n)
	}
	delete(in.spent, group)
}

func newBook(messages int, groupOf func(serial) int) *book {
	return &book{entries: make([]bookEntry, messages), groups: map[int][]serial{}, groupOf: groupOf, broken: map[string][]serial{}}
}

// with calls f with the lock, which all other methods need.
func (b *book) with(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *book) forbid(happened bool, what string, n serial) {
	if happened {
		b.broken[what] = append(b.broken[what], n)
	}
}

// transferred records a message on its way to the broker.
func (b *book) transferred(n serial) {
	b.departed++
	b.entries[n].departure = b.departed
	b.entries[n].transfers++
}

// sentAll records the results of SendAll to a broker that refuses nothing.
func (b *book) sentAll(ns []serial, results []amqpjms.SendResult, err error) {
	all, none := true, true
	for i, n := range ns {
		b.sent(n, results[i].Stamp, results[i].Err)
		e := &b.entries[n]
		all, none = all && e.confirmed, none && e.notSent
		if i > 0 {
			e.follows = &b.entries[ns[i-1]]
			b.forbid(e.follows.notSent && !e.notSent, "SendAll went on after a message that was not sent", n)
		}
	}
	agrees := (err == nil) == all && errors.Is(err, amqpjms.ErrNotSent) == none && errors.Is(err, amqpjms.ErrOutcomeUnknown) == (!all && !none)
	b.forbid(!agrees, "SendAll's error contradicts its results", ns[0])
}

// sent records the result of Send.
func (b *book) sent(n serial, stamp amqpjms.Stamp, err error) {
	b.progress++
	e := &b.entries[n]
	e.stamped = stamp.MessageID
	e.confirmed, e.unknown, e.notSent = err == nil, errors.Is(err, amqpjms.ErrOutcomeUnknown), errors.Is(err, amqpjms.ErrNotSent)
	b.forbid(err != nil && e.unknown == e.notSent, "Send's error matches both or neither of ErrNotSent and ErrOutcomeUnknown", n)
	if group := b.groupOf(n); e.confirmed {
		b.groups[group] = append(b.groups[group], n)
	}
}

// arrived records a delivery before the Client can read it.
func (b *book) arrived(in *inbox, n serial) {
	group := b.groupOf(n)
	in.waiting[group] = append(in.waiting[group], n)
	b.entries[n].arrivedIn = in
	for _, earlier := range b.groups[group] {
		if e := b.entries[earlier]; earlier < n && !e.finished() && e.arrivedIn != in {
			b.entries[n].early = true
		}
	}
}

var errLedgerPanic = errors.New("the handler panics")

// called records a call of a handler, and returns its result. A batch fails if one of its messages does.
func (b *book) called(in *inbox, batch ...serial) (err error) {
	taken := map[int]int{} // by group
	for _, n := range batch {
		group := b.groupOf(n)
		in.allowUncounted(group, n)
		waiting := in.waiting[group][taken[group]:]
		inTurn := len(waiting) > 0 && waiting[0] == n
		b.forbid(!inTurn, "the Client left the order in which a group arrived", n)
		if inTurn {
			taken[group]++
		}
		err = cmp.Or(err, b.attempt(n))
	}
	switch first := batch[0]; {
	case err == nil:
		for _, n := range batch {
			b.entries[n].handled++
			b.newest = max(b.newest, n)
		}
	case len(batch) > 1:
		return err
	case errors.Is(err, amqpjms.ErrPermanent):
		b.entries[first].givenUp = true
	default:
		in.attempts[first]++
		if in.attempts[first] < ledgerAttempts {
			return err
		}
		in.spent[b.groupOf(first)] = first
		b.entries[first].givenUp = true
	}
	delete(in.attempts, batch[0])
	for group, count := range taken {
		in.waiting[group] = in.waiting[group][count:]
	}
	return err
}

// attempt counts a call for one message, and returns that message's result.
func (b *book) attempt(n serial) error {
	e := &b.entries[n]
	e.calls++
	if e.calls == 1 {
		b.progress++
	}
	failure := errors.New("the handler fails")
	switch {
	case n.panicsOnce() && e.calls == 1:
		return errLedgerPanic
	case n.failsOnce() && e.calls == 1, n.failsAlways():
		return failure
	case n.failsPermanently():
		return amqpjms.Permanent(failure)
	}
	return nil
}

// died records a message of the dead-letter queue.
func (b *book) died(n serial) {
	b.entries[n].dead++
	if b.entries[n].dead == 1 {
		b.progress++
	}
}

func (b *book) count(match func(bookEntry) bool) (n int) {
	for _, e := range b.entries {
		if match(e) {
			n++
		}
	}
	return n
}

// check fails the test for each guarantee that was broken.
func (b *book) check(t *testing.T) {
	t.Helper()
	for i, e := range b.entries {
		n := serial(i)
		b.forbid(e.missing() && e.arrivedIn == nil, "confirmed, but never delivered", n)
		b.forbid(e.missing() && e.arrivedIn != nil, "delivered, but neither handled nor in the dead-letter queue", n)
		b.forbid(e.notSent && e.transfers > 0, "reported as not sent, but transferred", n)
		b.forbid(e.confirmed && e.transfers == 0, "confirmed, but never transferred", n)
		b.forbid(e.transfers > 1, "transferred more than once", n)
		if before := e.follows; before != nil && e.transfers > 0 {
			b.forbid(before.transfers == 0 || before.departure > e.departure, "SendAll left the order of its messages", n)
		}
		b.forbid(e.calls > 0 && e.received != e.stamped, "delivered with another id than its Stamp has", n)
		b.forbid(e.dead > 0 && !e.givenUp, "in the dead-letter queue with attempts left", n)
	}
	for what, serials := range b.broken {
		t.Errorf("%s: %d in all, beginning with %v", what, len(serials), serials[:min(10, len(serials))])
	}
}

// audit checks the book of a whole run, and logs its totals.
func (b *book) audit(t *testing.T) {
	t.Helper()
	b.check(t)
	totals := fmt.Sprintf("%d messages in %d groups", len(b.entries), len(b.groups))
	for _, total := range []struct {
		name   string
		needed bool // or else the run has not tested it
		match  func(bookEntry) bool
	}{
		{"confirmed", true, func(e bookEntry) bool { return e.confirmed }},
		{"not sent", true, func(e bookEntry) bool { return e.notSent }},
		{"unknown", true, func(e bookEntry) bool { return e.unknown }},
		{"unknown but delivered", false, func(e bookEntry) bool { return e.unknown && e.arrivedIn != nil }},
		{"handled", true, func(e bookEntry) bool { return e.handled > 0 }},
		{"handled again", false, func(e bookEntry) bool { return e.handled > 1 }},
		{"dead letters", true, func(e bookEntry) bool { return e.dead > 0 }},
		{"reordered by the broker", false, func(e bookEntry) bool { return e.early }},
		{"lost", false, bookEntry.missing},
	} {
		n := b.count(total.match)
		totals += fmt.Sprintf(", %d %s", n, total.name)
		assert.False(t, total.needed && n == 0, "no message counts as %q", total.name)
	}
	t.Log(totals)
}

func TestBookTellsWhoReordered(t *testing.T) {
	for _, tt := range []struct {
		name             string
		arrived, handled []serial
		broker, client   bool
	}{
		{"in order", []serial{5, 6}, []serial{5, 6}, false, false},
		{"by the broker", []serial{6, 5}, []serial{6, 5}, true, false},
		{"by the Client", []serial{5, 6}, []serial{6, 5}, false, true},
		{"by both", []serial{6, 5, 7}, []serial{6, 7, 5}, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b, in := newBook(8, func(serial) int { return 0 }), newInbox()
			for n := serial(5); n < 8; n++ {
				b.sent(n, amqpjms.Stamp{}, nil)
			}
			scan := scanSerials(func(n serial) { b.arrived(in, n) })
			for _, n := range tt.arrived {
				for _, c := range []byte(n.text()) {
					scan([]byte{c})
				}
			}
			for _, n := range tt.handled {
				assert.NoError(t, b.called(in, n))
			}
			assert.Equal(t, tt.broker, b.entries[6].early, "by the broker")
			assert.Equal(t, tt.client, len(b.broken) > 0, "by the Client")
		})
	}
}

func TestBookAllowsMoreAttemptsOnlyWhileLinkEnds(t *testing.T) {
	const permanent, failing, healthy serial = 3, 4, 5
	for _, tt := range []struct {
		name           string
		calls          []serial
		ending, broken bool
	}{
		{"given up", []serial{failing, failing, failing, healthy}, false, false},
		{"given up just before the end", []serial{failing, failing, failing, healthy}, true, false},
		{"more attempts on an ending link", []serial{failing, failing, failing, failing, failing}, true, false},
		{"another attempt on a sound link", []serial{failing, failing, failing, failing}, false, true},
		{"another attempt after the next message", []serial{failing, failing, failing, healthy, failing}, true, true},
		{"overtaken with attempts left", []serial{failing, failing, healthy}, true, true},
		{"overtaken after another attempt", []serial{failing, failing, failing, failing, healthy}, true, true},
		{"another attempt after a permanent error", []serial{permanent, permanent}, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b, in := newBook(10, func(n serial) int { return int(n) / 8 }), newInbox()
			in.ending = func() bool { return tt.ending }
			b.arrived(in, tt.calls[0])
			b.arrived(in, healthy)
			for _, n := range tt.calls {
				err := b.called(in, n)
				assert.Equal(t, n == healthy, err == nil, "success of %d", n)
				b.arrived(in, 8)
				b.arrived(in, 9)
				assert.NoError(t, b.called(in, 8, 9), "a batch of another group")
			}
			assert.Equal(t, tt.broken, len(b.broken) > 0, "broken: %v", b.broken)
		})
	}
}
