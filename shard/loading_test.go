package shard

import (
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// loading is a bulk load that a test has servers carry out.
type loading struct {
	t     testing.TB
	meta  *fakeMeta
	order proto.LoadOrder
}

func newLoading(t testing.TB, m *fakeMeta, table, partitions int32, folder string) *loading {
	return &loading{t, m, proto.LoadOrder{
		GPID: proto.GPID{App: table}, Load: 1000, AppName: "t", Partitions: partitions, Provider: "folder", Folder: folder,
	}}
}

// everywhere orders a task of all members of all partitions until they are at a step.
func (l *loading) everywhere(task proto.LoadTask, step proto.LoadStep) {
	l.t.Helper()
	for i := range l.order.Partitions {
		g := proto.GPID{App: l.order.GPID.App, Part: i}
		for _, node := range l.members(g) {
			l.until(g, node, task, step)
		}
	}
}

func (l *loading) members(g proto.GPID) []proto.NodeID {
	c := l.meta.config(g)
	return append([]proto.NodeID{c.Primary}, c.Secondaries...)
}

func (l *loading) until(g proto.GPID, node proto.NodeID, task proto.LoadTask, step proto.LoadStep) proto.LoadState {
	l.t.Helper()
	o, at, last := l.order, loadAt{g, node}, proto.LoadState{}
	o.GPID, o.Task = g, task
	l.meta.with(func() { delete(l.meta.loads, at) })
	defer func() {
		if l.t.Failed() {
			l.t.Logf("last seen: %+v", last)
		}
	}()
	testenv.Eventually(l.t, g.String()+" is at the step", func() bool {
		last = get(l.meta, func() proto.LoadState {
			for s := range l.meta.greetedSessions {
				if l.meta.nodeOf(s) == node {
					s.send(proto.PeerLoadOrder, &o)
				}
			}
			return l.meta.loads[at]
		})
		return last.Load == o.Load && last.Step == step
	})
	return last
}
