package split

import (
	"fmt"
	"maps"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Options say when tables are split without an operator.
type Options struct {
	Auto bool
	// Bytes and Requests (per second) are the limits of a partition above which its table is split;
	// 0 means no limit.
	Bytes, Requests int64
	// Partitions is the count beyond which no table is split automatically.
	Partitions int32
}

const (
	CheckPeriod = 10e9 // between two size checks, in monotonic nanoseconds
	// ChecksInARow is how many checks in a row must find a table too large, so that load peaks
	// cause no split.
	ChecksInARow = 6
)

// AutoSplit splits tables whose partitions are too large or too busy. Below function level lively
// it only logs a recommendation.
//
// Both halves of a split keep all files of the parent until a full compaction. So AutoSplit starts
// one, and ignores the sizes until it has ended.
func (c *Controller) AutoSplit(now control.Now, out *control.Effects) {
	if !c.opt.Auto || now.Mono < c.looksAt || !c.sizePace.Due(now) || c.Level() <= proto.LevelFreezed {
		return
	}
	c.looksAt = now.Mono + CheckPeriod
	maps.DeleteFunc(c.overgrown, func(id int32, _ int) bool {
		a := c.State().App(id)
		return a == nil || !a.Available() || a.Splitting
	})
	var s sizes
	tables := c.TablesThat(func(a *state.App) bool { return !a.IsCopy() }) // a split fails its merge
	c.Repeat(now, &c.sizePace, c.OverTables(tables, func(now control.Now, a *state.App, i int32, out *control.Effects) {
		if i == 0 {
			s = sizes{splitEnded: c.splitEnded(now, a)}
		}
		c.addSizes(&s, a, i)
		if int(i) == len(a.Partitions)-1 && !a.Splitting {
			c.judgeSizes(now, a, &s, out)
		}
	}), nil, out)
}

// splitEnded returns the Unix time of a table's last split. No compaction could follow a time in
// the future, so the time at which this leader noticed that replaces it.
func (c *Controller) splitEnded(now control.Now, a *state.App) int64 {
	id := a.Info.AppID
	if !now.InFuture(a.SplitEnded * 1000) {
		delete(c.noticed, id)
		return a.SplitEnded
	}
	if at, ok := c.noticed[id]; !ok || now.InFuture(at*1000) {
		c.noticed[id] = now.Unix
	}
	return c.noticed[id]
}

// sizes summarizes the partitions of a table.
type sizes struct {
	largest, sum struct{ bytes, requests int64 }
	unknown      bool  // a primary has not reported its load
	splitEnded   int64 // Unix time of the last split, or 0
	uncompacted  bool  // a replica has not been compacted since then
}

func (c *Controller) addSizes(s *sizes, a *state.App, i int32) {
	if s.splitEnded > 0 && !c.CompactedSince(a, i, s.splitEnded) {
		s.uncompacted = true
	}
	l := c.PrimaryLoad(a, i)
	if l == nil {
		s.unknown = true
		return
	}
	requests := l.ReadsPerSec + l.WritesPerSec
	s.largest.bytes, s.largest.requests = max(s.largest.bytes, l.Bytes), max(s.largest.requests, requests)
	s.sum.bytes, s.sum.requests = s.sum.bytes+l.Bytes, s.sum.requests+requests
}

// judgeSizes decides whether to split a table, after all its partitions were visited.
func (c *Controller) judgeSizes(now control.Now, a *state.App, s *sizes, out *control.Effects) {
	if s.uncompacted {
		c.compactHalves(now, a, s.splitEnded, out)
		return
	}
	id, why := a.Info.AppID, c.tooLarge(a, s)
	if why == "" {
		delete(c.overgrown, id)
		return
	}
	c.overgrown[id]++
	n := c.overgrown[id]
	count := 2 * a.Info.PartitionCount
	cmd := &state.StartSplit{AppID: id, Count: count}
	_, refused := c.State().Check(cmd)
	switch {
	case n < ChecksInARow, count > c.opt.Partitions, refused:
	case c.Level() < proto.LevelLively:
		if n == ChecksInARow {
			c.Note(now, fmt.Sprintf("table %s should be split into %d partitions: %s", a.Info.AppName, count, why), out)
		}
	default:
		delete(c.overgrown, id)
		c.Note(now, fmt.Sprintf("splitting table %s: %s", a.Info.AppName, why), out)
		c.Propose(cmd, out)
	}
}

// compactHalves begins a full compaction of a table that was split, once for each split.
func (c *Controller) compactHalves(now control.Now, a *state.App, splitEnded int64, out *control.Effects) {
	for _, j := range c.State().Jobs() {
		if j.Kind == state.JobCompact && j.App == a.Info.AppID && (j.Active() || j.Since >= splitEnded && !now.InFuture(j.Started*1000)) {
			return
		}
	}
	c.CompactFully(now, a, out)
}

// tooLarge returns which limit a table's partitions exceed, or "". If a few hash keys make one
// partition large while the others stay small, a split would not help.
func (c *Controller) tooLarge(a *state.App, s *sizes) string {
	if s.unknown {
		return ""
	}
	largest, sum := s.largest, s.sum
	passes := func(largest, sum, limit int64) bool {
		return limit > 0 && largest > limit && 2*sum >= largest*int64(len(a.Partitions))
	}
	switch o := c.opt; {
	case passes(largest.bytes, sum.bytes, o.Bytes):
		return fmt.Sprintf("a partition has %d MiB", largest.bytes>>20)
	case passes(largest.requests, sum.requests, o.Requests):
		return fmt.Sprintf("a partition has %d requests per second", largest.requests)
	}
	return ""
}
