package duplicate

import (
	"cmp"
	"errors"
	"time"
)

// Request is one request of a round, for callers such as the simulator that send the result of Read
// themselves. Requests may be reordered.
type Request struct {
	work *work
	*request
}

// Requests returns all requests of a round.
func (r *Round) Requests() (all []Request) {
	for _, w := range r.parts {
		for _, t := range w.out.targets {
			for i := range t.requests {
				all = append(all, Request{w, &t.requests[i]})
			}
		}
	}
	return all
}

// Limit lowers the sizes of the round and its requests, for small tables.
func (r *Round) Limit(round, request int) {
	r.size = min(r.size, round)
	for _, w := range r.parts {
		w.out.most = request
	}
}

// Hash names the partition that the request is for.
func (q Request) Hash() uint64 { return q.hash }

// Args returns the encoded arguments of the DUPLICATE.
func (q Request) Args() []byte {
	m := q.message()
	return m.AppendArgs(nil)
}

// Answered takes the encoded verdict of the receiver.
func (q Request) Answered(verdict []byte) { q.work.err = cmp.Or(q.work.err, q.takeVerdict(verdict)) }

var errUnanswered = errors.New("no answer in time")

// Unanswered records that the outcome of the request is unknown.
func (q Request) Unanswered() { q.work.err = cmp.Or(q.work.err, errUnanswered) }

// Sent records how long it took until all requests were answered or abandoned.
func (r *Round) Sent(took time.Duration) { r.took = took }

// SendTimeout is the timeout for sending a round.
const SendTimeout = 2 * callTimeout
