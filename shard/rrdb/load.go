package rrdb

import (
	"errors"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// A BULK_LOAD has records out of the files of a bulk load. They count as written at the moment that
// the load began: what is newer stays, deletions too. So it does no harm to write them twice, or to
// go on with them on another server. What is written gets the timestamp of its mutation, like the
// write of a client, so that everybody who follows the table learns of it.

// HasSeveral tells whether a write compares several records with what is there.
func HasSeveral(code proto.Code) bool {
	return code == proto.CodeDuplicate || code == proto.CodeBulkLoad
}

// ReadSeveral starts at the first record of such a write.
func ReadSeveral(code proto.Code, args []byte) Incomings {
	if code != proto.CodeBulkLoad {
		return ReadIncomings(args)
	}
	var m proto.LoadRequest
	r := Incomings{loads: true, err: m.DecodeArgs(args)}
	r.batch = engine.ReadBatch(m.Records)
	return r
}

var errLoadDeletes = errors.New("a bulk load deletes nothing")

func (r *Incomings) nextLoaded() bool {
	if r.err != nil || !r.batch.Next() {
		if r.err == nil {
			r.err = r.batch.Err()
		}
		return false
	}
	rec := r.batch.Record()
	if rec.Delete {
		r.err = errLoadDeletes
		return false
	}
	v, err := engine.ParseValue(engine.DataV1, rec.Value)
	r.rec, r.err = Incoming{Key: rec.Key, Value: v.User, Expire: int32(v.Expire)}, err
	return r.valid()
}

// LoadedSince is the moment that a BULK_LOAD counts from. Arguments without records are those of
// Apache Pegasus, which nobody sends here.
func LoadedSince(args []byte) (since int64, err error) {
	var m proto.LoadRequest
	if err = m.DecodeArgs(args); err == nil && len(m.Records) == 0 {
		err = errors.New("no records")
	}
	return m.Since, err
}

// Load appends those records of a BULK_LOAD that replace what is there, or nothing. stored is as in
// Merge.
func Load(b *engine.BatchBuilder, env *Env, args []byte, stored []uint64) (Reply, error) {
	since, err := LoadedSince(args)
	if err != nil {
		return Reply{}, err
	}
	r := ReadSeveral(proto.CodeBulkLoad, args)
	length, count := b.Len(), b.Count()
	for i := 0; r.Next(); i++ {
		if stored != nil && stored[i] != 0 && (since == 0 || engine.TimetagTimestamp(stored[i]) > since) {
			continue
		}
		if expire := env.expiry(r.rec.Expire); !engine.Expired(expire, env.NowEpoch) {
			b.Put(r.rec.Key, expire, env.timetag(), r.rec.Value)
		} else if stored == nil || stored[i] != 0 {
			env.remove(b, r.rec.Key) // what it has replaced does not come back
		}
	}
	if r.err != nil {
		b.Truncate(length, count)
		return Reply{}, r.err
	}
	return Loaded(), nil
}

// Loaded is the reply to a BULK_LOAD.
func Loaded() Reply { return Reply{code: proto.CodeBulkLoad} }
