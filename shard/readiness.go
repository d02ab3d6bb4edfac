package shard

import (
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/loop"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/readiness"
	"pegasus/shard/internal/session"
)

const (
	// maxWitnesses is how many more peers a server of a large cluster watches when it hears none.
	maxWitnesses = 8
	// minMetaSilence is the least time after which a silent meta leader counts as lost.
	minMetaSilence = 2 * time.Second
	// isolatedConnectionAge is how long a Redis connection to an isolated server may stay open. It
	// lets a health check read the reply to PING.
	isolatedConnectionAge = time.Second
)

var errIsolated = errors.New(readiness.Isolated.String())

// readinessWatch applies package readiness to a server. It runs on shard 0, which owns the leases
// and the meta link.
type readinessWatch struct {
	node             *Node
	joined, isolated atomic.Bool

	detector  *readiness.Detector
	witnesses []proto.NodeID
	gauge     export.Gauge
	logged    readiness.State
}

// state may be called from any goroutine. It does not depend on shard 0, which may be waiting for a
// stalled disk.
func (w *readinessWatch) state() readiness.State {
	n := w.node
	return readiness.Conditions{
		Joined: w.joined.Load(), Isolated: w.isolated.Load(), Stopping: n.life.Err() != nil,
		DiskStalled: n.leases.stalls.Verdict().Withdrawn || n.loopStuck(n.leases.now(), n.opts.Timing.Grace),
	}.State()
}

func (w *readinessWatch) start() {
	n := w.node
	w.detector = readiness.NewDetector(n.opts.Timing.Grace, n.leases.now())
	w.gauge = n.collector.Export.Gauge("pegasus_ready", "1 while the replica server answers /ready with 200, otherwise 0.")
	w.tick()
}

func (w *readinessWatch) tick() {
	n := w.node
	if n.life.Err() != nil {
		w.gauge.Set(0)
		return
	}
	now := n.leases.now()
	seen := readiness.Observation{Meta: n.link.AnsweredWithin(max(2*n.opts.BeaconInterval, minMetaSilence)), Mute: n.Mute(now)}
	seen.Peers, seen.Answering = n.leases.Contact(now)
	verdict := w.detector.Observe(now, seen)
	w.isolated.Store(verdict.Isolated)
	w.keepWitnesses(verdict.WantsWitnesses)
	w.report()
	if verdict.Isolated {
		// Repeated, because clients reconnect here until their load balancer has noticed.
		for _, sh := range n.shards {
			sh.deliverLater(&disconnectRedis{})
		}
	}
	n.shards[0].loop.AtMultiple(readiness.Period, w.tick)
}

// keepWitnesses has the same additional peers watched for as long as they are wanted.
func (w *readinessWatch) keepWitnesses(wanted bool) {
	if !wanted {
		w.witnesses = nil
	} else if len(w.witnesses) == 0 {
		w.witnesses = w.node.leases.Unwatched(maxWitnesses)
	}
	for _, node := range w.witnesses {
		w.node.leases.Want(node)
	}
}

// report updates the metric, and logs changes.
func (w *readinessWatch) report() {
	state := w.state()
	if state == readiness.Ready {
		w.gauge.Set(1)
	} else {
		w.gauge.Set(0)
	}
	// The watchdog logs stalls, off the loops: the log file may be on the stalled disk.
	if state == w.logged || state == readiness.DiskStalled {
		return
	}
	if w.logged = state; state == readiness.Ready {
		w.node.logger.Info("server is ready")
	} else {
		w.node.logger.Warn("server is not ready", zap.Stringer("reason", state))
	}
}

// disconnectRedis closes the Redis connections of a shard, so that their clients move to another
// server. Native clients follow the routing table instead, and closing their connections would only
// turn refusals into unknown outcomes.
type disconnectRedis struct{}

func (*disconnectRedis) deliver(sh *Shard) {
	sh.loop.EachSession(func(s *loop.Session) {
		if st, ok := s.State.(*session.State); ok {
			if r, ok := st.Front.(*redisClient); ok && r.conn.Age() >= isolatedConnectionAge {
				s.Close(errIsolated)
			}
		}
	})
}
