package keystore

import (
	"bytes"
	"encoding/binary"
	"math"
	"time"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// The due index lists the keys of a partition that need a visit, in the order of time:
//
//	hash key                  sort key
//	duePrefix TIME PADDING    markDue KEY       an extended key has expired or has work left
//	duePrefix TIME PADDING    markNotice KEY    another key expires, and that is to be published
//	duePrefix TIME PADDING    markConflict KEY  two clusters have written the key (conflict.go)
//
// TIME is in Unix milliseconds. The 8 bytes of PADDING give the hash key the same partition hash as
// that of KEY, so the entry follows the key through splits, duplication, backups and exports.
const (
	duePrefix    = "\x00redis:due"
	dueHashLen   = len(duePrefix) + 8 + 8
	markDue      = "\x00d"
	markNotice   = "\x00n"
	markConflict = "\x00c"
)

func isDue(hash []byte) bool {
	return len(hash) == dueHashLen && string(hash[:len(duePrefix)]) == duePrefix
}

// dueFrom returns the lower bound of the entries from a time on.
func dueFrom(at int64) []byte {
	raw := binary.BigEndian.AppendUint16(make([]byte, 0, 64), uint16(dueHashLen))
	return binary.BigEndian.AppendUint64(append(raw, duePrefix...), uint64(at))
}

var dueEnd = engine.AppendNext(nil, dueFrom(math.MaxInt64))

// dueTime returns the time of an entry.
func dueTime(raw []byte) int64 { return int64(binary.BigEndian.Uint64(raw[2+len(duePrefix):])) }

func (k *Key) dueEntry(mark string, at int64) []byte {
	raw := dueFrom(at)
	raw = binary.LittleEndian.AppendUint64(raw, padding(raw[2:], proto.KeyHash(k.hash)))
	return append(append(raw, mark...), k.name...)
}

// padding returns the 8 bytes, little endian, that complete a prefix to a partition hash. That hash
// is a CRC, which can be run backwards.
func padding(prefix []byte, hash uint64) uint64 {
	const polynomial = 0x9a6c9329ac4bc9b5 // of proto.KeyHash
	state := ^hash
	for range 64 {
		if state>>63 != 0 {
			state = (state^polynomial)<<1 | 1
		} else {
			state <<= 1
		}
	}
	return state ^ ^proto.KeyHash(prefix)
}

// schedule has Reap visit the key at a time. A needless visit does no harm.
func (k *Key) schedule(at int64) { k.addEntry(markDue, at) }

func (k *Key) addEntry(mark string, at int64) {
	k.w.putStamped(k.dueEntry(mark, at), nil)
	k.w.noteDue(at)
}

// unschedule removes the entry for a distant deadline of a key that ends. A near one may also stand
// for reclaiming.
func (k *Key) unschedule() {
	if k.expiresAt > k.w.Now()+exactSeconds {
		k.w.remove(k.dueEntry(markDue, k.expiresAt))
	}
}

// The size of a step, which fits into the budget of an event loop.
const (
	stepKeys    = 32
	stepRecords = 400
	stepBytes   = 256 << 10
)

// Reap does a step of the work that is due from a time on, and returns the number of keys that it
// has visited. NextDue says when to call it again. It passes over the entries for whose partition
// hash and time skip returns true, which are then the caller's to come back to.
func (w *Tx) Reap(from int64, skip func(hash uint64, at int64) bool) (visited int) {
	w.MaxRecords = 0 // no number of tombstones may stop the background work for good
	var entries [][]byte
	passed := 0
	w.eachKey(dueFrom(max(from, 0)), dueEnd, false, func(raw []byte, _ engine.Value) bool {
		if !isEntry(w.Env, raw) {
			return true
		}
		switch at := dueTime(raw); {
		case at > w.Now(), len(entries) == stepKeys, passed >= stepRecords && at > from:
			w.noteDue(at)
			return false
		case !w.mayVisit(raw):
		case skip(proto.RawKeyHash(raw), at):
			passed++
		default:
			entries = append(entries, bytes.Clone(raw))
		}
		return true
	})
	hash, skipped := w.hash, w.walked
	for _, raw := range entries {
		if len(w.writes) >= stepRecords || w.size >= stepBytes || w.walked-skipped >= manyInspected {
			w.noteDue(dueTime(raw))
			break
		}
		entry, _ := w.get(raw)
		w.remove(raw)
		mark, name := raw[2+dueHashLen:][:len(markDue)], raw[2+dueHashLen+len(markDue):]
		w.hash = w.HashKeyOf(name)
		k := w.at(name)
		switch {
		case string(mark) == markDue:
			k.inBackground(k.visit)
		case string(mark) == markConflict:
			k.resolveConflict(loserOf(entry))
		case !w.outlasts(name, dueTime(raw)):
			w.noteExpired(k)
		}
		visited++
	}
	w.hash = hash
	return visited
}

// isEntry reports whether a raw key in the range of the index is an entry of this partition.
func isEntry(env *rrdb.Env, raw []byte) bool {
	_, sort, ok := engine.SplitKey(raw)
	mark := string(sort[:min(len(sort), len(markDue))])
	known := mark == markDue || mark == markNotice || mark == markConflict
	return ok && known && len(sort) <= len(markDue)+engine.MaxHashKeyLen && env.Owns(raw)
}

// outlasts reports whether a key was written before a time and still exists. Its notice is then out
// of date: a native client has changed the expiry, or notices were off.
func (w *Tx) outlasts(name []byte, at int64) bool {
	k := w.Open(name)
	v, exist := w.get(k.home())
	if !k.isPlainString() {
		v, exist = w.get(k.home([]byte(markHead)))
	}
	return exist && k.kind != KindNone && engine.TimetagTimestamp(v.Timetag)/1000 < at
}

// importGrace is how long an entry that was copied from another table is left alone, because the
// other records of its key may still be on their way.
const importGrace = time.Hour

// mayVisit reports whether an entry that is due is this cluster's to handle now. The cluster that
// wrote it may have extended the deadline meanwhile, and duplicates its own deletions.
func (w *Tx) mayVisit(raw []byte) bool {
	v, _ := w.get(raw)
	age := time.Duration(w.Now()-max(engine.TimetagTimestamp(v.Timetag)/1000, dueTime(raw))) * time.Millisecond
	if !w.isOwn(v.Timetag) {
		return age >= engine.TombstoneLife
	}
	_, _, original := stampOf(v)
	written := engine.TimetagTimestamp(v.Timetag)
	return original || written <= w.Env.CopiedUntilUS || w.Now()-written/1000 >= importGrace.Milliseconds()
}

// visit does a step of a key's background work, and schedules the next visit.
func (k *Key) visit() {
	k.visitStage(quota{stepRecords, stepBytes})
	k.openHead()
	if k.leaveToOwner() {
		return
	}
	if k.expired != nil && k.expired.extended || k.kind == KindHash && k.Hash().hasExpiredFields() && !k.Exists() {
		k.purge()
		if k.reclaiming {
			k.schedule(k.w.Now())
		}
		return
	}
	more := k.reclaiming
	q := (quota{stepRecords, stepBytes})
	switch {
	case k.converting:
		k.convert(q)
		k.storeHead()
	case k.soonest != 0 && k.soonest <= k.w.Env.NowEpoch:
		k.Hash().unlistExpiredFields(q)
		k.storeHead()
	case k.undivided != nil:
		k.Sorted().divideRanks()
		k.storeHead()
	case k.reclaiming:
		k.reclaim(q)
		more = false
	}
	if more || k.undivided != nil {
		k.schedule(k.w.Now())
	}
	if k.expiresAt != 0 {
		k.schedule(k.expiresAt)
	}
	if k.soonest != 0 {
		k.schedule(max(millisOf(k.soonest), k.w.Now()))
	}
}

// FirstDue returns the time of the first entry in a partition's due index from a time on, or 0 if
// there is none. It may block.
func FirstDue(store engine.Reader, env *rrdb.Env, from int64) (at int64, err error) {
	w := Tx{Stored: Stored{Store: store, Tier: engine.TierAll}, Env: env}
	w.eachKey(dueFrom(from), dueEnd, false, func(raw []byte, _ engine.Value) bool {
		if isEntry(env, raw) {
			at = max(dueTime(raw), 1)
		}
		return at == 0
	})
	return at, w.Err
}
