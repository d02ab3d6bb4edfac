package keystore

import (
	"bytes"
	"encoding/binary"
	"slices"

	"pegasus/engine"
	"pegasus/engine/rrdb"
)

// Tx is the transaction of one request on the keys of a partition. Writes are buffered until Flush,
// and later reads see them. Slices that it returns are valid until the next Begin, and slices that
// it is given must stay unchanged until then. A Tx is reused, so that requests allocate little.
type Tx struct {
	Stored
	Env *rrdb.Env
	// ExpiryNotices makes Reap report the expiry of strings and small keys too.
	ExpiryNotices bool
	// CrossTag gives each key the hash key of its name, instead of that of the transaction.
	CrossTag bool

	keyState
	randomness

	hash      []byte // the hash key of all records, but see CrossTag
	writes    []write
	written   writeIndex // once there are many
	ordered   KeyIndex   // the keys of the first indexed writes, filled by range reads
	indexed   int
	keys      []byte // buffer for raw keys
	keySize   int    // bytes of all raw keys
	firstKey  Key    // saves an allocation for the first key of a request; in use if its w is set
	rankNodes rankNodes
	members   memberBuffer
	size      int // bytes of writes
	edits     int // calls of put and remove
	allowed   int // limit for the number of writes
}

// write is the state of a record after a buffered write.
type write struct {
	key, value []byte
	expire     uint32
	gone       bool
	stamped    bool  // the value starts with the record's timestamp; see putStamped
	filtered   bool  // at is the whole timetag, and a deletion leaves no tombstone; see FilterStep
	at         int64 // the timestamp of a backdated record; 0: that of the mutation
}

// manyWrites is the number of writes from which they are indexed by their hashes.
const manyWrites = 16

const (
	// MaxRecords limits the records that a request writes, beyond those that its size accounts for.
	// A member of a sorted set has two.
	MaxRecords = 4_000_000
	// MaxWriteBytes limits the size of those records. The log may have a lower limit.
	MaxWriteBytes = 256 << 20
	// maxKeyBytes limits the raw keys of a request. Each contains the Redis key, so they would
	// otherwise grow with the product of its length and the number of elements.
	maxKeyBytes = 3 * MaxWriteBytes
	// MaxReply is the maximum size of a reply, in bytes. It holds a string of MaxString bytes.
	MaxReply = 65 << 20
	// writeOverhead is the memory of a buffered write and its index entries, in bytes.
	writeOverhead = 100
)

// Begin discards the previous transaction and starts one on the keys under a hash key.
func (w *Tx) Begin(hash []byte) {
	w.Stored.reset()
	w.hash, w.size = hash, 0
	w.firstKey.w, w.rankNodes.used = nil, 0
	clear(w.writes)
	w.writes, w.written = w.writes[:0], nil
	w.ordered.Reset()
	w.members.reset()
	w.indexed, w.edits, w.allowed = 0, 0, MaxRecords
	w.keys, w.keySize = w.keys[:0], 0
	w.keyState.reset()
	w.randomness.reset()
}

// HashKey returns the hash key that Begin was given.
func (w *Tx) HashKey() []byte { return w.hash }

// UseHashKey replaces that hash key. Keys that are open keep theirs.
func (w *Tx) UseHashKey(hash []byte) { w.hash = hash }

// HashKeyFor returns the hash key under which Open looks for a key.
func (w *Tx) HashKeyFor(name []byte) []byte {
	if w.CrossTag {
		return HashKey(name)
	}
	return w.hash
}

// AllowWrites raises the limit of the transaction by a number of records.
func (w *Tx) AllowWrites(n int) { w.allowed += n }

// Edits returns a number that grows with every write.
func (w *Tx) Edits() int { return w.edits }

// raw returns the raw key for a sort key made of parts, valid until the next request.
func (w *Tx) raw(parts ...[]byte) []byte { return w.rawUnder(w.hash, nil, nil, parts) }

// rawUnder is raw after the hash key, prefix and generation of a key. Appending the parts to one
// list would move them to the heap.
func (w *Tx) rawUnder(hash, prefix, generation []byte, parts [][]byte) []byte {
	size := 2 + len(hash) + len(prefix) + len(generation)
	for _, p := range parts {
		size += len(p)
	}
	if cap(w.keys)-len(w.keys) < size {
		w.renewKeys(size)
	}
	off := len(w.keys)
	w.keys = w.keys[:off+size]
	raw := append(engine.AppendKey(w.keys[off:off:off+size], hash, prefix), generation...)
	for _, p := range parts {
		raw = append(raw, p...)
	}
	return raw
}

// renewKeys replaces the buffer for raw keys by one with room for size bytes.
func (w *Tx) renewKeys(size int) {
	if w.keySize += len(w.keys); w.keySize > maxKeyBytes {
		w.Stop(ErrTooManyElements)
	}
	w.Charge(len(w.keys) / BytesPerUnit)
	w.keys = make([]byte, 0, max(size, 512, min(2*cap(w.keys), 64<<10)))
}

// copyKey returns a copy of a raw key, valid until the next request.
func (w *Tx) copyKey(raw []byte) []byte {
	hash, sort, _ := engine.SplitKey(raw)
	return w.rawUnder(hash, sort, nil, nil)
}

func (w *Tx) find(key []byte) *write {
	if w.written != nil {
		if s := w.written.slot(w.writes, key); s.number != 0 {
			return &w.writes[s.number-1]
		}
		return nil
	}
	for i := range w.writes {
		if bytes.Equal(w.writes[i].key, key) {
			return &w.writes[i]
		}
	}
	return nil
}

// get returns the record of a raw key.
func (w *Tx) get(key []byte) (v engine.Value, exist bool) {
	w.checkReply()
	if m := w.find(key); m != nil {
		w.Charge(CostRow + len(m.value)/BytesPerUnit)
		return engine.Value{User: m.value, Expire: m.expire}, !m.gone && !engine.Expired(m.expire, w.Env.NowEpoch)
	}
	raw, exist := w.fetch(key)
	if !exist {
		return engine.Value{}, false
	}
	return live(w.Env, raw, &w.Stored)
}

// put writes a record. key and value must stay as they are until the request ends.
func (w *Tx) put(key, value []byte, expire uint32) {
	w.write(write{key: key, value: value, expire: expire})
}

// remove deletes a record.
func (w *Tx) remove(key []byte) { w.write(write{key: key, gone: true}) }

func (w *Tx) write(m write) {
	switch {
	case len(w.writes) >= w.allowed:
		w.Stop(ErrTooManyElements)
	case w.size > MaxWriteBytes:
		w.Stop(ErrTooLarge)
	}
	w.Charge(CostWrite + (len(m.key)+len(m.value))/BytesPerUnit)
	w.edits++
	if w.background != 0 {
		w.backdate(&m)
	}
	if old := w.find(m.key); old != nil {
		w.size += len(m.value) - len(old.value)
		*old = m
		return
	}
	w.size += len(m.key) + len(m.value)
	w.buffered += len(m.key) + writeOverhead // the value is part of the request or of a record read
	if len(w.writes) == cap(w.writes) {      // append would grow a large slice by only a quarter
		w.writes = slices.Grow(w.writes, len(w.writes))
	}
	w.writes = append(w.writes, m)
	switch {
	case w.written != nil:
		w.written.add(w.writes, len(w.writes)-1)
	case len(w.writes) > manyWrites:
		for i := range w.writes {
			w.written.add(w.writes, i)
		}
	}
}

// each visits the live records in [lower, upper), in order or in reverse, until visit returns
// false. It is unspecified whether it visits records that visit writes ahead of the current one.
func (w *Tx) each(lower, upper []byte, reverse bool, visit func(key []byte, v engine.Value) bool) {
	w.eachOf(part{lower: lower, upper: upper, reverse: reverse}, visit)
}

// eachKey is each without the user data of stored records. It may visit any number of bytes, so
// visit must not retain the keys.
func (w *Tx) eachKey(lower, upper []byte, reverse bool, visit func(key []byte, v engine.Value) bool) {
	w.eachOf(part{lower: lower, upper: upper, reverse: reverse, keysOnly: true}, visit)
}

// eachOf is each for a part, which can say how many records the caller expects to need.
func (w *Tx) eachOf(p part, visit func(key []byte, v engine.Value) bool) {
	newer := w.unapplied(p)
	showNewer := func() bool {
		key := newer.key
		newer.next()
		v, exist := w.get(key)
		return !exist || visit(key, v)
	}
	on := true
	w.walk(p, func(key, value []byte) bool {
		for newer.key != nil {
			c := bytes.Compare(newer.key, key)
			if p.reverse {
				c = -c
			}
			if c > 0 {
				break
			}
			if on = showNewer(); !on || c == 0 {
				return on
			}
		}
		if lasting := (engine.Value{}); lasting.ParseV1(w.Env.DataVersion, value) && lasting.Expire == 0 {
			w.liveRecords++ // the common case of live, without copying its result
			on = visit(key, lasting)
			return on
		}
		v, exist := live(w.Env, value, &w.Stored)
		on = !exist || visit(key, v)
		return on
	})
	for on && newer.key != nil && !w.Stopped() {
		on = showNewer()
	}
}

// unappliedKeys is a cursor over the keys of a range that are in flight or written by this request.
type unappliedKeys struct {
	part
	own, flight *KeyIndex
	key         []byte // nil at the end
}

func (w *Tx) unapplied(p part) unappliedKeys {
	for ; w.indexed < len(w.writes); w.indexed++ {
		w.ordered.Add(w.writes[w.indexed].key)
	}
	u := unappliedKeys{part: p, own: &w.ordered}
	if w.Flight != nil {
		u.flight = w.Flight.Keys()
	}
	if p.reverse {
		u.seek(p.upper, false)
	} else {
		u.seek(p.lower, true)
	}
	return u
}

func (u *unappliedKeys) next() { u.seek(u.key, false) }

func (u *unappliedKeys) seek(from []byte, orEqual bool) {
	u.key = nil
	for _, index := range [...]*KeyIndex{u.own, u.flight} {
		if u.reverse {
			if key := index.Below(from); bytes.Compare(key, u.lower) >= 0 && bytes.Compare(key, u.key) > 0 {
				u.key = key
			}
		} else if key := index.Above(from, orEqual); key != nil && bytes.Compare(key, u.upper) < 0 &&
			(u.key == nil || bytes.Compare(key, u.key) < 0) {
			u.key = key
		}
	}
}

// Idle reports whether nothing was written.
func (w *Tx) Idle() bool { return len(w.writes) == 0 }

// Writes returns the number of records written.
func (w *Tx) Writes() int { return len(w.writes) }

// Size estimates the size of the writes in bytes.
func (w *Tx) Size() int { return w.size + 32*len(w.writes) }

// Flush appends the writes to a batch.
func (w *Tx) Flush(b *engine.BatchBuilder) {
	w.EndWatches()
	if w.Env.KeyCache.HasMembers() {
		w.updatePools()
	}
	for i := range w.writes {
		m, at := &w.writes[i], w.Env.TimestampUS
		if m.at != 0 {
			at = min(at, m.at)
		}
		if m.stamped {
			binary.BigEndian.PutUint64(m.value, uint64(at))
		}
		timetag := engine.Timetag(at, w.Env.ClusterID, false)
		switch {
		case m.filtered:
			m.flushFiltered(b)
		case !m.gone:
			b.Put(m.key, m.expire, timetag, m.value)
		case m.at != 0:
			b.WeakTombstone(m.key, timetag, w.Env.TimestampUS)
		default:
			w.Env.Remove(b, m.key)
		}
	}
}

// Buffers is the memory of a Tx that another one can reuse.
type Buffers struct {
	keys, scratch []byte
	one           engine.GetBatch
	members       memberBuffer
}

// Largest returns the bytes of the largest buffer.
func (b *Buffers) Largest() int { return max(cap(b.keys), cap(b.one.Arenas().Vals)) }

// Buffers returns the buffers of a Tx that is no longer used.
func (w *Tx) Buffers() Buffers {
	w.members.reset()
	return Buffers{keys: w.keys[:0], scratch: w.scratch, one: w.one, members: w.members}
}

// Reuse gives buffers to a new Tx.
func (w *Tx) Reuse(b *Buffers) {
	w.keys, w.scratch, w.one, w.members = b.keys, b.scratch, b.one, b.members
}

// record is a record that was read in order to be written.
type record struct {
	raw []byte
	engine.Value
}

// quota limits the records that one step reads.
type quota struct{ records, bytes int }

// collect returns the first records of some ranges from a raw key on. next is the raw key of the
// first record beyond the quota, or nil if there is none.
func (w *Tx) collect(ranges []keyRange, from []byte, values bool, q quota) (some []record, next []byte) {
	for _, r := range ranges {
		if bytes.Compare(from, r.lower) > 0 {
			r.lower = from
		}
		p := part{lower: r.lower, upper: r.upper, keysOnly: !values, most: q.records - len(some) + 1}
		w.eachOf(p, func(raw []byte, v engine.Value) bool {
			if !values {
				raw, v.User = bytes.Clone(raw), nil
			}
			if len(some) == q.records || q.bytes <= 0 {
				next = raw
				return false
			}
			some = append(some, record{raw, v})
			q.bytes -= len(raw) + len(v.User)
			return true
		})
		if next != nil {
			break
		}
	}
	return some, next
}

// writtenIn returns the quota that collect needs for the request's own writes in some ranges.
func (w *Tx) writtenIn(ranges []keyRange) (q quota) {
	for _, r := range ranges {
		for u := w.unapplied(part{lower: r.lower, upper: r.upper}); u.key != nil; u.next() {
			if m := w.find(u.key); m != nil && !m.gone {
				q.records++
				q.bytes += len(m.key) + len(m.value)
			}
		}
	}
	return q
}

// removeRange deletes the records of a range.
func (w *Tx) removeRange(r keyRange) {
	w.eachKey(r.lower, r.upper, false, func(raw []byte, _ engine.Value) bool {
		w.remove(w.copyKey(raw))
		return true
	})
}
