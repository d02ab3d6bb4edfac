package relay

import (
	"sync/atomic"
	"time"

	"pegasus/netcore/loop"
)

// StaleSessions tracks the sessions of a loop whose clients may not know that a table was split. A
// client that only scans would never notice: it reads the partitions that it knows, each of which
// now has half of its records. All loops read it; only its own loop writes it.
type StaleSessions struct {
	tables atomic.Pointer[map[int32]*staleTable]
}

type staleTable struct {
	partitions int32 // the current count
	sessions   map[loop.Ref]*staleSession
}

type staleSession struct {
	knows int32        // the partition count that the client may still assume
	told  atomic.Int64 // server time of the first rejected scan, or informed
}

const (
	informed = -1
	// metaQueryTime is how long a client may take to query the meta servers after a rejected scan.
	metaQueryTime = 2 * time.Second
)

func (o *StaleSessions) table(app int32) *staleTable {
	if all := o.tables.Load(); all != nil {
		return (*all)[app]
	}
	return nil
}

// Split records that a table's partition count has grown. open lists the current sessions.
func (o *StaleSessions) Split(app, was, partitions int32, open []loop.Ref) {
	before := o.table(app)
	t := &staleTable{partitions: partitions, sessions: make(map[loop.Ref]*staleSession, len(open))}
	for _, ref := range open {
		s := &staleSession{knows: was}
		if before != nil {
			if b := before.sessions[ref]; b != nil && b.told.Load() != informed {
				s.knows = b.knows
			}
		}
		t.sessions[ref] = s
	}
	o.replace(app, t)
}

// Forget drops sessions that have ended. It reports whether any are left.
func (o *StaleSessions) Forget(open func(loop.Ref) bool) bool {
	all := o.tables.Load()
	if all == nil {
		return false
	}
	for app, t := range *all {
		left := make(map[loop.Ref]*staleSession, len(t.sessions))
		for ref, s := range t.sessions {
			if s.told.Load() != informed && open(ref) {
				left[ref] = s
			}
		}
		switch {
		case len(left) == 0:
			o.replace(app, nil)
		case len(left) < len(t.sessions):
			o.replace(app, &staleTable{partitions: t.partitions, sessions: left})
		}
	}
	return o.tables.Load() != nil
}

// replace publishes the state of one table; nil removes it.
func (o *StaleSessions) replace(app int32, t *staleTable) {
	next := map[int32]*staleTable{}
	if all := o.tables.Load(); all != nil {
		for a, old := range *all {
			next[a] = old
		}
	}
	next[app] = t
	if t == nil {
		delete(next, app)
	}
	if len(next) == 0 {
		o.tables.Store(nil)
		return
	}
	o.tables.Store(&next)
}

// RejectsScan reports whether a full scan of a partition must be rejected, so that the client queries
// the meta servers. A client that scans one of the new partitions knows all of them. stubborn
// reports a client that ignores the new count, if it asks at all, and would miss half of the
// records.
func (o *StaleSessions) RejectsScan(app, part int32, ref loop.Ref, now int64, stubborn func(knows, partitions int32) bool) bool {
	t := o.table(app)
	if t == nil {
		return false
	}
	s := t.sessions[ref]
	if s == nil {
		return false
	}
	told := s.told.Load()
	switch {
	case told == informed:
		return false
	case part >= t.partitions/2:
		s.told.Store(informed)
		return false
	case told == 0:
		s.told.Store(max(now, 1))
		return true
	case stubborn(s.knows, t.partitions) || now-told < int64(metaQueryTime):
		return true
	}
	s.told.Store(informed)
	return false
}
