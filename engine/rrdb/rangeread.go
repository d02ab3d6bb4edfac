package rrdb

import (
	"bytes"
	"encoding/binary"
	"math"
	"sync"

	"pegasus/engine"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// rangeRead is what multi_get, sortkey_count and the scanner have in common: walking an iterator in slices, judging each
// record, collecting results in their encoded form, and telling why it ended.
//
// The rule that shapes it is how the original tells "all" from "there is more" (recorded): the answer is incomplete when
// a limit was reached and the iterator stands on another record, whatever that record is: expired, filtered, or outside
// the asked range. Hence the iterator is bounded not by the asked range but by what the original's iterator could see
// (the hash key, or the whole partition), the far end of the range is checked here, record by record, and a limit is
// found to be reached only when the record behind it turns up. That record, and what else the slice brought, stays in the
// arena for the next batch of a scan. The iterator leaves out tombstones, and may leave
// out expired records as a compaction would. Those count against no limit.
type rangeRead struct {
	env   Env
	store engine.Store
	opts  engine.IterOptions

	far          []byte // last key of the range in the direction of the walk; nil = the iterator's end
	farInclusive bool
	maxCount     int
	maxIter      int
	maxBytes     int // at which the read ends, as the original does it: when they are passed; 0 = no limit
	most         int // that the reply may have, which it never passes but with its first record; 0 = no limit
	room         int // that the reply may have until Allow says more; 0 = no limit
	sure         int // results that are smaller than this have room for a record without a look at the above; see fits
	ahead        int // rows to ask the iterator for even if fewer are needed now
	hashFilter   filter
	sortFilter   filter
	validateHash bool
	among, index int32 // records of partition index of so many are wanted; 0: all that are here
	sortKeysOnly bool  // results carry sort keys, otherwise raw keys
	noValue      bool
	withExpire   bool
	countOnly    bool
	digests      *proto.Digests  // collected in place of records; nil: none are wanted
	buckets      proto.BucketSet // whose records are listed with their digests

	lastSecond // of the records that were alive

	viewed   uint32 // Env.NowEpoch when the iterator was opened
	mayBlock bool   // the present run of a scan has engine.TierAll

	it    engine.Iterator
	mem   *arena
	dry   bool // the iterator has nothing behind mem.rows
	taken int  // rows at the start of mem.rows that are done with
	past  int  // their bytes in its arena

	count int
	iter  int
	bytes int
	end   ending
	err   error
}

// ending is why a walk stopped.
type ending uint8

const (
	running   ending = iota
	complete         // the far end of the range was seen
	exhausted        // the iterator has no more
	limited          // a limit was reached and another record follows
	timedOut
	crowded // there is no room for the next record
	blocked // the next record needs a lookup that may block
	failed
)

// Bounds of one slice, so that neither the arena of rows nor the time between two looks at the budget grows with the
// request.
const (
	sliceRows  = 1024
	sliceBytes = 1 << 20
)

// arena is the memory of a range read: the rows of the last slice and the results. It is used again by later reads.
type arena struct {
	rows   engine.Rows
	kvs    results
	ends   []int  // of each result in kvs.Raw, for reverse reads
	turned []byte // kvs.Raw, last result first

	// Room for the keys between which a read of one hash key walks; longer ones are allocated.
	start, stop, next [128]byte
}

// keptBytes is the size of results above which their memory is not kept for later.
const keptBytes = 64 << 10

var arenas = sync.Pool{New: func() any { return new(arena) }}

// release gives the memory back. What it held was bytes of results.
func (a *arena) release(bytes int) {
	a.kvs.reset()
	if bytes > keptBytes {
		return
	}
	a.rows.Reset()
	a.ends = a.ends[:0]
	arenas.Put(a)
}

// rowArenas are those of reads that are between two slices. Thousands of them may wait.
var rowArenas sync.Pool

// lend empties the rows, and gives large memory away until borrow.
func (a *arena) lend() {
	a.rows.Reset()
	if cap(a.rows.Arena()) > keptBytes {
		rows := a.rows
		rowArenas.Put(&rows)
		a.rows = engine.Rows{}
	}
}

func (a *arena) borrow() {
	if cap(a.rows.Arena()) == 0 {
		if rows, ok := rowArenas.Get().(*engine.Rows); ok {
			a.rows = *rows
		}
	}
}

func (r *rangeRead) init(store engine.Store, env *Env) {
	r.store, r.env = store, *env
	r.mem = arenas.Get().(*arena)
	r.maxCount, r.maxIter = math.MaxInt, math.MaxInt
}

func (r *rangeRead) Run(tier engine.Tier, budget engine.SliceLimit) (State, error) {
	r.takeRows()
	for r.end == running {
		if r.dry || r.noBounds() {
			r.end = exhausted
			break
		}
		if err := r.open(tier); err != nil {
			r.fail(err)
			break
		}
		r.mem.borrow()
		more, outcome, err := r.it.Next(&r.mem.rows, r.slice(budget))
		if outcome == engine.WouldBlock {
			invariant.Assertf(r.opts.Tier == engine.TierCache, "an iterator that may block would block")
			r.restart()
			if tier == engine.TierCache {
				return WouldBlock, nil
			}
			continue // the iterator was a cache-only one of an earlier run
		}
		if outcome == engine.Failed {
			r.fail(err)
			break
		}
		r.dry, r.taken, r.past = !more, 0, 0
		r.takeRows()
		if r.end == running && more {
			r.mem.lend()
			r.taken, r.past = 0, 0
			return More, nil
		}
	}
	switch r.end {
	case failed:
		return Failed, r.err
	case crowded:
		return Crowded, nil
	}
	return Done, nil
}

// Allow is that of Read.
func (r *rangeRead) Allow(bytes int) {
	r.room, r.sure = bytes, 0
	if r.end == crowded {
		r.end = running
	}
}

// Size is that of Read.
func (r *rangeRead) Size() int {
	if r.mem == nil {
		return 0
	}
	return r.mem.kvs.size()
}

// Most is that of Read.
func (r *rangeRead) Most() int {
	most := r.most
	if r.maxBytes > 0 && (most == 0 || r.maxBytes < most) {
		most = r.maxBytes
	}
	return orUnlimited(most)
}

// Restart is that of Read.
func (r *rangeRead) Restart() {
	r.restart()
	r.mem.lend()
}

// noBounds tells whether the bounds of the iterator leave nothing between them.
func (r *rangeRead) noBounds() bool {
	return r.opts.Lower != nil && r.opts.Upper != nil && bytes.Compare(r.opts.Lower, r.opts.Upper) >= 0
}

func (r *rangeRead) open(tier engine.Tier) (err error) {
	if r.it != nil {
		return nil
	}
	r.opts.Tier, r.opts.Now = tier, r.env.ConfirmedNow()
	r.opts.SkipTombstones, r.opts.KeepFirstExpired = true, true
	r.it, err = OpenView(&r.env, func() (engine.Iterator, error) { return r.store.NewIterator(r.opts) })
	r.viewed = r.env.NowEpoch
	return err
}

// slice asks for no more records than can be used, plus the one that tells whether there is more,
// and for those that are read ahead.
func (r *rangeRead) slice(budget engine.SliceLimit) engine.SliceLimit {
	want := max(min(r.maxCount-r.count, r.maxIter-r.iter, sliceRows-1)+1, r.ahead)
	if budget.MaxRows == 0 || budget.MaxRows > want {
		budget.MaxRows = want
	}
	if budget.MaxBytes == 0 || budget.MaxBytes > sliceBytes {
		budget.MaxBytes = sliceBytes
	}
	budget.KeysOnly = r.noValue || r.countOnly
	return budget
}

// takeRows takes what is left in the arena, up to the end of the walk.
func (r *rangeRead) takeRows() {
	if r.end != running || r.taken == r.mem.rows.Len() {
		return
	}
	for plain := r.plain(); r.end == running && r.taken < r.mem.rows.Len(); {
		rows := r.mem.rows.Len() - r.taken
		if plain {
			if r.takePlain() {
				return
			}
			rows = 1
		}
		var left engine.Rows
		left.SetArena(r.mem.rows.Arena()[r.past:], rows)
		left.Each(r.visitRow)
	}
}

// rowHeader is what a row has in the arena of engine.Rows besides key and value.
const rowHeader = 8

func (r *rangeRead) visitRow(key, value []byte) bool {
	if !r.take(key, value) {
		return false
	}
	r.taken++
	r.past += rowHeader + len(key) + len(value)
	return true
}

// take takes one record. It returns false when the walk is over.
func (r *rangeRead) take(key, value []byte) bool {
	if r.count >= r.maxCount || r.iter >= r.maxIter || r.maxBytes > 0 && r.bytes >= r.maxBytes {
		r.end = limited
		return false
	}
	beyond := -1
	if r.far != nil {
		beyond = bytes.Compare(key, r.far)
		if r.opts.Reverse {
			beyond = -beyond
		}
	}
	if beyond > 0 || beyond == 0 && !r.farInclusive {
		r.end = complete
		return false
	}
	r.iter++
	if err := r.judge(key, value); err != nil {
		r.fail(err)
		return false
	}
	if r.end != running { // the record is left for the next reply, or until there is room
		r.iter--
		return false
	}
	if beyond == 0 {
		r.end = complete
		return false
	}
	return true
}

// judge collects the record unless it is expired, belongs to another partition or is filtered out.
// One that the reply has no room for ends the walk instead.
func (r *rangeRead) judge(key, value []byte) error {
	v, err := engine.ParseValue(r.env.DataVersion, value)
	if err != nil {
		return err
	}
	if engine.Expired(v.Expire, r.env.NowEpoch) {
		var renewed bool
		if v, renewed, err = r.renewal(key, v.Expire); !renewed {
			return err
		}
	}
	r.lastSecond.add(v.Expire)
	hashKey, sortKey, ok := engine.SplitKey(key)
	if !ok || r.validateHash && !r.env.owns(key) || r.among > 0 && !r.ofIndex(key) || !r.hashFilter.match(hashKey) || !r.sortFilter.match(sortKey) {
		return nil
	}
	if r.countOnly {
		r.count++
		return nil
	}
	kv := proto.KeyValue{Key: key, Value: v.User, HasExpire: r.withExpire, Expire: int32(v.Expire)}
	if r.digests != nil {
		digest, bucket := proto.RecordDigest(key, v.User, kv.Expire)
		if len(r.buckets) == 0 {
			r.digests[bucket] += digest
		}
		if !r.buckets.Has(bucket) {
			r.count++
			return nil
		}
		kv.Value = binary.BigEndian.AppendUint64(nil, digest)
	}
	if r.sortKeysOnly {
		kv.Key = sortKey
	}
	if r.noValue {
		kv.Value = nil
	}
	size := len(kv.Key) + len(kv.Value)
	if need := size + recordBytes; len(r.mem.kvs.Raw)+need > r.sure && !r.fits(need) {
		return nil
	}
	r.count++
	r.bytes += size
	r.mem.kvs.AddKeyValue(kv)
	if r.opts.Reverse {
		r.mem.ends = append(r.mem.ends, len(r.mem.kvs.Raw))
	}
	return nil
}

// fits makes room for a record among the results, or ends the walk. One record fits always.
func (r *rangeRead) fits(bytes int) bool {
	have := r.mem.kvs.size()
	switch {
	case have == 0:
	case r.most > 0 && have+bytes > r.most:
		r.end = limited
		return false
	case r.room > 0 && have+bytes > r.room:
		r.end = crowded
		return false
	}
	if !r.opts.Reverse { // those are turned round in one piece
		r.mem.kvs.makeRoom(bytes)
	}
	r.sure = 0
	if r.mem.kvs.full == 0 {
		r.sure = pieceBytes
		for _, limit := range [...]int{r.most, r.room} {
			if limit > 0 {
				r.sure = min(r.sure, limit)
			}
		}
	}
	return true
}

// ofIndex tells whether a record is of the partition that the client wants.
func (r *rangeRead) ofIndex(key []byte) bool {
	hash, ok := engine.KeyHash(key)
	return ok && hash%uint64(r.among) == uint64(r.index)
}

// owns tells whether a record belongs to this partition, as far as the split check is on.
func (env *Env) owns(key []byte) bool {
	version := env.PartitionVersion
	if version < 0 {
		return true
	}
	hash, ok := engine.KeyHash(key)
	return ok && env.GPID.Part <= version && hash&uint64(version) == uint64(env.GPID.Part)
}

// results returns what was collected, in ascending order of keys whatever the direction was.
func (r *rangeRead) results() proto.List {
	if !r.opts.Reverse {
		return r.mem.kvs.List
	}
	turned := r.mem.turned[:0]
	for i := len(r.mem.ends) - 1; i >= 0; i-- {
		start := 0
		if i > 0 {
			start = r.mem.ends[i-1]
		}
		turned = append(turned, r.mem.kvs.Raw[start:r.mem.ends[i]]...)
	}
	r.mem.turned = turned
	return proto.List{N: r.mem.kvs.N, Raw: turned}
}

// restart forgets everything that was collected.
func (r *rangeRead) restart() {
	r.closeIterator()
	r.mem.rows.Reset()
	r.dry, r.taken, r.past = false, 0, 0
	r.clear()
}

// clear empties the results and makes the walk ready to go on where it is.
func (r *rangeRead) clear() {
	r.count, r.iter, r.bytes, r.sure, r.end = 0, 0, 0, 0, running
	if r.digests != nil {
		*r.digests = proto.Digests{}
	}
	r.mem.kvs.reset()
	r.mem.ends = r.mem.ends[:0]
}

func (r *rangeRead) fail(err error) {
	invariant.Assertf(err != nil, "range read of %v failed without an error", r.env.GPID)
	r.clear()
	r.end, r.err = failed, err
}

func (r *rangeRead) TimeUp() {
	if r.end == running || r.end == crowded {
		r.end = timedOut
	}
}

func (r *rangeRead) Close() {
	r.closeIterator()
	if r.mem != nil {
		r.mem.release(r.bytes)
		r.mem = nil
	}
}

func (r *rangeRead) closeIterator() {
	if r.it != nil {
		r.it.Close()
		r.it = nil
	}
}

// Work tells where the read begins and how many records it has looked at, for explanations.
// The key may lie in the arena: it is invalid after Close.
func (r *rangeRead) Work() (rawKey []byte, records int) { return r.opts.Lower, r.iter }
