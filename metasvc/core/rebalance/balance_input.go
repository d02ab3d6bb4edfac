package rebalance

import (
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/internal/balance"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// To plan a balance, the leader takes an incremental snapshot of the cluster, which package balance
// evaluates outside the loop. The cluster may change meanwhile, so every move is checked against
// the register when it is made; see control.Planner.

// PlanMoves is the asynchronous task that computes the moves. It takes up to several seconds, and
// uses only its own fields.
type PlanMoves struct {
	Cluster *balance.Cluster
	Options balance.Options
}

// Run computes the moves.
func (p *PlanMoves) Run() []balance.Move { return balance.Plan(p.Cluster, p.Options) }

// balanceInput is a snapshot of the cluster that is being taken or evaluated.
type balanceInput struct {
	purpose
	cluster *balance.Cluster
	nodes   []proto.NodeID // by index in the snapshot
	index   map[proto.NodeID]int
	tables  []int32 // tables that are not in the snapshot yet
	ignored []int32
	// revision and at are the state's revision and the time when the snapshot was begun.
	revision, at int64
}

// purpose says what a plan is for: a job, or measuring how uneven the cluster is.
type purpose struct {
	job   int64
	table int32 // the only one to be balanced; 0: all
	auto  bool  // start a job if the plan has moves
}

// plan starts computing moves, unless a plan is already in progress.
func (c *Controller) plan(now control.Now, why purpose, out *control.Effects) {
	if c.picture != nil {
		return
	}
	ignored, _ := state.ParseIDs(c.State().Options()[state.OptIgnoredApps])
	pic := &balanceInput{
		purpose: why, cluster: &balance.Cluster{}, index: make(map[proto.NodeID]int),
		ignored: ignored, revision: c.State().Revision(), at: now.Mono,
	}
	c.snapshotNodes(pic)
	c.Visit(len(c.State().Tables()))
	for _, a := range c.State().Tables() {
		if a.Available() {
			pic.tables = append(pic.tables, a.Info.AppID)
		}
	}
	c.picture = pic
	c.Begin(now, c.snapshotTables(pic), out)
}

func (c *Controller) snapshotNodes(pic *balanceInput) {
	for m := range c.Members() {
		pic.index[m.ID()] = len(pic.nodes)
		pic.nodes = append(pic.nodes, m.ID())
		n := balance.Node{Zone: c.State().Node(m.ID()).Zone}
		if m.Usable() && c.State().Node(m.ID()).Mode == state.NodeInService {
			n.Gives, n.Takes = true, !m.Full() && !c.State().BlackListed(m.ID())
		}
		for _, d := range m.Disks() {
			if d.Tag != control.LogTag {
				n.Capacity += d.CapacityMB
			}
		}
		pic.cluster.Nodes = append(pic.cluster.Nodes, n)
	}
}

// snapshotTables adds the tables to the snapshot one after the other, and then starts the
// evaluation.
func (c *Controller) snapshotTables(pic *balanceInput) control.IncrementalTask {
	return func(_ control.Now, limit int, out *control.Effects) (visited int, done bool) {
		for visited < limit {
			if len(pic.tables) == 0 {
				c.StartTask(&PlanMoves{pic.cluster, c.balanceOptions(pic.table, countedMoves)}, out)
				return visited, true
			}
			n, whole := c.snapshotTable(pic, pic.tables[0], limit-visited)
			visited += max(n, 1)
			if whole {
				pic.tables = pic.tables[1:]
			}
		}
		return visited, false
	}
}

// snapshotTable adds at most limit partitions of a table, and reports whether the table is
// complete.
func (c *Controller) snapshotTable(pic *balanceInput, id int32, limit int) (drawn int, whole bool) {
	if last := len(pic.cluster.Tables) - 1; last < 0 || pic.cluster.Tables[last].ID != id {
		pic.cluster.Tables = append(pic.cluster.Tables, balance.Table{ID: id, Fixed: slices.Contains(pic.ignored, id)})
	}
	t, a := &pic.cluster.Tables[len(pic.cluster.Tables)-1], c.State().App(id)
	if a == nil || !a.Available() || a.Splitting { // it may have changed since the last piece
		t.Fixed = true
	}
	if a == nil {
		return 0, true
	}
	from := len(t.Partitions)
	to := max(from, min(from+limit, len(a.Partitions)))
	t.Partitions = slices.Grow(t.Partitions, max(0, len(a.Partitions)-from))
	secondaries := make([]int, 0, (to-from)*max(0, int(a.Info.MaxReplicaCount)-1))
	for i := from; i < to; i++ {
		t.Partitions = append(t.Partitions, c.snapshotPartition(pic, a, int32(i), &secondaries))
	}
	return to - from, to >= len(a.Partitions)
}

// snapshotPartition appends the secondaries to a list that all partitions share.
func (c *Controller) snapshotPartition(pic *balanceInput, a *state.App, i int32, secondaries *[]int) balance.Partition {
	p, g := &a.Partitions[i], proto.GPID{App: a.Info.AppID, Part: i}
	q := balance.Partition{Primary: -1}
	if at, ok := pic.index[p.Primary]; ok {
		q.Primary = at
		if m := c.Member(p.Primary); m != nil {
			l := m.Loads().Of(g)
			q.Bytes, q.Reads, q.Writes = l.Bytes, l.ReadsPerSec, l.WritesPerSec
		}
	}
	from := len(*secondaries)
	for _, n := range p.Secondaries {
		if at, ok := pic.index[n]; ok {
			*secondaries = append(*secondaries, at)
		}
	}
	q.Secondaries = (*secondaries)[from:len(*secondaries):len(*secondaries)]
	if a.Info.LocalReads() {
		c.addSecondaryReads(&q, g, p.Secondaries)
	}
	q.Fixed = q.Primary < 0 || !c.Sound(a, g) || c.Asked(g) || c.Moving(g)
	if r := c.runs[pic.job]; r != nil {
		q.Fixed = q.Fixed || r.tries[g] >= MaxMoveTries
	}
	return q
}

// addSecondaryReads books the reads of secondaries like writes, which every member carries. Only
// the primary's excess over the mean of its secondaries moves with its role.
func (c *Controller) addSecondaryReads(q *balance.Partition, g proto.GPID, secondaries []proto.NodeID) {
	var reads int64
	for _, n := range secondaries {
		if m := c.Member(n); m != nil {
			reads += m.Loads().Of(g).ReadsPerSec
		}
	}
	if n := int64(len(secondaries)); n > 0 {
		total := q.Reads + reads
		each := min(reads/n, total/(n+1))
		q.Reads, q.Writes = total-each*(n+1), q.Writes+each
	}
}

// MovesFound ends a plan.
func (c *Controller) MovesFound(now control.Now, moves []balance.Move, out *control.Effects) {
	pic := c.picture
	c.picture = nil
	if r := c.runs[pic.job]; r != nil {
		r.found = &found{pic, moves}
	} else if pic.job == 0 {
		c.countMoves(now, pic, moves, out)
	}
}
