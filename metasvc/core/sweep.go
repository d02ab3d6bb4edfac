package core

import (
	"pegasus/metasvc/core/control"
	"pegasus/netcore/proto"
)

// Jobs and answers that need every partition of a table use a sweep, which visits the partitions in
// order, one piece per loop iteration. A small sweep completes in the step that starts it.
// Partitions may change after a large sweep has visited them, just as they may while its result is
// on its way to the journal or to a client.
//
// Sweeps take turns with each other, and incremental tasks have priority over all of them: failover
// does not wait for a backup.

// start begins a sweep.
func (c *Core) start(now Now, s *control.Sweep, ended func(now Now, whole bool, out *Effects), out *Effects) {
	s.Ended = ended
	c.sweeps = append(c.sweeps, s)
	if !c.resting {
		c.runPiece(now, out)
	}
}

// sweepOn does a piece of the next sweep in turn, and returns the number of visits.
func (c *Core) sweepOn(now Now, limit int, out *Effects) (visited int) {
	s, before := c.sweeps[0], c.visits
	c.sweeps[0], c.sweeps = nil, c.sweeps[1:]
	whole := true
	for _, holds := range s.Holds {
		whole = whole && holds()
	}
	more := whole
	for more && int(c.visits-before) < limit {
		c.visit(1)
		more = s.Next(now, out)
	}
	if more {
		c.sweeps = append(c.sweeps, s)
	} else if s.Ended != nil {
		s.Ended(now, whole, out)
	}
	return int(c.visits - before)
}

// maxLargeAnswers limits the answers of more than one piece that are built at a time. Each may take
// tens of megabytes.
const maxLargeAnswers = 16

// readsMany is reads for an answer that covers many partitions. look returns the initial answer,
// and the sweep that completes it, if any. If that sweep is aborted, the answer is started over.
// The answer must not point to mutable state: see Reply.Large.
func readsMany[Q, A any](code proto.Code, about func(*Q) subjects, look func(*Core, *Q) (*A, *control.Sweep), fill func(*A, outcome)) *operation {
	var serve func(c *Core, now Now, r *Q, w waiter, out *Effects)
	serve = func(c *Core, now Now, r *Q, w waiter, out *Effects) {
		body, s := look(c, r)
		if s == nil {
			out.Reply = append(out.Reply, Reply{Token: w.token, Body: body})
			return
		}
		large := s.Size > control.PieceSize
		if large && c.answersLarge() >= maxLargeAnswers {
			c.answerErr(w, proto.ErrBusy, out)
			return
		}
		c.answering[w.token] = awaited{w, large}
		c.start(now, s, func(now Now, whole bool, out *Effects) {
			delete(c.answering, w.token)
			if whole {
				out.Reply = append(out.Reply, Reply{Token: w.token, Body: body, Large: large})
			} else {
				serve(c, now, r, w, out)
			}
		}, out)
	}
	return readsLater(code, about, serve, fill)
}

// awaited is a request whose answer a sweep is building.
type awaited struct {
	waiter
	large bool
}

func (t *incrementalTasks) answersLarge() (n int) {
	for _, a := range t.answering {
		if a.large {
			n++
		}
	}
	return n
}
