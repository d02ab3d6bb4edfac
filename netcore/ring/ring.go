// Package ring is a first-in, first-out queue in a ring buffer that grows with use.
package ring

// Queue allocates only when it grows. The zero value is empty.
type Queue[T any] struct {
	slots     []T // a power of two of them
	head, len int
}

// Len returns the number of elements.
func (q *Queue[T]) Len() int { return q.len }

// At returns the element at index i, which is below Len. The oldest has index 0. The pointer is
// valid until the next Push or DeleteFunc.
func (q *Queue[T]) At(i int) *T {
	if uint(i) >= uint(q.len) {
		panic("ring: index out of range")
	}
	return &q.slots[(q.head+i)&(len(q.slots)-1)]
}

// Push appends an element and returns its slot, which may hold an earlier element; see Advance.
func (q *Queue[T]) Push() *T {
	if q.len == len(q.slots) {
		slots := make([]T, max(2*q.len, 4))
		n := copy(slots, q.slots[q.head:])
		copy(slots[n:], q.slots[:q.head])
		q.slots, q.head = slots, 0
	}
	q.len++
	return q.At(q.len - 1)
}

// Pop removes and returns the oldest element.
func (q *Queue[T]) Pop() (oldest T) {
	slot := q.At(0)
	oldest, *slot = *slot, oldest
	q.Advance()
	return oldest
}

// Advance removes the oldest element but leaves it in its slot, so that its buffers can be reused.
func (q *Queue[T]) Advance() {
	q.head = (q.head + 1) & (len(q.slots) - 1)
	if q.len--; q.len == 0 {
		q.head = 0 // a queue that stays short keeps to the same cache lines
	}
}

// DeleteFunc removes the matching elements, and keeps the order of the others.
func (q *Queue[T]) DeleteFunc(matches func(*T) bool) {
	kept := 0
	for i := range q.len {
		if e := q.At(i); !matches(e) {
			*q.At(kept) = *e
			kept++
		}
	}
	var zero T
	for ; q.len > kept; q.len-- {
		*q.At(q.len - 1) = zero
	}
}

// keptSlots is the largest buffer that Trim keeps.
const keptSlots = 1024

// Trim frees the buffer of an empty queue that has been long.
func (q *Queue[T]) Trim() {
	if q.len == 0 && len(q.slots) > keptSlots {
		*q = Queue[T]{}
	}
}
