package shard

import (
	"testing"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

func TestPeerIdentityIsChecked(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log", func(o *Options) { o.Limits.MaxFrame = 1 << 20 })
	cluster, peer := proto.ClusterUUID{1}, proto.NodeID{7}
	s.node.cluster.Init(nil, cluster, 0)
	s.do(func() {
		for incarnation := range int64(2) {
			s.sh.peers.SetNodes([]proto.PeerNode{{Node: peer, Incarnation: incarnation + 1}}, false)
		}
	})
	self := s.node.id.String()
	for name, c := range map[string]struct {
		intro proto.NodeIntro
		ok    bool
	}{
		"the admitted process":     {proto.NodeIntro{Incarnation: 2, Cluster: cluster, Target: self}, true},
		"a process not named yet":  {proto.NodeIntro{Incarnation: 3, Cluster: cluster, Target: self}, true},
		"an earlier release":       {proto.NodeIntro{Incarnation: 2}, true},
		"a replaced process":       {proto.NodeIntro{Incarnation: 1, Cluster: cluster, Target: self}, false},
		"another cluster":          {proto.NodeIntro{Incarnation: 2, Cluster: proto.ClusterUUID{2}, Target: self}, false},
		"a call to another server": {proto.NodeIntro{Incarnation: 2, Cluster: cluster, Target: proto.NodeID{8}.String()}, false},
	} {
		c.intro.Node = peer
		s.turn(func() {
			var st session.State
			err := s.sh.handlePeerFrame(&st, &proto.PeerFrame{Kind: proto.PeerIntro, Body: proto.Marshal(nil, &c.intro)})
			if (err == nil) != c.ok || (st.Peer == peer) != c.ok {
				t.Errorf("%s: peer %v, error %v", name, st.Peer, err)
			}
		})
	}
}
