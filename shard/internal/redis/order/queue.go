package order

import "slices"

// queue holds accepted requests of the spread layout that have yet to be sent. Its first request
// waits for all earlier ones, and is then sent together with those behind it, as one batch. No
// write passes the queue, and a request joins it only if it may precede the reads that have.
type queue struct {
	// numbers has the queued requests in command order, and batch those of the latest Take.
	numbers, batch []uint64
	// besideQueue is the latest read that has started while the queue was not empty.
	besideQueue mark
	// failedBatch is the last request of a batch that has failed. Up to it, requests go alone.
	failedBatch mark
}

// HasQueue reports whether any request is queued.
func (q *queue) HasQueue() bool { return len(q.numbers) > 0 }

// Enqueue queues a request with the verdict Queue. In the spread layout, a write with the verdict
// Start may be queued too, so that later requests can join it.
func (o *Order) Enqueue(r *Request, number uint64) {
	o.numbers = append(o.numbers, number)
	o.record(r, number+1, true)
}

// Due returns how many of the first queued requests may be sent now, as one batch.
func (o *Order) Due() int {
	switch {
	case !o.HasQueue() || o.numbers[0] > o.answered:
		return 0
	case o.numbers[0] < o.failedBatch:
		return 1
	}
	return len(o.numbers)
}

// Take removes the first n requests, which are due, from the queue.
func (q *queue) Take(n int) { q.batch, q.numbers = q.numbers[:n], q.numbers[n:] }

// Requeue reverts the latest Take, whose batch has failed without effect.
func (q *queue) Requeue() {
	q.numbers, q.failedBatch = slices.Concat(q.batch, q.numbers), q.batch[len(q.batch)-1]+1
}
