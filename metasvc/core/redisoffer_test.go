package core

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// withServers returns a leader to which servers 1 to count have said Hello.
func withServers(t *testing.T, count int) (*Core, Now) {
	c, now := withState(t, testOptions(), tableNamed("t")), Now{Mono: int64(time.Hour), Unix: 1000}
	stepAll(t, c, now, Leadership{Role: Leading})
	for n := 1; n <= count; n++ {
		msg := &proto.NodeHello{Node: nodeID(n), Address: proto.NewHostPort(fmt.Sprint("n", n), 1), Incarnation: 1}
		stepAll(t, c, now, Hello{Link: uint64(n), Msg: msg})
	}
	return c, now
}

func offerBeacon(n int, since int64) Beacon {
	return Beacon{Link: uint64(n), Msg: &proto.NodeBeacon{Node: nodeID(n), Incarnation: 1, Redis: &proto.RedisOffer{Port: 1, Since: since}}}
}

func TestUpgradeTakesTheSentinelMasterLast(t *testing.T) {
	c, now := withServers(t, 4)
	for i, since := range []int64{10, 30, 20, 0} {
		stepAll(t, c, now, offerBeacon(i+1, since))
	}
	for _, version := range []string{"", "9.0.0"} {
		var order []byte
		for _, id := range c.maintainer.ToUpgrade(version) {
			order = append(order, id[0])
		}
		if want := []byte{4, 2, 3, 1}; !slices.Equal(order, want) {
			t.Errorf("version %q: the order is %v, want %v", version, order, want)
		}
	}
}

func TestOffersOfOneTickShareAPushAndADirectory(t *testing.T) {
	const servers = 5
	c, now := withServers(t, servers)
	directory := c.peers()
	for n := 1; n <= servers; n++ {
		if sent := stepAll(t, c, now, offerBeacon(n, int64(n))).Send; len(sent) != 1 || &c.peers()[0] != &directory[0] {
			t.Fatalf("an offer caused %d messages, or a new directory", len(sent))
		}
	}
	lacksOffer := func(n proto.PeerNode) bool { return n.Redis == nil }
	pushes := 0
	for _, s := range stepAll(t, c, now, Tick{}).Send {
		if a, ok := s.Msg.(*proto.Assignments); ok && len(a.Nodes) == servers && !slices.ContainsFunc(a.Nodes, lacksOffer) {
			pushes++
		}
	}
	if pushes != servers || slices.ContainsFunc(c.peers(), lacksOffer) {
		t.Errorf("the tick sent %d pushes, and the directory is %v", pushes, c.peers())
	}
}
