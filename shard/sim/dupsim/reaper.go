package dupsim

import (
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/readlane"
)

// tickReapers ticks the reaper of each replica once a second.
func (sv *server) tickReapers() {
	sv.node.After(second, func() {
		for r := range sv.node.Replicas {
			sv.partitionOf(r).reaper.Tick(true)
		}
		sv.tickReapers()
	})
}

// reaperLoop adapts a server to reaper.Loop.
type reaperLoop struct{ *server }

// Now and the following methods implement reaper.Loop.
func (l reaperLoop) Now() int64 { return l.node.Clock() }

func (l reaperLoop) Recent() int64 { return l.node.Clock() }

func (l reaperLoop) Wall() clustertime.Time { return l.wallTime() }

func (l reaperLoop) After(d time.Duration, fn func()) { l.node.After(int64(d), fn) }

func (l reaperLoop) Read(job readlane.Job) {
	job.Run(0)
	l.node.After(l.node.DiskTime(), func() { job.Finish() })
}

// Writable and the following methods implement reaper.Replica.
func (p *partition) Writable() bool { return p.Alive() && p.Machine().Role() == consensus.Primary }

func (p *partition) Reign() int { return p.stepDowns }

func (p *partition) Current() engine.Store {
	if !p.Writable() || !p.Machine().MayRead(p.server.node.Clock()) {
		return nil
	}
	return p.Store()
}

func (p *partition) Hold() {}

func (p *partition) Release() {}

func (p *partition) FreshEnv() *rrdb.Env { return p.env(p.server.wallTime().Micros) }

func (p *partition) TakesBackgroundWrites() bool { return p.Current() != nil }

func (p *partition) InFlight(proposedBy int64) bool {
	return slices.ContainsFunc(p.proposals, func(m proposal) bool { return m.decree > p.Machine().Committed() && m.at <= proposedBy })
}

func (p *partition) Reap(from int64) {
	var req proto.RedisRequest
	err := req.DecodeArgs(redis.ReapArgs(from))
	invariant.Assertf(err == nil, "a step of the reaper: %v", err)
	p.handleRedisWrite(&req, func([]byte) { p.server.site.run.reaperSteps++ })
}
