package duplicate

import (
	"pegasus/consensus/mutlog"
	"pegasus/engine"
)

// deletionTimes dates the deletions of a mutation that left no tombstone, and so have no timetag.
type deletionTimes struct {
	mutation *mutlog.Record
	// rewritten has the timestamps of the records that the mutation stores after a deletion and
	// does not delete later. It is nil until the first use.
	rewritten map[string]int64
}

// of returns the timestamp of a key's deletion. That is the mutation's timestamp, which may be
// later than the timetags of its records; but a deletion must not outrank a write that follows it.
func (d *deletionTimes) of(key []byte) int64 {
	if d.rewritten == nil {
		d.index()
	}
	if at, ok := d.rewritten[string(key)]; ok {
		return at
	}
	return d.mutation.Timestamp
}

// index skips malformed records: the caller reads them too, and reports the error.
func (d *deletionTimes) index() {
	d.rewritten = map[string]int64{}
	deleting := false
	for records := engine.ReadBatch(d.mutation.Payload); records.Next(); {
		if rec := records.Record(); rec.Delete {
			deleting = true
			delete(d.rewritten, string(rec.Key))
		} else if v, err := engine.ParseValue(engine.DataV1, rec.Value); deleting && err == nil {
			d.rewritten[string(rec.Key)] = engine.TimetagTimestamp(v.Timetag)
		}
	}
}
