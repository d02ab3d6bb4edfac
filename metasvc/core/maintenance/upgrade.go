package maintenance

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/rebalance"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// upgradeSilenceLimit is how long a server may be silent before an upgrade pauses: longer than a
// reconnect takes, and short enough that operators need not wonder.
const upgradeSilenceLimit = 15 * time.Second

// ToUpgrade lists the servers that do not run a version yet, or all servers if version is empty.
// Unresponsive servers come first: restarting them costs nothing. Sentinel clients use the server
// that has been available for longest, so that server comes last and they move only once.
func (c *Controller) ToUpgrade(version string) (left []string) {
	members := c.ListedMembers()
	slices.SortStableFunc(members, func(a, b control.Member) int {
		switch {
		case a.Usable() == b.Usable():
			return cmp.Compare(cmp.Or(b.RedisSince(), math.MaxInt64), cmp.Or(a.RedisSince(), math.MaxInt64))
		case b.Usable():
			return -1
		}
		return 1
	})
	for _, m := range members {
		if n := c.State().Node(m.ID()); n.Mode != state.NodeLeaving && (version == "" || n.Version != version || !m.Usable()) {
			left = append(left, string(n.ID[:]))
		}
	}
	return left
}

// AwaitHealth is the step before each server, and after the last one.
func (c *Controller) AwaitHealth(now control.Now, j *state.Job, _ *control.Effects) control.StepState {
	st, serving := c.awaitServers(now, j)
	if st.Pause != "" {
		return st
	}
	lacking := int64(0)
	return control.After(c.OverTables(c.TablesThat(nil), func(_ control.Now, a *state.App, i int32, _ *control.Effects) {
		if !a.Partitions[i].Unborn() && !c.whole(a, i, serving) {
			lacking++
		}
	}), func(now control.Now, _ *control.Effects) control.StepState {
		st, _ := c.awaitServers(now, j) // one may have gone silent meanwhile
		if st.Pause == "" && lacking > 0 {
			st.Left += lacking
			st.Waiting = fmt.Sprintf("%d partitions lack a member", st.Left)
		}
		return st
	})
}

// awaitServers is the part of awaitHealth that checks the servers. It also counts those in service.
func (c *Controller) awaitServers(now control.Now, j *state.Job) (st control.StepState, serving int32) {
	for m := range c.Members() {
		n := c.State().Node(m.ID())
		switch silent := time.Duration(now.Mono - m.Heard()); {
		case !n.Address.IsValid() || n.Mode == state.NodeLeaving:
		case m.Usable() && n.Mode == state.NodeInService:
			serving++
		case m.Usable(), m.ID() == j.Node: // it was drained, or is due for its restart anyway
		case silent > upgradeSilenceLimit:
			return control.StepState{Left: 1, Pause: fmt.Sprintf("%s is not responding", c.ServerName(m.ID()))}, serving
		default:
			st.Left++
			st.Waiting = fmt.Sprintf("%s has been silent for %v", c.ServerName(m.ID()), silent.Round(time.Second))
		}
	}
	return st, serving
}

// whole reports whether a partition has a primary and as many healthy members as the number of
// servers allows.
func (c *Controller) whole(a *state.App, i, servers int32) bool {
	p, g := &a.Partitions[i], proto.GPID{App: a.Info.AppID, Part: i}
	if !c.Well(p.Primary, g) {
		return false
	}
	well := int32(1)
	for _, n := range p.Secondaries {
		if c.Well(n, g) {
			well++
		}
	}
	return well >= min(a.Info.MaxReplicaCount, servers)
}

// DrainForUpgrade drains the server, unless it has been restarted already.
func (c *Controller) DrainForUpgrade(now control.Now, j *state.Job, out *control.Effects) control.StepState {
	n, m := c.State().Node(j.Node), c.Member(j.Node)
	if n == nil || !n.Address.IsValid() || m == nil || !m.Usable() || n.Incarnation != j.Since {
		return control.StepState{}
	}
	return c.DrainSecondaries(now, j, out)
}

// AwaitRestart is the step in which the operator restarts the drained server.
func (c *Controller) AwaitRestart(now control.Now, j *state.Job, _ *control.Effects) control.StepState {
	n, m := c.State().Node(j.Node), c.Member(j.Node)
	other := c.silentBeside(now, j.Node)
	switch {
	case n == nil || m == nil || !n.Address.IsValid():
		return control.StepState{} // it was removed, or came back with empty disks under a new ID
	case n.Incarnation == j.Since && other != nil: // a restart now would take a second member of some partitions
		return control.StepState{Left: 1, Pause: fmt.Sprintf("%s is not responding; do not restart %s before it is back", c.ServerName(other.ID()), c.ServerName(j.Node))}
	case n.Incarnation == j.Since && j.Version == "":
		return control.StepState{Left: 1, Waiting: fmt.Sprintf("restart %s now", c.ServerName(j.Node))}
	case n.Incarnation == j.Since && n.Version != j.Version:
		return control.StepState{Left: 1, Waiting: fmt.Sprintf("restart %s with version %s now", c.ServerName(j.Node), j.Version)}
	case !m.Usable():
		return control.StepState{Left: 1, Waiting: fmt.Sprintf("%s is starting", c.ServerName(j.Node))}
	case j.Version != "" && n.Version != j.Version:
		return control.StepState{Left: 1, Pause: fmt.Sprintf("%s runs version %s, not %s", c.ServerName(j.Node), orUnknown(n.Version), j.Version)}
	}
	return control.StepState{}
}

// silentBeside returns a server, other than the one being upgraded, that has been silent for longer
// than upgradeSilenceLimit.
func (c *Controller) silentBeside(now control.Now, turn proto.NodeID) control.Member {
	for m := range c.Members() {
		n := c.State().Node(m.ID())
		if m.ID() != turn && !m.Usable() && n.Address.IsValid() && n.Mode != state.NodeLeaving && time.Duration(now.Mono-m.Heard()) > upgradeSilenceLimit {
			return m
		}
	}
	return nil
}

func orUnknown(version string) string {
	if version == "" {
		return "unknown"
	}
	return version
}

// ReturnPrimaries is the last step of an upgrade, and moves each primary back to its original
// server. Otherwise the server that was restarted last would have no primaries. A balance would do
// for most clusters, but would also undo an operator's own placement.
func (c *Controller) ReturnPrimaries(_ control.Now, j *state.Job, _ *control.Effects) control.StepState {
	var st control.StepState
	r, busy := c.upgradeOf(j.ID), 0
	tries, homes := r.tries, j.ReadHomes()
	each := func(now control.Now, home proto.NodeID, g proto.GPID) {
		p := c.State().Partition(g)
		switch {
		case p == nil || !c.State().App(g.App).Available() || p.Primary == home:
			return
		case c.Moving(g):
			busy++
		case !slices.Contains(p.Secondaries, home) || !c.Well(home, g) || !c.Well(p.Primary, g) || c.State().Node(home).Mode != state.NodeInService,
			tries[g] >= rebalance.MaxMoveTries:
			return // the original server cannot take it back, and any other will do
		case control.MissedByClients(c, now, c.Member(home)):
			st.Waiting = fmt.Sprintf("%s has been back for less than a minute, in which some clients cannot reach it", c.ServerName(home))
		case busy < rebalance.MaxBalanceHandOvers:
			busy++
			tries[g]++
			c.SetPlan(g, []control.PlanStep{{Type: proto.CTUpgradeToPrimary, Node: home}}, j.ID)
		}
		st.Left++
	}
	return control.After(&control.Sweep{Next: func(now control.Now, _ *control.Effects) bool {
		home, g, ok := homes.Next()
		if ok {
			each(now, home, g)
		}
		return ok
	}}, func(now control.Now, out *control.Effects) control.StepState {
		if busy > 0 {
			st.Waiting = ""
		}
		if st.Left > 0 {
			return st
		}
		return c.judgeSpread(now, r, out)
	})
}

// judgeSpread ends an upgrade with a remark if the primaries are spread unevenly.
func (c *Controller) judgeSpread(now control.Now, r *upgradeRun, out *control.Effects) (st control.StepState) {
	if r.surveyed == 0 {
		r.surveyed = now.Mono
	}
	if c.balancer.SurveyedAt() < r.surveyed {
		c.balancer.Survey(now, out)
		return control.StepState{Thinking: true}
	}
	if handOvers, _, _, _ := c.balancer.Operations(); handOvers > 0 {
		st.Remark = "the primaries are not spread evenly, as before the upgrade; `rebalance` would do that"
	}
	return st
}
