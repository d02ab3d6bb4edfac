package keystore

import (
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"
	"sync/atomic"

	"pegasus/netcore/proto"
)

type watchCounter = atomic.Uint32

// watchCounters count the changes that leave no trace in a key's string or head record. Keys share
// counters, and the counters of another process are unrelated. Both can only abort a transaction
// needlessly.
type watchCounters [1 << 18]watchCounter

var (
	keyEnds    watchCounters // a key that was created may be absent again
	hashWrites watchCounters // writes to a plain hash leave its head alone
	processID  = rand.Uint64()
)

func (all *watchCounters) of(k *Key) *watchCounter {
	return &all[(proto.KeyHash(k.name)>>32+uint64(k.w.Env.GPID.App))%uint64(len(all))]
}

// watchedFields is the number of fields up to which WATCH notices the writes of native clients.
const watchedFields = largeCount

// Digest returns a value that changes with every change of a key that WATCH must notice, which
// excludes deliveries and acknowledgements in streams. It reads a bounded part of the key.
func (w *Tx) Digest(name []byte) []byte {
	k := w.Open(name)
	var state []byte
	add := func(numbers ...uint64) {
		for _, n := range numbers {
			state = binary.BigEndian.AppendUint64(state, n)
		}
	}
	switch {
	case !k.Exists():
		add(processID, uint64(keyEnds.of(k).Load()))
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
			add(processID, uint64(hashWrites.of(k).Load()))
		}
	}
	if k.Hash().hasExpiredFields() {
		add(uint64(k.Hash().expiredFields()))
	}
	sum := sha256.Sum256(append(state, byte(k.kind)))
	return sum[:]
}
