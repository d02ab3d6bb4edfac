package rrdb

import (
	"errors"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// A BULK_LOAD carries records from the files of a bulk load. They count as written when the load
// began, so newer records and deletions win. It is therefore safe to write them twice, or to resume
// on another server. A written record gets the timestamp of its mutation, like a client write, so
// that all followers of the table receive it.

// HasSeveral reports whether a write compares several records with the stored records.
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

// LoadedSince returns the start time of a BULK_LOAD's load. Arguments without records are Apache
// Pegasus' format, which is not used here.
func LoadedSince(args []byte) (since int64, err error) {
	var m proto.LoadRequest
	if err = m.DecodeArgs(args); err == nil && len(m.Records) == 0 {
		err = errors.New("no records")
	}
	return m.Since, err
}

// IsCopy reports whether a BULK_LOAD is a client's; see proto.LoadNow.
func IsCopy(args []byte) bool {
	since, _ := LoadedSince(args) // 0 if they are malformed
	return since == proto.LoadNow
}

// Load appends the records of a BULK_LOAD that are new or replace an older record. stored is as in
// Merge.
func Load(b *engine.BatchBuilder, env *Env, args []byte, stored []uint64) (Reply, error) {
	since, err := LoadedSince(args)
	if err != nil {
		return Reply{}, err
	}
	if since == proto.LoadNow {
		stored = nil // a copy may delete a record that it has just written
	}
	r := ReadSeveral(proto.CodeBulkLoad, args)
	length, count := b.Len(), b.Count()
	for i := 0; r.Next(); i++ {
		if stored != nil && stored[i] != 0 && (since == 0 || engine.TimetagTimestamp(stored[i]) > since) {
			continue
		}
		env.noteRedis(&r.rec) // the records are sorted, so a head precedes its elements
		if expire := env.copiedExpiry(&r.rec); !env.discards(expire) {
			b.Put(r.rec.Key, expire, env.timetag(), r.rec.Value)
		} else if stored == nil || stored[i] != 0 {
			env.remove(b, r.rec.Key) // the replaced record must not reappear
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
