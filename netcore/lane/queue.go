package lane

import "sync"

// queue holds the waiting jobs in a ring that grows with use. A channel of jobs would allocate its
// whole limit, megabytes of pointers that every garbage collection has to scan.
type queue struct {
	// tokens has an element for each job. It is closed when no more jobs come.
	tokens chan struct{}

	mu        sync.Mutex
	ring      []func()
	head, len int
}

// put adds a job, unless the queue is full.
func (q *queue) put(job func()) bool {
	q.mu.Lock()
	if q.len == cap(q.tokens) {
		q.mu.Unlock()
		return false
	}
	if q.len == len(q.ring) {
		ring := make([]func(), max(2*q.len, 8))
		copy(ring[copy(ring, q.ring[q.head:]):], q.ring[:q.head])
		q.ring, q.head = ring, 0
	}
	q.ring[(q.head+q.len)%len(q.ring)] = job
	q.len++
	q.mu.Unlock()
	q.tokens <- struct{}{} // there are never more tokens than jobs, so this does not block
	return true
}

// take waits for the oldest job. It returns nil once the queue is closed and empty.
func (q *queue) take() (job func()) {
	if _, open := <-q.tokens; !open {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	job, q.ring[q.head] = q.ring[q.head], nil
	q.head, q.len = (q.head+1)%len(q.ring), q.len-1
	return job
}
