package shard

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/logwriter"
)

func (sh *Shard) newLogWriter(name string) *logwriter.Writer {
	m := &logWritten{}
	return logwriter.New(logwriter.Config{
		Name: name, LaneOnly: sh.opts.LogLane, Clock: sh.node.leases.now,
		Done: func() { sh.deliverLater(m) }, Again: func() { sh.loop.Again() },
	})
}

// noteRead looks at a client's request on every loop that it passes.
func (sh *Shard) noteRead(req *proto.Request) {
	if !req.Code.IsWrite() {
		sh.log.NoteRead(sh.turnStart())
	}
}

// Sent does the log write that is the loop's, if there is one. It is called at the end of every
// turn, when its output has left.
func (sh *Shard) Sent() {
	if sh.log.Sent() {
		sh.stats.LoopLogWrites++
	}
}

// loopStuck reports whether a loop has waited for its log for longer than patience. Where that is
// the loop that has the leases there are no beacons meanwhile, and there must be none for another
// one either: part of the server is as good as dead.
func (n *Node) loopStuck(now int64, patience time.Duration) bool {
	for _, sh := range n.shards {
		if sh.log.Stuck(now, patience) {
			return true
		}
	}
	return false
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
	r := sh.log.Finish(now)
	if errors.Is(r.Err, mutlog.ErrNoSpace) {
		sh.node.space.MetNoSpace("")
		sh.logger.Warn("no disk space for the shard log; writes wait", zap.Error(r.Err))
		return
	}
	sh.unhold()
	sh.logMeter.Wrote(r.Took, r.Records, r.Bytes)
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
