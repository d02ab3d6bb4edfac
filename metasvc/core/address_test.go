package core

import (
	"net/netip"
	"strings"
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// helloFrom introduces node n, whose host has the IPv4 address ip unless that is empty.
func (r *leaderRig) helloFrom(n int, host, ip string, newest proto.ClusterVersion) *proto.HelloRefusal {
	msg := &proto.NodeHello{Node: nodeID(n), Address: proto.NewHostPort(host, 1), Shards: 1, Incarnation: 1, MaxClusterVersion: newest}
	if ip != "" {
		msg.IP = proto.NewRPCAddress(netip.MustParseAddrPort(ip + ":1"))
	}
	r.run(Hello{Link: uint64(n), Msg: msg})
	return r.ack.Refusal
}

func TestIPv6AddressWaitsForFinalization(t *testing.T) {
	r := newLeaderRig(t, "entropy", nil)
	r.helloFrom(1, "db1", "10.0.0.1", clusterversion.IPv6Addresses-1)
	if why := r.helloFrom(2, "fd00::2", "", clusterversion.Latest); why == nil || !strings.Contains(why.Reason, "needs cluster version 7") {
		t.Errorf("beside a server of release 1.5.0: %+v", why)
	}
	if why := r.helloFrom(3, "db3", "", clusterversion.Latest); why != nil {
		t.Errorf("a name with IPv6 only: %+v", why)
	}
}

func TestServerIsFoundByEitherAddress(t *testing.T) {
	r := newLeaderRig(t, "entropy", nil)
	for n, s := range [][2]string{{"fd00::1", ""}, {"db2", "10.0.0.2"}, {"db3", "127.0.1.1"}, {"db4", "127.0.1.1"}} {
		if why := r.helloFrom(n+1, s[0], s[1], clusterversion.Latest); why != nil {
			t.Fatal(why)
		}
	}
	for address, n := range map[string]int{"[fd00::1]:1": 1, "db2:1": 2, "10.0.0.2:1": 2, "db4:1": 4, "127.0.1.1:1": 0, "[fd00::9]:1": 0} {
		if m, ok := r.memberAt(address); ok != (n != 0) || ok && m.id != nodeID(n) {
			t.Errorf("%s is not node %d", address, n)
		}
	}
}
