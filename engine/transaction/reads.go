package transaction

import (
	"pegasus/engine/rrdb"
	"pegasus/netcore/txnwire"
)

// Reads is the set of records that a request may read, whichever branch runs. All of them are read
// before the evaluation, and count against the limit, however the keys are divided among
// partitions. The zero value is empty.
type Reads struct {
	records recordSet
	bytes   int
}

// List calls add once for each record of a request, with the Get that reads it.
func (s *Reads) List(r *txnwire.Request, add func(get txnwire.Op)) {
	var op txnwire.Op
	for _, list := range r.Lists() {
		for list.Next(&op) {
			if _, listed := s.records.get(op.Key); op.Kind.Reads() && !listed {
				s.records.put(op.Key, txnwire.Record{})
				add(txnwire.Op{Kind: txnwire.Get, Key: op.Key})
			}
		}
	}
}

// Set stores a record that was read, or read again.
func (s *Reads) Set(key []byte, r txnwire.Record) {
	old, _ := s.records.get(key)
	s.records.put(key, r)
	s.bytes += len(r.Value) - len(old.Value)
}

// TooLarge reports whether the records so far exceed the limit.
func (s *Reads) TooLarge() bool { return s.bytes > txnwire.MaxBytes }

// freeResults is the size in bytes up to which results are built without asking for memory.
const freeResults = 64 << 10

// Evaluate runs the request on the records, once all of them are set. A request may repeat a record
// any number of times, so large results are measured first, and built only if room has memory for
// them. Otherwise the outcome is ReadsTooLarge. room may be nil.
func (s *Reads) Evaluate(r *txnwire.Request, now uint32, room rrdb.Room) (txnwire.Reply, txnwire.Ops) {
	if s.TooLarge() {
		return txnwire.Reply{Outcome: txnwire.ReadsTooLarge}, nil
	}
	read := func(key []byte) txnwire.Record {
		record, _ := s.records.get(key)
		return record
	}
	out := results{room: freeResults}
	reply, writes := evaluate(r, now, read, &out)
	switch {
	case out.size <= out.room, reply.Failed():
		return reply, writes
	case room != nil && room.Grow(out.size) < out.size:
		return txnwire.Reply{Outcome: txnwire.ReadsTooLarge}, nil
	}
	return evaluate(r, now, read, &results{list: make(txnwire.Records, 0, out.size), room: out.size})
}

// Run evaluates a valid request at a time, in seconds since engine.EpochOffset, on records that are
// all at hand. The writes are puts and deletes, in order.
func Run(r *txnwire.Request, now uint32, read func(key []byte) txnwire.Record, room rrdb.Room) (reply txnwire.Reply, writes txnwire.Ops) {
	var s Reads
	s.List(r, func(get txnwire.Op) {
		if !s.TooLarge() {
			s.Set(get.Key, read(get.Key))
		}
	})
	return s.Evaluate(r, now, room)
}
