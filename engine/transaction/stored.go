package transaction

import (
	"bytes"
	"cmp"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/txnwire"
)

// Stored is the records of one partition. Like other native operations, a transaction sees Redis
// strings and hash fields, and respects the heads of collections.
type Stored struct {
	Tx     *keystore.Tx
	Copies *keystore.RawCopies
	// Room is asked for the memory of the records that are read. NoRoom says that it had none,
	// which makes the evaluation invalid.
	Room   rrdb.Room
	NoRoom bool

	bytes int // of the values so far
}

// Read returns a record, whose value is valid during the evaluation.
func (s *Stored) Read(key []byte) txnwire.Record {
	if s.NoRoom {
		return txnwire.Record{}
	}
	v, exist := s.Tx.ReadNative(key, s.Copies)
	if !exist {
		return txnwire.Record{}
	}
	s.bytes += len(v.User)
	s.NoRoom = s.Room.Grow(s.bytes) < s.bytes
	return txnwire.Record{Exists: true, Expire: v.Expire, Value: v.User}
}

// ReadAll returns the records of a list of gets, and the time until which they hold. ok is false if
// their values exceed the limit.
func (s *Stored) ReadAll(gets txnwire.Ops) (records txnwire.Records, ok bool) {
	for op := (txnwire.Op{}); gets.Next(&op); {
		r := s.Read(op.Key)
		if s.bytes > txnwire.MaxBytes {
			return nil, false
		}
		records = records.Append(r)
	}
	return records.AppendLiveUntil(s.Tx.LiveUntil()), true
}

// Write buffers puts and deletes. If they conflict with a Redis collection, it returns the first of
// their keys under its hash key.
func (s *Stored) Write(writes txnwire.Ops) (conflict []byte, ok bool) {
	if len(writes) == 0 {
		return nil, true
	}
	var batch engine.BatchBuilder
	batch.Grow(len(writes) + len(writes)/8 + 64)
	var op txnwire.Op
	for list := writes; list.Next(&op); {
		if op.Kind == txnwire.Put {
			batch.Put(op.Key, cmp.Or(op.Expire, s.Tx.Env.Lasting()), 0, op.Value)
		} else {
			batch.Delete(op.Key)
		}
	}
	if s.Tx.BufferNative(batch.Bytes(), s.Copies) {
		return nil, true
	}
	for writes.Next(&op) {
		if hashKey, _, _ := engine.SplitKey(op.Key); bytes.Equal(hashKey, s.Tx.HashKey()) {
			return op.Key, false
		}
	}
	return nil, false
}
