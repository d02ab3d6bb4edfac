package writepath

import (
	"bytes"
	"hash/maphash"
	"slices"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/invariant"
)

// overlay answers what a record will be once everything in flight has been applied. Atomic operations are evaluated on it
// before the store, so that they share mutations and are pipelined like puts.
//
// Shape: a hash table whose chains have the newest in-flight record of each key, newest first. A
// chain ends at the first entry that has left, so that leaving costs the table nothing.
// Keys and values are views into the bytes of their mutation, which never change once written, so an entry costs no copy.
// Mutations apply in order, hence entries leave oldest first and a FIFO slab is enough. The slab is moved down only when most
// of it is free: with thousands of mutations in flight, moving it for each would cost more than all the rest.
//
// A partition that sees no atomic operation pays nothing: the overlay is filled when the first one arrives while writes are
// in flight, and is dropped when nothing is in flight any more. Rejected: always filling it (an
// insert per put for the many tables that never need it) and a lock per key (it would end
// pipelining on one counter).
type overlay struct {
	active  bool
	buckets []int64        // absolute index of the first entry of each chain; a power of two of them
	entries []overlayEntry // oldest first; entries[i] has absolute index base+i
	gone    int            // entries at the start that have left
	base    int64

	// ordered has the key of the newest entry of each record while sorted is set, which lasts from
	// a range read until the overlay is empty, or until all entries from before the last range read have left.
	ordered keystore.KeyIndex
	sorted  bool
	readAt  int64 // absolute index of the first entry after the last range read
}

var keySeed = maphash.MakeSeed()

// keys returns the keys in flight in order, or nil if there are none.
func (o *overlay) keys() *keystore.KeyIndex {
	if len(o.entries) == o.gone {
		return nil
	}
	if !o.sorted {
		o.sorted = true
		for i := o.gone; i < len(o.entries); i++ {
			o.ordered.Add(o.entries[i].rec.Key)
		}
	}
	o.readAt = o.base + int64(len(o.entries))
	return &o.ordered
}

func (o *overlay) unsort() {
	o.sorted = false
	o.ordered.Reset()
}

// oldest is the absolute index of the oldest entry.
func (o *overlay) oldest() int64 { return o.base + int64(o.gone) }

type overlayEntry struct {
	hash uint64
	// Absolute indexes, where one below the oldest means none: the next older entry in the chain of
	// its bucket, and the entry of the same key that this one has taken out of the chain.
	older, replaced int64

	ops  *Mutation
	span engine.Span // of rec in ops
	rec  engine.Record
}

const (
	noEntry    = -1
	minBuckets = 16
)

// entry returns the entry with an absolute index, or nil if it has left.
func (o *overlay) entry(at int64) *overlayEntry {
	if at < o.oldest() {
		return nil
	}
	return &o.entries[at-o.base]
}

func (o *overlay) bucket(hash uint64) *int64 { return &o.buckets[hash&uint64(len(o.buckets)-1)] }

// find returns the entry of a key in its chain, or nil, and the link to that entry.
func (o *overlay) find(hash uint64, key []byte) (e *overlayEntry, link *int64) {
	for link = o.bucket(hash); ; link = &e.older {
		if e = o.entry(*link); e == nil || e.hash == hash && bytes.Equal(e.rec.Key, key) {
			return e, link
		}
	}
}

// link makes entries[i], which is newer than all linked entries, the first of its chain.
func (o *overlay) link(i int) {
	e := &o.entries[i]
	e.replaced = noEntry
	if old, link := o.find(e.hash, e.rec.Key); old != nil {
		e.replaced, *link = *link, old.older
	}
	first := o.bucket(e.hash)
	e.older, *first = *first, o.base+int64(i)
}

// unlink undoes the link of the newest linked entry.
func (o *overlay) unlink(e *overlayEntry) {
	link := o.bucket(e.hash)
	*link = e.older
	if old := o.entry(e.replaced); old != nil {
		for *link > e.replaced {
			link = &o.entry(*link).older
		}
		old.older, *link = *link, e.replaced
	}
}

// grow doubles the buckets.
func (o *overlay) grow() {
	o.buckets = slices.Repeat([]int64{noEntry}, max(minBuckets, 2*len(o.buckets)))
	for i := o.gone; i < len(o.entries); i++ {
		o.link(i)
	}
}

// add indexes the records of ops that it has not indexed yet.
func (o *overlay) add(ops *Mutation) {
	r := engine.ReadRecords(ops.Builder.Bytes(), ops.overlaidBytes, ops.Builder.Count()-uint32(ops.overlaid))
	size := ops.Builder.Len()
	for off := size - r.Rest(); r.Next(); off = size - r.Rest() {
		if 2*(len(o.entries)-o.gone) >= len(o.buckets) {
			o.grow()
		}
		o.entries = append(o.entries, overlayEntry{ops: ops, span: engine.Span{Off: int32(off), End: int32(size - r.Rest())}, rec: r.Record()})
		e := &o.entries[len(o.entries)-1]
		e.hash = maphash.Bytes(keySeed, e.rec.Key)
		o.link(len(o.entries) - 1)
		ops.overlaid++
		if o.sorted {
			o.ordered.Add(e.rec.Key)
		}
	}
	invariant.Assertf(r.Err() == nil, "a batch of our own does not read back: %v", r.Err())
	ops.overlaidBytes = size
}

// get returns the in-flight state of key. ok is false when nothing in flight touches it. The value is a view into the
// mutation's bytes.
func (o *overlay) get(key []byte) (outcome engine.Outcome, value []byte, ok bool) {
	switch e := o.newest(key); {
	case e == nil:
		return 0, nil, false
	case e.rec.Delete:
		return engine.NotFound, nil, true
	default:
		return engine.Found, e.rec.Value, true
	}
}

// newest returns the newest entry of a key, or nil.
func (o *overlay) newest(key []byte) *overlayEntry {
	if len(o.entries) == o.gone {
		return nil
	}
	e, _ := o.find(maphash.Bytes(keySeed, key), key)
	return e
}

// drop forgets the records of ops, which must be the oldest mutation in flight.
func (o *overlay) drop(ops *Mutation) {
	if ops.overlaid == 0 {
		ops.overlaidBytes = 0
		return // there may be no overlay
	}
	end := o.gone + ops.overlaid
	if end == len(o.entries) || o.readAt <= o.oldest() {
		o.unsort()
	}
	for i := o.gone; i < end; i++ {
		e := &o.entries[i]
		invariant.Assertf(e.ops == ops, "overlay entries leave out of order")
		if o.sorted && o.newest(e.rec.Key) == e {
			o.ordered.Remove(e.rec.Key)
		}
	}
	clear(o.entries[o.gone:end])
	o.gone = end
	if o.gone > len(o.entries)/2 {
		kept := copy(o.entries, o.entries[o.gone:])
		clear(o.entries[max(kept, o.gone):])
		o.entries = o.entries[:kept]
		o.base += int64(o.gone)
		o.gone = 0
	}
	ops.overlaid, ops.overlaidBytes = 0, 0
}

// deactivate empties the overlay; nothing may be in flight.
func (o *overlay) deactivate() {
	invariant.Assertf(len(o.entries) == o.gone, "overlay dropped with records in flight")
	o.active = false
}

// forget drops the records of ops, which is the oldest mutation in flight or, when oldest is false, the newest.
func (o *overlay) forget(ops *Mutation, oldest bool) {
	if ops.overlaid == 0 {
		ops.overlaidBytes = 0
		return
	}
	if oldest {
		o.drop(ops)
		return
	}
	o.unsort()
	keep := len(o.entries) - ops.overlaid
	for i := len(o.entries) - 1; i >= keep; i-- {
		e := &o.entries[i]
		invariant.Assertf(e.ops == ops, "overlay entries leave out of order")
		o.unlink(e)
	}
	clear(o.entries[keep:])
	o.entries = o.entries[:keep]
	ops.overlaid, ops.overlaidBytes = 0, 0
}
