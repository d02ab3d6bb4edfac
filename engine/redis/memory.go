package redis

import (
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
)

// NoMemory is the reply to a command for which the server's memory budget has no room.
const NoMemory = "OOM the server has no memory for this command now, see limits.max_memory; it had no effect"

// freeWorkBytes is how much an evaluation may use without a claim. Only a few run at a time.
const freeWorkBytes = 4 << 20

// replyStep is how far a reply may grow between two charges, in bytes.
const replyStep = 32 << 10

// replyRoom is the resp.Room of Work.Out.
type replyRoom Work

// Grow implements resp.Room.
func (r *replyRoom) Grow(bytes int) (granted int) {
	if r.rehearsing && bytes > freeWorkBytes { // the records after this point are fetched when needed
		r.Stop(keystore.ErrReplyTooLarge)
	}
	r.ChargeReply(bytes)
	if r.Stopped() {
		return 0
	}
	return bytes + replyStep
}

// workMemory reserves the memory of a running evaluation: that of its scripts, and the records and
// the reply of a write. The records and the reply of a read are reply memory; see read.
type workMemory struct {
	newClaim        func() rrdb.Claim // nil: no limit
	claim           rrdb.Claim
	records, script int
}

// Grow implements rrdb.Room.
func (m *workMemory) Grow(bytes int) (granted int) {
	if want := bytes + bytes/4; m.resize(want + m.script) {
		m.records = want
	}
	return m.records
}

// reserveScript is script.Invocation.Reserve.
func (m *workMemory) reserveScript(bytes int) bool {
	if !m.resize(m.records + bytes) {
		return false
	}
	m.script = bytes
	return true
}

func (m *workMemory) resize(bytes int) bool {
	if m.claim == nil {
		if bytes <= freeWorkBytes || m.newClaim == nil {
			return true
		}
		m.claim = m.newClaim()
	}
	return m.claim.Resize(bytes)
}

func (m *workMemory) release() {
	if m.claim != nil {
		m.claim.Clear()
	}
	*m = workMemory{}
}
