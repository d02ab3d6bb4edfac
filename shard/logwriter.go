package shard

import (
	"errors"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/shard/internal/request/logwriter"
)

func (sh *Shard) newLogWriter(name string) *logwriter.Writer {
	m := &logWritten{}
	return logwriter.New(logwriter.Config{
		Name: name, Clock: sh.node.leases.now, Done: func() { sh.deliverLater(m) }, Simulated: sh.opts.simulated(),
	})
}

// unhold puts the mutations that are held on their way with this turn.
func (sh *Shard) unhold() {
	for _, p := range sh.held {
		if p.life.Open() && p.writes.Current != nil {
			p.note(workWrite)
		}
	}
	clear(sh.held)
	sh.held = sh.held[:0]
}

// logWritten comes when a write of the log is over.
type logWritten struct{}

func (*logWritten) deliver(sh *Shard) {
	now := sh.turnStart()
	r := sh.log.Finish()
	if errors.Is(r.Err, mutlog.ErrNoSpace) {
		sh.node.space.MetNoSpace("")
		sh.logger.Warn("no disk space for the shard log; writes wait", zap.Error(r.Err))
		return
	}
	sh.unhold()
	sh.logMeter.Wrote(r.Took, r.Records, r.Bytes)
	sh.node.logSpeed.Wrote(r.Took, r.Bytes)
	for i, d := range r.Moved {
		if i%warmAhead == 0 && sh.cold() {
			for _, d := range r.Moved[i:min(i+warmAhead, len(r.Moved))] {
				sh.warm.add(sh.partitions[d.GPID])
			}
			sh.warm.fetch()
		}
		p := sh.partitions[d.GPID]
		synced := consensus.Event{Kind: consensus.EventLogSynced, Ballot: d.Ballot, Decree: d.Decree}
		switch {
		case p == nil:
		case r.Err == nil:
			if p.assigned.Synced(&p.life, &synced) {
				p.writes.Logged(d.Decree, now)
				p.step(&synced)
			}
		case p.life.Open() || p.life.Doing() == driver.Move:
			p.step(&consensus.Event{Kind: consensus.EventLogFailed})
			p.quarantine("shard log: " + r.Err.Error())
		}
	}
	if r.Err != nil {
		sh.logger.Error("shard log write failed", zap.Error(r.Err))
	}
	sh.log.Notify(r.Err)
	sh.startChore()
}
