package amqpjms

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/amqpjms/amqpjms/internal/testsize"
)

// These tests run Groups beside a naive model of its rules.

// An item is a message in most queues below.
type item struct {
	id, rank, colour int
}

// naive is the reference for Groups. Its queue is a slice that it searches from the front.
type naive struct {
	shared       bool
	compare      func(a, b item) int
	idleLimit    int
	defaultGroup GroupKey

	queue  []*naiveItem // in order, including held messages
	groups map[GroupKey]*naiveGroup
	idle   []GroupKey // longest idle first
}

type naiveItem struct {
	item
	key                 GroupKey
	held, pending, gone bool
	holder              *naiveConsumer
}

type naiveGroup struct {
	owner, nextOwner  *naiveConsumer
	givenUp, reserved bool
}

type naiveConsumer struct {
	takes   func(item) bool
	refused map[*naiveItem]bool
	held    []*naiveItem
	closed  bool
}

func (c *naiveConsumer) accepts(m *naiveItem) bool { return !c.refused[m] && c.takes(m.item) }

// A naiveState is the state of a group in the queue.
type naiveState struct {
	first         *naiveItem // first waiting message
	waiting, held int
}

func (q *naive) states() map[GroupKey]*naiveState {
	states := map[GroupKey]*naiveState{}
	for k := range q.groups {
		states[k] = &naiveState{}
	}
	for _, m := range q.queue {
		switch s := states[m.key]; {
		case s == nil: // ungrouped
		case m.held:
			s.held++
		default:
			if s.first == nil {
				s.first = m
			}
			s.waiting++
		}
	}
	return states
}

func (q *naive) next(c *naiveConsumer) *naiveItem {
	states := q.states()
	for _, m := range q.queue {
		switch g := q.groups[m.key]; {
		case c.closed || m.held || !c.accepts(m):
		case g == nil, // ungrouped
			m == states[m.key].first && g.owner == c && !g.givenUp,
			m == states[m.key].first && g.owner == nil && states[m.key].held == 0:
			return m
		}
	}
	return nil
}

// after returns the first waiting message that follows last, which may be nil or have left.
func (q *naive) after(last *naiveItem) *naiveItem {
	for _, m := range q.queue {
		order := 0
		if last != nil && q.compare != nil {
			order = q.compare(last.item, m.item)
		}
		if !m.held && (last == nil || cmp.Or(order, last.id-m.id) < 0) {
			return m
		}
	}
	return nil
}

// rules applies the rules of ownership to the state of all groups.
func (q *naive) rules() {
	for k, s := range q.states() {
		g := q.groups[k]
		if s.held == 0 && g.givenUp {
			g.owner, g.nextOwner, g.givenUp, g.reserved = g.nextOwner, nil, false, true
		}
		if s.held == 0 && g.owner != nil {
			lost := s.first != nil && !g.owner.accepts(s.first)
			if q.shared && (s.first == nil || !g.reserved) {
				lost = true
			}
			if lost {
				g.owner = nil
			}
		}
		empty := s.first == nil && s.held == 0
		if at := slices.Index(q.idle, k); empty && g.owner != nil {
			if at < 0 {
				q.idle = append(q.idle, k)
			}
		} else if at >= 0 {
			q.idle = slices.Delete(q.idle, at, at+1)
		}
		if empty && g.owner == nil {
			delete(q.groups, k)
		}
	}
	for q.idleLimit > 0 && len(q.idle) > q.idleLimit {
		delete(q.groups, q.idle[0])
		q.idle = q.idle[1:]
	}
}

func (q *naive) add(v item, k GroupKey) *naiveItem {
	if k.IsZero() {
		k = q.defaultGroup
	}
	m := &naiveItem{item: v, key: k}
	at := len(q.queue)
	for q.compare != nil && at > 0 && q.compare(v, q.queue[at-1].item) < 0 {
		at--
	}
	q.queue = slices.Insert(q.queue, at, m)
	if !k.IsZero() && q.groups[k] == nil {
		q.groups[k] = &naiveGroup{}
	}
	q.rules()
	return m
}

func (q *naive) take(c *naiveConsumer) *naiveItem {
	m := q.next(c)
	if m == nil {
		return nil
	}
	m.held, m.holder = true, c
	c.held = append(c.held, m)
	if g := q.groups[m.key]; g != nil {
		g.owner, g.reserved = c, false
	}
	q.rules()
	return m
}

// end ends a hold. With back, the message returns to its place if it is still in the queue.
func (q *naive) end(m *naiveItem, back, refused bool) bool {
	if m == nil || !m.held {
		return false
	}
	if c := m.holder; c != nil {
		c.held = slices.DeleteFunc(c.held, func(h *naiveItem) bool { return h == m })
		if refused {
			c.refused[m] = true
		}
	}
	m.held, m.pending, m.holder = false, false, nil
	if !back || m.gone {
		q.queue = slices.DeleteFunc(q.queue, func(h *naiveItem) bool { return h == m })
	}
	q.rules()
	return true
}

func (q *naive) remove(m *naiveItem) bool {
	if m == nil || m.gone || !slices.Contains(q.queue, m) {
		return false
	}
	m.gone = true
	if !m.held {
		q.queue = slices.DeleteFunc(q.queue, func(h *naiveItem) bool { return h == m })
	}
	q.rules()
	return true
}

func (q *naive) close(c *naiveConsumer) (returned int) {
	c.closed = true
	for _, m := range c.held {
		if m.holder = nil; m.pending {
			continue
		}
		if m.held = false; m.gone {
			q.queue = slices.DeleteFunc(q.queue, func(h *naiveItem) bool { return h == m })
		} else {
			returned++
		}
	}
	c.held = nil
	for _, g := range q.groups {
		if g.owner == c {
			g.owner = nil
		}
		if g.nextOwner == c {
			g.nextOwner = nil
		}
	}
	q.rules()
	return returned
}

func (q *naive) assign(k GroupKey, c *naiveConsumer) bool {
	if k.IsZero() {
		k = q.defaultGroup
	}
	if c.closed || k.IsZero() || q.shared && q.groups[k] == nil {
		return false
	}
	if q.groups[k] == nil {
		q.groups[k] = &naiveGroup{}
	}
	g := q.groups[k]
	if g.givenUp, g.nextOwner = g.owner != c, nil; g.givenUp {
		g.nextOwner = c
	}
	q.rules()
	return q.groups[k] != nil && (g.owner == c || g.nextOwner == c)
}

func (q *naive) unassign(k GroupKey) bool {
	if k.IsZero() {
		k = q.defaultGroup
	}
	g := q.groups[k]
	if g == nil || g.nextOwner == nil && (g.owner == nil || g.givenUp) {
		return false
	}
	g.givenUp, g.nextOwner = true, nil
	q.rules()
	return true
}

// beside runs the same operations, read from bytes, on Groups and naive, and compares their visible
// state after each.
type beside struct {
	t *testing.T
	g *Groups[item]
	n *naive

	consumers []besideConsumer
	refs      []Ref // of all messages ever added, by id
	items     []*naiveItem
	keys      []GroupKey
	log       []string

	changes  map[int]int   // by id: how often the color that consumers see has changed
	browsers [3]*naiveItem // the last message of each, or nil
}

type besideConsumer struct {
	c     *GroupConsumer[item]
	n     *naiveConsumer
	asked map[int]int // how often Groups called accept for a message
}

// besideGroups has the values of groups; nil is no group. Some queues use more.
var besideGroups = []any{nil, "A", "B", int64(7), "", "qpid.no-group"}

func runBeside(t *testing.T, data []byte) {
	next := func() (b byte) {
		if len(data) > 0 {
			b, data = data[0], data[1:]
		}
		return b
	}
	b := &beside{t: t, n: &naive{groups: map[GroupKey]*naiveGroup{}}}
	choice := next()
	groups := besideGroups
	if choice&32 != 0 {
		for i := range 300 {
			groups = append(groups[:len(groups):len(groups)], i+10)
		}
	}
	for _, v := range groups {
		k, err := GroupKeyFrom(v)
		if err != nil {
			t.Fatal(err)
		}
		b.keys = append(b.keys, k)
	}
	var o GroupOptions[item]
	if choice&1 != 0 {
		o.Compare = func(a, b item) int { return cmp.Compare(b.rank, a.rank) }
	}
	o.IdleLimit = int(choice >> 1 & 3)
	o.Ungrouped = choice&8 != 0
	b.n.compare = o.Compare
	if choice&16 != 0 {
		b.g, b.n.shared = NewShared(o), true
		if !o.Ungrouped {
			b.n.defaultGroup, _ = GroupKeyFrom("qpid.no-group")
		}
	} else {
		b.g, b.n.idleLimit = NewAssigned(o), o.IdleLimit
	}
	for i := 0; len(data) > 0; i++ {
		op, arg := next(), int(next())
		if choice&32 != 0 {
			arg |= int(next()) << 8
		}
		b.step(op, arg)
		// Checking must not change a queue, so some are checked rarely. So are large ones, to save
		// time.
		if choice&64 != 0 && i%64 != 0 && len(data) > 0 {
			continue
		}
		b.check()
		if t.Failed() {
			for _, line := range b.log {
				t.Log(line)
			}
			t.FailNow()
		}
	}
}

// step runs an operation on both, and compares the results.
func (b *beside) step(op byte, arg int) {
	log := func(format string, args ...any) { b.log = append(b.log, fmt.Sprintf(format, args...)) }
	same := func(what string, got, want any) {
		b.t.Helper()
		if got != want {
			b.t.Errorf("%s: %v, want %v", what, got, want)
		}
	}
	key := b.keys[arg%len(b.keys)]
	var c besideConsumer
	if len(b.consumers) > 0 {
		c = b.consumers[arg%len(b.consumers)]
	}
	// Any message ever added, often a recent or held one.
	var r Ref
	var m *naiveItem
	if len(b.refs) > 0 {
		i := len(b.refs) - 1 - arg%len(b.refs)
		if held := b.heldIDs(); op&128 != 0 && len(held) > 0 {
			i = held[arg%len(held)]
		}
		r, m = b.refs[i], b.items[i]
	}
	switch op & 127 % 23 {
	default: // 0 to 4
		v := item{id: len(b.refs), rank: arg / 8 % 4, colour: arg / 32 % 3}
		log("%d: add rank %d colour %d group %v", v.id, v.rank, v.colour, key)
		r, owner := b.g.Add(v, key)
		b.refs = append(b.refs, r)
		b.items = append(b.items, b.n.add(v, key))
		want := (*naiveConsumer)(nil)
		if g := b.n.groups[b.items[v.id].key]; g != nil {
			want = g.owner
		}
		same("owner", b.naiveOf(owner), want)
	case 5, 6, 7, 8, 9:
		if c.c == nil {
			return
		}
		log("next of consumer %d", arg%len(b.consumers))
		v, r, ok := c.c.Next()
		n := b.n.take(c.n)
		same("next: ok", ok, n != nil)
		if ok && n != nil {
			same("next", v, n.item)
			same("next: ref", r, b.refs[v.id])
		}
	case 10, 11:
		log("%d: settle", b.id(m))
		same("settle", b.g.Settle(r), b.n.end(m, false, false))
	case 12:
		log("%d: release", b.id(m))
		same("release", b.g.Release(r), b.n.end(m, true, false))
	case 13:
		log("%d: refuse", b.id(m))
		same("refuse", b.g.Refuse(r), b.n.end(m, true, true))
	case 14:
		log("%d: pend", b.id(m))
		can := m != nil && m.held && !m.pending
		same("pend", b.g.MarkPending(r), can)
		if can {
			m.pending = true
		}
	case 15:
		log("%d: remove", b.id(m))
		holder := (*naiveConsumer)(nil)
		if m != nil {
			holder = m.holder
		}
		v, got, ok := b.g.Remove(r)
		same("remove", ok, b.n.remove(m))
		if ok {
			same("remove: message", v, m.item)
			same("remove: holder", b.naiveOf(got), holder)
		}
	case 16, 17:
		n := &naiveConsumer{refused: map[*naiveItem]bool{}, takes: func(item) bool { return true }}
		asked := map[int]int{}
		var accept func(item) bool
		if mask := arg % 8; mask != 7 { // the colors that it accepts
			n.takes = func(v item) bool { return mask>>((v.colour+b.changes[v.id])%3)&1 != 0 }
			accept = func(v item) bool { asked[v.id]++; return n.takes(v) }
		}
		log("consumer %d: open, colours %03b", len(b.consumers), arg%8)
		b.consumers = append(b.consumers, besideConsumer{b.g.Open(accept), n, asked})
	case 18:
		if c.c == nil {
			return
		}
		log("close consumer %d", arg%len(b.consumers))
		same("close", c.c.Close(), b.n.close(c.n))
	case 19:
		if arg >= 128 && c.c != nil {
			key = b.keys[arg/16%len(b.keys)]
			log("assign %v to consumer %d", key, arg%len(b.consumers))
			same("assign", b.g.Assign(key, c.c), b.n.assign(key, c.n))
		} else {
			log("unassign %v", key)
			same("unassign", b.g.Unassign(key), b.n.unassign(key))
		}
	case 20, 21:
		log("%d: change color and recheck", b.id(m))
		queued := slices.Contains(b.n.queue, m) && !m.gone
		if queued {
			if b.changes == nil {
				b.changes = map[int]int{}
			}
			b.changes[m.id]++
			for _, c := range b.consumers {
				same("accept was called at most once", c.asked[m.id] <= 1, true)
				delete(c.asked, m.id)
			}
			b.n.rules()
		}
		same("recheck", b.g.Recheck(r), queued)
	case 22:
		last, credit := &b.browsers[arg%3], 1+arg/3%4
		log("browse %d after %d", credit, b.id(*last))
		from, v := Ref{}, item{}
		if *last != nil {
			from, v = b.refs[(*last).id], (*last).item
		}
		for r, v := range b.g.MessagesAfter(from, v) {
			*last = b.n.after(*last)
			same("browse", v.id, b.id(*last))
			same("browse: ref", r, b.refs[v.id])
			if arg >= 192 {
				b.step(0, arg) // the loop may change the queue
				b.step(15, credit)
			}
			if credit--; credit == 0 {
				return
			}
		}
		same("after the end of browsing", b.id(b.n.after(*last)), -1)
		*last = nil
	}
}

func (b *beside) id(m *naiveItem) int {
	if m == nil {
		return -1
	}
	return m.id
}

func (b *beside) heldIDs() (ids []int) {
	for _, m := range b.n.queue {
		if m.held {
			ids = append(ids, m.id)
		}
	}
	return ids
}

// naiveOf returns naive's consumer.
func (b *beside) naiveOf(c *GroupConsumer[item]) *naiveConsumer {
	for _, both := range b.consumers {
		if c != nil && both.c == c {
			return both.n
		}
	}
	return nil
}

// check compares the visible states, and checks the invariants.
func (b *beside) check() {
	t := b.t
	t.Helper()
	checkBuild(t, b.g)

	// Browsing and counts.
	var got, want []int
	heldCount := 0
	for r, v := range b.g.Messages() {
		got = append(got, v.id)
		if r != b.refs[v.id] {
			t.Errorf("ref of %d while iterating: %v, want %v", v.id, r, b.refs[v.id])
		}
	}
	for _, m := range b.n.queue {
		if m.held {
			heldCount++
		} else {
			want = append(want, m.id)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("all that wait: %v, want %v", got, want)
	}
	wantCounts := GroupCounts{Waiting: len(want), Held: heldCount, Groups: len(b.n.groups), Idle: len(b.n.idle)}
	if got := b.g.Counts(); got != wantCounts {
		t.Errorf("counts %+v, want %+v", got, wantCounts)
	}

	// Groups.
	seen := map[GroupKey]bool{}
	states := b.n.states()
	for s := range b.g.Statuses() {
		g := b.n.groups[s.Key]
		if g == nil || seen[s.Key] {
			t.Errorf("group %v is unknown or repeated", s.Key)
			return
		}
		seen[s.Key] = true
		want := states[s.Key]
		oldest := Ref{}
		if want.first != nil {
			oldest = b.refs[want.first.id]
		}
		if s.Waiting != want.waiting || s.Held != want.held || s.Oldest != oldest || s.GivenUp != g.givenUp ||
			b.naiveOf(s.Owner) != g.owner || b.naiveOf(s.NextOwner) != g.nextOwner {
			t.Errorf("group %+v, want %+v, oldest %v, %+v", s, *want, oldest, *g)
		}
	}
	if len(seen) != len(b.n.groups) {
		t.Errorf("%d groups, want %d", len(seen), len(b.n.groups))
	}
	for s := range b.g.Statuses() {
		if one, ok := b.g.Status(s.Key); !ok || one != s {
			t.Errorf("Status of %v: %+v %v, want %+v", s.Key, one, ok, s)
		}
	}
	for _, k := range b.keys {
		effective := k
		if k.IsZero() {
			effective = b.n.defaultGroup
		}
		if _, ok := b.g.Status(k); ok != seen[effective] {
			t.Errorf("Status of %v: %v", k, ok)
		}
		var got, want []int
		for r, v := range b.g.Waiting(k) {
			got = append(got, v.id)
			if r != b.refs[v.id] {
				t.Errorf("ref of %d in Waiting: %v, want %v", v.id, r, b.refs[v.id])
			}
		}
		for _, m := range b.n.queue {
			if !m.held && m.key == effective {
				want = append(want, m.id)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("waiting in %v: %v, want %v", k, got, want)
		}
	}

	// Consumers.
	holders := map[GroupKey]*GroupConsumer[item]{}
	holds := map[int]bool{}
	for i, c := range b.consumers {
		if got, want := c.c.Ready(), b.n.next(c.n) != nil; got != want {
			t.Errorf("consumer %d ready: %v, want %v", i, got, want)
		}
		got, want := []int(nil), []int(nil)
		for r, v := range c.c.Held() {
			got = append(got, v.id)
			m := b.items[v.id]
			if v2, holder, ok := b.g.Get(r); !ok || v2 != v || holder != c.c {
				t.Errorf("Get of %d: %v, %v", v.id, v2, ok)
			}
			if holds[v.id] {
				t.Errorf("message %d is held twice", v.id)
			}
			holds[v.id] = true
			if h := holders[m.key]; !m.key.IsZero() && h != nil && h != c.c {
				t.Errorf("two consumers hold messages of group %v", m.key)
			}
			holders[m.key] = c.c
		}
		for _, m := range c.n.held {
			want = append(want, m.id)
		}
		if !slices.Equal(got, want) {
			t.Errorf("consumer %d holds %v, want %v", i, got, want)
		}
		owned := map[GroupKey]bool{}
		for k := range c.c.Owned() {
			owned[k] = true
			if b.g.Owner(k) != c.c {
				t.Errorf("owner of %v is not consumer %d", k, i)
			}
		}
		wantOwned := map[GroupKey]bool{}
		for k, g := range b.n.groups {
			if g.owner == c.n {
				wantOwned[k] = true
			}
		}
		if !maps.Equal(owned, wantOwned) {
			t.Errorf("consumer %d owns %v, want %v", i, owned, wantOwned)
		}
		for id, n := range c.asked {
			if n > 1 {
				t.Errorf("accept of consumer %d was called %d times for message %d", i, n, id)
			}
		}
	}
}

// checkBuild checks the invariants of "How it works" in grouping.go.
func checkBuild[M any](t *testing.T, g *Groups[M]) {
	ready, free, idle, ungrouped := map[uint32]int{}, 0, 0, 0
	for _, gr := range g.groups.All() {
		same := func(what string, got, want any) {
			if got != want {
				t.Errorf("group %v: %s: %v, want %v", gr.key(), what, got, want)
			}
		}
		inLine := 0
		for i := gr.inOrder.First; i != 0; i = g.messages.At(i).Right {
			inLine++
		}
		same("has an owner or messages", gr.owner != 0 || gr.waiting > 0 || gr.held > 0, true)
		same("waiting", int(gr.waiting), inLine+gr.outOfOrder.Len())
		same("first", gr.first, g.sooner(gr.inOrder.First, gr.outOfOrder.First()))
		if gr.first != 0 {
			same("sequence", gr.sequence, g.messages.At(gr.first).sequence)
		}
		same("idle", gr.isIdle, gr.owner != 0 && gr.first == 0 && gr.held == 0)
		if gr.isIdle {
			idle++
		}
		switch gr.offer {
		case toOwner:
			ready[gr.owner]++
		case toAnyone:
			same("owner of a free group", gr.owner, uint32(0))
			free++
		}
	}
	for _, msg := range g.messages.All() {
		switch {
		case msg.state == msgUngrouped:
			ungrouped++
		case msg.state == msgHeld && msg.holder == 0 && !msg.pending:
			t.Errorf("message %d is held, but has no holder and is not pending", msg.sequence)
		case msg.state == msgHeld && msg.holder != 0 && msg.group != 0 && g.groups.At(msg.group).owner != msg.holder:
			t.Errorf("the holder of message %d does not own its group", msg.sequence)
		}
	}
	for _, c := range g.consumers.All() {
		if got, want := (*c).ready.Len(), ready[(*c).number]; got != want {
			t.Errorf("consumer %d: %d ready, want %d", (*c).number, got, want)
		}
	}
	got := [3]int{g.free.Len(), g.ungrouped.Len(), g.idles}
	if want := [3]int{free, ungrouped, idle}; got != want {
		t.Errorf("free, ungrouped and idle: %v, want %v", got, want)
	}
}

// Long random sequences of all operations.
func TestGroupsBesideNaive(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick[uint64](48, 400) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			data := make([]byte, 2*rnd.IntN(400)+1)
			for i := range data {
				data[i] = byte(rnd.Uint32())
			}
			data[0] = byte(seed) // covers all combinations of options
			runBeside(t, data)
		})
	}
}

// Queues that grow to many messages and groups, and shrink.
func TestBigGroupsBesideNaive(t *testing.T) {
	t.Parallel()
	for i := range testsize.Pick[uint64](2, 32) {
		seed := (0 + 27*i) % 32 // the first two cover both strategies
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 3))
			data := []byte{byte(seed) | 32 | 64}
			op := func(ops ...byte) {
				data = append(data, ops[rnd.IntN(len(ops))], byte(rnd.Uint32()), byte(rnd.Uint32()))
			}
			for range 3 { // consumers
				op(16)
			}
			for range 800 { // mostly adds
				op(0, 0, 0, 0, 5, 10, 12, 15)
			}
			for range 200 {
				op(0, 1, 2, 3, 5, 6, 7, 10, 128+12, 128+13, 128+14, 15, 16, 18, 19, 20, 128+20, 22)
			}
			for range 1200 { // mostly takes and settles
				op(5, 5, 5, 128+10, 128+10, 128+10, 128+11, 12, 15, 15, 15, 15, 15, 16, 19, 20, 22)
			}
			runBeside(t, data)
		})
	}
}

func FuzzGroupsBesideNaive(f *testing.F) {
	for seed := range uint64(32) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		data := make([]byte, 200)
		for i := range data {
			data[i] = byte(rnd.Uint32())
		}
		data[0] = byte(seed)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		data = slices.Clone(data[:min(len(data), 256)])
		if len(data) > 0 {
			data[0] &^= 32 // no large queues
		}
		runBeside(t, data)
	})
}

// Many messages return at once to selective consumers, and others leave meanwhile.
func TestManyReturnBesideNaive(t *testing.T) {
	t.Parallel()
	for i := range testsize.Pick[uint64](2, 32) {
		seed := (19 + 27*i) % 32 // the first two cover both strategies
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 5))
			data := []byte{byte(seed) | 32 | 64}
			op := func(n byte, arg int) { data = append(data, n, byte(arg), byte(arg>>8)) }
			op(16, 7) // accepts all; the next ones some
			for _, colours := range []int{1, 2, 3, 6} {
				op(16, colours)
			}
			open := 5
			for range 400 {
				op(0, rnd.IntN(1<<16))
			}
			taker := 0
			for range 4 {
				for range 350 {
					op(5, taker)
				}
				for range 20 { // the others check
					op(5, rnd.IntN(1<<16))
				}
				op(18, taker)
				for range 60 {
					n := []byte{0, 10, 128 + 10, 128 + 12, 128 + 13, 15, 15, 15}[rnd.IntN(8)]
					op(n, rnd.IntN(1<<16))
				}
				for range 10 {
					op(5, rnd.IntN(1<<16))
				}
				op(16, 7)
				taker = open
				open++
			}
			runBeside(t, data)
		})
	}
}
