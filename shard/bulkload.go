package shard

import (
	"context"
	"time"

	"pegasus/consensus/driver"
	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/bulkload"
	"pegasus/shard/internal/network/metalink"
	"pegasus/shard/internal/request/session"
)

// Package shard/internal/copies/bulkload fetches the files of a bulk load. They reach the loops as
// writes: either of records, or a single write that makes all members ingest their files.

func (n *Node) newLoads() *bulkload.Server {
	most := n.opts.Limits.MaxWrite
	if most <= 0 {
		most = n.opts.Limits.MaxMutation
	}
	return bulkload.New(bulkload.Options{
		Provider: n.opts.Backup.Providers.Get, FilesAtATime: n.opts.Backup.FilesAtATime, Dirs: n.disks, MinFree: n.opts.MinFree,
		Shared: n.shared, Clock: n.clock, MaxRecord: most,
		Replicas: (*loadedReplicas)(n), Home: &n.home, Metas: n.opts.Metas,
		Tell:   func(s proto.LoadState) { n.tell(func(l *metalink.Link) { l.Tell(proto.PeerLoadState, &s) }) },
		Logger: n.logger.Named("load"),
	})
}

// needsBackpressure reports whether a bulk load must be throttled, because the store or the readers
// of the log cannot keep up without harm to clients.
func (p *partition) needsBackpressure() bool {
	sh := p.shard
	return p.committed.Stalled() || p.committed.Upkeep().Stalled() || sh.loadPressure.Throttles(sh.log.Crowded(), sh.loop.Now())
}

// Load carries out an order of the metas.
func (s *metaServer) Load(o *proto.LoadOrder) proto.LoadState { return s.node.loads.Order(o) }

// load takes a BULK_LOAD that was admitted.
func (p *partition) load(c *session.Call, id *proto.WriteID, args []byte) {
	switch m, repeated, code := p.shard.node.loads.Admit(featureReplica{p}, args); {
	case code != proto.ErrOK:
		p.shard.replies.Fail(c, code)
	case m.Ingest == 0:
		p.writes.Load(c, id, args, m.Since)
	case repeated:
		if reply := rrdb.Loaded(); !p.Tell(c, &reply, nil) {
			p.shard.replies.Fail(c, proto.ErrInvalidState)
		}
	default:
		p.writes.Ingest(c, m.Ingest)
	}
}

// Drain implements bulkload.Primary.
func (r featureReplica) Drain() bool {
	r.writes.Evaluate()
	ready, _ := r.Evaluable()
	return ready && r.writes.Queue.Len() == 0
}

// NeedsLog implements bulkload.Primary.
func (r featureReplica) NeedsLog(ballot proto.Ballot) bool {
	state := r.replica.State()
	return state.Config.Ballot != ballot || len(state.Learners) > 0 || r.hasLogReaders() || r.settings.DefaultTTL != 0
}

// hasLogReaders reports whether the partition's log has readers other than its members, or its
// records are compared with the writes of another cluster.
func (r featureReplica) hasLogReaders() bool {
	t := r.shard.tables[r.gpid.App]
	return t.Shared || len(t.Duplications) > 0 || r.shared.receives || r.shared.sends() || r.settings.Archive != "" ||
		r.shared.Wanted(r.shard.loop.Now())
}

// loadedReplicas is a server's replicas, as package bulkload uses them.
type loadedReplicas Node

// Read implements bulkload.Replicas.
func (r *loadedReplicas) Read(ctx context.Context, g proto.GPID, f func(*bulkload.Replica) error) error {
	const lookEvery = 5 * time.Millisecond
	sh, done := r.shards[proto.Placement(g, len(r.shards))], make(chan error, 1)
	var look func()
	look = func() {
		p := sh.partitions[g]
		if ctx.Err() != nil || p == nil || !p.life.Open() {
			done <- ctx.Err()
			return
		}
		store := p.settled()
		if store == nil {
			sh.loop.After(lookEvery, look)
			return
		}
		replica := &bulkload.Replica{Store: store, Env: *p.FreshEnv(), RawLoads: p.settings.RawLoads}
		p.RunAsync(r.learning, func() func() {
			err := f(replica)
			return func() { done <- err }
		})
	}
	sh.call(look)
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Flush implements bulkload.Replicas.
func (r *loadedReplicas) Flush(ctx context.Context, g proto.GPID, ingested int64) error {
	const lookEvery = 5 * time.Millisecond
	sh, done := r.shards[proto.Placement(g, len(r.shards))], make(chan error, 1)
	prepared := proto.Decree(-1)
	var look func()
	look = func() {
		p := sh.partitions[g]
		if ctx.Err() != nil || p == nil || !p.life.Open() && p.life.State() != driver.Opening && p.life.State() != driver.Replacing {
			done <- ctx.Err()
			return
		}
		var store engine.Store
		if p.life.Open() {
			store = p.settled()
		}
		if store != nil && prepared < 0 {
			prepared = p.replica.State().Prepared
		}
		if store == nil || store.AppliedDecree() < min(prepared, p.replica.State().Prepared) {
			sh.loop.After(lookEvery, look)
			return
		}
		if ingester, can := store.(engine.Ingester); ingested != 0 && (!can || ingester.Ingested() != ingested) {
			done <- nil
			return
		}
		p.RunAsync(r.learning, func() func() {
			_, err := store.Flush()
			return func() { done <- err }
		})
	}
	sh.call(look)
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
