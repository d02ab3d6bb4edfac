package shard

import (
	"fmt"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/catchup"
	"pegasus/shard/internal/request/receiptstore"
)

// installation replaces a learner's store with a checkpoint from another server: fetch it next to
// the store, drop the replica's log records, close the store, swap directories, and open. A crash
// before the swap leaves a replica that is merely older. The log records are dropped durably first,
// so that those of the old store are never replayed onto the new one.
type installation struct {
	p       *partition
	fetcher catchup.Fetcher
	decree  proto.Decree // of the checkpoint that waits in the staging directory
}

// begin fetches the checkpoint that consensus has chosen.
func (i *installation) begin(in consensus.Install) {
	p := i.p
	sh, replica := p.shard, p.replica
	done := func(err error) {
		i.fetcher.Done()
		sh.node.checks.EndCopy(p.gpid)
		switch {
		case p.replica != replica || !p.life.Open():
		case err != nil:
			sh.logger.Warn("cannot fetch a checkpoint", zap.Stringer("gpid", p.gpid), zap.Error(err))
			p.step(&consensus.Event{Kind: consensus.EventCheckpointInstalled, Decree: in.Decree, Failed: true})
		default:
			sh.logger.Info("checkpoint fetched", zap.Stringer("gpid", p.gpid), zap.Int64("decree", int64(in.Decree)))
			i.decree = in.Decree
			p.tasks.want(driver.Install)
		}
		p.Release()
	}
	source, known := sh.peers.Node(in.From)
	p.Hold()
	switch {
	case sh.node.space.FullFor(p.dir.Tag):
		sh.call(func() { done(engine.ErrNoSpace) })
	case !known || !source.Transfer.IsValid():
		sh.call(func() { done(fmt.Errorf("no checkpoint transfer address is known for %v", in.From)) })
	default:
		sh.node.checks.BeginCopy(p.gpid, in.From)
		fetch := i.fetcher.Begin(sh.node.life, &catchup.Wanted{
			GPID: p.gpid, Decree: in.Decree, Learner: sh.node.id, From: source.Transfer.String(), Staging: p.dir.Staging(),
		}, sh.node.fetchOptions())
		sh.lane(sh.node.fetching, func() message {
			err := fetch()
			return onLoop(func() { done(err) })
		})
	}
}

// swap replaces the store with the checkpoint, in the background. Reads on the old store have ended
// by now, and a learner serves no new ones.
func (i *installation) swap() {
	p := i.p
	store, dir, options := p.committed.Take(), p.dir, p.shard.node.storeOptions(p)
	options.MustExist = true
	p.shard.background(func() message {
		m := &checkpointInstalled{partition: p}
		if store != nil { // nil on a retry after a full disk
			m.err = store.Close()
		}
		if m.err == nil {
			m.err = dir.ReplaceStore()
		}
		if m.err == nil {
			m.store, m.err = rocks.OpenStore(dir.Store(), options)
		}
		if m.err == nil {
			m.receipts = receiptstore.Gather(dir.Files(), dir.Store(), p.gpid, m.store)
		}
		return m
	})
}

// sweep removes the leftovers of unfinished copies once the replica is a member.
func (i *installation) sweep() {
	dir := i.p.dir
	if i.p.life.Waits(driver.Install) || dir.Path == "" {
		return
	}
	if remove := i.fetcher.Sweep(dir.Staging()); remove != nil {
		i.p.shard.background(func() message { return &filesRemoved{err: remove()} })
	}
}

type filesRemoved struct{ err error }

func (m *filesRemoved) deliver(sh *Shard) {
	if m.err != nil {
		sh.logger.Warn("cannot delete old files", zap.Error(m.err))
	}
}

// checkpointInstalled is delivered when a fetched checkpoint has replaced the store.
type checkpointInstalled struct {
	partition *partition
	store     engine.Store
	receipts  receiptstore.Sources
	err       error
}

func (m *checkpointInstalled) drop() {
	if m.store != nil {
		_ = m.store.Close() // the node has stopped; nothing was written to it
	}
}

func (m *checkpointInstalled) deliver(sh *Shard) {
	p := m.partition
	if m.store != nil && !p.receipts.Load(&m.receipts) {
		sh.deliverLater(m)
		return
	}
	if m.store != nil {
		d := m.store.AppliedDecree()
		if d != p.install.decree && m.err == nil {
			m.err = fmt.Errorf("checkpoint is of decree %d, %d was announced", d, p.install.decree)
		}
		if p.life.State() == driver.Closing { // the prepared mutations were dropped with the old store
			p.replica = consensus.NewReplica(p.gpid, sh.node.id, sh.opts.Window, consensus.Restored{
				Promises: p.replica.Promises(), Ballot: p.assigned.Durable(), Lineage: p.replica.Lineage(),
				Durable: d, Committed: d,
			})
		}
		p.committed.Put(m.store)
		p.updateStoreOptions()
		p.openedStore(m.store)
		p.receipts.open(&m.receipts)
		p.env.DataVersion = m.store.DataVersion()
		p.flushed = d
	}
	if m.err == nil {
		sh.stats.Installs++
	}
	p.tasks.did(m.err)
}
