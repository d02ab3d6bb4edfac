package shard

import (
	"time"

	"pegasus/engine"
	"pegasus/shard/internal/duplicate"
)

// A partition's timestamps never go back, so they stay in the future when the cluster time goes
// back. The log may lack the newest one after a restart, so replica.json keeps it.

// recordedLead is added to a recorded future timestamp, so that the record is rewritten only once
// in a million mutations.
const recordedLead = time.Second

// inFuture reports whether a timestamp is further ahead of the cluster time than skew explains.
func (p *partition) inFuture(timestamp int64) bool {
	return timestamp > p.shard.node.clock.Read().Micros+duplicate.FutureAfter.Microseconds()
}

// timestampToRecord returns the timestamp for replica.json.
func (p *partition) timestampToRecord() int64 {
	recorded := p.assigned.recorded.Timestamp
	if p.replica != nil && p.replica.Timestamp() > recorded && p.inFuture(p.replica.Timestamp()) {
		return p.replica.Timestamp() + recordedLead.Microseconds()
	}
	return recorded
}

// recordTimestamp stores the newest timestamp when the server stops: the next start may find that
// the clocks were ahead. It blocks.
func (p *partition) recordTimestamp() error {
	if p.replica.Timestamp() <= p.assigned.recorded.Timestamp {
		return nil
	}
	record, err := p.dir.ReadRecord() // the loop may have missed the end of its last write
	if err != nil {
		return err
	}
	record.Timestamp = max(record.Timestamp, p.replica.Timestamp())
	return p.dir.WriteRecord(record)
}

// timestampScan finds the latest timestamp among the records that pass through it. Nothing else
// knows of future timestamps in a restored table, or in one that an earlier release restarted.
type timestampScan struct {
	engine.Iterator
	version  engine.DataVersion
	newest   int64
	complete bool
}

// Next implements engine.Iterator.
func (s *timestampScan) Next(rows *engine.Rows, limit engine.SliceLimit) (more bool, o engine.Outcome, err error) {
	if more, o, err = s.Iterator.Next(rows, limit); err != nil {
		return more, o, err
	}
	for row := rows.Cursor(); row.Next(); {
		if v, err := engine.ParseValue(s.version, row.Value); err == nil {
			s.newest = max(s.newest, engine.TimetagTimestamp(v.Timetag))
		}
	}
	s.complete = !more
	return more, o, nil
}
