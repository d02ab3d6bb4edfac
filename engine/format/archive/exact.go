package archive

import (
	"context"
	"slices"
	"time"

	"pegasus/engine/objstore"
)

// Earlier releases recorded no periods, and a cluster may be lost before it records one. So a
// reader also infers periods from the traces that wrong clocks leave in the segments.

const (
	// declineSlack is how far timestamps may go back at a change of primary, in microseconds.
	declineSlack = int64(time.Second / time.Microsecond)
	// aheadSlack is how far an archive may reach beyond the reader's time.
	aheadSlack = int64(10 * time.Second / time.Microsecond)
	// minSilence is the shortest time without writes that may be taken for a jump of the clock.
	minSilence = int64(5 * time.Second / time.Microsecond)
	// smallBatch is a size at which a primary does not split the writes of one instant into
	// several mutations.
	smallBatch = 64 << 10
)

// history is the evidence on the timestamps that follow a checkpoint.
type history struct {
	route
	base     Base
	recorded []Period
	later    []Chain // that began after the chain of the route
}

// checkExact returns ErrInexact if end is in a recorded or inferred period. now is the cluster time
// in microseconds, or 0 if it is unknown.
func (p Partition) checkExact(ctx context.Context, s objstore.Store, h *history, end, now int64) error {
	periods := slices.Concat(h.recorded, h.declines())
	if furthest := h.furthest(); now != 0 && furthest > now+aheadSlack {
		periods = append(periods, Period{From: now, To: furthest, Late: true})
	}
	for i, d := range periods {
		if d.Late && !slices.ContainsFunc(h.recorded, func(jump Period) bool { return !jump.Late && jump.Contains(d.From) }) {
			periods[i].From = h.lastBefore(d.From)
		}
	}
	d, found := Around(periods, end)
	if !found {
		var err error
		if d, err = p.leap(ctx, s, h, end); err != nil || !d.Contains(end) {
			return err
		}
	}
	return &inexactError{p.GPID, d}
}

func (h *history) furthest() (until int64) {
	for _, span := range h.listed {
		until = max(until, span.Until)
	}
	return until
}

// lastBefore returns the latest time up to t that the checkpoint or a segment's name shows, or
// else t.
func (h *history) lastBefore(t int64) int64 {
	times := []int64{h.base.Time.UnixMicro()}
	for _, span := range h.listed {
		times = append(times, span.Time, span.Until)
	}
	if times = slices.DeleteFunc(times, func(at int64) bool { return at == 0 || at > t }); len(times) == 0 {
		return t
	}
	return slices.Max(times)
}

// declines returns a period wherever a later decree has an earlier time: a primary with a wrong
// clock was restarted.
func (h *history) declines() (periods []Period) {
	var furthest int64
	for i, span := range h.listed {
		if i > 0 && span.Last > h.listed[i-1].Last && span.Until < furthest-declineSlack {
			periods = append(periods, Period{From: min(span.Time, span.Until) - 1, To: furthest, Late: true})
		}
		furthest = max(furthest, span.Until)
		for _, c := range h.later {
			if c.First > span.Last+1 && c.Begun < span.Until-declineSlack {
				periods = append(periods, Period{From: c.Begun, To: span.Until, Late: true})
			}
		}
	}
	return periods
}

// leap looks for a clock that jumped over end and came back. Then no write has a timestamp near
// end, and soon after that silence the timestamps stand still: each is one microsecond after the
// last, up to the end of a segment. The period is zero if there is no such trace.
func (p Partition) leap(ctx context.Context, s objstore.Store, h *history, end int64) (Period, error) {
	at := slices.IndexFunc(h.listed, func(span Span) bool { return span.Until >= end })
	if at < 0 {
		return Period{}, nil
	}
	still := at
	for still < len(h.listed) && !h.mayStandStill(still, at) {
		still++
	}
	if still == len(h.listed) {
		return Period{}, nil
	}
	before, after := max(h.lastBefore(end-1), 0), h.listed[at].Until
	err := p.scan(ctx, s, h.chain, h.listed[at], func(m *Mutation) {
		if m.Timestamp < end {
			before = max(before, m.Timestamp)
		} else {
			after = min(after, m.Timestamp)
		}
	})
	if err != nil || after-before < minSilence {
		return Period{}, err
	}
	var previous int64
	if still > at {
		previous = h.listed[still-1].Until
	}
	stands, small := false, true
	err = p.scan(ctx, s, h.chain, h.listed[still], func(m *Mutation) {
		stands = small && m.Timestamp == previous+1
		previous, small = m.Timestamp, len(m.Batch) < smallBatch
	})
	if err != nil || !stands {
		return Period{}, err
	}
	return Period{From: before + 1, To: h.listed[still].Until}, nil
}

// mayStandStill reports whether the name of listed segment i fits timestamps that stand still
// without a recorded reason. Segment first may also contain the jump.
func (h *history) mayStandStill(i, first int) bool {
	span := h.listed[i]
	count := int64(span.Last - span.First + 1)
	explained := slices.ContainsFunc(h.recorded, func(d Period) bool { return d.Contains(span.Time) })
	// Requests that write nothing use up timestamps too.
	return count > 0 && span.Until == span.Time && !explained && (i == first || span.Time-h.listed[i-1].Until <= 2*count)
}

// scan calls each with the mutations of a segment.
func (p Partition) scan(ctx context.Context, s objstore.Store, c Chain, span Span, each func(*Mutation)) error {
	if span.Last < span.First {
		return nil // an empty segment may have been replaced meanwhile
	}
	file, err := p.read(ctx, s, c, span)
	if err == nil {
		err = decode(file, p.GPID, span, func(m *Mutation) error { each(m); return nil })
	}
	return p.inSegment(located{c, span}, err)
}
