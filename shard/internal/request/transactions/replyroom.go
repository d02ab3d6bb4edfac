package transactions

import (
	"sync"

	"pegasus/engine/redis"
	"pegasus/netcore/largebuf"
	"pegasus/shard/internal/limits/membudget"
)

// replyRoom is the memory of a native transaction's reply, from its evaluation until the client is
// answered. A refusal comes before any write is prepared, so the transaction has no effect.
type replyRoom struct {
	// These describe the latest evaluation. work is nil if that is across partitions.
	work              *redis.Work
	reserved, refused bool

	mu     sync.Mutex // the transaction may end while a lane evaluates it
	memory membudget.Reservation
	closed bool
}

// begin is called before each evaluation.
func (r *replyRoom) begin(work *redis.Work) { r.work, r.reserved, r.refused = work, false, false }

// Grow implements rrdb.Room.
func (r *replyRoom) Grow(bytes int) (granted int) {
	if r.work != nil && r.work.OnLoop() && bytes > largebuf.Above {
		r.work.LeaveLoop()
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		granted = r.memory.Grow(bytes)
	}
	r.reserved, r.refused = r.memory.Held() >= bytes, granted < bytes
	return granted
}

// close releases the memory for good.
func (r *replyRoom) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.memory.Release()
}
