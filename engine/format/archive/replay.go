package archive

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// Errors of a point-in-time restore, in addition to those of package objstore.
var (
	// ErrNotYet means that the archive ends before the requested time. The archive of a table in
	// service soon catches up; that of a dropped table does not.
	ErrNotYet = errors.New("the archive does not go that far")
	// ErrInterrupted means that some writes since the backup are in no archive.
	ErrInterrupted = errors.New("the archive has a gap")
	// ErrLate means that the backup has writes from after the requested time.
	ErrLate = errors.New("the backup is later than that")
)

var errUnarchived = fmt.Errorf("%w: nothing is archived", ErrInterrupted)

// endError is ErrNotYet with the end of the archive.
type endError struct {
	gpid    proto.GPID
	reached int64
}

func (e *endError) Error() string {
	return fmt.Sprintf("%v: that of partition %v ends at %s", ErrNotYet, e.gpid, micros(e.reached))
}

func (e *endError) Unwrap() error { return ErrNotYet }

// gapError is ErrInterrupted for a time between two chains.
type gapError struct {
	gpid             proto.GPID
	reached, resumed int64
}

func (e *gapError) Error() string {
	return fmt.Sprintf("%v: nothing is archived of partition %v from %s to %s; a later backup closes the gap",
		ErrInterrupted, e.gpid, micros(e.reached), micros(e.resumed))
}

func (e *gapError) Unwrap() error { return ErrInterrupted }

// LastBefore returns the last time before the requested one that the cause of err does not rule
// out, in microseconds since 1970. It returns 0 if err names no such time.
func LastBefore(err error) int64 {
	var end *endError
	var gap *gapError
	var inexact *inexactError
	switch {
	case errors.As(err, &end):
		return end.reached + 1 // a restore includes the timestamps below its time
	case errors.As(err, &gap):
		return gap.reached + 1
	case errors.As(err, &inexact):
		return inexact.From
	}
	return 0
}

// Base is the checkpoint that a replay continues.
type Base struct {
	Decree proto.Decree
	Time   time.Time // when it was made
}

// located is a segment with its chain.
type located struct {
	chain Chain
	Span
}

// exclusive returns the first timestamp that is not replayed. The zero time means no limit.
func exclusive(until time.Time) int64 {
	if until.IsZero() {
		return math.MaxInt64
	}
	return until.UnixMicro()
}

// micros formats a timestamp for messages.
func micros(us int64) string { return time.UnixMicro(us).UTC().Format("2006-01-02T15:04:05.000Z") }

// Check verifies that Replay has all the segments it needs, and that the result is exact. It reads
// segments only if their names suggest a wrong clock.
func Check(ctx context.Context, s objstore.Store, p Partition, from Base, until time.Time) error {
	_, err := p.plan(ctx, s, from, exclusive(until), 0)
	return err
}

// plan finds the segments with the mutations that follow a checkpoint and have a timestamp below
// end, in order. now is the cluster time, or 0 if it is unknown.
func (p Partition) plan(ctx context.Context, s objstore.Store, from Base, end, now int64) (route, error) {
	chains, periods, err := p.Contents(ctx, s)
	if err != nil {
		return route{}, err
	}
	// Use the chain that was being written at the requested time. A later chain that also continues
	// the checkpoint is another history, in which the partition was reverted to the backup.
	at, later := -1, false
	for i, c := range chains {
		switch {
		case !c.continues(from):
		case at < 0 || c.Begun < end:
			at = i
		default:
			later = true
		}
	}
	if at < 0 {
		if len(chains) == 0 {
			return route{}, fmt.Errorf("%w of partition %v; if the archive was just enabled, retry after its first upload", errUnarchived, p.GPID)
		}
		return route{}, fmt.Errorf("%w: that of partition %v begins at %s with decree %d, the backup ends with decree %d: a later one is needed",
			ErrInterrupted, p.GPID, micros(chains[0].Begun), chains[0].First, from.Decree)
	}
	r, err := p.follow(ctx, s, chains[at], from, end)
	if err == nil && end != math.MaxInt64 {
		err = p.checkExact(ctx, s, &history{route: r, base: from, recorded: periods, later: chains[at+1:]}, end, now)
	}
	found, reached := r.found, r.reached
	switch {
	case err != nil:
		return route{}, err
	case reached >= end-1 && r.next <= from.Decree:
		return route{}, fmt.Errorf("%w: partition %v had decree %d then, the backup has decree %d", ErrLate, p.GPID, r.next-1, from.Decree)
	case end == math.MaxInt64 && at == len(chains)-1 || reached >= end-1:
		return r, nil
	case later && (len(found) == 0 || found[len(found)-1].Last <= from.Decree): // nothing was written in the gap
		return r, nil
	case at < len(chains)-1:
		return route{}, &gapError{p.GPID, reached, chains[at+1].Begun}
	}
	return route{}, &endError{p.GPID, reached}
}

// continues reports whether the checkpoint belongs to the history of the chain. A checkpoint that
// includes decree First but predates the chain is from another history, which a forced recovery
// ended.
func (c Chain) continues(from Base) bool {
	return c.First <= from.Decree+1 && (from.Decree < c.First || from.Time.UnixMicro() >= c.Begun)
}

// route is the part of a chain that leads from a checkpoint to a requested time.
type route struct {
	chain   Chain
	found   []located    // the segments to replay
	next    proto.Decree // the first decree that they do not cover
	reached int64        // the time up to which they are complete
	listed  []Span       // those, empty ones, and the later ones of the same listing
}

// follow collects the segments of a chain, starting with the one that has the checkpoint's last
// decree if it exists.
func (p Partition) follow(ctx context.Context, s objstore.Store, c Chain, from Base, end int64) (route, error) {
	hours, err := p.hours(ctx, s, c)
	if err != nil {
		return route{}, err
	}
	first, err := p.firstHour(ctx, s, c, hours, from)
	if err != nil {
		return route{}, err
	}
	start := route{chain: c, next: max(from.Decree, 1), reached: c.Begun}
	r := start
	for _, hour := range hours[first:] {
		spans, err := p.segments(ctx, s, c, hour)
		if err != nil {
			return r, err
		}
		if r.extend(spans, from, end) != 0 {
			return p.followUnordered(ctx, s, start, hours, from, end)
		}
		if r.reached >= end-1 && len(spans) > 0 {
			break
		}
	}
	return r, nil
}

// followUnordered is follow over all hours at once. Where timestamps went back, the hour folders
// are not in the order of the decrees.
func (p Partition) followUnordered(ctx context.Context, s objstore.Store, r route, hours []string, from Base, end int64) (route, error) {
	var all []Span
	for _, hour := range hours {
		spans, err := p.segments(ctx, s, r.chain, hour)
		if err != nil {
			return r, err
		}
		all = append(all, spans...)
	}
	slices.SortFunc(all, byFirst)
	if resumes := r.extend(all, from, end); resumes != 0 {
		return r, fmt.Errorf("%w: decrees %d to %d of partition %v are missing", objstore.ErrCorrupt, r.next, resumes-1, p.GPID)
	}
	return r, nil
}

// extend adds sorted segments. If some are missing before end is reached, it returns the first
// decree after the gap, and otherwise 0.
func (r *route) extend(spans []Span, from Base, end int64) (resumes proto.Decree) {
	next, arrived := r.next, false
	for _, span := range spans {
		switch {
		case span.First > max(next, from.Decree+1) && arrived:
			return 0
		case span.First > max(next, from.Decree+1):
			return span.First
		case span.Last >= next:
			next = span.Last + 1
			if span.Last >= span.First && !arrived {
				r.found = append(r.found, located{r.chain, span})
			}
		}
		if span.Last+1 == next {
			r.listed = append(r.listed, span)
			if !arrived {
				r.next, r.reached = next, max(r.reached, span.Until)
			}
		}
		arrived = r.reached >= end-1
	}
	return 0
}

// firstHour finds the hour folder to start with: that of the checkpoint, or an earlier one after
// clock skew or a period without writes.
func (p Partition) firstHour(ctx context.Context, s objstore.Store, c Chain, hours []string, from Base) (int, error) {
	about := from.Time.UTC().Format(hourLayout)
	at := 0
	for at < len(hours)-1 && hours[at+1] <= about {
		at++
	}
	for ; at > 0; at-- {
		all, err := p.segments(ctx, s, c, hours[at])
		if err != nil {
			return 0, err
		}
		if len(all) > 0 && all[0].First <= from.Decree {
			break
		}
	}
	return at, nil
}

// fetchAhead is how many segments are fetched while one is applied.
const fetchAhead = 4

// Replay calls apply with the mutations that follow a checkpoint and have a timestamp below until,
// in the order of their decrees. The zero until means all that there are. A batch is valid until
// apply returns; an error of apply ends the replay and is returned as it is. Before the first call
// Replay knows from the names of the segments that nothing is missing, so that ErrNotYet,
// ErrInterrupted and ErrLate come before anything was applied. A damaged segment is found when its
// turn comes, and so is ErrInexact if timestamps go back within the last segment. The
// mutations of the partition's children are not included; see Branches.
func Replay(ctx context.Context, s objstore.Store, p Partition, from Base, until time.Time, apply func(*Mutation) error) error {
	end := exclusive(until)
	r, err := p.plan(ctx, s, from, end, 0)
	if err != nil {
		return err
	}
	var readers sync.WaitGroup
	defer readers.Wait() // the caller may close the store
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next := from.Decree + 1
	for fetched := range p.fetch(ctx, s, r.found, &readers) {
		got := <-fetched
		if got.err != nil {
			return p.inSegment(got.located, got.err)
		}
		var failed error
		var cut, applied int64 // timestamps of the first mutation that is left out, and of the one before
		err := decode(got.file, p.GPID, got.Span, func(m *Mutation) error {
			switch {
			case cut != 0:
				if m.Timestamp < cut {
					failed = &inexactError{p.GPID, Period{From: max(applied, from.Time.UnixMicro()), To: got.Time}}
				}
			// If the segment ends before end, a later timestamp in it is from a wrong clock.
			case m.Timestamp < end || got.Time < end:
				applied = m.Timestamp
				if m.Decree >= next {
					next++
					failed = apply(m)
				}
			case m.Decree <= from.Decree:
				failed = fmt.Errorf("%w: that of partition %v has a write of %s", ErrLate, p.GPID, micros(m.Timestamp))
			default:
				cut = m.Timestamp
			}
			return failed
		})
		if failed != nil {
			return failed
		}
		if err != nil || cut != 0 {
			return p.inSegment(got.located, err)
		}
	}
	return ctx.Err()
}

// inSegment adds the name of a segment to an error, unless that is nil.
func (p Partition) inSegment(at located, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("archived segment %s: %w", p.file(at.chain, at.Span), err)
}

type fetched struct {
	located
	file []byte
	err  error
}

// fetch reads several segments concurrently, and delivers them in order until ctx ends.
func (p Partition) fetch(ctx context.Context, s objstore.Store, segments []located, readers *sync.WaitGroup) <-chan chan fetched {
	out := make(chan chan fetched, fetchAhead)
	readers.Go(func() {
		defer close(out)
		for _, at := range segments {
			one := make(chan fetched, 1)
			select {
			case out <- one:
			case <-ctx.Done():
				return
			}
			readers.Go(func() {
				file, err := p.read(ctx, s, at.chain, at.Span)
				one <- fetched{at, file, err}
			})
		}
	})
	return out
}
