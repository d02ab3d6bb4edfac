package shard

import (
	"fmt"

	"go.uber.org/zap"

	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/identity"
	"pegasus/shard/internal/network/metalink"
	"pegasus/shard/internal/storage/datadir"
)

// A lost replica is a replica that this server should have and does not find: its disk is missing,
// or its directory was moved. It counts as failed, so the meta servers and the other members
// continue without it where they can. Nothing of it is discarded while it may be needed: the log
// retains its records, and the replica returns with its disk.

// lostReplicas are the lost replicas of a shard. They are not among its partitions, so they receive
// no requests.
type lostReplicas struct {
	sh  *Shard
	all map[proto.GPID]*partition
}

// add records a lost replica.
func (l *lostReplicas) add(g proto.GPID, standIn datadir.Replica) *partition {
	sh := l.sh
	p := newPartition(sh, g, standIn)
	reason := "no data on this node"
	if missing := sh.node.disks.Missing(); missing != "" {
		reason += ", where this disk is missing: " + missing
	}
	p.life.End(reason)
	if len(l.all) == 0 {
		sh.retries = append(sh.retries, l.tick)
	}
	l.all[g] = p
	return p
}

// tick runs with every tick while there are lost replicas.
func (l *lostReplicas) tick() {
	if len(l.all) > 0 {
		l.sh.retries = append(l.sh.retries, l.tick)
		l.salvage()
	}
}

// salvage moves the log records of lost replicas to salvage files, one replica at a time,
// while the log is half full: they must not block the writes of other replicas.
func (l *lostReplicas) salvage() {
	sh := l.sh
	if sh.relieving || sh.log.UsedBytes() < sh.opts.Log.TotalSize/2 {
		return
	}
	for g, p := range l.all {
		if sh.log.Holds(g) {
			sh.salvage(p)
			return
		}
	}
}

// holder is the partition, or the lost replica, that the log has records of.
func (sh *Shard) holder(g proto.GPID) *partition {
	if p := sh.partitions[g]; p != nil {
		return p
	}
	return sh.lost.all[g]
}

// assigned handles a configuration for a replica that is not on this server: a disk was wiped
// or is not mounted, or a data directory is misconfigured. Serving an empty store instead would
// lose data silently. If the group has other members, meta lets one take over and replaces this
// replica. A group of one waits for an operator.
func (l *lostReplicas) assigned(c *proto.PartitionConfig) {
	sh, p := l.sh, l.all[c.GPID]
	if p == nil {
		p = l.add(c.GPID, sh.node.disks.StandIn(c.GPID))
	}
	switch verdict := p.assigned.Told(&p.life, nil, configOf(c)); {
	case verdict == driver.GiveUp:
		p.tasks.moveAside() // its group has gone on without it
		return
	case verdict == driver.Outdated || !p.assigned.Named():
		return
	}
	sh.logger.Error("the meta server assigned a replica that is not on the disks of this server", zap.Stringer("gpid", c.GPID),
		zap.Int64("ballot", int64(c.Ballot)), zap.String("reason", p.life.Reason()))
	sh.node.reportChanged(p)
}

// settingAside reports whether an old replica is being set aside, which would conflict with a new
// one.
func (sh *Shard) settingAside(g proto.GPID) bool {
	p := sh.lost.all[g]
	return sh.offline.Leaving(g) || p != nil && p.life.Doing() == driver.SetAside
}

// awaitDisk waits for a directory that was missing when the server started, and hands its replicas
// to their shards.
func (n *Node) awaitDisk(d *datadir.Dir) {
	found, back := n.space.AwaitReturn(d, n.life.Done())
	if !back {
		return
	}
	for g, dir := range found {
		n.owner(g).deliverLater(&regained{gpid: g, dir: dir})
	}
	if len(found) > 0 {
		n.tell((*metalink.Link).Renew)
	}
	n.statusChanged()
}

// regained is a replica in a directory that is back.
type regained struct {
	gpid proto.GPID
	dir  datadir.Replica
}

func (m *regained) deliver(sh *Shard) {
	lost := sh.lost.all[m.gpid]
	held, ours := sh.node.disks.FoundTable(m.gpid), sh.assignedTable(m.gpid.App)
	switch _, replaced := sh.node.disks.Find(m.gpid); {
	case sh.draining || sh.stopped || replaced:
		return // the next start finds that there is a newer one
	case held.Conflicts(ours):
		sh.offline.Quarantine(m.gpid, m.dir, identity.OtherTable(held, ours))
		return
	case lost == nil:
		sh.node.disks.Moved(m.gpid, m.dir.Tag) // it stays closed until it is needed
		return
	case sh.node.scattered[m.gpid]:
		sh.logger.Warn("the log of a replica was written with another node.shards; restart the server to open it", zap.Stringer("gpid", m.gpid))
		return
	case lost.life.Busy():
		sh.retries = append(sh.retries, func() { m.deliver(sh) })
		return
	}
	delete(sh.lost.all, m.gpid)
	sh.node.disks.Moved(m.gpid, m.dir.Tag)
	p := newPartition(sh, m.gpid, m.dir)
	sh.partitions[m.gpid] = p
	if app, known := sh.apps[m.gpid.App]; known {
		p.configureTable(&app)
	}
	p.life.Turn(driver.Recover)
	p.assigned.Succeed(*lost.assigned.Wanted())
	sh.background(func() message {
		salvaged, err := m.dir.Replace(lost.dir)
		return onLoop(func() { p.tasks.regain(salvaged, err) })
	})
}

// regain opens a replica whose directory has returned, with its records from the log or from the
// salvage file.
func (tr *taskRunner) regain(salvaged bool, err error) {
	p := tr.p
	switch {
	case err != nil:
		tr.did(fmt.Errorf("taking back its log: %w", err))
	case p.life.State() != driver.Opening:
		p.life.Ended(tr, "nothing was opened")
	case salvaged:
		p.life.Turn(driver.Regain)
		tr.Do(p.life.Step())
	default:
		tr.openWithLog()
	}
}
