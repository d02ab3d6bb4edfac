package redisport

import (
	"net/netip"
	"testing"

	"pegasus/netcore/proto"
)

func TestAnnouncedAddress(t *testing.T) {
	resolve := func(host string) []netip.Addr {
		if host == "db1" {
			return []netip.Addr{netip.MustParseAddr("::ffff:10.0.0.1"), netip.MustParseAddr("fd00::1")}
		}
		return nil
	}
	for _, c := range []struct{ listen, advertise, nodeListen, nodeHost, want string }{
		{"10.0.0.1:6379", "outside:7001", "10.0.0.1:1", "db1", "outside:7001"},
		{"10.0.0.1:6379", "[fd00::9]:7001", "10.0.0.1:1", "db1", "[fd00::9]:7001"},
		{"0.0.0.0:6379", "", "10.0.0.1:1", "db1", "db1:6379"},
		{"[::]:6379", "", "[fd00::1]:1", "fd00::1", "[fd00::1]:6379"},
		{":6379", "", "10.0.0.1:1", "db1", "db1:6379"},
		{"192.168.0.1:6379", "", "192.168.0.1:1", "db1", "db1:6379"}, // behind NAT
		{"10.0.0.1:6379", "", "0.0.0.0:1", "db1", "db1:6379"},
		{"[fd00::1]:6379", "", "10.0.0.1:1", "db1", "db1:6379"},
		{"10.0.0.1:6379", "", "0.0.0.0:1", "unresolved", "unresolved:6379"},
		{"10.9.9.1:6379", "", "10.0.0.1:1", "db1", "10.9.9.1:6379"},
		{"front1:6379", "", "db1:1", "db1", "front1:6379"},
		{"127.0.0.1:6379", "", "db1:1", "db1", "db1:6379"}, // behind a proxy
	} {
		if got := joinAddress(Endpoint{c.listen, c.advertise}.announced(c.nodeListen, c.nodeHost, resolve)); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestSentinelListenerFollowsTheAnnouncedHost(t *testing.T) {
	c := Config{
		Life: t.Context(), NodeListen: "10.0.0.1:1", Advertised: proto.NewHostPort("10.0.0.1", 1),
		Redis: Endpoint{"10.0.0.1:6379", "outside:7001"}, Sentinel: Endpoint{Listen: "10.0.0.1:26379"},
	}
	want := proto.RedisOffer{Port: 6379, Address: proto.RedisAddress{Host: "outside", Port: 7001}, Sentinel: proto.RedisAddress{Host: "outside", Port: 26379}}
	if got := c.offer(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
