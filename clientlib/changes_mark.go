package clientlib

import (
	"context"
	"errors"
	"math"
	"sync"

	"pegasus/netcore/proto"
)

// FeedProgress measures a feed in log entries, each of which holds some writes of one partition.
type FeedProgress struct {
	Read   int64 // since the previous mark
	Behind int64 // up to the new mark
}

// feedMark is a partition's part of a mark.
type feedMark struct {
	from, end int64 // the feed's next decree and that of the log
	count     int32 // the partition count for which they hold
}

// Mark notes where the partitions' logs end now, for NextBeforeMark, and returns how far the feed
// is behind. For a partition that was split, the mark is at the split until the feed has passed it.
func (c *Changes) Mark(ctx context.Context) (p FeedProgress, err error) {
	answers := make([]changesAnswer, len(c.next))
	var asking sync.WaitGroup
	for part, next := range c.next {
		a := &answers[part]
		if next != notYet {
			// A request with the reader's ID would release the log up to its end.
			req := proto.ChangesRequest{Partitions: c.counts[part], Follow: int32(part) + 1}
			asking.Go(func() { a.resp, a.err = c.ask(ctx, part, &req) })
		}
	}
	asking.Wait()
	marks := make([]feedMark, len(answers))
	for part := range answers {
		a, m := &answers[part], &marks[part]
		m.from, m.count = c.next[part], c.counts[part]
		switch {
		case errors.Is(a.err, ErrTableReplaced):
			return FeedProgress{}, c.lost(ErrChangesLost)
		case a.err != nil:
			return FeedProgress{}, a.err
		case m.from == notYet:
			m.end = notYet
		case a.resp.Err != proto.ErrOK:
			return FeedProgress{}, c.failed(ErrRefused, ErrPartitionsChanged)
		case a.resp.Partitions > m.count:
			m.end = math.MaxInt64
			p.Behind += max(int64(a.resp.SplitAt)+1-m.from, 0) + 1
		default:
			m.end = int64(a.resp.Next)
			p.Behind += max(m.end-m.from, 0)
		}
		if part < len(c.marks) && c.marks[part].from != notYet {
			p.Read += max(m.from-c.marks[part].from, 0)
		}
	}
	c.marks = marks
	return p, nil
}

// NextBeforeMark is Next, but returns nil once every partition has reached the latest mark. Until
// then it also returns later changes.
func (c *Changes) NextBeforeMark(ctx context.Context) (*Change, error) {
	return c.nextChange(ctx, true)
}

func (c *Changes) passedMark() bool {
	for part, m := range c.marks {
		if c.next[part] < m.end && c.counts[part] == m.count {
			return false
		}
	}
	return true
}
