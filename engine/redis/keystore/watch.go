package keystore

import (
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"
	"sync/atomic"

	"pegasus/netcore/proto"
)

// watchCounter rises with each change when that is evaluated, at least to Env.Turn.
type watchCounter struct{ atomic.Int64 }

func (c *watchCounter) advance(turn int64) {
	for {
		if old := c.Load(); c.CompareAndSwap(old, max(old+1, turn)) {
			return
		}
	}
}

// version returns the value for a digest. A read does not see a change that is still in flight, so
// it gets a value that no later digest has.
func (c *watchCounter) version(pendingSince int64) uint64 {
	v := c.Load()
	if pendingSince != 0 && v >= pendingSince {
		return rand.Uint64()
	}
	return uint64(v)
}

// watchCounters track the changes that leave no trace in a key's string or head record. Keys share
// counters, which can only abort a transaction needlessly. They miss the writes of other primaries,
// so a digest includes Env.Reign.
type watchCounters [1 << 18]watchCounter

var (
	keyEnds    watchCounters // a key that was created may be absent again
	hashWrites watchCounters // writes to a plain hash leave its head alone
)

func (all *watchCounters) of(k *Key) *watchCounter {
	return &all[(proto.KeyHash(k.name)>>32+uint64(k.w.Env.GPID.App))%uint64(len(all))]
}

// watchedFields is the number of fields up to which WATCH notices the writes of native clients.
const watchedFields = largeCount

// Digest returns a value that changes with every change of a key that WATCH must notice, which
// excludes deliveries and acknowledgements in streams. It reads a bounded part of the key.
// pendingSince is Env.PendingSince in a read, and 0 in a write, which sees the writes in flight.
func (w *Tx) Digest(name []byte, pendingSince int64) []byte {
	k := w.Open(name)
	var state []byte
	add := func(numbers ...uint64) {
		for _, n := range numbers {
			state = binary.BigEndian.AppendUint64(state, n)
		}
	}
	switch {
	case !k.Exists():
		add(w.Env.Reign, keyEnds.of(k).version(pendingSince))
	case k.isPlainString():
		v, _ := w.get(k.home())
		add(v.Timetag, uint64(v.Expire), uint64(len(v.User)), proto.KeyHash(v.User[:min(len(v.User), 4096)]))
	default:
		v, _ := w.get(k.home([]byte(markHead)))
		add(v.Timetag, uint64(v.Expire))
		state = append(state, v.User...)
	}
	if k.kind == KindHash && !k.listsFields() {
		some, next := w.collect(k.contents(), nil, false, quota{watchedFields, largeBytes})
		for _, r := range some {
			add(r.Timetag, uint64(r.Expire), proto.KeyHash(r.raw))
		}
		if next != nil && !k.extended {
			add(w.Env.Reign, hashWrites.of(k).version(pendingSince))
		}
	}
	if k.Hash().hasExpiredFields() {
		add(uint64(k.Hash().expiredFields()))
	}
	sum := sha256.Sum256(append(state, byte(k.kind)))
	return sum[:]
}
