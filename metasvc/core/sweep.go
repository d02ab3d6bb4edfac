package core

import (
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Jobs and answers that are about every partition of a table get to see them by a sweep: one after
// the other, a piece in each turn of the loop. A small one ends in the step in which it begins.
// Partitions may change behind a large one, as they may while its outcome is on its way to the
// journal or to a client.
//
// Sweeps take turns with each other, and chores come before all of them: failover does not wait
// for a backup.

// sweep is one of them.
type sweep struct {
	// next visits one more, or returns false because none is left.
	next func(now Now, out *Effects) bool
	// holds tells before each piece whether it makes sense to go on.
	holds []func() bool
	// ended, if any, is called once; whole is false when it was given up.
	ended func(now Now, whole bool, out *Effects)
	size  int // how many there were to visit at first
}

// visitor is what a sweep does with a partition.
type visitor func(now Now, a *state.App, i int32, out *Effects)

// while has the sweep given up as soon as something is not so any more.
func (s *sweep) while(holds func() bool) *sweep {
	s.holds = append(s.holds, holds)
	return s
}

// overList is a sweep over a list that does not change.
func overList[T any](list []T, each func(now Now, x T, out *Effects)) *sweep {
	return &sweep{size: len(list), next: func(now Now, out *Effects) bool {
		if len(list) == 0 {
			return false
		}
		each(now, list[0], out)
		list = list[1:]
		return true
	}}
}

// overTables is a sweep over the partitions of tables. It passes over those that are dropped
// meanwhile.
func (c *Core) overTables(tables []*state.App, each visitor) *sweep {
	s, i := &sweep{}, 0
	c.visit(len(tables))
	for _, a := range tables {
		s.size += len(a.Partitions)
	}
	s.next = func(now Now, out *Effects) bool {
		if len(tables) == 0 {
			return false
		}
		if a := tables[0]; a.Available() && i < len(a.Partitions) {
			each(now, a, int32(i), out)
			i++
		} else {
			tables, i = tables[1:], 0
		}
		return true
	}
	return s
}

// overTable is a sweep that sees every partition of a table, or else is given up.
func (c *Core) overTable(a *state.App, each visitor) *sweep {
	return c.overTables([]*state.App{a}, each).while(intact(a))
}

// intact tells whether a table is still there, with as many partitions as now.
func intact(a *state.App) func() bool {
	count := len(a.Partitions)
	return func() bool { return a.Available() && len(a.Partitions) == count }
}

// tablesThat lists the tables that serve, and of which is says so; all of them if that is nil.
func (c *Core) tablesThat(is func(*state.App) bool) (list []*state.App) {
	c.visit(len(c.st.Tables()))
	for _, a := range c.st.Tables() {
		if a.Available() && (is == nil || is(a)) {
			list = append(list, a)
		}
	}
	return list
}

// start begins a sweep.
func (c *Core) start(now Now, s *sweep, ended func(now Now, whole bool, out *Effects), out *Effects) {
	s.ended = ended
	if c.sweeps = append(c.sweeps, s); !c.resting {
		c.goOn(now, out)
	}
}

// sweepOn does a piece of the sweep whose turn it is, and tells how much that has visited.
func (c *Core) sweepOn(now Now, limit int, out *Effects) (visited int) {
	s, before := c.sweeps[0], c.visits
	c.sweeps[0], c.sweeps = nil, c.sweeps[1:]
	whole := true
	for _, holds := range s.holds {
		whole = whole && holds()
	}
	more := whole
	for more && int(c.visits-before) < limit {
		c.visit(1)
		more = s.next(now, out)
	}
	if more {
		c.sweeps = append(c.sweeps, s)
	} else if s.ended != nil {
		s.ended(now, whole, out)
	}
	return int(c.visits - before)
}

// pace is that of a sweep that is made again and again.
type pace struct {
	busy bool
	next int64 // monotonic time before which it does not begin again
}

// pauseFactor is how many times as long as it took a sweep pauses before it is made again, so that
// a large table leaves most of the loop to others.
const pauseFactor = 3

func (p *pace) due(now Now) bool { return !p.busy && now.Mono >= p.next }

// repeat begins a sweep that is due. then follows if that is not given up; it may be nil.
func (c *Core) repeat(now Now, p *pace, s *sweep, then func(now Now, out *Effects), out *Effects) {
	began := now.Mono
	p.busy = true
	c.start(now, s, func(now Now, whole bool, out *Effects) {
		*p = pace{next: now.Mono + pauseFactor*(now.Mono-began)}
		if whole && then != nil {
			then(now, out)
		}
	}, out)
}

// maxLargeAnswers is how many answers of more than a piece are made at a time. Each may take tens
// of megabytes.
const maxLargeAnswers = 16

// readsMany is reads for an answer that is about many partitions. look returns its beginning, and
// the sweep that completes it, if any. When that is given up it all begins anew. Nothing in the
// answer may point to what changes: see Reply.Large.
func readsMany[Q, A any](code proto.Code, about func(*Q) subjects, look func(*Core, *Q) (*A, *sweep), fill func(*A, outcome)) *operation {
	var serve func(c *Core, now Now, r *Q, w waiter, out *Effects)
	serve = func(c *Core, now Now, r *Q, w waiter, out *Effects) {
		body, s := look(c, r)
		if s == nil {
			out.Reply = append(out.Reply, Reply{Token: w.token, Body: body})
			return
		}
		large := s.size > pieceSize
		if large && c.answersLarge() >= maxLargeAnswers {
			c.answerErr(w, proto.ErrBusy, out)
			return
		}
		c.answering[w.token] = awaited{w, large}
		c.start(now, s, func(now Now, whole bool, out *Effects) {
			if delete(c.answering, w.token); whole {
				out.Reply = append(out.Reply, Reply{Token: w.token, Body: body, Large: large})
			} else {
				serve(c, now, r, w, out)
			}
		}, out)
	}
	return readsLater(code, about, serve, fill)
}

// awaited is an answer that a sweep makes.
type awaited struct {
	waiter
	large bool
}

func (c *Core) answersLarge() (n int) {
	for _, a := range c.answering {
		if a.large {
			n++
		}
	}
	return n
}
