package shard

import (
	"fmt"
	"runtime"
	"time"

	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/datadir"

	"go.uber.org/zap"
)

// Version and Commit are what the node calls itself in /version and in the remote command version. The build sets them.
var (
	Version = "dev"
	Commit  = "unknown"
)

// Stats are the sums over all shards, at most a second old. It may be called from any goroutine.
func (n *Node) Stats() Stats {
	var sum Stats
	for _, sh := range n.shards {
		if s := sh.published.Load(); s != nil {
			sum.Add(s)
		}
	}
	return sum
}

// publication asks a shard to publish its counters.
type publication struct{ done chan<- struct{} } // has room for it

func (m *publication) deliver(sh *Shard) {
	sh.publish()
	m.drop()
}

func (m *publication) drop() { m.done <- struct{}{} }

// countersPatience bounds how long Counters waits for loops that are busy.
const countersPatience = time.Second

// Counters are the numbers of Stats by name, for the debug port: as they are now, because a measurement takes their differences, or a
// second old if a loop does not answer for countersPatience. It may be called from any goroutine.
func (n *Node) Counters() map[string]uint64 {
	done := make(chan struct{}, len(n.shards))
	for _, sh := range n.shards {
		sh.deliverLater(&publication{done: done})
	}
	timer := time.NewTimer(countersPatience)
	defer timer.Stop()
wait:
	for range n.shards {
		select {
		case <-done:
		case <-timer.C:
			break wait
		}
	}
	s := n.Stats()
	var connections uint64 // open now, so not a counter
	for _, sh := range n.shards {
		connections += uint64(sh.loop.Snapshot().Sessions)
	}
	return s.ByName(connections)
}

// build says what this program is made of.
func build() string {
	return fmt.Sprintf("Pegasus Server %s (%s, rocksdb %s)", Version, runtime.Version(), rocks.BuildProfile())
}

// addDisk takes an empty directory in. It blocks.
func (n *Node) addDisk(spec datadir.Spec) (proto.ErrCode, error) {
	dir, code, err := n.disks.AddEmpty(spec, n.id)
	if err != nil {
		return code, err
	}
	n.space.Look(dir)
	n.watching.Go(func() { n.space.Watch(dir, n.life.Done()) })
	n.logger.Info("data directory added; add it to the configuration, too", zap.String("tag", spec.Tag), zap.String("dir", spec.Path))
	n.statusChanged()
	return proto.ErrOK, nil
}
