package transactions

import (
	"sync"

	"pegasus/engine/redis"
	"pegasus/netcore/largebuf"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/writepath"
)

// replyRoom is the memory of a transaction's reply, from its evaluation until the client is
// answered.
type replyRoom struct {
	work *redis.Work // of the latest evaluation, if that is within one partition

	mu         sync.Mutex // the transaction may end while a lane evaluates it
	memory     membudget.Reservation
	wasRefused bool // an evaluation has got no memory, so the client has to try again
	isClosed   bool
}

// Grow implements rrdb.Room.
func (r *replyRoom) Grow(bytes int) (granted int) {
	if bytes > largebuf.Above && r.work != nil && r.work.OnLoop() {
		r.work.LeaveLoop()
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.grow(bytes)
}

func (r *replyRoom) grow(bytes int) (granted int) {
	if !r.isClosed && !r.wasRefused {
		granted = r.memory.Grow(bytes)
	}
	r.wasRefused = r.wasRefused || granted < bytes
	return granted
}

// fillResult records in a result whether its reply has memory.
func (r *replyRoom) fillResult(result *writepath.TaskResult) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.grow(len(result.Reply))
	result.Reserved, result.NoRoom = r.memory.Held() > 0, result.NoRoom || r.wasRefused
}

// close releases the memory for good.
func (r *replyRoom) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isClosed = true
	r.memory.Release()
}
