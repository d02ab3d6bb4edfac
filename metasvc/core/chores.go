package core

import "pegasus/metasvc/state"

// No step may keep clients and servers waiting, so what visits many partitions or servers is cut
// into pieces, and each piece is done in another turn of the driver's loop. What needs no State
// goes elsewhere altogether, see PlanMoves.

// pieceSize is how many partitions a piece visits, more or less. Each takes a microsecond or a few.
const pieceSize = 1024

// visits counts what a step has looked at, for TestNoStepIsLong: partitions, servers, proposals.
type visits int

// visit counts n of them, before a loop over all.
func (v *visits) visit(n int) { *v += visits(n) }

// Rest is the errand of a leader with long work left: there is nothing to do for it, but Returned
// comes in another turn of the loop.
type Rest struct{}

// chore does some of a long piece of work: it visits about limit partitions, tells how many it has
// visited, and whether none are left.
type chore func(now Now, limit int, out *Effects) (visited int, done bool)

// chores are done one after the other.
type chores struct {
	todo    []chore
	sweeps  []*sweep // see sweep.go
	resting bool     // a Rest is under way
	worked  int      // what both have visited in this step

	answering  map[uint64]awaited  // by token
	describing map[*state.App]bool // see describeLater
	// The paces of the sweeps that ticks begin.
	splitPace, sizePace, duplicationPace pace
}

// begin takes on a chore. What is short ends at once, unless others are waiting.
func (c *Core) begin(now Now, do chore, out *Effects) {
	c.todo = append(c.todo, do)
	if !c.resting {
		c.goOn(now, out)
	}
}

// later takes on a chore that does not begin in this turn.
func (c *Core) later(do chore, out *Effects) {
	if c.todo = append(c.todo, do); !c.resting {
		c.resting = true
		c.send(&Rest{}, waiter{}, out)
	}
}

// goOn does a piece, or what is left of one in this step.
func (c *Core) goOn(now Now, out *Effects) {
	c.resting = true // a chore may begin another one
	for c.worked < pieceSize && len(c.todo)+len(c.sweeps) > 0 {
		if len(c.todo) == 0 {
			c.worked += max(c.sweepOn(now, pieceSize-c.worked, out), 1)
			continue
		}
		visited, done := c.todo[0](now, pieceSize-c.worked, out)
		c.visit(visited)
		if c.worked += max(visited, 1); done {
			c.todo = c.todo[1:]
		}
	}
	if c.resting = len(c.todo)+len(c.sweeps) > 0; c.resting {
		c.send(&Rest{}, waiter{}, out)
	}
}
