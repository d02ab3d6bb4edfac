// Package reaper has a primary run redis.Reap whenever its partition's due index says so. It learns
// the times from the commands that the primary evaluates, and from the index after a failover.
//
// It decides only when. Package keystore knows the index and the keys.
package reaper

import (
	"time"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/readlane"
)

// Loop is the event loop that owns a Reaper.
type Loop interface {
	Now() int64
	// Recent is a recent reading of the server's monotonic clock, which dates proposals.
	Recent() int64
	Wall() clustertime.Time
	After(d time.Duration, fn func())
	// Read runs a job in the read lane.
	Read(readlane.Job)
}

// Replica is the replica whose keys are reaped.
type Replica interface {
	// Writable reports whether it is the primary. Reign counts how often it has ceased to be.
	Writable() bool
	Reign() int
	// Current returns a primary's store if it has all acknowledged writes, otherwise nil. It stays
	// open between Hold and Release.
	Current() engine.Store
	Hold()
	Release()
	FreshEnv() *rrdb.Env
	// TakesBackgroundWrites reports whether a write to any key would be admitted.
	TakesBackgroundWrites() bool
	// InFlight reports whether a write that was proposed by a time may still be uncommitted.
	InFlight(proposedBy int64) bool
	// Reap starts redis.Reap, as a REDIS_WRITE that has no client.
	Reap(from int64)
}

// Reaper schedules the steps of one replica. It is ready once Loop and Replica are set.
type Reaper struct {
	Loop    Loop
	Replica Replica

	due       int64 // Unix milliseconds of the next step; 0: none
	timer     int64 // loop time of the earliest pending timer
	evaluated int64 // server's monotonic time by which the command that set due was proposed
	reign     int
	timeline  int64 // clustertime.Time.Since
	probeAt   int64 // loop time at which the index is read again
	probes    int   // in this reign and timeline
}

const (
	// Pause separates two steps, so that reclaiming leaves the loop and the log to the clients.
	Pause = time.Millisecond
	// Retry is the wait while the partition takes no writes or the time is not confirmed.
	Retry = time.Second
	// MaxWait bounds a timer, because one that an earlier timer has replaced stays pending.
	MaxWait = time.Minute

	// The index is read regularly, in case that a step has failed or entries were imported. Most
	// probes skip the tombstones before probeWindow.
	probeInterval = time.Minute
	probeWindow   = 10 * time.Minute
	fullProbes    = 60
)

// Tick is called once a second. It reads the index only if probe is set.
func (r *Reaper) Tick(probe bool) {
	now := r.Loop.Wall()
	if r.due != 0 && r.due <= now.Micros/1000 {
		r.arm(Pause) // the timer is late if the cluster time has jumped forward
	}
	if !probe || !r.Replica.Writable() || !mayReap(now) {
		return
	}
	if !r.Replica.TakesBackgroundWrites() {
		return // so the first probe of a copy comes when it is complete
	}
	if reign := r.Replica.Reign(); r.reign != reign || r.timeline != now.Since {
		r.reign, r.timeline, r.probeAt, r.probes = reign, now.Since, 0, 0
	}
	if r.Loop.Now() < r.probeAt {
		return
	}
	store := r.Replica.Current()
	if store == nil {
		return
	}
	j := &dueProbe{reaper: r, store: store, env: *r.Replica.FreshEnv()}
	if r.probes%fullProbes != 0 {
		j.from = now.Micros/1000 - probeWindow.Milliseconds()
	}
	r.probeAt = r.Loop.Now() + int64(probeInterval)
	r.probes++
	r.Loop.Read(j)
}

// Wake schedules a step for a time in Unix milliseconds, unless an earlier one is scheduled.
func (r *Reaper) Wake(at int64) {
	if r.due != 0 && r.due <= at {
		return
	}
	r.due, r.evaluated = at, r.Loop.Recent()+int64(Pause)
	r.arm(Pause)
}

// arm sets a timer for the next step, after at least a pause.
func (r *Reaper) arm(pause time.Duration) {
	now := r.Loop.Wall().Micros / 1000
	wait := max(pause, time.Duration(min(r.due-now, MaxWait.Milliseconds()))*time.Millisecond)
	at := r.Loop.Now() + int64(wait)
	if r.timer != 0 && r.timer <= at {
		return
	}
	r.timer = at
	r.Loop.After(wait, func() {
		if r.timer == at {
			r.Step()
		}
	})
}

// Next returns the loop time of the next call of Step, or 0.
func (r *Reaper) Next() int64 { return r.timer }

// Step reaps the keys that are due, or sets the timer again. The timer calls it.
func (r *Reaper) Step() {
	r.timer = 0
	switch {
	case r.due == 0:
	case !r.Replica.Writable():
		r.due, r.probeAt, r.probes = 0, 0, 0 // the next primary reads the index
	case !r.Replica.TakesBackgroundWrites() || !mayReap(r.Loop.Wall()):
		r.arm(Retry)
	case r.due > r.Loop.Wall().Micros/1000 || r.Replica.InFlight(r.evaluated):
		r.arm(Pause)
	default:
		from := r.due
		r.due = 0 // until the evaluation calls Wake
		r.Replica.Reap(from)
	}
}

// mayReap reports whether keys may be deleted by a time.
func mayReap(now clustertime.Time) bool {
	return engine.FilterTime(now.Micros, now.Confirmed) != engine.NoTime
}

// dueProbe reads the first entry of the due index in a lane.
type dueProbe struct {
	reaper   *Reaper
	store    engine.Store
	env      rrdb.Env
	from, at int64
}

// Hold and the following methods implement readlane.Job.
func (j *dueProbe) Hold() { j.reaper.Replica.Hold() }

func (j *dueProbe) Release() { j.reaper.Replica.Release() }

func (j *dueProbe) Run(time.Duration) bool {
	j.at, _ = keystore.FirstDue(j.store, &j.env, j.from) // a client's read or the scrub reports damage
	return true
}

func (j *dueProbe) Finish() (bytes int) {
	if j.at != 0 {
		j.reaper.Wake(j.at)
	}
	return 0
}

func (j *dueProbe) Refuse(proto.ErrCode) { j.reaper.probeAt, j.reaper.probes = 0, 0 }

func (j *dueProbe) Drop() {}
