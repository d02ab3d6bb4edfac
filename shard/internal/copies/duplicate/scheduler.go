package duplicate

import (
	"context"
	"iter"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// roundInterval is how often a shard checks for writes to send to other clusters.
const roundInterval = 10 * time.Millisecond

// Host is the shard whose log is duplicated. Only Post and ClusterUUID may be called from other
// goroutines.
type Host interface {
	Now() int64
	After(d time.Duration, fn func())
	Post(fn func())
	Started() bool
	Stopping() bool

	ClusterUUID() proto.ClusterUUID
	Table(app int32) (proto.AppInfo, proto.TableSettings)
	Log() Log
	// Replicas yields the open replicas of duplicated tables, with the duplications of their table.
	Replicas() iter.Seq2[Replica, []proto.TableDuplication]
}

// Replica is an open replica of a Host, in any role.
type Replica interface {
	Duplication() *Position
	Primary() bool
	Committed() proto.Decree
	// DuplicationPart describes a primary for a round. ok is false while its store has not applied
	// all committed writes.
	DuplicationPart() (part Part, ok bool)
}

// Scheduler starts the rounds of a shard. Each duplication of a table runs one round at a time. It
// belongs to the loop.
type Scheduler struct {
	Host    Host
	Clock   *clustertime.Clock
	Life    context.Context // ends when the server stops
	Remotes *Remotes
	Logger  *zap.Logger

	running   map[roundKey]bool
	scheduled bool
}

// roundKey identifies a duplication of a table.
type roundKey struct{ app, id int32 }

// Wake schedules a check for writes to send. The checks continue while there are duplications.
func (s *Scheduler) Wake() {
	if !s.scheduled && s.Host.Started() {
		s.scheduled = true
		s.Host.After(roundInterval, s.startDue)
	}
}

// startDue starts the rounds that are due.
func (s *Scheduler) startDue() {
	s.scheduled = false
	if s.Host.Stopping() {
		return
	}
	parts := map[int32][]Part{}
	for r, duplications := range s.Host.Replicas() {
		s.Wake()
		if !r.Primary() || r.Duplication().Idle(duplications, r.Committed(), s.Host.Now()) {
			continue
		}
		if part, ok := r.DuplicationPart(); ok {
			parts[part.GPID.App] = append(parts[part.GPID.App], part)
		}
	}
	for id, list := range parts {
		app, t := s.Host.Table(id)
		for i := range t.Duplications {
			s.start(app, &t, &t.Duplications[i], list)
		}
	}
}

func (s *Scheduler) start(app proto.AppInfo, t *proto.TableSettings, d *proto.TableDuplication, parts []Part) {
	key := roundKey{t.AppID, d.ID}
	if s.running[key] {
		return
	}
	round := Begin(s.Host.Log(), d, &app, uint8(t.ClusterID), s.Host.Now(), parts)
	if round == nil {
		return
	}
	if s.running == nil {
		s.running = map[roundKey]bool{}
	}
	s.running[key] = true
	s.logRecopies(d, parts)
	go func() {
		round.Run(s.Life, s.Clock, s.Remotes, s.Host.ClusterUUID(), s.Host.Post)
		s.Host.Post(func() {
			delete(s.running, key)
			if round.End(s.Host.Now()) {
				s.startDue()
			}
		})
	}()
}

func (s *Scheduler) logRecopies(d *proto.TableDuplication, parts []Part) {
	for i := range parts {
		if why := parts[i].RecopyReason(d.ID); why != "" {
			s.Logger.Warn("sending records to another cluster again", zap.Stringer("gpid", parts[i].GPID), zap.String("cluster", d.Cluster), zap.String("reason", why))
		}
	}
}
