package shard

import (
	"sync/atomic"
	"time"

	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/metalink"
	"pegasus/shard/internal/scrub"
)

// verifyingWorkers make and verify checkpoints. That takes as long as reading a store, so they do
// not share a lane with short jobs.
const verifyingWorkers = 2

// nodeIntegrity is the integrity state of a server.
type nodeIntegrity struct {
	scrubber  scrub.Scrubber
	verifying *lane.Lane
	// managed is set if the last meta leader repairs damaged replicas. Earlier releases do not.
	managed atomic.Bool
}

func (ni *nodeIntegrity) start(n *Node, period time.Duration, rate int64) {
	ni.scrubber.Start(n.life, scrub.Options{
		Period: period, Rate: rate, Clock: n.clock, Logger: n.logger.Named("scrub"),
		Report: func(r *proto.IntegrityReport) {
			if !ni.managed.Load() {
				return
			}
			n.tell(func(l *metalink.Link) {
				if ni.managed.Load() { // the link may have changed meanwhile, on this loop
					l.Tell(proto.PeerIntegrityReport, r)
				}
			})
		},
	})
	n.watching.Go(ni.scrubber.Wait)
	n.problems.Watch(ni.scrubber.Problems)
}
