package shard

import (
	"cmp"
	"fmt"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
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

// primaryProblems returns the problems of the shard's primaries.
func (sh *Shard) primaryProblems() (list []proto.Problem) {
	now, wall := sh.loop.Now(), time.UnixMicro(sh.loop.WallMicros())
	for _, p := range sh.partitions {
		if p.replica == nil || p.replica.Role() != consensus.Primary {
			p.told.commits = commitWatch{}
			continue
		}
		prepared, committed := p.replica.Prepared(), p.replica.Committed()
		if stalled := p.told.commits.stalledFor(now, prepared, committed); stalled >= commitTime {
			entry := problem.WritesStalled.OfPartition(p.gpid, fmt.Sprintf("%d mutations wait behind decree %d", prepared-committed, committed))
			entry.Since = wall.Add(-stalled).Unix()
			list = append(list, entry)
		}
		if newest := max(p.writes.Floor(), p.integrity.newestRecord); sh.loop.Wall().Confirmed && p.inFuture(newest) {
			until := time.UnixMicro(newest).UTC().Format(time.RFC3339)
			list = append(list, problem.FutureTimestamps.OfPartition(p.gpid, "timestamps are in the future until "+until))
		}
		if lag := p.archiveLag(); lag > archiveTime || p.settings.Archive != "" && p.archived.LastError() != "" {
			why := cmp.Or(p.archived.LastError(), fmt.Sprintf("%v behind", lag.Truncate(time.Second)))
			list = append(list, problem.ArchiveFailing.OfPartition(p.gpid, why))
		}
	}
	return list
}

// anonymousHosts counts the connections without a login, by host.
func (n *Node) anonymousHosts() map[string]int {
	if n.opts.Login == nil {
		return nil
	}
	return n.opts.Login.UnauthenticatedHosts()
}
