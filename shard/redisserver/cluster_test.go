package redisserver

import (
	"context"
	"slices"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/redis/sentinel"
)

// announce gives a server the ID 2, the Redis address "self:2" and peers.
func announce(s *Server, peers ...proto.PeerNode) {
	offer := proto.RedisOffer{Port: 6379, Address: proto.RedisAddress{Host: "self", Port: 2}}
	chooser := sentinel.NewChooser(proto.NodeID{2}, proto.NewHostPort("n", 2), offer, 0, 0)
	chooser.SetNodes(peers, true)
	s.Directory.Store(chooser.Directory())
}

// peer returns a live server with the native address "n:ID". Without a host it has no Redis port.
func peer(id byte, host string, port int32) proto.PeerNode {
	n := proto.PeerNode{Node: proto.NodeID{id}, Address: proto.NewHostPort("n", uint16(id)), Alive: true}
	if host != "" {
		n.Redis = &proto.RedisOffer{Port: 6379, Address: proto.RedisAddress{Host: host, Port: port}}
	}
	return n
}

func TestClusterClientsSeeOneOwnerOfAnOrdinaryTable(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	dead := peer(4, "dead", 4)
	dead.Alive = false
	announce(h.conn.server, peer(1, "::1", 7), peer(3, "", 0), dead)
	h.expect([][2]string{
		{"cluster slots", `^\*1 \*4 :0 :16383 \*4 \$3 ::1 :7 \$40 010+ \*0 \*4 \$4 self :2 \$40 020+ \*0$`},
		{"cluster nodes", " 010+ ::1:7@7 master - 0 0 1 connected 0-16383\n020+ self:2@2 myself,slave 010+ 0 0 1 connected$"},
		{"cluster shards", `^\*1 .* endpoint \$3 ::1 .* master .* port :7 .* endpoint \$4 self .* replica .* port :2 `},
		{"cluster info", "cluster_known_nodes:2 cluster_size:1"},
		{"cluster myid", `^\$40 020+$`},
	})
}

// newSlotHost serves a slot-layout table whose partition i has the primary "n:i+1".
func newSlotHost(t *testing.T, peers ...proto.PeerNode) *fakeHost {
	h := newFakeHost(t, 1)
	life, end := context.WithCancel(context.Background())
	s := &Server{Limits: h.conn.server.Limits, Tables: []string{"t"}, MaxPendingCommands: 1000, MaxBytes: 1 << 20, Address: "n:2"}
	s.Routes = routes.New(life, func(context.Context, string) (*proto.QueryCfgResponse, error) {
		resp := &proto.QueryCfgResponse{AppID: 1, PartitionCount: fakeParts, RedisSlots: true}
		for i := range int32(fakeParts) {
			resp.Partitions = append(resp.Partitions, proto.PartitionConfiguration{
				PID: proto.GPID{App: 1, Part: i}, Ballot: 1, HPPrimary: proto.NewHostPort("n", uint16(i+1)),
			})
		}
		return resp, nil
	})
	t.Cleanup(func() {
		end()
		s.Routes.Wait()
	})
	testenv.Eventually(t, "the routes are known", func() bool { return s.Routes.Table("t").View().Map != nil })
	for _, p := range h.parts {
		p.env.RedisSlots = true
	}
	announce(s, peers...)
	h.conn = New(s, h, 1, 1)
	return h
}

func TestSlotOwnersHaveTheirAnnouncedAddresses(t *testing.T) {
	t.Parallel()
	newSlotHost(t, peer(1, "::1", 7), peer(3, "db3.example", 30003), peer(4, "", 0)).expect([][2]string{
		{"get b", "^-MOVED 3300 ::1:7$"},
		{"get c", "^-MOVED 7365 db3.example:30003$"},
		{"set d 1", `^\+OK$`},
		{"set a 1", `^\+OK$`}, // its primary has no Redis port
		{"cluster nodes", `^\S+ \w{40} self:2@2 myself,master .* 8192-12287\n\w{40} ::1:7@7 master .* 0-4095 12288-16383\n` +
			`\w{40} db3.example:30003@30003 master .* 4096-8191$`},
	})
}

func TestOneServerListsThePartitionsOfAPrimaryWithoutRedisPort(t *testing.T) {
	t.Parallel()
	for host, want := range map[string][]int32{"first": {1}, "": {0, 1, 3}} {
		db := &newSlotHost(t, peer(1, host, 1), peer(3, "third", 3), peer(4, "", 0)).conn.db
		m := db.table.View().Map
		got := slices.DeleteFunc(m.Serving(), func(part int32) bool { return !db.server.coversPartition(db.table, m, part) })
		if !slices.Equal(got, want) {
			t.Errorf("with the first server at %q, this one lists %v, want %v", host, got, want)
		}
	}
}
