package protocol

import (
	"maps"
	"strconv"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
	"pegasus/shard"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

func hostPort(t *testing.T, addr string) proto.HostPort {
	t.Helper()
	h, ok := proto.ParseHostPort(addr)
	if !ok {
		t.Fatalf("address %q", addr)
	}
	return h
}

func TestLinkFollowsTheLeader(t *testing.T) {
	t.Parallel()
	leader := fixture.NewFakeMeta(t)
	c := nodetest.NewCluster(t, 2)
	c.Table(1, 2, nil)
	apps, parts := fixture.Get(c.Meta, func() map[int32]proto.AppInfo { return maps.Clone(c.Meta.Apps) }),
		fixture.Get(c.Meta, func() map[proto.GPID]proto.PartitionConfig { return maps.Clone(c.Meta.Parts) })
	leader.With(func() { leader.Apps, leader.Parts = apps, parts })
	// The meta that led steps down: it names the new leader to whoever says hello.
	c.Meta.With(func() { c.Meta.Redirect = hostPort(t, leader.Addr()) })
	c.Meta.HangUp()
	testenv.Eventually(t, "beacons reach the new leader", func() bool { return leader.Beaconed() > 1 })
	c.Dial().Put(1, 2, "k", "s", "v")
	c.Quiet()
}

func TestLinkLeavesASilentMeta(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"silent from the start", "answers hello only"} {
		t.Run(how, func(t *testing.T) {
			bad := fixture.NewFakeMeta(t)
			bad.With(func() { bad.Silent, bad.Deaf = how == "silent from the start", true })
			good := fixture.NewFakeMeta(t)
			good.With(func() { good.Redirect = hostPort(t, bad.Addr()) })
			opts := nodetest.NodeOptions(t, t.TempDir(), 1, bad.Addr(), good.Addr())
			leavesSilentMeta(&opts)
			n, err := shard.Start(opts)
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := n.Stop(fixture.Within(t)); err != nil {
					t.Error(err)
				}
			}()
			testenv.Eventually(t, "the bad meta is asked first", func() bool { return bad.Greeted() > 0 })
			good.With(func() { good.Redirect = proto.HostPort{} })
			testenv.Eventually(t, "the good meta gets beacons", func() bool { return good.Beaconed() > 1 })
		})
	}
}

func TestLinkSurvivesAnythingOnTheMetaPort(t *testing.T) {
	t.Parallel()
	wrong := fixture.NewFakeMeta(t)
	wrong.With(func() { wrong.Cluster = "another" })
	good := fixture.NewFakeMeta(t)
	dead := heldport.Take(t, 1)
	opts := nodetest.NodeOptions(t, t.TempDir(), 1, "127.0.0.1:"+strconv.Itoa(dead), wrong.Addr(), good.Addr())
	n, err := shard.Start(opts)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Stop(fixture.Within(t)); err != nil {
			t.Error(err)
		}
	}()
	testenv.Eventually(t, "the right meta gets beacons", func() bool { return good.Beaconed() > 1 })
	if wrong.Beaconed() > 0 {
		t.Error("beacons went to another cluster")
	}
	// A frame that is none ends the connection, and the link comes back.
	before := good.Greeted()
	good.With(func() {
		for _, s := range good.Conns {
			s.Conn.Write([]byte("no frame of ours at all, forty bytes....."))
		}
	})
	testenv.Eventually(t, "the link comes back", func() bool { return good.Greeted() > before })
}

// A node whose meta group is gone serves on, and stops in time.
func TestMetaOutage(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2, leavesSilentMeta)
	c.Table(1, 2, nil)
	c.Meta.Close()
	cl := c.Dial()
	for end := time.Now().Add(2 * c.Opts.AckTimeout); time.Now().Before(end); {
		cl.Put(1, 2, "k", "s", "v")
	}
	c.Quiet()
}

// leavesSilentMeta has a node give up a silent meta server soon. By default a stall does not end
// the connection, because messages that a test pushes once would be lost with it.
func leavesSilentMeta(o *shard.Options) { o.AckTimeout = 3 * time.Second }
