package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// ErrInexact means that timestamps do not tell which writes came before the requested time.
var ErrInexact = errors.New("a restore to that time would not be exact")

// Period is an interval that a partition cannot be restored to, because clocks were wrong: the
// times after From, up to and including To, in microseconds since 1970.
type Period struct {
	From, To int64
	// Late says that From is when timestamps were found to be ahead. They may have been wrong
	// since the last segment before it.
	Late bool
}

// Unended is the To of a period that lasts until timestamps are no longer ahead.
const Unended = 9999_9999_9999_9999

// Contains reports whether t is in the period.
func (d Period) Contains(t int64) bool { return d.From < t && t <= d.To }

const jumpPrefix, aheadPrefix = "jump-", "ahead-"

func (d Period) name() string {
	if d.Late {
		return aheadPrefix + numbers(d.From, d.To)
	}
	return jumpPrefix + numbers(d.From, d.To)
}

func parsePeriod(name string) (d Period, ok bool) {
	rest, jump := strings.CutPrefix(name, jumpPrefix)
	if !jump {
		rest, d.Late = strings.CutPrefix(name, aheadPrefix)
	}
	ok = (jump || d.Late) && parse(rest, &d.From, &d.To)
	return d, ok
}

// Periods returns the recorded periods of a partition.
func (p Partition) Periods(ctx context.Context, s objstore.Store) ([]Period, error) {
	_, periods, err := p.Contents(ctx, s)
	return periods, err
}

// ReplacePeriods changes the recorded periods from old to next. It adds before it removes, so that
// a failure leaves no wrong time restorable, and may be retried.
func (p Partition) ReplacePeriods(ctx context.Context, s objstore.Store, old, next []Period) error {
	for _, d := range next {
		if !slices.Contains(old, d) {
			text := fmt.Appendf(nil, "Timestamps are unreliable from %s to %s.\n", micros(d.From), micros(d.To))
			if _, err := s.Write(ctx, path.Join(p.Dir(), d.name()), bytes.NewReader(text), int64(len(text))); err != nil {
				return err
			}
		}
	}
	for _, d := range old {
		if !slices.Contains(next, d) {
			if err := s.Remove(ctx, path.Join(p.Dir(), d.name())); err != nil && !errors.Is(err, objstore.ErrNotFound) {
				return err
			}
		}
	}
	return nil
}

// Around returns the union of the periods that contain t and of those that adjoin them. ok is false
// if none contains t.
func Around(periods []Period, t int64) (union Period, ok bool) {
	for _, d := range slices.SortedFunc(slices.Values(periods), func(a, b Period) int { return cmp.Compare(a.From, b.From) }) {
		if d.From <= union.To && union.To != 0 {
			union.To = max(union.To, d.To)
		} else if !union.Contains(t) {
			union = Period{From: d.From, To: d.To}
		}
	}
	return union, union.Contains(t)
}

// inexactError is ErrInexact with the period around the requested time.
type inexactError struct {
	gpid proto.GPID
	Period
}

func (e *inexactError) Error() string {
	later := "and after " + micros(e.To+time.Millisecond.Microseconds()-1)
	if e.To == Unended {
		later = "but no later one while the partition has the problem future_timestamps"
	}
	return fmt.Sprintf("%v: clocks were wrong while partition %v was in service; times up to %s can be restored, %s",
		ErrInexact, e.gpid, micros(e.From), later)
}

func (e *inexactError) Unwrap() error { return ErrInexact }
