package shard

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
)

// lacksSpace reports whether writes must be refused because a member has no space for them.
func (p *partition) lacksSpace() bool {
	space := p.shard.node.space
	return p.committed.NoSpace() || !p.backlog.empty() ||
		space.Degraded() && (space.FullFor(p.dir.Tag) || space.AnyFull(p.assigned.Wanted().Secondaries))
}

// retryLater runs fn with the next tick, when what lacked space or files is tried again.
func (sh *Shard) retryLater(why string, p *partition, err error, fn func()) {
	if datadir.NoSpace(err) {
		sh.node.space.MetNoSpace(p.dir.Tag)
	}
	if time.Since(sh.retryTold) > time.Minute {
		sh.retryTold = time.Now()
		sh.logger.Warn("out of disk space or file descriptors; will retry", zap.Stringer("gpid", p.gpid), zap.String("what", why), zap.Error(err))
	}
	sh.retries = append(sh.retries, fn)
}

// holdsFull tells whether a replica that others need for their writes lies on a full disk. What has
// left its group takes no room of anybody.
func (sh *Shard) holdsFull() bool {
	full := map[string]bool{} // by disk: there are few of them, and thousands of replicas
	for _, p := range sh.partitions {
		if !p.life.Open() || p.replica.Role() == consensus.Inactive {
			continue
		}
		tag := p.dir.Tag
		if _, seen := full[tag]; !seen {
			full[tag] = sh.node.space.FullFor(tag)
		}
		if full[tag] {
			return true
		}
	}
	return false
}

// retry goes on with everything that waits for space.
func (sh *Shard) retry() {
	retries := sh.retries
	sh.retries = nil
	sh.fullIdle.Store(sh.node.space.Full() && !sh.holdsFull())
	for _, fn := range retries {
		fn()
	}
	sh.log.Retry()
	for _, p := range sh.partitions {
		p.backlog.retry()
		if p.committed.NoSpace() && p.life.Open() {
			p.committed.Retry()
			p.settle()
			p.note(workWrite)
		}
	}
}

// backlog is what waits for room in the log, in its order: what consensus has appended must get
// there. Only a new primary has one, which prepares its window again; all others ask for room
// first.
type backlog struct {
	p       *partition
	waiting []consensus.Mutation
}

func (b *backlog) empty() bool { return len(b.waiting) == 0 }

// append gives a record to the log, behind those that wait.
func (b *backlog) append(m *consensus.Mutation) {
	if !b.empty() {
		b.queue(m)
		return
	}
	rec := recovery.LogRecord(b.p.gpid, m)
	switch err := b.p.shard.log.Append(&rec); {
	case err == nil:
	case errors.Is(err, mutlog.ErrFull), errors.Is(err, mutlog.ErrBusy):
		b.queue(m)
	default:
		// A record that the log will never take leaves a hole that only a new log heals.
		b.p.quarantine("shard log refused a record: " + err.Error())
	}
}

func (b *backlog) queue(m *consensus.Mutation) {
	if b.empty() {
		b.p.shard.logger.Warn("shard log is full; a new primary waits to log its pending mutations", zap.Stringer("gpid", b.p.gpid))
	}
	later := *m
	later.Tokens = nil
	b.waiting = append(b.waiting, later)
}

// retry appends what waits, as far as the log takes it.
func (b *backlog) retry() {
	waiting := b.waiting
	b.waiting = nil
	for i := range waiting {
		if !b.p.life.Open() {
			return
		}
		b.append(&waiting[i])
	}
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

// diskFailed gives up the replicas on a data directory.
func (n *Node) diskFailed(r *datadir.Dir, cause error) {
	for _, sh := range n.shards {
		if sh.loop != nil {
			sh.deliverLater(&diskGone{root: r, cause: cause})
		}
	}
}

type diskGone struct {
	root  *datadir.Dir
	cause error
}

func (m *diskGone) deliver(sh *Shard) {
	for _, p := range sh.partitions {
		if p.dir.Tag == m.root.Tag {
			p.quarantine("disk " + m.root.Tag + ": " + m.cause.Error())
		}
	}
	for _, g := range sh.node.disks.In(m.root) {
		if sh.partitions[g] == nil && sh.node.owner(g) == sh {
			sh.node.disks.Removed(g)
		}
	}
}
