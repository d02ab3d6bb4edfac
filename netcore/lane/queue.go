package lane

import (
	"sync"

	"pegasus/netcore/ring"
)

// queue holds the waiting jobs in a ring that grows with use. A channel of jobs would allocate its
// whole limit, megabytes of pointers that every garbage collection has to scan.
type queue struct {
	// tokens has an element for each job. It is closed when no more jobs come.
	tokens chan struct{}

	mu   sync.Mutex
	jobs ring.Queue[func()]
}

// put adds a job, unless the queue is full.
func (q *queue) put(job func()) bool {
	q.mu.Lock()
	if q.jobs.Len() == cap(q.tokens) {
		q.mu.Unlock()
		return false
	}
	*q.jobs.Push() = job
	q.mu.Unlock()
	q.tokens <- struct{}{} // there are never more tokens than jobs, so this does not block
	return true
}

// take waits for the oldest job. It returns nil once the queue is closed and empty.
func (q *queue) take() func() {
	if _, open := <-q.tokens; !open {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.jobs.Pop()
}
