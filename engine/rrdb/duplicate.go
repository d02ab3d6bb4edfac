package rrdb

import (
	"errors"
	"fmt"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// A DUPLICATE carries writes of another cluster. Conflicts are resolved by last write wins: the
// latest timestamp, and for equal timestamps the highest cluster ID. A deletion leaves a tombstone,
// so that an older write that arrives later loses against it.

// Incoming is a record that another cluster has written or deleted.
type Incoming struct {
	Key     []byte
	Value   []byte
	Expire  int32
	Timetag uint64 // with the mark of a deletion
}

// Weak reports whether the record is a weak tombstone.
func (r *Incoming) Weak() bool {
	return (&engine.Value{Expire: uint32(r.Expire), User: r.Value}).Weak()
}

// Incomings walks the records of a DUPLICATE or a BULK_LOAD. Use it like an engine.BatchReader.
// What Record returns is valid until the next call of Next.
type Incomings struct {
	entries proto.Reader
	left    int
	asks    bool // whether compressed requests are accepted
	rec     Incoming
	err     error

	// Of an entry with several records:
	list proto.Reader
	more int
	put  bool
	hash []byte
	key  []byte

	loads bool // a BULK_LOAD, whose records are a batch
	batch engine.BatchReader
}

var errTaskCode = errors.New("this kind of write cannot be duplicated")

// ReadIncomings starts at the first record.
func ReadIncomings(args []byte) (r Incomings) {
	var m proto.DuplicateRequest
	r.err = m.DecodeArgs(args)
	r.entries, r.left, r.asks = m.Entries.Reader(), m.Entries.N, m.AsksPacked
	return r
}

// Record returns the present record.
func (r *Incomings) Record() *Incoming { return &r.rec }

// Err is why Next returned false; nil at the end.
func (r *Incomings) Err() error { return r.err }

// IsReservedKey reports whether a raw key has the hash key of transactions.
func IsReservedKey(raw []byte) bool {
	hash, _, _ := engine.SplitKey(raw)
	return engine.IsTransactionHashKey(hash)
}

// Next moves to the next record. It skips reserved keys in a DUPLICATE: earlier releases and Apache
// Pegasus may send them, and would repeat a refused request for ever.
func (r *Incomings) Next() bool {
	if r.loads {
		return r.nextLoaded()
	}
	for r.nextDuplicated() {
		if !IsReservedKey(r.rec.Key) {
			return r.valid()
		}
	}
	return false
}

func (r *Incomings) nextDuplicated() bool {
	for r.more == 0 {
		if r.left == 0 || r.err != nil {
			return false
		}
		r.left--
		if e := r.entries.DuplicateEntry(); r.begin(&e) {
			return r.err == nil
		}
	}
	r.more--
	if r.put {
		kv := r.list.KeyValue()
		r.key, r.rec.Value = engine.AppendKey(r.key[:0], r.hash, kv.Key), kv.Value
	} else {
		r.key = engine.AppendKey(r.key[:0], r.hash, r.list.Blob())
	}
	r.rec.Key = r.key
	return true
}

func (r *Incomings) valid() bool {
	if r.err == nil && !ValidKey(r.rec.Key) {
		r.err = errors.New("invalid key")
	}
	return r.err == nil
}

// begin starts an entry. single means that it holds one record, which is then the current record.
func (r *Incomings) begin(e *proto.DuplicateEntry) (single bool) {
	r.rec = Incoming{Timetag: engine.Timetag(e.Timestamp, e.ClusterID, false)}
	switch e.Code {
	case proto.CodePut:
		var m proto.PutRequest
		r.err = m.DecodeArgs(e.Args)
		r.rec.Key, r.rec.Value, r.rec.Expire = m.Key, m.Value, m.Expire
		if m.Type == updateMutatePut && len(m.Value) == 0 { // recorded: a deletion inside of CHECK_AND_MUTATE
			r.rec.Timetag |= 1
		}
		if r.rec.Weak() {
			r.rec.Timetag |= 1
		}
		return true
	case proto.CodeRemove:
		r.rec.Key, r.err = proto.DecodeBlobArg(e.Args)
		r.rec.Timetag |= 1
		return true
	case proto.CodeMultiPut:
		var m proto.MultiPutRequest
		r.err = m.DecodeArgs(e.Args)
		r.list, r.more, r.put, r.hash, r.rec.Expire = m.KVs.Reader(), m.KVs.N, true, m.HashKey, m.Expire
	case proto.CodeMultiRemove:
		var m proto.MultiRemoveRequest
		r.err = m.DecodeArgs(e.Args)
		r.list, r.more, r.put, r.hash = m.SortKeys.Reader(), m.SortKeys.N, false, m.HashKey
		r.rec.Timetag |= 1
	default:
		r.err = fmt.Errorf("%w: %v", errTaskCode, e.Code)
	}
	if r.err != nil {
		r.more = 0
	}
	return false
}

// updateMutatePut is the type of a PUT that results from a CHECK_AND_MUTATE
// (UT_CHECK_AND_MUTATE_PUT).
const updateMutatePut proto.UpdateType = 4

// IncomingSpan summarizes a DUPLICATE before its records are merged.
type IncomingSpan struct {
	Records     int
	First, Last int64 // timestamps
}

// Survey validates a whole DUPLICATE. belongs checks the hash of each key; a key of another
// partition is an error.
func (env *Env) Survey(args []byte, belongs func(hash uint64) bool) (s IncomingSpan, err error) {
	r := ReadIncomings(args)
	for r.Next() {
		if origin := engine.TimetagCluster(r.rec.Timetag); origin == env.ClusterID && origin != 0 {
			return s, fmt.Errorf("they come from a cluster with the ID of this one, %d", origin)
		}
		env.noteRedis(&r.rec)
		at := engine.TimetagTimestamp(r.rec.Timetag)
		if s.Records == 0 || at < s.First {
			s.First = at
		}
		s.Last = max(s.Last, at)
		s.Records++
		if hash, ok := engine.KeyHash(r.rec.Key); !ok || !belongs(hash) {
			return s, ErrForeignKey
		}
	}
	return s, r.err
}

// ErrForeignKey means that a record belongs to another partition.
var ErrForeignKey = errors.New("a key belongs to another partition")

// backdatingRoom, in microseconds, keeps the writes of a cluster whose clock is behind later than
// the other cluster's background work on Redis keys, which is dated just after the last write.
const backdatingRoom = 100

// Merge appends the records of a DUPLICATE that win against the stored records. stored has the
// current timetag of each record's key, or 0 if there is none; nil means that all stored records
// are older. Writes to the same key arrive in order.
//
// Later writes of this cluster must have timestamps after latest.
func Merge(b *engine.BatchBuilder, env *Env, args []byte, stored []uint64) (reply Reply, latest int64, err error) {
	r := ReadIncomings(args)
	length, count, i := b.Len(), b.Count(), 0
	for ; r.Next(); i++ {
		rec := &r.rec
		latest = max(latest, engine.TimetagTimestamp(rec.Timetag))
		if stored != nil && rec.Timetag>>1 < stored[i]>>1 {
			continue
		}
		expire := env.copiedExpiry(rec)
		if !rec.Weak() && (engine.TimetagDeleted(rec.Timetag) || env.discards(expire)) {
			b.Tombstone(rec.Key, rec.Timetag)
		} else {
			b.Put(rec.Key, expire, rec.Timetag, rec.Value)
		}
	}
	if r.err != nil {
		b.Truncate(length, count)
		return Reply{}, 0, r.err
	}
	if env.RedisHeads {
		latest += backdatingRoom
	}
	return Reply{code: proto.CodeDuplicate, number: int64(i), exist: r.asks}, latest, nil
}

// StoredTimetag returns the timetag of a record that was read, or 0 if there is none. A record
// without a known time gets the earliest timetag.
func (env *Env) StoredTimetag(outcome engine.Outcome, raw []byte) uint64 {
	if outcome != engine.Found {
		return 0
	}
	v, err := engine.ParseValue(env.DataVersion, raw)
	if err != nil {
		return 0 // the record cannot be decoded
	}
	return max(v.Timetag, 1)
}
