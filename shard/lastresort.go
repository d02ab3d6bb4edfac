package shard

import (
	"go.uber.org/zap"

	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
)

// lastResort revives a replica whose log is damaged, once an operator has accepted the loss; see
// recovery.Damage. It runs two tasks: Salvage saves the sound records and has the log forget the
// replica, and Make waits until that is durable and opens the store.
type lastResort struct {
	p      *partition
	damage *recovery.Damage
	// ballot is that of the configuration for which the meta leader has ordered it, or 0.
	ballot proto.Ballot
}

// offer returns the damage for the replica's report; nil if there is none. l may be nil.
func (l *lastResort) offer() *proto.LogDamage {
	if l == nil {
		return nil
	}
	return &l.damage.LogDamage
}

// orderLastResort handles Proposal.CutLogAfter. The meta leader repeats an order that is ignored.
func (sh *Shard) orderLastResort(m *proto.Proposal) {
	sh.configure(&m.Config, &m.App)
	p := sh.partitions[m.Config.GPID]
	if p == nil || p.tasks.resort == nil || !p.life.Failed() {
		return
	}
	if l := p.tasks.resort; l.damage.Kept == *m.CutLogAfter && m.Config.Primary == sh.node.id {
		l.ballot = m.Config.Ballot
		sh.salvage(p)
	}
}

// saved continues after Salvage, unless the order is outdated. l may be nil.
func (l *lastResort) saved() {
	if l == nil || l.ballot == 0 || l.p.shard.draining || l.p.shard.stopped {
		return
	}
	if p := l.p; p.assigned.Wanted().Ballot == l.ballot && p.life.Remake() {
		p.tasks.Do(p.life.Step())
	}
}

// open is the step OpenStore. After a failure the offer ends until the server restarts.
func (l *lastResort) open() {
	p := l.p
	d, dir, ballot, options := l.damage, p.dir, l.ballot, p.shard.node.storeOptions(p)
	p.shard.lane(p.shard.node.opening, func() message {
		dir.MakeRoom()
		found, err := d.Cut(ballot, options)
		return &logCut{newOpened(p, found, err)}
	})
}

type logCut struct{ *replicaOpened }

func (m *logCut) deliver(sh *Shard) {
	p := m.partition
	if datadir.Transient(m.err) && p.life.State() == driver.Opening {
		p.tasks.did(m.err) // retries
		return
	}
	d := p.tasks.resort.damage
	p.tasks.resort = nil
	if m.err == nil {
		sh.logger.Warn("last resort: the replica continues from the last sound record of its damaged log", zap.Stringer("gpid", p.gpid),
			zap.String("kept", d.Keeps()), zap.String("lost", d.Loses()), zap.String("copy", d.Copy), zap.Int64("decree", int64(m.found.Flushed)))
	}
	m.replicaOpened.deliver(sh)
	sh.node.reportChanged(p)
}

// keepCopy returns the blocking work that precedes setting the replica aside. l may be nil.
func (l *lastResort) keepCopy() func() error {
	if l == nil {
		return func() error { return nil }
	}
	d, g, register, logger := l.damage, l.p.gpid, l.p.assigned.Heard(), l.p.shard.logger
	return func() error {
		path, err := d.KeepCopy(register)
		if err == nil && path != "" {
			logger.Warn("kept the copy of a damaged log, which may have writes that its partition has lost", zap.Stringer("gpid", g), zap.String("copy", path))
		}
		return err
	}
}
