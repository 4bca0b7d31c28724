package refqueue

import "container/heap"

// timers is a heap of messages, with the one whose timer ends first at index 0.
type timers []*message

func (t *timers) start(m *message, wake int64) {
	m.wake = wake
	heap.Push(t, m)
}

func (t *timers) stop(m *message) {
	if m.timer >= 0 {
		heap.Remove(t, int(m.timer))
	}
}

func (t timers) Len() int { return len(t) }

// Less puts delays that end together in queue order, ahead of expirations, because the first waiting
// message decides whether an owner keeps its group.
func (t timers) Less(i, j int) bool {
	a, b := t[i], t[j]
	if a.wake != b.wake {
		return a.wake < b.wake
	}
	return a.wake != a.expires && (b.wake == b.expires || a.place < b.place)
}

func (t timers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].timer, t[j].timer = int32(i), int32(j)
}

func (t *timers) Push(x any) {
	m := x.(*message)
	m.timer = int32(len(*t))
	*t = append(*t, m)
}

func (t *timers) Pop() any {
	last := len(*t) - 1
	m := (*t)[last]
	m.timer, (*t)[last] = -1, nil
	*t = (*t)[:last]
	return m
}
