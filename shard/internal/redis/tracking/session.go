package tracking

import (
	"pegasus/netcore/access"
	"pegasus/shard/internal/limits/membudget"
)

// maxQueuedBytes bounds the invalidations that wait for a poll. A flush replaces more.
const maxQueuedBytes = 4 << 20

// session is the state of a subscription at a primary.
type session struct {
	subscription, id int64
	prefixes         prefixes
	version          int64 // of prefixes

	poll     func(*Response) // the parked poll, or nil
	polledAt int64
	answered int64 // polls so far

	queue  []Invalidation
	flush  bool
	listed bool // in Table.ready
	memory membudget.Account

	// The functions that wait for the acknowledgement of the queue, and of the latest answer.
	afterQueue, afterAnswer []func()
}

// add queues an invalidation.
func (s *session) add(v Invalidation) {
	switch size := v.size(); {
	case s.flush:
	case s.memory.Held()+size > maxQueuedBytes || !s.memory.Reserve(size):
		s.flushAll()
	default:
		s.queue = append(s.queue, v)
	}
}

func (s *session) flushAll() {
	s.queue, s.flush = nil, true
	s.memory.Clear()
}

func (s *session) hasNews() bool { return s.flush || len(s.queue) > 0 }

// answer answers the parked poll with the queue.
func (s *session) answer(acl *access.Table) {
	poll, r := s.poll, &Response{Session: s.id, Flush: s.flush, Keys: s.queue, Allowed: acl.Allowed, Original: acl.Original}
	s.poll, s.queue, s.flush = nil, nil, false
	s.afterAnswer, s.afterQueue = s.afterQueue, nil
	s.answered++
	s.memory.Clear()
	poll(r)
}

// acknowledged is called when the latest answer has arrived.
func (s *session) acknowledged() {
	for _, fn := range s.afterAnswer {
		fn()
	}
	s.afterAnswer = nil
}

// end refuses the parked poll, and releases the waiting functions.
func (s *session) end() {
	if s.poll != nil {
		s.poll(&Response{})
	}
	s.poll, s.queue, s.flush = nil, nil, false
	s.memory.Clear()
	s.afterAnswer, s.afterQueue = append(s.afterAnswer, s.afterQueue...), nil
	s.acknowledged()
}
