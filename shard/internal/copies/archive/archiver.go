package archive

import (
	"context"
	"iter"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"

	"pegasus/engine/objstore"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// Host is the shard whose log is archived. Only Post may be called from other goroutines.
type Host interface {
	Now() int64
	Wall() clustertime.Time // of the same moment as Now
	// OnAdjustment has fn called on the loop soon after each adjustment of the cluster time.
	OnAdjustment(fn func())
	Post(fn func())
	Stopping() bool

	Log() Log
	PinBytes() int64 // the limit of a pin
	Replicas() iter.Seq[Replica]
	Replica(g proto.GPID) Replica // nil if there is none

	// Upload runs job in a lane, and then done on the loop. The context ends with the server.
	Upload(job func(context.Context), done func())
	// Report sends the ends of archives to the meta servers.
	Report(states []proto.ArchiveState)
}

// Replica is a replica of a Host, in any role.
type Replica interface {
	GPID() proto.GPID
	Archive() *Position
	ArchiveProvider() string // "" if the table is not archived
	// ArchivePart describes the replica for a round, without Committed, Now, Wall and Last.
	ArchivePart() Part
	// AnnounceArchived tells the secondaries that they may release their logs up to a decree.
	AnnounceArchived(d proto.Decree)

	Open() bool
	Closing() bool
	Reopening() bool // it opens again once it is closed
	// Hold keeps the replica and its log from being closed until Release.
	Hold()
	Release()

	Member() bool // it is a primary or a secondary
	Primary() bool
	Writable() bool // it accepts writes of clients
	Leased() bool   // it is a primary that may serve reads
	Committed() proto.Decree
	CaughtUp() bool // all mutations that it inherited as the primary are committed
	// CompleteUntil returns a timestamp earlier than that of any uncommitted write.
	CompleteUntil() int64
	// Promise makes later writes get timestamps after until. Retract withdraws all such promises,
	// and those of CompleteUntil.
	Promise(until int64)
	Retract()
	Duplicated() bool // its log is sent to other clusters
	// Unsettled reports whether a child or a replacing table may have taken over keys, without this
	// replica knowing it yet.
	Unsettled() bool
}

// Archiver schedules the rounds of a shard. It belongs to the loop.
type Archiver struct {
	Host    Host
	Options *objstore.Backups
	Logger  *zap.Logger

	Running bool  // a round is under way
	NextAt  int64 // loop time of the next round
	ages    map[proto.GPID]age
	clock   stepDetector
	watches bool // for adjustments of the cluster time
}

// Tick starts a round if one is due, and updates the lags. It is called once a second.
func (a *Archiver) Tick() {
	if !a.watches {
		a.watches = true
		a.Host.OnAdjustment(a.observeClock)
	}
	a.observeClock()
	a.markAll()
	a.startRound()
	a.updateAges()
}

// observeClock passes a step of the cluster time to the members of archived partitions, each of
// which may be the primary in the next round.
func (a *Archiver) observeClock() {
	s, stepped := a.clock.observe(a.Host.Wall(), a.Host.Now())
	if !stepped {
		return
	}
	for r := range a.Host.Replicas() {
		if s.corrects {
			r.Retract() // an idle partition must not stay in the future; see Part.owed
		}
		if r.ArchiveProvider() == "" || !r.Open() || !r.Member() {
			continue
		}
		if !s.corrects && s.to < s.from {
			r.Promise(s.from) // the times before the step may be the right ones
		}
		r.Archive().stepped(s)
		a.NextAt = 0
	}
}

func (a *Archiver) startRound() {
	now := a.Host.Now()
	if a.Running || now < a.NextAt || a.Host.Stopping() {
		return
	}
	a.NextAt = now + int64(a.Options.ArchiveEvery)
	var parts []Part
	for r := range a.Host.Replicas() {
		if part, ok := a.partOf(r); ok {
			parts = append(parts, part)
		}
	}
	round := Begin(a.Host.Log(), a.Options, parts)
	if round == nil {
		return
	}
	a.Running = true
	a.Host.Upload(round.Run, func() { a.endRound(round) })
}

// settleRetry is how soon a round follows one that an unsettled replica has skipped.
const settleRetry = 2 * time.Second

// partOf updates the pin of a replica. ok reports whether the replica takes part in the round.
func (a *Archiver) partOf(r Replica) (part Part, ok bool) {
	p := r.Archive()
	switch {
	case p.Leaving():
		if !r.Closing() {
			return part, false
		}
		part = r.ArchivePart()
		part.Last, part.Wall = true, a.Host.Wall().Micros
		now := r.CompleteUntil()
		if part.ReplacedAt != 0 {
			now = part.ReplacedAt // later moments belong to the copy
		}
		part.Now, part.Committed = p.End(now, r.Committed())
		return part, true
	case r.ArchiveProvider() == "":
		if !r.Duplicated() { // other readers need the retained log too
			p.Forget(a.Host.Log(), r.GPID())
		}
		return part, false
	case !r.Open():
		return part, false
	}
	p.Hold(a.Host.Log(), r.GPID(), r.Committed(), a.Host.PinBytes())
	if !r.Primary() {
		p.dropSteps(func(s step) bool { return a.Host.Now()-s.seen > int64(stepLife) })
	}
	if !r.Leased() || !r.CaughtUp() {
		return part, false
	}
	if r.Unsettled() {
		a.NextAt = min(a.NextAt, a.Host.Now()+int64(settleRetry))
		return part, false
	}
	part = r.ArchivePart()
	part.Wall = a.Host.Wall().Micros
	r.Promise(part.owed())
	part.Now, part.Committed = r.CompleteUntil(), r.Committed()
	return part, true
}

// markAll starts the archives of newly archived tables at the current decree, pins their logs on
// all members, and releases the archives that have ended.
func (a *Archiver) markAll() {
	for r := range a.Host.Replicas() {
		switch p := r.Archive(); {
		case p.Leaving():
			a.leave(r)
		case r.ArchiveProvider() == "":
			p.enabledHere = r.Writable()
		case !p.Marked() && r.Writable():
			a.Mark(r)
			if p.Marked() {
				a.NextAt = 0
			}
		case p.pin == nil && r.Open():
			p.Hold(a.Host.Log(), r.GPID(), r.Committed(), a.Host.PinBytes())
		}
	}
}

// Mark starts the archive of a primary at the current decree, unless it has started. A backup that
// is taken from now on can be rolled forward with it.
func (a *Archiver) Mark(r Replica) {
	p, committed := r.Archive(), r.Committed()
	switch {
	case !r.CaughtUp():
	case r.ArchiveProvider() == "":
		p.BackedUp(r.CompleteUntil(), committed)
	default:
		log, maxBytes := a.Host.Log(), a.Host.PinBytes()
		p.Hold(log, r.GPID(), committed, maxBytes)
		p.Mark(log, r.GPID(), r.CompleteUntil(), committed, maxBytes)
	}
}

const (
	// dropTimeout is how long a dropped table waits for the rest of its log to be uploaded.
	dropTimeout = 5 * time.Minute
	// recallTimeout is how long it waits if the table is being recalled.
	recallTimeout = 5 * time.Second
)

// Dropped keeps the replicas of dropped tables until the rest of their logs is archived: users
// typically restore to the moment just before a drop.
func (a *Archiver) Dropped(tables []int32) {
	for r := range a.Host.Replicas() {
		p := r.Archive()
		if slices.Contains(tables, r.GPID().App) && r.ArchiveProvider() != "" && !p.Leaving() && r.Leased() && r.CaughtUp() {
			p.Leave(a.Host.Now() + int64(dropTimeout))
			r.Hold()
			a.NextAt = 0
		}
	}
}

// leave releases the replica of a dropped table when its log is fully archived, the table is
// recalled, or the server stops.
func (a *Archiver) leave(r Replica) {
	now := a.Host.Now()
	switch {
	case a.Host.Stopping():
		now = math.MaxInt64
	case r.Reopening():
		now += int64(dropTimeout - recallTimeout)
	}
	left, whole := r.Archive().Left(now)
	if !left {
		return
	}
	if !whole {
		a.Logger.Warn("the last writes of a dropped table are not archived", zap.Stringer("gpid", r.GPID()), zap.String("reason", r.Archive().LastError()))
	}
	r.Release()
}

// claimRetry is how soon a new archive checks again whether the meta leader has claimed its folder.
const claimRetry = 500 * time.Millisecond

// statesAtATime is the maximum number of archive states in one frame.
const statesAtATime = 4096

func (a *Archiver) endRound(round *Round) {
	a.Running = false
	var states []proto.ArchiveState
	more := round.End(a.Host.Log(), func(g proto.GPID, d proto.Decree) {
		if r := a.Host.Replica(g); r != nil && r.Open() {
			states = append(states, r.Archive().State(g))
			r.AnnounceArchived(d)
		}
	})
	for some := range slices.Chunk(states, statesAtATime) {
		a.Host.Report(some)
	}
	if more {
		a.NextAt = 0
	} else if round.AwaitsClaim() {
		a.NextAt = min(a.NextAt, a.Host.Now()+int64(claimRetry))
	}
	for r := range a.Host.Replicas() {
		p := r.Archive()
		if p.Leaving() {
			a.leave(r)
		}
		if trouble := p.NewError(); trouble != "" {
			a.Logger.Warn("archiving is stalled", zap.Stringer("gpid", r.GPID()), zap.String("reason", trouble))
		}
	}
}
