package monitor

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/metasvc/console"
	"pegasus/metasvc/core"
	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/internal/server"
	"pegasus/metasvc/state"
	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/health/statename"
	"pegasus/netcore/proto"
)

// The data of the console, made of the core's state and of what nodes told of their loads.

const (
	concernsShown = 200
	hotShown      = 30
	jobsShown     = 100
)

func (w *Watcher) now() core.Now { return w.s.Now() }

func levelWord(l proto.MetaFunctionLevel) string { return strings.TrimPrefix(l.String(), "fl_") }

// News are the events behind a number.
func (w *Watcher) News(after int64) *console.News {
	notes, last := w.s.Core.State().Notes(after)
	n := &console.News{Events: make([]console.Event, len(notes)), LastEvent: last}
	for i, note := range notes {
		n.Events[i] = console.Event{Seq: note.Seq, At: note.At, Kind: note.Kind, Text: note.Text}
	}
	return n
}

// Look makes the overview. Like everything that takes a survey it runs in the lane.
func (w *Watcher) Look(by *server.Survey) (v *console.Overview, ok bool) {
	if !by.Turn(func() { v = w.outline() }) {
		return nil, false
	}
	if h := w.Assessor.recent(); h != nil {
		v.Problems = append(v.Problems, h.Problems...)
	}
	queues := map[int32]console.Queue{}
	if !by.Nodes(func(n *inspect.NodeLook) {
		w.addQueues(queues, n.ID)
		v.Nodes = append(v.Nodes, w.node(n))
		w.eachLoad(n.ID, func(l *proto.ReplicaLoad) {
			if len(l.HotKeys) > 0 && !w.hasLocalReads(l.GPID.App) {
				v.Hot = append(v.Hot, w.hotOf(n.ID, l)...)
			}
		})
	}) {
		return nil, false
	}
	var all Mean
	ok = by.Tables(inspect.PartitionIterator{}, func(a *state.App, from, to int) bool {
		if from == 0 {
			v.Tables, all = append(v.Tables, w.table(a)), Mean{}
			v.Tables[len(v.Tables)-1].Queue = queues[a.Info.AppID]
		}
		w.addPartitions(&v.Tables[len(v.Tables)-1], &all, a, from, to, func(i int32, h inspect.Health) {
			if len(v.Concerns) >= concernsShown {
				v.MoreConcerns++
				return
			}
			g := proto.GPID{App: a.Info.AppID, Part: i}
			v.Concerns = append(v.Concerns, console.Concern{
				GPID: g.String(), Table: a.Info.AppName, Health: h.String(), Doing: w.s.Core.Inspect().Doing(w.now(), a, i),
			})
		})
		for i := from; i < to && a.Info.LocalReads(); i++ {
			v.Hot = append(v.Hot, w.hotOfPartition(a, i)...)
		}
		return true
	})
	slices.SortFunc(v.Hot, func(a, b console.Hot) int {
		return cmp.Or(cmp.Compare(b.PerSec, a.PerSec), cmp.Compare(a.HashKey, b.HashKey))
	})
	v.Hot = v.Hot[:min(len(v.Hot), hotShown)]
	return v, ok
}

// outline is what of the overview does not take long.
func (w *Watcher) outline() *console.Overview {
	c, st := w.s.Core, w.s.Core.State()
	v := &console.Overview{
		Cluster: w.s.Options.ClusterName, Version: w.s.Options.Version, Leader: w.s.Options.Advertise,
		ClusterVersion: int32(st.ClusterVersion()),
		Level:          levelWord(c.Level()), WantedLevel: levelWord(c.WantedLevel()), Changes: w.s.Options.Changes, Exposed: w.s.Options.Exposed, Revision: st.Revision(),
		Nodes: []console.Node{}, Tables: []console.Table{}, Concerns: []console.Concern{}, Jobs: []proto.Job{}, Hot: []console.Hot{},
		Problems: []proto.Problem{},
	}
	for _, m := range w.s.Members {
		v.Metas = append(v.Metas, m.ID)
	}
	for _, j := range slices.Backward(st.Jobs()) {
		if len(v.Jobs) == jobsShown {
			break
		}
		v.Jobs = append(v.Jobs, c.ViewJob(j))
	}
	return v
}

// eachLoad calls f with what a living node told of its replicas.
func (w *Watcher) eachLoad(node proto.NodeID, f func(*proto.ReplicaLoad)) {
	if w.status[node] == nil {
		return
	}
	loads := w.s.Core.Inspect().Loads(node)
	for i := range loads {
		f(&loads[i])
	}
}

// loadOf is the load of a partition, nil if its primary has not told of it or is dead.
func (w *Watcher) loadOf(a *state.App, i int) *proto.ReplicaLoad {
	if w.status[a.Partitions[i].Primary] == nil {
		return nil
	}
	return w.s.Core.Inspect().LoadOf(a, i)
}

func trafficOf(l *proto.ReplicaLoad) console.Traffic {
	return console.Traffic{Reads: l.ReadsPerSec, Writes: l.WritesPerSec, ReadBytes: l.ReadBytesPerS, WriteBytes: l.WriteBytesPerS}
}

// LatencyOf leaves out what is no measurement: of a replica that is all but idle, the one request
// that was slow, or that meta sent to see whether it answers, says nothing of the latency that
// clients see.
func LatencyOf(l *proto.ReplicaLoad) (out console.Latency) {
	if l.ReadsPerSec > 0 {
		out.ReadP50, out.ReadP99 = l.ReadP50, l.ReadP99
	}
	if l.WritesPerSec > 0 {
		out.WriteP50, out.WriteP99 = l.WriteP50, l.WriteP99
	}
	return out
}

// Mean makes one latency of many.
type Mean struct {
	reads, writes float64 // requests per second
	r50, w50      float64
	worst         console.Latency
}

func (m *Mean) Add(l *proto.ReplicaLoad) {
	m.reads += float64(l.ReadsPerSec)
	m.writes += float64(l.WritesPerSec)
	m.r50 += float64(l.ReadsPerSec * l.ReadP50)
	m.w50 += float64(l.WritesPerSec * l.WriteP50)
	one := LatencyOf(l)
	m.worst.ReadP99 = max(m.worst.ReadP99, one.ReadP99)
	m.worst.WriteP99 = max(m.worst.WriteP99, one.WriteP99)
}

func (m *Mean) Latency() console.Latency {
	l := m.worst
	if m.reads > 0 {
		l.ReadP50 = int64(m.r50 / m.reads)
	}
	if m.writes > 0 {
		l.WriteP50 = int64(m.w50 / m.writes)
	}
	return l
}

func (w *Watcher) node(n *inspect.NodeLook) console.Node {
	out := console.Node{
		ID: n.ID.String(), Address: n.Address.String(), Alive: n.Alive, Connected: n.Connected, Met: n.Met, SilentMS: silence(n.Silent),
		Shards: n.Shards, Primaries: n.Primaries, Replicas: n.Replicas, Learning: n.Learning, Failed: n.Failed, Disks: []console.Disk{},
		Mode: n.Mode.String(), Zone: n.Zone, Version: n.Version,
	}
	s := w.status[n.ID]
	if s == nil {
		return out
	}
	out.Measured = true
	disks := map[string]int{}
	for i := range s.Disks {
		d := &s.Disks[i]
		disks[d.Tag] = len(out.Disks)
		out.Disks = append(out.Disks, console.Disk{
			Tag: d.Tag, Dir: d.Dir, CapacityMB: d.CapacityMB, AvailableMB: d.AvailableMB, Status: diskStatus(d.Status),
		})
	}
	var m Mean
	loads := w.s.Core.Inspect().Loads(n.ID)
	for i := range loads {
		l := &loads[i]
		m.Add(l)
		out.Traffic.Add(trafficOf(l))
		out.Bytes += loadreport.Size(l)
		if at, ok := disks[l.DiskTag]; ok {
			out.Disks[at].Replicas++
			out.Disks[at].Bytes += loadreport.Size(l)
		}
	}
	out.Latency = m.Latency()
	for i := range s.Queues {
		out.Queue = out.Queue.Plus(queueOf(&s.Queues[i]))
	}
	return out
}

// silence is in milliseconds, and coarse: signs of life come every second, and an answer that says so would never be the same.
func silence(d time.Duration) int64 {
	if d < 2*time.Second {
		return 0
	}
	return d.Truncate(time.Second).Milliseconds()
}

func diskStatus(s int32) string {
	switch s {
	case 0:
		return "normal"
	case 1:
		return "full"
	}
	return "failed"
}

// table shows a table without its partitions.
func (w *Watcher) table(a *state.App) console.Table {
	t := console.Table{
		ID: a.Info.AppID, Name: a.Info.AppName, Status: statename.Of(proto.AppAvailable), Partitions: a.Info.PartitionCount, Want: a.Info.MaxReplicaCount,
		MinWrite: w.s.Core.MinReplicas(a), Health: map[string]int{}, Envs: maps.Clone(a.Info.Envs), Created: a.Info.CreateSecond,
	}
	if a.Info.Status != proto.AppAvailable {
		t.Status, t.Dropped, t.Expires = statename.Of(proto.AppDropped), a.Info.DropSecond, a.Info.ExpireSecond
	}
	return t
}

// addPartitions adds a piece of a table, and calls ill for every partition that is not healthy. all
// is the latency of those before.
func (w *Watcher) addPartitions(t *console.Table, all *Mean, a *state.App, from, to int, ill func(i int32, h inspect.Health)) {
	for i := from; i < to; i++ {
		h := w.s.Core.Inspect().Health(a, int32(i))
		t.Health[h.String()]++
		if h != inspect.Healthy {
			ill(int32(i), h)
		}
		if l := w.loadOf(a, i); l != nil {
			all.Add(l)
			t.Traffic.Add(trafficOf(l))
			t.Bytes += loadreport.Size(l)
			t.Measured++
		}
	}
	t.Latency = all.Latency()
}

func (w *Watcher) hotOf(node proto.NodeID, l *proto.ReplicaLoad) (list []console.Hot) {
	st := w.s.Core.State()
	for _, k := range l.HotKeys {
		h := console.Hot{GPID: l.GPID.String(), Node: st.NodeName(node), HashKey: literal(k.HashKey), Write: k.Write, PerSec: k.PerSec, Percent: k.Percent}
		if a := st.App(l.GPID.App); a != nil {
			h.Table = a.Info.AppName
		}
		list = append(list, h)
	}
	return list
}

// literal makes bytes that may be anything fit for people and for JSON.
func literal(s string) string {
	q := strconv.Quote(s)
	return q[1 : len(q)-1]
}

// Partitions shows a table by partition; nil when there is no such table. ok is false when the
// survey is over.
func (w *Watcher) Partitions(by *server.Survey, name string) (p *console.Partitions, ok bool) {
	id := int32(0)
	if !by.Turn(func() {
		if a := w.s.Core.State().AppByName(name); a != nil {
			id = a.Info.AppID
			p = &console.Partitions{Table: w.table(a), Partitions: make([]console.Partition, 0, len(a.Partitions))}
			p.Queues = w.queuesOfTable(&p.Table)
			for _, q := range p.Queues {
				p.Table.Queue = p.Table.Queue.Plus(q.Queue)
			}
		}
	}) || p == nil {
		return nil, !by.Over
	}
	var all Mean
	var dups duplications
	ok = by.Tables(inspect.IterateFrom(id), func(a *state.App, from, to int) bool {
		if a.Info.AppID != id {
			return false
		}
		dups.add(w.s.Core, a, from, to)
		w.addPartitions(&p.Table, &all, a, from, to, func(int32, inspect.Health) {})
		for i := from; i < to; i++ {
			p.Partitions = append(p.Partitions, w.partition(a, i))
			w.addSecondaryReads(p, a, i)
		}
		return true
	})
	p.Duplications = dups.sum()
	return p, ok
}

func (w *Watcher) partition(a *state.App, i int) console.Partition {
	c, st, reg := w.s.Core, w.s.Core.State(), &a.Partitions[i]
	row := console.Partition{
		Index: int32(i), Ballot: int64(reg.Ballot), Primary: st.NodeName(reg.Primary), Secondaries: []string{}, Learners: []string{},
		Health: c.Inspect().Health(a, int32(i)).String(), Doing: c.Inspect().Doing(w.now(), a, int32(i)), Hot: []console.Hot{},
	}
	if reg.Primary.IsZero() {
		row.Primary = ""
	}
	for _, n := range reg.Secondaries {
		row.Secondaries = append(row.Secondaries, st.NodeName(n))
	}
	r := c.Inspect().LookAtReplica(reg.Primary, proto.GPID{App: a.Info.AppID, Part: int32(i)})
	for _, n := range r.Learners {
		if n != reg.Primary && !slices.Contains(reg.Secondaries, n) {
			row.Learners = append(row.Learners, st.NodeName(n))
		}
	}
	if l := w.loadOf(a, i); l != nil {
		row.Bytes, row.Traffic, row.Latency, row.Measured = loadreport.Size(l), trafficOf(l), LatencyOf(l), true
		row.Hot = append(row.Hot, w.hotOfPartition(a, i)...)
	}
	return row
}

// Replicas shows a node by replica; nil when there is no such node. ok is false when the survey is
// over.
func (w *Watcher) Replicas(by *server.Survey, address string) (n *console.NodeReplicas, ok bool) {
	return n, by.Turn(func() {
		c, st := w.s.Core, w.s.Core.State()
		of := slices.DeleteFunc(c.Inspect().Listed(), func(id proto.NodeID) bool { return st.Node(id).Address.String() != address })
		c.Inspect().VisitNodes(w.now(), of, func(l *inspect.NodeLook) { n = w.nodeReplicas(l) })
	})
}

func (w *Watcher) nodeReplicas(l *inspect.NodeLook) *console.NodeReplicas {
	st, loads := w.s.Core.State(), map[proto.GPID]*proto.ReplicaLoad{}
	w.eachLoad(l.ID, func(r *proto.ReplicaLoad) { loads[r.GPID] = r })
	n := &console.NodeReplicas{Node: w.node(l), Replicas: []console.Replica{}, Queues: w.queuesOf(l.ID)}
	for _, r := range w.s.Core.Inspect().LookAtReplicas(l.ID) {
		row := console.Replica{
			GPID: r.GPID.String(), Role: roleOf(st.Partition(r.GPID), l.ID, r.Role), Ballot: int64(r.Ballot), Disk: r.DiskTag,
			Failure: r.Failure,
		}
		if a := st.App(r.GPID.App); a != nil {
			row.Table = a.Info.AppName
		}
		if load := loads[r.GPID]; load != nil {
			row.Bytes, row.Traffic, row.Latency, row.Measured = loadreport.Size(load), trafficOf(load), LatencyOf(load), true
		}
		n.Replicas = append(n.Replicas, row)
	}
	return n
}

// roleOf names the role that the register gives a node, else the one that the node reported.
func roleOf(p *state.Partition, id proto.NodeID, reported int32) string {
	const learner = 3 // consensus.Learner, as it stands in reports
	switch {
	case p != nil && p.Primary == id:
		return statename.Of(proto.PSPrimary)
	case p != nil && slices.Contains(p.Secondaries, id):
		return statename.Of(proto.PSSecondary)
	case reported == learner:
		return statename.Of(proto.PSPotentialSecondary)
	}
	return statename.Of(proto.PSInactive)
}
