package rebalance

import (
	"fmt"
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/internal/balance"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Balance as a job: package balance plans, plans are carried out a few at a time, and when they are done it is planned anew
// from what is there then. At level lively the leader begins such a job by itself when the cluster is at rest and uneven.

// Limits of what a balance has under way: hand-overs, copies in all, copies to one node, and moves that are counted ahead.
const (
	MaxBalanceHandOvers = 16
	maxBalanceCopies    = 10
	maxBalanceCopiesTo  = 2
	countedMoves        = 256
	MaxMoveTries        = 2 // times that a partition's move is given up before the job leaves it alone
	// surveyAgain is after how long a cluster is looked at again in which no register changed: loads may have.
	surveyAgain = 60e9
)

// operations are the moves that would make the cluster even, as last counted.
type operations struct {
	movePrimary, copyPrimary, copySecondary int
	revision, at                            int64 // of the state that was looked at, and when
}

func (c *Controller) balanceOptions(app int32, limit int) balance.Options {
	return balance.Options{
		MaxMoves: limit, Table: app, InTurn: c.State().FlagOption(state.OptInTurn), OnlyPrimaries: c.State().FlagOption(state.OptOnlyPrimaries),
		OnlyHandOvers: c.State().FlagOption(state.OptOnlyMovePrimary),
	}
}

// atRest tells whether nothing is being cured, filled or emptied; else why not.
func (c *Controller) atRest() (bool, string) {
	for _, j := range c.State().Jobs() {
		if j.Status == state.JobRunning && j.Kind.EmptiesNodes() {
			return false, "a node is being drained or decommissioned"
		}
	}
	if c.ProbationInForce() {
		return false, "a server or link is on probation"
	}
	if c.Repairing() {
		return false, "partitions are being repaired"
	}
	if c.Proposing() {
		return false, "earlier proposals are still in progress"
	}
	return true, ""
}

// BalanceMoves is the only step of a balance.
func (c *Controller) BalanceMoves(now control.Now, j *state.Job, out *control.Effects) (st control.StepState) {
	r, left := c.runOf(j.ID), c.JobLeft(j.ID)
	if a := c.State().App(j.App); j.App != 0 && (a == nil || !a.Available()) {
		return control.StepState{Failed: "the table was dropped"}
	}
	for g, steps := range r.planned {
		if !c.Planned(g) {
			if !c.arrived(g, steps) {
				r.tries[g]++
			}
			delete(r.planned, g)
		}
	}
	if busy := len(r.planned); busy > 0 {
		return control.StepState{Left: max(left-r.ended(busy), int64(busy))}
	}
	if rest, why := c.atRest(); !rest {
		return control.StepState{Left: max(left, 1), Waiting: why}
	}
	if r.found == nil {
		c.plan(now, purpose{job: j.ID, table: j.App}, out)
		return control.StepState{Thinking: true}
	}
	pic, moves := r.found.picture, r.found.moves
	r.found = nil
	st.Left = int64(len(moves))
	r.planned = make(map[proto.GPID][]control.PlanStep)
	handOvers, copies, taken := 0, 0, make(map[proto.NodeID]int)
	seen := make(map[proto.GPID]bool)
	for _, m := range moves {
		g, to := proto.GPID{App: pic.cluster.Tables[m.Table].ID, Part: int32(m.Part)}, pic.nodes[m.To]
		if seen[g] {
			continue // it builds on an earlier move, which is under way or postponed
		}
		seen[g] = true
		switch {
		case c.Member(to) == nil:
			continue
		case m.Kind != balance.CopySecondary && control.MissedByClients(c, now, c.Member(to)):
			st.Waiting = fmt.Sprintf("%s has been back for less than a minute, in which some clients cannot reach it", c.ServerName(to))
			continue
		case m.Kind == balance.HandOver && handOvers < MaxBalanceHandOvers:
			handOvers++
		case m.Kind != balance.HandOver && copies < maxBalanceCopies && taken[to] < maxBalanceCopiesTo:
			copies++
			taken[to]++
		default:
			continue
		}
		steps := planOfMove(m, pic.nodes)
		r.planned[g] = steps
		c.SetPlan(g, steps, j.ID)
	}
	if r.busy = len(r.planned); r.busy > 0 {
		st.Waiting = ""
	}
	return st
}

// ended counts the moves that ended since the last look.
func (r *balanceRun) ended(busy int) int64 {
	n := r.busy - busy
	r.busy = busy
	return int64(n)
}

func planOfMove(m balance.Move, nodes []proto.NodeID) []control.PlanStep {
	from, to := nodes[m.From], nodes[m.To]
	switch m.Kind {
	case balance.HandOver:
		return []control.PlanStep{{Type: proto.CTUpgradeToPrimary, Node: to}}
	case balance.CopyPrimary:
		return []control.PlanStep{{Type: proto.CTAddSecondary, Node: to}, {Type: proto.CTUpgradeToPrimary, Node: to}, {Type: proto.CTRemove, Node: from}}
	}
	return []control.PlanStep{{Type: proto.CTAddSecondary, Node: to}, {Type: proto.CTRemove, Node: from}}
}

// arrived tells whether the register shows what a plan wanted.
func (c *Controller) arrived(g proto.GPID, steps []control.PlanStep) bool {
	p := c.State().Partition(g)
	if p == nil {
		return false
	}
	for _, s := range steps {
		switch s.Type {
		case proto.CTAddSecondary:
			if !p.IsMember(s.Node) {
				return false
			}
		case proto.CTRemove:
			if p.IsMember(s.Node) {
				return false
			}
		case proto.CTUpgradeToPrimary:
			if p.Primary != s.Node {
				return false
			}
		}
	}
	return true
}

// AutoBalance looks from time to time whether the cluster is uneven, and at level lively begins to even it out.
func (c *Controller) AutoBalance(now control.Now, out *control.Effects) {
	if now.Mono < c.balanceAt {
		return
	}
	c.balanceAt = now.Mono + int64(c.period)
	if c.Level() < proto.LevelSteady || c.balancing() {
		return
	}
	rest, _ := c.atRest()
	alive, all := c.Census()
	if !rest || alive < all || c.counted.revision == c.State().Revision() && now.Mono-c.counted.at < surveyAgain {
		return
	}
	c.plan(now, purpose{auto: true}, out)
}

// countMoves keeps how uneven the cluster is, and begins a balance where that is wanted.
func (c *Controller) countMoves(now control.Now, pic *balanceInput, moves []balance.Move, out *control.Effects) {
	n := operations{revision: pic.revision, at: pic.at}
	for _, m := range moves {
		switch m.Kind {
		case balance.HandOver:
			n.movePrimary++
		case balance.CopyPrimary:
			n.copyPrimary++
		case balance.CopySecondary:
			n.copySecondary++
		}
	}
	c.counted = n
	if pic.auto && len(moves) > 0 && c.Level() >= proto.LevelLively && !c.balancing() {
		c.Propose(&state.StartJob{Job: state.Job{Kind: state.JobBalance, Auto: true, Started: now.Unix, Changed: now.Unix}}, out)
	}
}

// balancing tells whether there is a balance that has not ended.
func (c *Controller) balancing() bool {
	return slices.ContainsFunc(c.State().Jobs(), func(j *state.Job) bool { return j.Active() && j.Kind == state.JobBalance })
}

// Operations returns the moves that a balance would have to make, as last counted; known is false
// before anything was counted.
func (c *Controller) Operations() (movePrimary, copyPrimary, copySecondary int, known bool) {
	return c.counted.movePrimary, c.counted.copyPrimary, c.counted.copySecondary, c.counted.at != 0
}
