// Package health keeps the observations that a replica server reports about itself: its readiness,
// its open files, and the load and problems of its replicas.
//
// It only observes. It knows neither partitions nor stores, and the server passes in their state.
package health

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/loop/timer"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/readiness"
)

const (
	// maxWitnesses is how many more peers a server of a large cluster watches when it hears none.
	maxWitnesses = 8
	// MinMetaSilence is the least time after which a silent meta leader counts as lost.
	MinMetaSilence = 2 * time.Second
)

// Leases are the server's leases with its peers.
type Leases interface {
	Mute(now int64) bool
	Contact(now int64) (expected, answering int)
	Unwatched(limit int) []proto.NodeID
	Want(node proto.NodeID)
}

// Timers is the event loop that owns the leases and the meta link.
type Timers interface {
	AtMultiple(period time.Duration, fn func()) timer.ID
}

// Server is the server that a Readiness observes.
type Server struct {
	Life           context.Context // ends when the server stops
	Clock          func() int64
	Grace          time.Duration // after which a silent peer counts as dead
	BeaconInterval time.Duration // of the meta link
	Leases         Leases
	MetaAnswered   func(within time.Duration) bool
	// DiskStalled is called from any goroutine, and must not wait for a loop.
	DiskStalled func() bool
	// Forwarding is called from any goroutine.
	Forwarding func() readiness.Forwarding
	// Isolated is called repeatedly while the server is isolated, because clients reconnect until
	// their load balancer has noticed.
	Isolated func()
	Logger   *zap.Logger
}

// Readiness applies the rules of package readiness to a server. Server must be set before any
// method is called.
type Readiness struct {
	Server           Server
	joined, isolated atomic.Bool

	// These belong to the loop.
	timers    Timers
	detector  *readiness.Detector
	witnesses []proto.NodeID
	gauge     export.Gauge
	logged    readiness.State
}

// Joined notes that a meta leader has admitted the server.
func (r *Readiness) Joined() { r.joined.Store(true) }

// State may be called from any goroutine. It does not depend on the loop, which may be waiting for
// a stalled disk.
func (r *Readiness) State() readiness.State {
	return readiness.Conditions{
		Joined: r.joined.Load(), Isolated: r.isolated.Load(), Stopping: r.Server.Life.Err() != nil,
		DiskStalled: r.Server.DiskStalled(), Forwarding: r.Server.Forwarding(),
	}.State()
}

// Start begins the observations. It is called on the loop.
func (r *Readiness) Start(timers Timers, metrics *export.Exporter) {
	r.timers = timers
	r.detector = readiness.NewDetector(r.Server.Grace, r.Server.Clock())
	r.gauge = metrics.Gauge("pegasus_ready", "1 while the replica server answers /ready with 200, otherwise 0.")
	r.tick()
}

func (r *Readiness) tick() {
	s := &r.Server
	if s.Life.Err() != nil {
		r.gauge.Set(0)
		return
	}
	now := s.Clock()
	seen := readiness.Observation{Meta: s.MetaAnswered(max(2*s.BeaconInterval, MinMetaSilence)), Mute: s.Leases.Mute(now)}
	seen.Peers, seen.Answering = s.Leases.Contact(now)
	verdict := r.detector.Observe(now, seen)
	r.isolated.Store(verdict.Isolated)
	r.keepWitnesses(verdict.WantsWitnesses)
	r.report()
	if verdict.Isolated {
		s.Isolated()
	}
	r.timers.AtMultiple(readiness.Period, r.tick)
}

// keepWitnesses has the same additional peers watched for as long as they are wanted.
func (r *Readiness) keepWitnesses(wanted bool) {
	if !wanted {
		r.witnesses = nil
	} else if len(r.witnesses) < maxWitnesses {
		// This includes the peers that were watched for another reason when the silence began, and
		// have been dropped since: they may be the first to return.
		for _, node := range r.Server.Leases.Unwatched(maxWitnesses - len(r.witnesses)) {
			if !slices.Contains(r.witnesses, node) {
				r.witnesses = append(r.witnesses, node)
			}
		}
	}
	for _, node := range r.witnesses {
		r.Server.Leases.Want(node)
	}
}

// report updates the metric, and logs changes.
func (r *Readiness) report() {
	state := r.State()
	if state == readiness.Ready {
		r.gauge.Set(1)
	} else {
		r.gauge.Set(0)
	}
	// The watchdog logs stalls, off the loops: the log file may be on the stalled disk.
	if state == r.logged || state == readiness.DiskStalled {
		return
	}
	r.logged = state
	if state == readiness.Ready {
		r.Server.Logger.Info("server is ready")
	} else {
		r.Server.Logger.Warn("server is not ready", zap.Stringer("reason", state))
	}
}
