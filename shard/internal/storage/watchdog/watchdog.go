// Package watchdog finds the stalled disks of a replica server by the rule of package stall, and
// reports them to the meta servers. It runs on goroutines and connections of its own, because the
// lanes may be waiting for the same disk.
package watchdog

import (
	"context"
	"iter"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/health/stall"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// Operation is a disk operation that is under way.
type Operation struct {
	Tag, Dir string
	Since    int64 // by Config.Clock
}

// Config connects a watchdog to its server. The functions must not block, except Dial.
type Config struct {
	Node        proto.NodeID
	Incarnation int64
	Clock       func() int64
	Time        func() time.Time // the cluster time, for reports
	// Pending appends the operations that are under way.
	Pending func(now int64, list []Operation) []Operation
	// Probe is passed stall.Verdict.Probe.
	Probe  func(often bool)
	Metas  func() []string
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	Logger *zap.Logger
}

// Watchdog watches the disks of one server. Its methods may be called from any goroutine.
type Watchdog struct {
	Config

	mu       sync.Mutex
	detector *stall.Detector[proto.NodeID]
	verdict  stall.Verdict

	report atomic.Pointer[proto.DiskStall] // nil while no disk is stalled

	// These belong to Run.
	pending   []Operation
	suspects  []proto.StalledDisk // had a long operation in the current stall
	reporters sync.WaitGroup
	endReport context.CancelFunc
}

// New returns a watchdog that is idle until Run.
func New(c Config) *Watchdog {
	return &Watchdog{Config: c, detector: stall.NewDetector[proto.NodeID](stall.Half)}
}

// Heard records the disk delay that another server reports.
func (w *Watchdog) Heard(peer proto.NodeID, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.detector.Heard(peer, delay, w.Clock())
}

// Verdict returns the result of the last observation.
func (w *Watchdog) Verdict() stall.Verdict {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.verdict
}

// Run observes the disks until ctx ends.
func (w *Watchdog) Run(ctx context.Context) {
	defer w.reporters.Wait()
	tick := time.NewTicker(stall.Period)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			w.observe(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (w *Watchdog) observe(ctx context.Context) {
	now := w.Clock()
	w.pending = w.Pending(now, w.pending[:0])
	var oldest int64
	for _, op := range w.pending {
		if oldest == 0 || op.Since < oldest {
			oldest = op.Since
		}
	}
	w.mu.Lock()
	v := w.detector.Observe(now, oldest)
	w.verdict = v
	w.mu.Unlock()
	w.Probe(v.Probe)

	if v.Delay < stall.Long {
		w.suspects = nil
	} else {
		w.suspect(now)
	}
	if v.Alarm && len(w.suspects) > 0 {
		w.raise(ctx, v.Withdrawn)
	} else if w.report.Swap(nil) != nil {
		w.endReport()
		w.reporters.Go(func() { w.Logger.Warn("disk responds again") })
	}
}

// suspect notes the disks with a long operation.
func (w *Watchdog) suspect(now int64) {
	for _, op := range w.pending {
		wait := time.Duration(now - op.Since)
		known := slices.ContainsFunc(w.suspects, func(d proto.StalledDisk) bool { return d.Tag == op.Tag })
		if wait >= stall.Long && !known {
			w.suspects = append(w.suspects, proto.StalledDisk{Tag: op.Tag, Dir: op.Dir, Since: w.Time().Add(-wait).Unix()})
		}
	}
}

// raise starts to report a stall, or updates the report.
func (w *Watchdog) raise(ctx context.Context, withdrawn bool) {
	r := &proto.DiskStall{Node: w.Node, Incarnation: w.Incarnation, Disks: slices.Clone(w.suspects), Withdrawn: withdrawn}
	old := w.report.Swap(r)
	if old == nil {
		var stalled context.Context
		stalled, w.endReport = context.WithCancel(ctx)
		for _, meta := range w.Metas() {
			w.reporters.Go(func() { w.reportTo(ctx, stalled, meta) })
		}
	}
	if old == nil || old.Withdrawn != withdrawn {
		// The log file may be on the stalled disk.
		w.reporters.Go(func() {
			w.Logger.Error("disk is stalled", zap.String("dir", r.Disks[0].Dir), zap.Bool("leases_ended", withdrawn))
		})
	}
}

// AppendPending appends the probes of the directories that are under way, and the log writes.
// logWrites yields the start of each log's current write, or 0.
func AppendPending(list []Operation, now int64, h *datadir.Health, logWrites iter.Seq[int64]) []Operation {
	dirs := h.Dirs()
	// The logs come last; where they share a data directory, that names their disk.
	logs := dirs[len(dirs)-1]
	logs = dirs[slices.IndexFunc(dirs, func(d *datadir.Dir) bool { return d.Path == logs.Path })]
	for _, d := range dirs {
		if waiting := d.Waiting(); waiting > 0 && d.Status() != datadir.Failed {
			if d.Tag == "" {
				d = logs
			}
			list = append(list, Operation{Tag: d.Name(), Dir: d.Path, Since: max(now-int64(waiting), 1)})
		}
	}
	for began := range logWrites {
		if began != 0 {
			list = append(list, Operation{Tag: logs.Name(), Dir: logs.Path, Since: began})
		}
	}
	return list
}
