package shard

import (
	"maps"
	"strconv"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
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
	leader := newFakeMeta(t)
	c := newCluster(t, 2)
	c.table(1, 2, nil)
	apps, parts := get(c.meta, func() map[int32]proto.AppInfo { return maps.Clone(c.meta.apps) }),
		get(c.meta, func() map[proto.GPID]proto.PartitionConfig { return maps.Clone(c.meta.parts) })
	leader.with(func() { leader.apps, leader.parts = apps, parts })
	// The meta that led steps down: it names the new leader to whoever says hello.
	c.meta.with(func() { c.meta.redirect = hostPort(t, leader.addr()) })
	c.meta.hangUp()
	testenv.Eventually(t, "beacons reach the new leader", func() bool { return leader.beaconed() > 1 })
	c.dial().put(1, 2, "k", "s", "v")
	c.quiet()
}

func TestLinkLeavesASilentMeta(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"silent from the start", "answers hello only"} {
		t.Run(how, func(t *testing.T) {
			bad := newFakeMeta(t)
			bad.with(func() { bad.silent, bad.deaf = how == "silent from the start", true })
			good := newFakeMeta(t)
			good.with(func() { good.redirect = hostPort(t, bad.addr()) })
			opts := testOptions(t, t.TempDir(), 1, bad.addr(), good.addr())
			leavesSilentMeta(&opts)
			n, err := Start(opts)
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := n.Stop(within(t)); err != nil {
					t.Error(err)
				}
			}()
			testenv.Eventually(t, "the bad meta is asked first", func() bool { return bad.greeted() > 0 })
			good.with(func() { good.redirect = proto.HostPort{} })
			testenv.Eventually(t, "the good meta gets beacons", func() bool { return good.beaconed() > 1 })
		})
	}
}

func TestLinkSurvivesAnythingOnTheMetaPort(t *testing.T) {
	t.Parallel()
	wrong := newFakeMeta(t)
	wrong.with(func() { wrong.cluster = "another" })
	good := newFakeMeta(t)
	dead := heldport.Take(t, 1)
	opts := testOptions(t, t.TempDir(), 1, "127.0.0.1:"+strconv.Itoa(dead), wrong.addr(), good.addr())
	n, err := Start(opts)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Stop(within(t)); err != nil {
			t.Error(err)
		}
	}()
	testenv.Eventually(t, "the right meta gets beacons", func() bool { return good.beaconed() > 1 })
	if wrong.beaconed() > 0 {
		t.Error("beacons went to another cluster")
	}
	// A frame that is none ends the connection, and the link comes back.
	before := good.greeted()
	good.with(func() {
		for _, s := range good.conns {
			s.conn.Write([]byte("no frame of ours at all, forty bytes....."))
		}
	})
	testenv.Eventually(t, "the link comes back", func() bool { return good.greeted() > before })
}

// A node whose meta group is gone serves on, and stops in time.
func TestMetaOutage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, leavesSilentMeta)
	c.table(1, 2, nil)
	c.meta.close()
	cl := c.dial()
	for end := time.Now().Add(2 * c.opts.AckTimeout); time.Now().Before(end); {
		cl.put(1, 2, "k", "s", "v")
	}
	c.quiet()
}

// leavesSilentMeta has a node give up a silent meta server soon. By default a stall does not end
// the connection, because messages that a test pushes once would be lost with it.
func leavesSilentMeta(o *Options) { o.AckTimeout = 3 * time.Second }
