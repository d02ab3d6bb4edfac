package fairshare

// FIFO is a queue in a ring buffer, whose slots keep their contents for reuse. The zero value is
// empty.
type FIFO[T any] struct {
	slots     []T
	head, len int
}

// keptSlots bounds the ring of an empty queue.
const keptSlots = 1024

// Len returns the number of elements.
func (q *FIFO[T]) Len() int { return q.len }

// Push appends an element and returns its slot, which may hold an earlier element.
func (q *FIFO[T]) Push() *T {
	if q.len == len(q.slots) {
		slots := make([]T, max(2*q.len, 4))
		n := copy(slots, q.slots[q.head:])
		copy(slots[n:], q.slots[:q.head])
		q.slots, q.head = slots, 0
	}
	q.len++
	return &q.slots[(q.head+q.len-1)%len(q.slots)]
}

// Front returns the oldest element, of a queue that is not empty.
func (q *FIFO[T]) Front() *T { return &q.slots[q.head] }

// Pop removes the oldest element.
func (q *FIFO[T]) Pop() {
	q.head = (q.head + 1) % len(q.slots)
	if q.len--; q.len == 0 && len(q.slots) > keptSlots {
		*q = FIFO[T]{}
	}
}
