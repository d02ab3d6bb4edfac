// Package blocking holds the queues in which blocked Redis commands wait at a partition's primary.
//
// A blocked command stays on the server of its client. For each key it sends a REDIS_WAIT, which
// the primary answers when the key has changed and it is the command's turn. Only then does the
// command try to take an element, with an ordinary request. A REDIS_WAIT changes no data, so it can
// be repeated at any primary, and no element is taken for a client that has gone.
//
// The commands of one queue take turns in arrival order, one at a time. A turn ends when the
// attempt writes, when the command reports that it found nothing, or when the command leaves. An
// attempt that found nothing shows that the others in the queue would find nothing either.
package blocking

import (
	"container/list"
	"time"
)

// Request is the argument of REDIS_WAIT.
type Request struct {
	// Waiter identifies the command. Its attempts carry the same number.
	Waiter int64  `thrift:"1"`
	Key    []byte `thrift:"2"`
	// Queue names the commands that compete for the same elements of the key. It is empty for a
	// command that only reads.
	Queue string `thrift:"3"`
	// Age is how long the command has waited, which gives it its place also at a new primary.
	Age time.Duration `thrift:"4"`
	// Tried reports that the command had its turn and found nothing.
	Tried bool `thrift:"5"`
	// Leave removes the command from the queue.
	Leave bool `thrift:"6"`
}

// Response answers a Request. Unless Ready is set, the command must repeat the request.
type Response struct {
	Ready bool `thrift:"1"`
}

const (
	// Hold is how long a request stays unanswered. It is below the request timeout, so that a
	// missing answer reveals a primary that hangs.
	Hold = 3 * time.Second
	// Grace is how long an answered command keeps its place without sending its next request.
	Grace = 500 * time.Millisecond
	// SweepInterval is how often Sweep must be called while the queues are not empty.
	SweepInterval = 250 * time.Millisecond

	// maxBytes bounds a partition's queues. Each queue and waiter counts as entryBytes.
	maxBytes   = 64 << 20
	entryBytes = 256
)

// Queues holds the waiting commands of a partition. C identifies an unanswered request. Times are
// nanoseconds of a monotonic clock. The zero value is ready once Answer is set.
type Queues[C any] struct {
	// Answer answers a request. It must not call methods of Queues.
	Answer func(call C, r Response)

	keys  map[string]map[queueID]*queue[C]
	bytes int
}

// queueID identifies a queue of a key. Readers do not compete, so each has its own.
type queueID struct {
	name   string
	reader int64
}

type queue[C any] struct {
	order   list.List // of *waiter[C], by arrival
	byID    map[int64]*list.Element
	turn    *waiter[C]
	changed bool // the key may have changed since the last turn began
}

type waiter[C any] struct {
	id, arrival int64
	call        C
	parked      bool  // call is unanswered
	told        bool  // it has the turn and was answered with Ready
	until       int64 // end of the Hold if parked, otherwise of the Grace
}

// Empty reports whether no key is watched.
func (q *Queues[C]) Empty() bool { return len(q.keys) == 0 }

// Wait takes a request. It returns false, and does not answer, if the queues are full.
func (q *Queues[C]) Wait(r *Request, call C, now int64) bool {
	id := queueID{name: r.Queue}
	if r.Queue == "" {
		id.reader = r.Waiter
	}
	line := q.keys[string(r.Key)][id]
	if r.Leave {
		if line != nil {
			// A waiter that is unknown may have been removed for a write that then failed.
			if w := line.find(r.Waiter); w == nil {
				line.changed = true
			} else {
				q.remove(line, w, now)
			}
			q.grant(line, now)
		}
		q.Answer(call, Response{})
		return true
	}
	w := line.find(r.Waiter)
	if w == nil {
		if q.bytes >= maxBytes {
			return false
		}
		if line == nil {
			line = q.open(string(r.Key), id)
		}
		w = q.join(line, r, now)
	}
	q.answer(w, false, now) // a request that its sender has given up
	w.call, w.parked, w.until = call, true, now+int64(Hold)
	if line.turn == w && w.told && r.Tried {
		line.turn, w.told = nil, false
	}
	if line.turn == w {
		q.answer(w, true, now)
	}
	q.grant(line, now)
	return true
}

func (l *queue[C]) find(id int64) *waiter[C] {
	if l == nil || l.byID[id] == nil {
		return nil
	}
	return l.byID[id].Value.(*waiter[C])
}

func (q *Queues[C]) open(key string, id queueID) *queue[C] {
	if q.keys == nil {
		q.keys = map[string]map[queueID]*queue[C]{}
	}
	if q.keys[key] == nil {
		q.keys[key] = map[queueID]*queue[C]{}
	}
	// The key may have been written since the command's last attempt.
	line := &queue[C]{byID: map[int64]*list.Element{}, changed: true}
	q.keys[key][id] = line
	q.bytes += entryBytes + len(key) + len(id.name)
	return line
}

func (q *Queues[C]) join(line *queue[C], r *Request, now int64) *waiter[C] {
	w := &waiter[C]{id: r.Waiter, arrival: now - int64(r.Age)}
	before := line.order.Back()
	for before != nil && before.Value.(*waiter[C]).arrival > w.arrival {
		before = before.Prev()
	}
	if before == nil {
		line.byID[w.id] = line.order.PushFront(w)
	} else {
		line.byID[w.id] = line.order.InsertAfter(w, before)
	}
	q.bytes += entryBytes
	return w
}

func (q *Queues[C]) remove(line *queue[C], w *waiter[C], now int64) {
	q.answer(w, false, now)
	line.order.Remove(line.byID[w.id])
	delete(line.byID, w.id)
	q.bytes -= entryBytes
	if line.turn == w {
		line.turn, line.changed = nil, true
	}
}

func (q *Queues[C]) answer(w *waiter[C], ready bool, now int64) {
	if w.parked {
		w.parked, w.told, w.until = false, ready, now+int64(Grace)
		q.Answer(w.call, Response{Ready: ready})
	}
}

// grant gives the turn to the first waiter if the key has changed.
func (q *Queues[C]) grant(line *queue[C], now int64) {
	if line.changed && line.turn == nil && line.order.Len() > 0 {
		line.turn, line.changed = line.order.Front().Value.(*waiter[C]), false
		q.answer(line.turn, true, now)
	}
}

// Served removes a waiter whose attempt has written a key. Proposed must follow.
func (q *Queues[C]) Served(key []byte, waiter, now int64) {
	for _, line := range q.keys[string(key)] {
		if w := line.find(waiter); w != nil {
			q.remove(line, w, now)
		}
	}
}

// Proposed wakes the consumers of a key that a write in flight changes. They need not wait for the
// commit, because their attempts are ordered behind that write.
func (q *Queues[C]) Proposed(key []byte, now int64) { q.wake(key, false, now) }

// Committed wakes the readers of a key that a committed write has changed.
func (q *Queues[C]) Committed(key []byte, now int64) { q.wake(key, true, now) }

func (q *Queues[C]) wake(key []byte, readers bool, now int64) {
	for id, line := range q.keys[string(key)] {
		if readers == (id.name == "") {
			line.changed = true
			q.grant(line, now)
		}
	}
}

// WakeAll wakes every queue, after a change of unknown keys.
func (q *Queues[C]) WakeAll(now int64) {
	for _, lines := range q.keys {
		for _, line := range lines {
			line.changed = true
			q.grant(line, now)
		}
	}
}

// Sweep answers the requests that were held long enough, and drops silent waiters and empty queues.
func (q *Queues[C]) Sweep(now int64) {
	for key, lines := range q.keys {
		for id, line := range lines {
			q.sweep(line, now)
			if line.order.Len() == 0 {
				delete(lines, id)
				q.bytes -= entryBytes + len(key) + len(id.name)
			}
		}
		if len(lines) == 0 {
			delete(q.keys, key)
		}
	}
}

func (q *Queues[C]) sweep(line *queue[C], now int64) {
	// The server of a waiter that misses its turn may have died with many more. All waiters must
	// then show that they are alive, so that the others are delayed only once more.
	missed := line.turn != nil && now >= line.turn.until
	for e := line.order.Front(); e != nil; {
		w := e.Value.(*waiter[C])
		e = e.Next()
		switch {
		case w.parked && (missed || now >= w.until):
			q.answer(w, false, now)
		case now >= w.until:
			q.remove(line, w, now)
		}
	}
	q.grant(line, now)
}

// Clear empties the queues and calls refuse for each unanswered request.
func (q *Queues[C]) Clear(refuse func(call C)) {
	for _, lines := range q.keys {
		for _, line := range lines {
			for e := line.order.Front(); e != nil; e = e.Next() {
				if w := e.Value.(*waiter[C]); w.parked {
					refuse(w.call)
				}
			}
		}
	}
	q.keys, q.bytes = nil, 0
}
