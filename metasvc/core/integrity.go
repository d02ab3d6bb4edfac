package core

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/internal/replicacheck"
	"pegasus/netcore/proto"
)

// replicaChecks connects package replicacheck to the leader. The zero value is ready.
type replicaChecks struct {
	controller replicacheck.Controller
	keys       replicacheck.KeyScheduler
	// links holds the connection on which each node last reported. Only there it takes orders:
	// after a new Hello it may run an earlier release.
	links map[proto.NodeID]uint64
}

// IntegrityNews is a node's report of damaged replicas and finished tasks.
type IntegrityNews struct {
	Link uint64
	Msg  *proto.IntegrityReport
}

func (IntegrityNews) event() {}

func (k *replicaChecks) report(c *Core, now Now, e IntegrityNews, out *Effects) {
	m := c.byLink[e.Link]
	if m == nil {
		return
	}
	if k.links == nil {
		k.links = map[proto.NodeID]uint64{}
	}
	k.links[m.id] = e.Link
	k.controller.Report(checkedCluster{k, c, now, out}, m.id, e.Msg)
}

func (k *replicaChecks) tick(c *Core, now Now, out *Effects) {
	c.visit(k.controller.Tick(checkedCluster{k, c, now, out}))
}

// checkedCluster implements replicacheck.Cluster for one step.
type checkedCluster struct {
	k   *replicaChecks
	c   *Core
	now Now
	out *Effects
}

func (v checkedCluster) Now() (mono, unix int64) { return v.now.Mono, v.now.Unix }

func (v checkedCluster) Frozen() bool { return v.c.Level() <= proto.LevelFreezed }

func (v checkedCluster) Partition(g proto.GPID) (replicacheck.Partition, bool) {
	c := v.c
	a, p := c.st.App(g.App), c.st.Partition(g)
	if a == nil || !a.Available() || p == nil || p.Primary.IsZero() {
		return replicacheck.Partition{}, false
	}
	view := replicacheck.Partition{
		Name: c.st.PartitionName(g), Ballot: p.Ballot, Wanted: int(a.Info.MaxReplicaCount), MinWritable: int(c.MinReplicas(a)),
	}
	control.MembersOf(p, func(id proto.NodeID) {
		m := c.byID[id]
		view.Members = append(view.Members, replicacheck.Member{
			ID: id, Name: c.name(id), Available: c.well(id, g) && m.usable(), TakesOrders: v.takesOrders(m),
		})
	})
	return view, true
}

func (v checkedCluster) takesOrders(m *member) bool {
	return m != nil && m.link != 0 && v.k.links[m.id] == m.link
}

func (v checkedCluster) Order(to proto.NodeID, o *proto.IntegrityOrder) {
	if m := v.c.byID[to]; v.takesOrders(m) {
		v.out.Send = append(v.out.Send, Send{Link: m.link, Kind: proto.PeerIntegrityOrder, Msg: o})
	}
}

func (v checkedCluster) HandOver(g proto.GPID, to proto.NodeID) {
	primary := v.c.byID[v.c.st.Partition(g).Primary]
	v.c.sendProposal(v.now, g, action{typ: proto.CTUpgradeToPrimary, node: to, to: primary}, v.out)
}
