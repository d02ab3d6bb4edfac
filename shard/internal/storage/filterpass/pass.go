// Package filterpass has a primary apply its table's default TTL and compaction rules to the stored
// records, by replicated writes. Replicas therefore agree whenever and whether each compacts.
//
// A pass begins with each manual compaction, and every 30 days. It reads the store in slices, and
// submits the keys that need a change as a redis.FilterStep. That write also stores the position of
// the pass, so the next primary, and both halves of a split, continue there.
//
// The package decides only when, and for which keys. engine.TableOptions.PassVerdict has the rule.
package filterpass

import (
	"bytes"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/readlane"
)

// Loop is the event loop that owns a Pass.
type Loop interface {
	// Recent is a recent reading of the server's monotonic clock, in nanoseconds.
	Recent() int64
	After(d time.Duration, fn func())
	// Read runs a job in the read lane.
	Read(readlane.Job)
}

// Replica is the replica whose records are filtered.
type Replica interface {
	// TakesFilterSteps reports whether it is the primary, and may change any of its records.
	TakesFilterSteps() bool
	// Reign counts how often it has ceased to be the primary.
	Reign() int
	// Current returns a primary's store if it has all acknowledged writes, otherwise nil. It stays
	// open between Hold and Release.
	Current() engine.Store
	Hold()
	Release()
	FreshEnv() *rrdb.Env
	// Filter starts a REDIS_WRITE of some raw keys that has no client. It may drop it.
	Filter(args []byte, keys [][]byte)
}

// Pass schedules the passes of one replica. It is ready once its exported fields are set. Times are
// Unix milliseconds unless stated otherwise.
type Pass struct {
	Loop    Loop
	Replica Replica
	Pace    *Pace
	// Ended is called when a pass has ended.
	Ended func()

	requested int64 // the latest request; it is served by a pass that begins after it
	ignored   int64 // the latest request that came while the table had neither setting
	watched   int64 // since when Tick has been called

	stored    []byte // the encoded state that was last read from the store
	state     state  // that state, advanced past the slices that needed no write
	reign     int    // Replica.Reign plus one when it was read; 0: never
	busy      bool   // a job or a timer is pending
	submitted int64  // Loop.Recent of the step that the store does not show yet; 0: none
}

const (
	// period is that of RocksDB's compactions of old files, by which Apache Pegasus applies the
	// settings at the latest.
	period = 30 * 24 * time.Hour
	// pause follows a step, during which the partition's other writes have waited.
	pause = 10 * time.Millisecond
	// resubmitAfter is the time after which a step counts as refused or lost.
	resubmitAfter = 5 * time.Second
)

// Tick is called once a second while the time is confirmed, and when the table's settings change.
// requested is the time of the latest manual compaction that was requested, or 0. env need not have
// the present time.
func (p *Pass) Tick(env *rrdb.Env, now, requested int64) {
	if p.watched == 0 || p.watched > now {
		p.watched = now
	}
	if at := periodStart(now, env.GPID); at > p.watched {
		requested = max(requested, at)
	}
	p.requested, p.ignored = requested, min(p.ignored, now)
	p.state.forgetFuture(now)
	switch {
	case !env.HasFilter():
		p.ignored = requested
	case p.busy:
	case p.reign != p.Replica.Reign()+1, p.state.running(), p.Unserved(requested):
		p.step()
	}
}

// periodStart returns the start of a partition's present period. Partitions start at different
// times, so that their passes do not coincide.
func periodStart(now int64, g proto.GPID) int64 {
	offset := (int64(g.App)*1009 + int64(g.Part)) * 10 * time.Minute.Milliseconds()
	return now - (now+offset)%period.Milliseconds()
}

// Unserved reports whether a request still needs a pass, as far as a primary knows.
func (p *Pass) Unserved(requested int64) bool { return requested > max(p.ignored, p.state.served) }

// step reads the next slice in the lane. If it cannot, a later Tick tries again.
func (p *Pass) step() {
	p.busy = false
	if !p.Replica.TakesFilterSteps() {
		return
	}
	env, store := p.Replica.FreshEnv(), p.Replica.Current()
	if !env.PrimaryFilters() || env.Unconfirmed || store == nil {
		return
	}
	j := &job{pass: p, store: store, env: *env, reign: p.Replica.Reign() + 1}
	if p.submitted == 0 && p.reign == j.reign {
		if !p.state.running() {
			if !p.Unserved(p.requested) {
				return
			}
			p.state.begin(max(1000*(int64(env.NowEpoch)+engine.EpochOffset)+int64(env.NowMillis), p.requested))
		}
		j.from = p.state.cursor
	}
	p.busy = true
	p.Loop.Read(j)
}

// finish continues after a job.
func (p *Pass) finish(j *job) {
	now, wait := p.Loop.Recent(), time.Duration(0)
	switch age := time.Duration(now - p.submitted); {
	case j.err != nil: // a client's read or the scrub reports damage
		p.busy = false
		return
	case j.reign != p.reign || !bytes.Equal(j.stored, p.stored):
		served := p.state.served
		p.stored, p.state, p.reign, p.submitted = j.stored, decodeState(j.stored), j.reign, 0
		if p.state.served != served {
			p.Ended()
		}
	case j.from == nil && age < resubmitAfter:
		wait = min(max(age/2, pause), time.Second)
	case j.from == nil:
		p.submitted = 0
	case len(j.keys) == 0 && j.next != nil:
		p.state.cursor, wait = j.next, p.Pace.charge(now, j.cost)
	case p.Replica.TakesFilterSteps():
		p.submitted, wait = max(now, 1), max(p.Pace.charge(now, j.cost), pause)
		p.Replica.Filter(redis.FilterStepArgs(p.stored, p.state.advancedTo(j.next).encode(), j.keys), j.keys)
	}
	p.Loop.After(wait, p.step)
}

// job reads the stored state of the pass, and a slice if from is set.
type job struct {
	pass  *Pass
	store engine.Store
	env   rrdb.Env
	reign int
	from  []byte

	stored []byte
	slice
	err error
}

// Heavy implements readlane.Heavy.
func (j *job) Heavy() bool { return j.from != nil }

// Hold and the following methods implement readlane.Job.
func (j *job) Hold() { j.pass.Replica.Hold() }

func (j *job) Release() { j.pass.Replica.Release() }

func (j *job) Run(time.Duration) bool {
	records := finder{store: j.store}
	j.stored = bytes.Clone(records.find([]byte(engine.PassStateKey)))
	if j.from != nil {
		j.slice, j.err = readSlice(&records, &j.env, j.from)
	}
	if j.err == nil {
		j.err = records.err
	}
	return true
}

func (j *job) Finish() (bytes int) {
	j.pass.finish(j)
	return 0
}

func (j *job) Refuse(proto.ErrCode) { j.pass.busy = false }

func (j *job) Drop() {}
