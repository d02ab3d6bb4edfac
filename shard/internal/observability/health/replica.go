package health

import (
	"cmp"
	"fmt"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/observability/monitor"
	"pegasus/shard/internal/request/secondaryread"
)

const (
	// commitTime is how long a primary may commit none of its pending writes. It exceeds the time
	// in which a dead secondary is removed.
	commitTime = 15 * time.Second
	// archiveTime is how far an archive may be behind when it gives no reason.
	archiveTime = 3 * time.Minute
)

// commitWatch detects a primary whose pending writes are not committed.
type commitWatch struct {
	pending   bool
	committed proto.Decree
	since     int64 // loop time at which writes were first seen pending behind committed
}

// stalledFor notes the state of a primary and returns for how long it has committed nothing.
func (w *commitWatch) stalledFor(now int64, prepared, committed proto.Decree) time.Duration {
	if !w.pending || w.committed != committed || prepared <= committed {
		*w = commitWatch{pending: prepared > committed, committed: committed, since: now}
	}
	return time.Duration(now - w.since)
}

// Size is the size of a store in bytes: its files, and the records that are in no file yet.
type Size struct{ Files, Unflushed int64 }

// SizeOf measures a store. It may block.
func SizeOf(store engine.Upkeep) Size {
	// In this order, records that are flushed meanwhile are not missed.
	unflushed := store.Stats().UnflushedBytes
	return Size{Files: int64(store.DiskBytes()), Unflushed: int64(unflushed)}
}

// Replica remembers a replica's state at the last status report. It belongs to the replica's loop.
type Replica struct {
	Size    Size // as last measured
	traffic meter.Traffic
	at      int64 // loop time of traffic; 0 = never
	commits commitWatch

	contention contentionWatch
	outcomes   secondaryread.Counts // at the time of traffic
}

// Load returns the load since the last call. recent may be nil.
func (r *Replica) Load(now int64, served meter.Traffic, outcomes secondaryread.Counts, recent *monitor.Load) proto.ReplicaLoad {
	l := proto.ReplicaLoad{Bytes: r.Size.Files, UnflushedBytes: r.Size.Unflushed}
	if since := now - r.at; r.at > 0 && since > 0 {
		rate := func(is, was uint64) int64 { return int64(float64(is-was) * 1e9 / float64(since)) }
		l.ReadsPerSec, l.WritesPerSec = rate(served.Reads, r.traffic.Reads), rate(served.Writes, r.traffic.Writes)
		l.ReadBytesPerS, l.WriteBytesPerS = rate(served.ReadBytes, r.traffic.ReadBytes), rate(served.WriteBytes, r.traffic.WriteBytes)
		for outcome, n := range outcomes {
			if perSec := rate(n, r.outcomes[outcome]); perSec > 0 {
				if l.SecondaryReads == nil {
					l.SecondaryReads = map[string]int64{}
				}
				l.SecondaryReads[secondaryread.Outcome(outcome).String()] = perSec
			}
		}
	}
	if recent != nil {
		l.ReadP50, l.ReadP99, l.WriteP50, l.WriteP99 = recent.ReadP50/1e3, recent.ReadP99/1e3, recent.WriteP50/1e3, recent.WriteP99/1e3
		l.HotKeys = recent.Hot
	}
	r.traffic, r.outcomes, r.at = served, outcomes, now
	return l
}

// Primary is the state of a primary that may be a problem.
type Primary struct {
	GPID                proto.GPID
	Ballot              proto.Ballot
	Prepared, Committed proto.Decree
	Awaited             string // address of the member that is furthest behind, if any
	FutureUntil         int64  // the newest timestamp if it is in the future, otherwise 0
	ArchiveLag          time.Duration
	ArchiveError        string
	Transactions        meter.Transactions
	Doubts              []txn.Doubt // older than DoubtTime
}

// NotPrimary notes that the replica has another role.
func (r *Replica) NotPrimary() { r.commits, r.contention = commitWatch{}, contentionWatch{} }

// AppendProblems appends the problems of a primary at a loop time and a wall time.
func (r *Replica) AppendProblems(list []proto.Problem, now int64, wall time.Time, p Primary) []proto.Problem {
	first := len(list)
	if stalled := r.commits.stalledFor(now, p.Prepared, p.Committed); stalled >= commitTime {
		detail := fmt.Sprintf("%d mutations wait behind decree %d", p.Prepared-p.Committed, p.Committed)
		if p.Awaited != "" {
			detail += "; the slowest secondary is " + p.Awaited
		}
		entry := problem.WritesStalled.OfPartition(p.GPID, detail)
		entry.Since = wall.Add(-stalled).Unix()
		list = append(list, entry)
	}
	if p.FutureUntil != 0 {
		until := time.UnixMicro(p.FutureUntil).UTC().Format(time.RFC3339)
		list = append(list, problem.FutureTimestamps.OfPartition(p.GPID, "timestamps are in the future until "+until))
	}
	if p.ArchiveLag > archiveTime || p.ArchiveError != "" {
		why := cmp.Or(p.ArchiveError, fmt.Sprintf("%v behind", p.ArchiveLag.Truncate(time.Second)))
		list = append(list, problem.ArchiveFailing.OfPartition(p.GPID, why))
	}
	list = r.appendTransactionProblems(list, now, wall, &p)
	for i := first; i < len(list); i++ {
		list[i].Ballot = p.Ballot
	}
	return list
}
