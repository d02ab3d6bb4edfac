package redisserver

import (
	"strings"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/sentinel"
)

func TestSentinelListenerIsOnlyASentinel(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	h.conn.RestrictToSentinel()
	h.conn.server.Sentinel.Port = 26379
	master := sentinel.Server{Node: proto.NodeID{3}, Host: "::1", Port: 3, Listener: proto.RedisAddress{Host: "mapped", Port: 4}}
	nameMaster(h.conn.server, master, thisServer, otherServer)
	const refused = "^-ERR unknown command '.*': this is a Sentinel port"
	h.expect([][2]string{
		{"role", `^\*2 \$8 sentinel \*1 \$1 m$`},
		{"hello", `^\*12 .* mode \$8 sentinel \$7 modules`},
		{"info", "redis_mode:sentinel .* tcp_port:26379 .* master0:name=m,status=ok,address=::1:3,slaves=0,sentinels=2$"},
		{"info replication", `^\$0$`},
		{"client setname x;ping", `^\+PONG$`},
		{"sentinel get-master-addr-by-name m", `^\*2 \$3 ::1 \$1 3$`},
		{"sentinel master m", `num-slaves \$1 0 \$19 num-other-sentinels \$1 1 `},
		{"sentinel slaves m", `^\*0$`},
		{"sentinel sentinels m", `^\*1 \*10 .* ip \$6 mapped \$4 port \$1 4 `},
		{"get k", refused}, {"set k v", refused}, {"select 0", refused}, {"multi", refused}, {"publish a b", refused},
		{"cluster slots", refused}, {"monitor", refused}, {"client tracking on", refused},
	})
	nameMaster(h.conn.server)
	h.expect([][2]string{
		{"sentinel get-master-addr-by-name m", "^-IDONTKNOW "}, {"sentinel slaves m", "^-IDONTKNOW "},
		{"sentinel get-master-addr-by-name x", `^\*-1$`}, {"info sentinel", "sentinel_masters:0"},
	})
}

func TestSentinelListenerNeedsNoPermissionForEvents(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	nameMaster(w.base.conn.server, thisServer)
	c := w.client("ping")
	c.conn.RestrictToSentinel()
	c.denied = true
	c.send("subscribe +sentinel;psubscribe +switch-* +sdown")
	c.out = nil
	c.conn.AnnounceMaster(thisServer, sentinel.Server{Host: "::1", Port: 2})
	c.got("*4 $8 pmessage $9 +switch-* $14 +switch-master $11 m a 1 ::1 2")
}

func TestPredisSkipsTheReplicasOfTheRedisPort(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	nameMaster(h.conn.server, thisServer, sentinel.Server{Node: proto.NodeID{2}, Host: "::1", Port: 2})
	h.expect([][2]string{{"sentinel slaves m", `name \$7 \[::1\]:2 \$2 ip \$3 ::1 .* flags \$5 slave `}})
	// Two headers precede the elements, each of which has a length and a value.
	if tenth := strings.Fields(h.lastReply("sentinel slaves m"))[2+2*9+1]; tenth != "disconnected" {
		t.Errorf("Predis takes %q for the flags", tenth)
	}
}
