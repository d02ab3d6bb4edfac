package compaction

import (
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/tableenv"
)

// workers bounds the concurrent compactions of a server. RocksDB's threads do the actual work.
const workers = 4

// Server runs the compactions of a replica server. They take hours, so they have their own lane,
// where they do not delay other background work.
type Server struct {
	lane    *lane.Lane
	Begun   atomic.Int64 // queued or running
	clock   *clustertime.Clock
	changed func()
	logger  *zap.Logger
}

// NewServer returns a Server for that many replicas. changed is called when a compaction starts or
// ends.
func NewServer(replicas int, clock *clustertime.Clock, changed func(), logger *zap.Logger) *Server {
	return &Server{lane: lane.New("compacting", workers, replicas), clock: clock, changed: changed, logger: logger}
}

// Close waits for the compactions that run. Closing their stores ends them.
func (s *Server) Close() { s.lane.Close() }

// Host is the replica whose store is compacted.
type Host interface {
	Upkeep() engine.Upkeep // the store, if there is one
	// Settled reports whether the replica is in service and its store has all that is committed.
	Settled() bool
	// RunAsync runs job in a lane while the store stays open, and then runs the returned function
	// on the loop.
	RunAsync(l *lane.Lane, job func() (done func()))
	Post(fn func()) // on the loop
	StoreFailed(err error)
}

// Replica runs the compactions of one replica. It belongs to the loop.
type Replica struct {
	History
	GPID   proto.GPID
	Server *Server
	Host   Host
}

// StartIfDue starts a compaction that is due, unless the server is at the table's concurrency
// limit or the time is not confirmed, without which it would keep the expired records. A later call
// then starts it.
func (r *Replica) StartIfDue(c *tableenv.Compaction, at clustertime.Time) {
	if !at.Confirmed {
		return
	}
	now := time.UnixMicro(at.Micros)
	r.ForgetFuture(now)
	how, due := r.Due(c, now)
	if !due || !r.Host.Settled() {
		return
	}
	s := r.Server
	if begun := s.Begun.Add(1); c.MaxRunning > 0 && begun > int64(c.MaxRunning) {
		s.Begun.Add(-1)
		return
	}
	r.Queue(now)
	store := r.Host.Upkeep()
	r.Host.RunAsync(s.lane, func() func() {
		r.Host.Post(r.running)
		err := store.Compact(how)
		return func() { r.ended(store, err) }
	})
	s.changed()
}

func (r *Replica) running() {
	r.Begin(r.Server.clock.Now())
	r.Server.logger.Info("manual compaction started", zap.Stringer("gpid", r.GPID))
	r.Server.changed()
}

func (r *Replica) ended(store engine.Upkeep, err error) {
	r.Server.Begun.Add(-1)
	if err == nil {
		r.Finish(store.CompactedAt())
		r.Server.logger.Info("manual compaction finished", zap.Stringer("gpid", r.GPID))
	} else {
		r.Fail(r.Server.clock.Now())
		if !errors.Is(err, engine.ErrClosed) { // not merely aborted
			r.Server.logger.Error("manual compaction failed", zap.Stringer("gpid", r.GPID), zap.Error(err))
		}
		if errors.Is(err, engine.ErrCorruption) { // an occupied target level is no failure of the store
			r.Host.StoreFailed(err)
		}
	}
	r.Server.changed()
}

// Abort ends a compaction that is under way, because the store is to be closed.
func (r *Replica) Abort() {
	if store := r.Host.Upkeep(); r.Queued() && store != nil {
		store.AbortCompact()
	}
}

// Allow undoes Abort when the store stays open.
func (r *Replica) Allow() {
	if store := r.Host.Upkeep(); store != nil {
		store.AllowCompact()
	}
}
