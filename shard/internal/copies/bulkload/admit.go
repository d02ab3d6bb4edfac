package bulkload

import (
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Primary is the replica that receives a BULK_LOAD. Its methods are called on its loop.
type Primary interface {
	GPID() proto.GPID
	// Drain evaluates the queued writes, and reports whether the replica is ready and none is left.
	Drain() bool
	Upkeep() engine.Upkeep
	// NeedsLog reports whether records must go through the log: the members have changed since the
	// ballot, the log has other readers, or the table has a default TTL.
	NeedsLog(ballot proto.Ballot) bool
}

// Admit decodes a BULK_LOAD and decides whether the primary carries it out. repeated reports an
// ingestion that has been applied, whose answer was lost.
//
// An ingestion is refused with ErrOperationDisabled if the records must go through the log, or may
// have done so, and with ErrNotEnoughMember, which the sender retries, while the partition is not
// ready or has writes queued.
func (s *Server) Admit(p Primary, args []byte) (m proto.LoadRequest, repeated bool, code proto.ErrCode) {
	switch err := m.DecodeArgs(args); {
	case err != nil, m.Ingest == 0 && len(m.Records) == 0: // such as Apache Pegasus' own arguments
		return m, false, proto.ErrNotImplemented
	case m.Ingest == 0:
		s.TookRecords(p.GPID())
		return m, false, proto.ErrOK
	case !p.Drain():
		return m, false, proto.ErrNotEnoughMember
	}
	store := p.Upkeep()
	switch ingester, can := store.(engine.Ingester); {
	case can && ingester.Ingested() == m.Ingest:
		return m, true, proto.ErrOK
	case !can, p.NeedsLog(m.Ballot), !s.MayIngest(p.GPID(), m.Ingest, store.DiskBytes() == 0):
		return m, false, proto.ErrOperationDisabled
	}
	return m, false, proto.ErrOK
}

// logReaderTimeout is how long a bulk load waits for readers of the log. A remote cluster may be
// unreachable for days, and then catches up from the store.
const logReaderTimeout = time.Minute

// LogBackpressure throttles bulk loads while the readers of a shard's log cannot keep up.
type LogBackpressure struct{ crowdedSince int64 }

// Throttles reports whether a bulk load must wait at the loop time now. crowded is whether the
// readers retain too much of the log.
func (b *LogBackpressure) Throttles(crowded bool, now int64) bool {
	if !crowded {
		b.crowdedSince = 0
		return false
	}
	if b.crowdedSince == 0 {
		b.crowdedSince = now
	}
	return now-b.crowdedSince < int64(logReaderTimeout)
}
