package shard

import (
	"maps"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// What a node remembers of its tables is what metas that lost everything start from: the newest description, also after a
// restart, and of a table whose replica does not open.
func TestHelloDescribesTables(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, func(o *Options) { o.Zone = "rack7" })
	c.Table(1, 4, nil)
	c.Table(2, 1, map[string]string{"business.info": "x"})
	envs := map[string]string{"default_ttl": "77", "business.info": "y"}
	idempotent := true
	c.Meta.With(func() {
		app := c.Meta.Apps[1]
		app.AppName, app.CreateSecond, app.InitPartitionCount, app.AtomicIdempotent = "renamed", 12345, 2, &idempotent
		c.Meta.Apps[1] = app
	})
	c.Meta.SetEnvs(1, envs)
	for i := range int32(4) {
		g := proto.GPID{App: 1, Part: i}
		testenv.Eventually(t, g.String()+" has recorded the change", func() bool {
			return onPartition(c.Node, g, func(p *partition) bool { return p.assigned.recorded.AppName == "renamed" })
		})
	}
	c.Meta.With(func() { c.Meta.Apps, c.Meta.Parts = map[int32]proto.AppInfo{}, map[proto.GPID]proto.PartitionConfig{} })
	c.Restart(2)
	hello := fixture.Get(c.Meta, func() proto.NodeHello { return c.Meta.Hello })
	if hello.Zone != "rack7" || len(hello.Apps) != 2 || len(hello.Replicas) != 5 {
		t.Fatalf("hello: zone %q, %d tables, %d replicas", hello.Zone, len(hello.Apps), len(hello.Replicas))
	}
	a := hello.Apps[0]
	if a.AppID != 1 || a.AppName != "renamed" || a.AppType != "pegasus" || a.PartitionCount != 4 || a.MaxReplicaCount != 1 ||
		!a.IsStateful || a.CreateSecond != 12345 || a.InitPartitionCount != 2 || a.AtomicIdempotent == nil || !*a.AtomicIdempotent ||
		!maps.Equal(a.Envs, envs) || a.Status != proto.AppAvailable {
		t.Errorf("remembered: %+v", a)
	}
	if b := hello.Apps[1]; b.AppID != 2 || b.Envs["business.info"] != "x" {
		t.Errorf("remembered: %+v", b)
	}
}

// What was asked and not answered is asked again on the next connection.
func TestLinkAsksAgain(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.Meta.With(func() { c.Meta.HoldAcks = true })
	c.Meta.Table(1, 3, nil)
	testenv.Eventually(t, "the node has asked", func() bool {
		n := 0
		onShard(c.Node, 0, func(sh *Shard) { n = sh.node.link.Asking() })
		return n == 3
	})
	c.Meta.With(func() { c.Meta.HoldAcks = false })
	c.Meta.HangUp()
	c.Served(1, 3)
	testenv.Eventually(t, "nothing is open", func() bool {
		n := 1
		onShard(c.Node, 0, func(sh *Shard) { n = sh.node.link.Asking() })
		return n == 0
	})
	c.Quiet()
}
