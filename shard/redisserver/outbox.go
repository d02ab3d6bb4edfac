package redisserver

import (
	"errors"
	"time"

	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/pubsub"
)

// A subscriber that falls behind makes the publishers wait until it has caught up, so that a burst
// does not disconnect it. A subscriber that takes longer than pubsub.MaxLag is not waited for again
// until it has caught up, and is disconnected at maxUnsentMessages.

const (
	// lagBytes is the size of unread output at which a subscriber has fallen behind.
	lagBytes = 4 << 20
	// maxUnsentMessages is the size of unread output at which a subscriber is disconnected.
	maxUnsentMessages = 32 << 20
	// outboxStep is the unit of reservations. Less output counts as caught up.
	outboxStep = 16 << 10
	// outboxInterval is how often a reservation is adjusted to the unread output.
	outboxInterval = 20 * time.Millisecond
)

var (
	errSlowSubscriber = errors.New("the subscriber has not read 32 MiB of messages")
	errOutboxMemory   = errors.New("the subscriber does not read its messages, and the server is short of memory")
)

// outbox accounts for the messages that a subscriber has not read.
type outbox struct {
	queued      []queuedMessage // queued behind replies, oldest first
	queuedBytes int

	memory     membudget.Account
	timerSet   bool  // the timer of scheduleOutboxCheck is set
	lastReadAt int64 // when the reservation began or last shrank
	isLagging  bool
	lagStart   int64
}

type queuedMessage struct {
	replyNumber uint64
	size        int
}

// unreadBytes returns the size of the output that the client has yet to read.
func (s *subscriber) unreadBytes() int {
	for len(s.queued) > 0 && s.queued[0].replyNumber < s.conn.replies.headNumber {
		s.queuedBytes, s.queued = s.queuedBytes-s.queued[0].size, s.queued[1:]
	}
	bytes := s.Unsent() + s.queuedBytes
	s.isLagging = s.isLagging && bytes >= outboxStep
	return bytes
}

// reserve adjusts the reservation to a number of unread bytes, and reports whether it could.
func (s *subscriber) reserve(bytes int) bool {
	before := s.memory.Held()
	if bytes -= bytes % outboxStep; bytes == before {
		return true
	}
	if !s.memory.Resize(bytes) {
		return false
	}
	s.Pushed(bytes)
	if bytes < before || before == 0 {
		s.lastReadAt = s.conn.host.Now()
	}
	s.scheduleOutboxCheck()
	return true
}

func (s *subscriber) scheduleOutboxCheck() {
	if s.timerSet || s.memory.Held() == 0 {
		return
	}
	s.timerSet = true
	s.conn.host.After(outboxInterval, func() {
		s.timerSet = false
		if s.conn.closed || s.conn.closeReason != nil {
			return
		}
		s.reserve(s.unreadBytes())
		if s.conn.host.Now()-s.lastReadAt > int64(pubsub.MaxLag) && s.memory.Held() > 0 && s.memory.Crowds() {
			s.disconnect(errOutboxMemory)
		}
		s.scheduleOutboxCheck()
	})
}

// Ready implements pubsub.Client.
func (s *subscriber) Ready(size int) bool {
	if s.conn.closeReason != nil {
		return true
	}
	unread, now := s.unreadBytes(), s.conn.host.Now()
	if !s.isLagging && unread >= lagBytes {
		s.isLagging, s.lagStart = true, now
	}
	// Queued messages may follow the reply to the client's own PUBLISH, which waits for this one.
	if s.isLagging {
		return now-s.lagStart >= int64(pubsub.MaxLag) || s.queuedBytes > 0
	}
	return s.reserve(unread + size)
}

// admitMessage reports whether a message may be added to the output. A subscriber that is too slow
// for it is disconnected.
func (s *subscriber) admitMessage(size int) bool {
	switch unread := s.unreadBytes(); {
	case s.conn.closeReason != nil:
	case unread > maxUnsentMessages:
		s.disconnect(errSlowSubscriber)
	case s.reserve(unread + size):
		return true
	case unread >= outboxStep:
		s.disconnect(errOutboxMemory)
	}
	return false
}
