package shard

import (
	"slices"
	"time"

	"pegasus/shard/internal/datadir"
	"pegasus/shard/internal/watchdog"
)

func (n *Node) newWatchdog(clock func() int64) *watchdog.Watchdog {
	return watchdog.New(watchdog.Config{
		Node: n.id, Incarnation: n.incarnation, Clock: clock, Time: n.clock.Now, Pending: n.pendingDiskOperations,
		Blocked: func(now int64) bool { return n.loopStuck(now, n.opts.Timing.Grace) },
		Probe:   func(often bool) { n.space.ProbeOften(often) },
		Metas:   func() []string { return n.link.KnownMetas() },
		Dial:    n.opts.dialer(), Logger: n.logger,
	})
}

// watchStalls runs the watchdog until the server stops.
func (n *Node) watchStalls() { n.leases.stalls.Run(n.life) }

// DiskSpeed implements transport.Server.
func (n *Node) DiskSpeed() (slow bool, delay time.Duration) {
	v := n.leases.stalls.Verdict()
	return v.Slow, v.Delay
}

// pendingDiskOperations appends the log writes and probes that are under way.
func (n *Node) pendingDiskOperations(now int64, list []watchdog.Operation) []watchdog.Operation {
	dirs := n.space.Dirs()
	// The logs come last; where they share a data directory, that names their disk.
	logs := dirs[len(dirs)-1]
	logs = dirs[slices.IndexFunc(dirs, func(d *datadir.Dir) bool { return d.Path == logs.Path })]
	for _, d := range dirs {
		if waiting := d.Waiting(); waiting > 0 && d.Status() != datadir.Failed {
			if d.Tag == "" {
				d = logs
			}
			list = append(list, watchdog.Operation{Tag: d.Name(), Dir: d.Path, Since: max(now-int64(waiting), 1)})
		}
	}
	for _, sh := range n.shards {
		if began := sh.log.Began(); began != 0 {
			list = append(list, watchdog.Operation{Tag: logs.Name(), Dir: logs.Path, Since: began})
		}
	}
	return list
}
