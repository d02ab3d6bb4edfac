package shard

import (
	"time"

	"pegasus/consensus/split"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/session"
)

// reaper has a primary run redis.Reap whenever its partition's due index says so. It learns the
// times from the commands that it evaluates, and from the index itself after a failover.
type reaper struct {
	due       int64 // Unix milliseconds of the next step; 0: none
	timer     int64 // loop time of the earliest pending timer
	evaluated int64 // server's monotonic time by which the command that set due was proposed
	reign     int
	timeline  int64 // clustertime.Time.Since
	probeAt   int64 // loop time at which the index is read again
	probes    int   // in this reign and timeline
}

const (
	// reapPause separates two steps, so that reclaiming leaves the loop and the log to the clients.
	reapPause = time.Millisecond
	// reapRetry is the wait while the partition takes no writes or the time is not confirmed.
	reapRetry = time.Second
	// maxReapWait bounds a timer, because one that an earlier timer has replaced stays pending.
	maxReapWait = time.Minute

	// The index is read regularly, in case that a step has failed or entries were imported. Most
	// probes skip the tombstones before probeWindow.
	probeInterval = time.Minute
	probeWindow   = 10 * time.Minute
	fullProbes    = 60
)

// tick is called once a second.
func (r *reaper) tick(p *partition) {
	sh := p.shard
	now := sh.loop.Wall()
	if r.due != 0 && r.due <= now.Micros/1000 {
		r.arm(p, reapPause) // the timer is late if the cluster time has jumped forward
	}
	if sh.node.redis == nil || !p.mayWrite() || !mayReap(now) {
		return
	}
	if r.reign != p.Reign() || r.timeline != now.Since {
		r.reign, r.timeline, r.probeAt, r.probes = p.Reign(), now.Since, 0, 0
	}
	if sh.loop.Now() < r.probeAt || !p.committed.Readable() {
		return
	}
	store := p.Readable()
	if store == nil {
		return
	}
	j := &dueProbe{reaper: r, p: p, store: store, env: *p.FreshEnv()}
	if r.probes%fullProbes != 0 {
		j.from = now.Micros/1000 - probeWindow.Milliseconds()
	}
	r.probeAt = sh.loop.Now() + int64(probeInterval)
	r.probes++
	sh.reads.Submit(j)
}

// wake schedules a step for a time in Unix milliseconds, unless an earlier one is scheduled.
func (r *reaper) wake(p *partition, at int64) {
	if r.due != 0 && r.due <= at {
		return
	}
	r.due, r.evaluated = at, p.shard.recent()+int64(reapPause)
	r.arm(p, reapPause)
}

// arm sets a timer for the next step, after at least a pause.
func (r *reaper) arm(p *partition, pause time.Duration) {
	now := p.shard.loop.WallMicros() / 1000
	wait := max(pause, time.Duration(min(r.due-now, maxReapWait.Milliseconds()))*time.Millisecond)
	at := p.shard.loop.Now() + int64(wait)
	if r.timer != 0 && r.timer <= at {
		return
	}
	r.timer = at
	p.shard.loop.After(wait, func() {
		if r.timer == at {
			r.timer = 0
			r.step(p)
		}
	})
}

func (r *reaper) step(p *partition) {
	sh := p.shard
	switch {
	case r.due == 0:
	case sh.stopped || !p.mayWrite():
		r.due, r.probeAt, r.probes = 0, 0, 0 // the next primary reads the index
	case !p.takesBackgroundWrites() || !mayReap(sh.loop.Wall()):
		r.arm(p, reapRetry)
	case r.due > sh.loop.WallMicros()/1000 || r.inFlight(p):
		r.arm(p, reapPause)
	default:
		call := session.Call{Dest: session.Dest{Shard: sh.id, At: sh.recent()}, To: proto.ReplyTo{Code: proto.CodeRedisWrite}}
		from := r.due
		r.due = 0 // until the evaluation calls wake
		p.writes.Write(&call, proto.CodeRedisWrite, redis.ReapArgs(from))
	}
}

// mayReap reports whether keys may be deleted by a time.
func mayReap(now clustertime.Time) bool {
	return engine.FilterTime(now.Micros, now.Confirmed) != engine.NoTime
}

// inFlight reports whether the previous step may still be uncommitted.
func (r *reaper) inFlight(p *partition) bool {
	m := p.writes.Oldest()
	return m != nil && m != p.writes.Current && m.Proposed <= r.evaluated || p.committed.Overfull()
}

// takesBackgroundWrites is admitWrite for a write that may concern any key of the partition.
func (p *partition) takesBackgroundWrites() bool {
	splitting := p.split.under() || p.settings.ValidateHash && (p.own == split.Unknown || p.env.PartitionVersion == -1)
	return !splitting && !p.settings.Deny.Writes && !p.lacksSpace()
}

// dueProbe reads the first entry of the due index in a lane.
type dueProbe struct {
	reaper   *reaper
	p        *partition
	store    engine.Store
	env      rrdb.Env
	from, at int64
}

// Hold and the following methods implement readlane.Job.
func (j *dueProbe) Hold() { j.p.Hold() }

func (j *dueProbe) Release() { j.p.Release() }

func (j *dueProbe) Run(time.Duration) bool {
	j.at, _ = redis.FirstDue(j.store, &j.env, j.from) // a client's read or the scrub reports damage
	return true
}

func (j *dueProbe) Finish() (bytes int) {
	if j.at != 0 {
		j.reaper.wake(j.p, j.at)
	}
	return 0
}

func (j *dueProbe) Refuse(proto.ErrCode) { j.reaper.probeAt, j.reaper.probes = 0, 0 }

func (j *dueProbe) Drop() {}
