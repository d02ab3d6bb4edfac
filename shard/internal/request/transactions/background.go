package transactions

import (
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine/redis"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// The server's own writes lock the keys that they write. A step of the reaper does not know those
// beforehand. It skips the keys that are locked when it starts, and each of them then gets a step
// in its turn. So a busy key delays no other, and is not left out for ever.

const (
	// backgroundTimeout bounds a wait for locks, after which the source repeats the write.
	backgroundTimeout = int64(10 * time.Second)
	// maxSkippedLocks bounds the locks that a step of the reaper goes around, and maxReaperWaits
	// the hashes for which it waits. Beyond either, it waits for the whole partition.
	maxSkippedLocks = 16384
	maxReaperWaits  = 1024
	// reapRetryDelay follows a wait of the reaper that has ended without its locks.
	reapRetryDelay = time.Second
)

// reaperLock identifies the lock for which the reaper waits: that of a hash, or of the whole
// partition.
type reaperLock struct {
	hash  uint64
	whole bool
}

// WriteInBackground starts a REDIS_WRITE without a client once it has the locks of some raw keys.
// It drops the write if an earlier one still waits, or if the wait fails.
func (t *Primary) WriteInBackground(args []byte, keys [][]byte) {
	a := txn.Access{NoKeys: len(keys) == 0}
	for _, key := range keys {
		a.Locks = append(a.Locks, txn.Lock{Hash: proto.RawKeyHash(key), Write: true})
	}
	a.Locks = txn.Distinct(a.Locks)
	switch {
	case !t.Refresh() || t.hasBackgroundWait:
	case t.state.Admits(&a):
		t.replica.WriteInBackground(args)
	default:
		t.hasBackgroundWait = true
		t.state.Wait(&a, t.shard.Loop.Recent()+backgroundTimeout, func(v txn.Verdict) {
			t.hasBackgroundWait = false
			if v == txn.Proceed {
				t.replica.WriteInBackground(args)
			}
		})
	}
}

// Reap starts a step of the reaper at a time of the due index.
func (t *Primary) Reap(from int64) {
	if plantedbug.Is(txn.ReaperNeedsIdle) {
		t.shard.Loop.After(reapRetryDelay, func() { t.replica.Due(from) })
	} else if t.Refresh() {
		t.reap(from, nil)
	}
}

// reap is Reap for a step that has been granted some locks.
func (t *Primary) reap(from int64, granted []txn.Lock) {
	if locked, ok := t.state.LockedHashes(granted, maxSkippedLocks); ok {
		t.replica.WriteInBackground(redis.ReapArgs(from, locked...))
	} else {
		t.awaitReaperLock(reaperLock{whole: true}, from)
	}
}

// Skipped takes the keys that a step of the reaper has skipped. t may be nil.
func (t *Primary) Skipped(keys []redis.DueHash) {
	if t == nil {
		return
	}
	t.shard.schedule(func() {
		for _, key := range keys {
			if len(t.reaperWaits) < maxReaperWaits {
				t.awaitReaperLock(reaperLock{hash: key.Hash}, key.At)
			} else {
				t.awaitReaperLock(reaperLock{whole: true}, key.At)
			}
		}
	})
}

func (t *Primary) awaitReaperLock(key reaperLock, from int64) {
	if earlier, waits := t.reaperWaits[key]; waits {
		t.reaperWaits[key] = min(earlier, from)
		return
	}
	if t.reaperWaits == nil {
		t.reaperWaits = map[reaperLock]int64{}
	}
	t.reaperWaits[key] = from
	var a txn.Access
	if !key.whole {
		a.Locks = []txn.Lock{{Hash: key.hash, Write: true}}
	}
	resume := func(v txn.Verdict) {
		from := t.reaperWaits[key]
		delete(t.reaperWaits, key)
		switch {
		case v != txn.Proceed:
			t.shard.Loop.After(reapRetryDelay, func() { t.replica.Due(from) })
		case key.whole:
			t.replica.WriteInBackground(redis.ReapArgs(from))
		default:
			t.reap(from, a.Locks)
		}
	}
	if t.state.Admits(&a) {
		resume(txn.Proceed)
	} else {
		t.state.Wait(&a, t.shard.Loop.Recent()+backgroundTimeout, resume)
	}
}
