package shard

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
)

// shortage returns the worst lack of space among the members.
func (p *partition) shortage() datadir.Shortage {
	switch space := p.shard.node.space; {
	case p.committed.NoSpace() || !p.backlog.empty():
		return datadir.Exhausted
	case space.Degraded():
		return max(space.ShortageFor(p.dir.Tag), space.ShortageOf(p.assigned.Wanted().Secondaries))
	}
	return datadir.Ample
}

// lacksSpace reports whether writes other than deletes must be refused.
func (p *partition) lacksSpace() bool { return p.shortage() > datadir.Ample }

// lacksSpaceFor reports whether a write must be refused because a member has no space for it.
func (p *partition) lacksSpaceFor(req *proto.Request) bool {
	shortage := p.shortage()
	return shortage == datadir.Exhausted || shortage == datadir.InReserve && !onlyRemoves(req)
}

// onlyRemoves reports whether a write can only remove data, at once or by an expiry.
func onlyRemoves(req *proto.Request) bool {
	switch req.Code {
	case proto.CodeRedisWrite:
		return new(redis.Inspector).OnlyRemoves(req.Args)
	case proto.CodeTransaction:
		var t txnwire.Request
		return t.DecodeArgs(req.Args) == nil && t.Then.OnlyRemoves() && t.Else.OnlyRemoves()
	case proto.CodeCheckAndMutate:
		var m proto.CheckAndMutateRequest
		removes := m.DecodeArgs(req.Args) == nil
		for r, left := m.Mutations.Reader(), m.Mutations.N; removes && left > 0; left-- {
			removes = r.Mutation().Op != proto.MutatePut
		}
		return removes
	}
	return req.Code == proto.CodeRemove || req.Code == proto.CodeMultiRemove
}

// onFullDisk reports whether a replica's data directory is full. Any goroutine may call it.
func (n *Node) onFullDisk(g proto.GPID) bool {
	if !n.space.Full() {
		return false
	}
	dir, found := n.disks.Find(g)
	return found && n.space.FullFor(dir.Tag)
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

// shortageOfMembers returns the worst shortage of the replicas that others need for their writes.
// One that has left its group does not count. While no disk is full it returns Exhausted, so that
// a new shortage is announced before the next tick.
func (sh *Shard) shortageOfMembers() (worst datadir.Shortage) {
	if !sh.node.space.Full() {
		return datadir.Exhausted
	}
	for _, p := range sh.partitions {
		if p.life.Open() && p.replica.Role() != consensus.Inactive {
			worst = max(worst, sh.node.space.ShortageFor(p.dir.Tag))
		}
	}
	return worst
}

// flushesForSpace reports whether stores are flushed early, so that deletes reuse the segments of
// a log on a full disk. Many stores may hold the oldest segment, so all memtables must fit.
func (sh *Shard) flushesForSpace() bool {
	space := sh.node.space
	if space.LogsShortage() != datadir.InReserve || sh.log.UsedBytes() < 2*sh.opts.Log.SegmentSize {
		return false
	}
	var unflushed int64
	for _, p := range sh.partitions {
		unflushed += p.told.Size.Unflushed
	}
	return unflushed*int64(len(sh.node.shards)) < space.SpareReserve()
}

// retry goes on with everything that waits for space.
func (sh *Shard) retry() {
	retries := sh.retries
	sh.retries = nil
	sh.membersShortage.Store(uint32(sh.shortageOfMembers()))
	sh.log.SetFrugal(sh.node.space.LogsNearlyFull())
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
