package shard

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/netcore/loop/timer"
	"pegasus/shard/internal/request/logwriter"
)

func (sh *Shard) newLogWriter(name string) *logwriter.Writer {
	m := &logWritten{}
	sh.logPause.end = sh.resumeLog
	return logwriter.New(logwriter.Config{
		Name: name, Clock: sh.node.leases.now, Recent: sh.recent, Done: func() { sh.deliverLater(m) }, Simulated: sh.opts.simulated(),
	})
}

// logPause is the timer that ends a pause of the log, unless a turn comes first.
type logPause struct {
	timer timer.ID
	end   func() // resumeLog, bound once
}

// startLog writes the turn's records, unless the log pauses. A drain waits only for a write.
func (sh *Shard) startLog() {
	if sh.draining || sh.opts.Plain.Has(PlainLog) {
		sh.log.Start()
	} else if until, begun := sh.log.Pause(); begun {
		sh.logPause.timer = sh.loop.AfterExactly(time.Duration(until-sh.turnStart()), sh.logPause.end)
	} else if !sh.log.Paused() {
		sh.log.Start()
	}
}

// resumeLog lets the held mutations join the write at the end of this turn.
func (sh *Shard) resumeLog() {
	sh.loop.Cancel(sh.logPause.timer)
	sh.log.Resume()
	sh.unhold()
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
