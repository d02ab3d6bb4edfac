package duplicate

import (
	"cmp"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
)

// Lag is measured from the last time that a round had nothing left to send. A new primary has seen
// no such time, although writes may have waited for days, so it uses the timestamp of the oldest
// unsent write. If the log no longer has that write, or a full copy is running, it uses the newest
// write known to have arrived, but no time before the duplication was created.

// unknownLagStream is a partition stream whose lag is unknown.
type unknownLagStream struct {
	gpid   proto.GPID
	course *partitionStream
	since  int64 // microseconds since 1970
	until  int64 // loop time
}

// lagEstimator computes the lag of the partitions of a round.
type lagEstimator struct {
	reader  *mutlog.MultiReader // nil: the log is not needed
	courses []unknownLagStream
}

// findOldest starts looking up the oldest unsent write of each partition whose lag is unknown.
func (r *Round) findOldest(log Log) {
	var wanted []mutlog.Wanted
	for i := range r.all {
		p := &r.all[i]
		c := p.streams[r.dup.ID]
		if c.lagKnown {
			continue
		}
		w := unknownLagStream{gpid: p.GPID, course: c, since: int64(r.dup.ID) * 1e6, until: c.until}
		if c.absent == "" {
			w.since = max(w.since, cmp.Or(c.whole, c.stored))
		}
		next := c.confirmed + 1
		if !c.copying && c.absent == "" {
			wanted = append(wanted, mutlog.Wanted{GPID: p.GPID, Range: mutlog.Range{First: next, Last: next}})
		}
		r.dating.courses = append(r.dating.courses, w)
	}
	if len(wanted) > 0 {
		r.dating.reader = log.ReadSeveral(wanted)
	}
}

// EstimateLag reads the timestamps of those writes. It blocks.
func (r *Round) EstimateLag(now time.Time) {
	d := &r.dating
	for d.reader != nil && d.reader.Next() {
		rec := d.reader.Record()
		for i := range d.courses {
			if w := &d.courses[i]; w.gpid == rec.GPID {
				w.since = max(rec.Timestamp, int64(r.dup.ID)*1e6) // lag starts no earlier than the duplication
			}
		}
	}
	for i := range d.courses {
		w := &d.courses[i]
		w.until = min(w.until, r.began-(now.UnixMicro()-w.since)*int64(time.Microsecond))
	}
}

// ApplyLag applies the result of Date. It runs before the other cluster is contacted, which may be
// slow to answer.
func (r *Round) ApplyLag() {
	if r.dating.reader != nil {
		_ = r.dating.reader.Close() // unread partitions keep the largest possible lag
	}
	for _, w := range r.dating.courses {
		if !w.course.lagKnown {
			w.course.until, w.course.lagKnown = w.until, true
		}
	}
	r.dating = lagEstimator{}
}
