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

func (t timers) Len() int           { return len(t) }
func (t timers) Less(i, j int) bool { return t[i].wake < t[j].wake }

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
