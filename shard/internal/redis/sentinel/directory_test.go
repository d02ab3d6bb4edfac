package sentinel

import (
	"testing"

	"pegasus/netcore/proto"
)

func TestAddressOfAPeerInEveryMixOfReleases(t *testing.T) {
	var (
		mapped, listener = proto.RedisAddress{Host: "outside", Port: 7001}, proto.RedisAddress{Host: "outside", Port: 7002}
		full, portOnly   = &proto.RedisOffer{Port: 6380, Address: mapped, Sentinel: listener}, &proto.RedisOffer{Port: 6380}
		announced        = Server{Host: "outside", Port: 7001, Listener: listener}
		derived          = Server{Host: "peer", Port: 6380}
	)
	c := NewChooser(proto.NodeID{1}, proto.NewHostPort("self", 100), proto.RedisOffer{Port: 6379}, grace, beacon)
	for _, step := range []struct {
		name        string
		incarnation int64
		offer       *proto.RedisOffer
		oldReleases bool
		want        Server
	}{
		{"release 1.4.0", 1, nil, true, Server{Host: "peer", Port: 6384}},
		{"release 1.5.0", 2, portOnly, true, derived},
		{"this release under a leader of 1.5.0", 3, portOnly, false, derived},
		{"a leader of this release", 3, full, false, announced},
		{"a new leader without the offer", 3, nil, false, announced},
		{"a leader of 1.5.0 again", 3, portOnly, false, announced},
		{"a rollback of the peer", 4, portOnly, false, derived},
		{"a restart without a Redis port", 5, nil, false, Server{}},
	} {
		native := proto.NewHostPort("peer", 105)
		c.OldReleases = step.oldReleases
		c.SetNodes([]proto.PeerNode{{Address: native, Alive: true, Incarnation: step.incarnation, Redis: step.offer}}, false)
		var got Server
		if m := c.Directory().At(native.String()); m != nil {
			got = m.Server
		}
		if got != step.want {
			t.Errorf("%s: got %v, want %v", step.name, got, step.want)
		}
	}
}

func TestLearningTheMastersListenerIsNoSwitch(t *testing.T) {
	before, _ := (&View{Servers: []Server{{Host: "a", Port: 1}}}).Master()
	after, _ := (&View{Servers: []Server{{Host: "a", Port: 1, Listener: proto.RedisAddress{Host: "a", Port: 2}}}}).Master()
	if before != after {
		t.Errorf("the master changes from %v to %v", before, after)
	}
}
