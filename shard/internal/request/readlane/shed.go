package readlane

import (
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
)

// Owned is implemented by a Job that is done for a table. Other jobs share one flow.
type Owned interface {
	Flow() *fairshare.Flow
}

// Sheddable is implemented by a Job that may be refused instead of run.
type Sheddable interface {
	// Continues reports whether the job is a step of work that has passed a queue already. It is
	// then shed only if it is Obsolete.
	Continues() bool
	// Bytes estimates the memory that the job holds while it waits.
	Bytes() int
	// Obsolete reports whether its clients no longer wait for the result, and why.
	Obsolete(now int64) (fairshare.Reason, bool)
	// CountShed counts its requests as shed. Refuse follows.
	CountShed(fairshare.Reason)
}

// sweepInterval is how often waiting jobs are checked while no worker becomes free, so that their
// clients learn in time that they were not executed.
const sweepInterval = 100 * time.Millisecond

// obsolete reports whether a waiting job must be shed.
func (r *Read) obsolete(now int64) (fairshare.Reason, bool) {
	if r.sheddable != nil && !r.doomed {
		r.why, r.doomed = r.sheddable.Obsolete(now)
		if !r.doomed && r.since != 0 && (now-r.since > int64(r.reads.MaxWait) || r.from.reads.Exceeded(r.since, now)) {
			r.why, r.doomed = fairshare.Expired, true
		}
	}
	return r.why, r.doomed
}

// shed refuses a Sheddable job that is in no queue.
func (r *Read) shed(why fairshare.Reason) {
	r.sheddable.CountShed(why)
	r.refuse(proto.ErrBusy)
}

// next returns the job that gets a free worker, or nil. It sheds the obsolete jobs before it.
func (q *queue) next(now int64, eligible func(*flowQueue) bool) *Read {
	for q.waiting > 0 {
		read := q.pop(eligible)
		if read == nil {
			break
		}
		why, obsolete := read.obsolete(now)
		if read.since != 0 {
			read.from.reads.EndWait(read.since, now, obsolete)
		}
		read.since, read.waits = 0, false
		if !obsolete {
			return read
		}
		q.leaveIfIdle(read.from)
		read.shed(why)
	}
	return nil
}

// sweepLater makes sure that sweepNow is called.
func (r *Reads) sweepLater() {
	if !r.sweeping {
		r.sweeping = true
		r.After(sweepInterval, r.sweep)
	}
}

// sweepNow sheds the obsolete jobs at the heads of the queues.
func (r *Reads) sweepNow() {
	r.sweeping = false
	now := r.Clock()
	for _, q := range r.queues() {
		// An obsolete job stays obsolete, so next returns none.
		q.next(now, func(f *flowQueue) bool {
			_, obsolete := (*f.reads.At(0)).obsolete(now)
			return obsolete
		})
		if q.waiting > 0 {
			r.sweepLater()
		}
	}
}
