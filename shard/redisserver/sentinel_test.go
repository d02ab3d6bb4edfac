package redisserver

import (
	"errors"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/readiness"
	"pegasus/shard/internal/redis/sentinel"
)

var (
	thisServer  = sentinel.Server{Node: proto.NodeID{1}, Host: "a", Port: 1}
	otherServer = sentinel.Server{Node: proto.NodeID{2}, Host: "b", Port: 2}
)

// nameMaster makes a server a Sentinel for the name "m".
func nameMaster(s *Server, servers ...sentinel.Server) {
	s.Sentinel.Names = []string{"m"}
	s.Sentinel.View.Store(&sentinel.View{Self: thisServer.Node, Servers: servers})
}

func TestSentinelReportsMasterAndReplicas(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	h.expect([][2]string{{"sentinel masters", `^\*0$`}})
	nameMaster(h.conn.server, thisServer, otherServer)
	h.expect([][2]string{
		{"SENTINEL GET-MASTER-ADDR-BY-NAME m", `^\*2 \$1 a \$1 1$`},
		{"sentinel get-master-addr-by-name x", `^\*-1$`},
		{"sentinel masters", `^\*1 \*20 \$4 name \$1 m \$2 ip \$1 a \$4 port \$1 1 .* flags \$6 master .* num-other-sentinels \$1 1 `},
		{"sentinel master x", "^-ERR No such master"},
		{"sentinel replicas m", `^\*1 \*24 \$4 name \$3 b:2 .* flags \$5 slave .* master-host \$1 a `},
		{"sentinel sentinels m", `^\*1 \*10 .* ip \$1 b .* flags \$8 sentinel$`},
		{"sentinel ckquorum m", `^\+OK 2 usable`},
		{"sentinel myid", `^\$40 010{38}$`},
		{"sentinel help", `^\*17 \+SENTINEL`},
		{"sentinel master", `^-ERR wrong number of arguments for 'sentinel\|master'`},
		{"sentinel failover m", "^-ERR unknown subcommand 'failover'"},
		{"hello 3;sentinel master m", `^%10 \$4 name `},
		{"sentinel replicas m", `^\*1 %12 `},
	})
	nameMaster(h.conn.server)
	h.expect([][2]string{
		{"sentinel get-master-addr-by-name m", "^_$"}, {"sentinel masters", `^\*0$`}, {"sentinel ckquorum m", "^-NOQUORUM"},
	})
}

func TestSentinelThatIsNotReadyDoesNotNameItself(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	nameMaster(h.conn.server, thisServer, otherServer)
	h.conn.server.Readiness = func() readiness.State { return readiness.DiskStalled }
	h.expect([][2]string{{"sentinel get-master-addr-by-name m", `^\*2 \$1 b \$1 2$`}})
}

func TestIsolatedSentinelFailsTheHandshake(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	nameMaster(h.conn.server)
	h.conn.server.Readiness = func() readiness.State { return readiness.Isolated }
	if _, _, err := h.conn.Data(encode("hello 3")); err != nil || len(h.out) > 0 || !errors.Is(h.conn.closeReason, errIsolatedSentinel) {
		t.Errorf("got %q and %v, and the connection ends with %v", h.out, err, h.conn.closeReason)
	}
}

func TestSwitchReachesOnlySentinelClients(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	nameMaster(w.base.conn.server, thisServer)
	const event = "$14 +switch-master $9 m a 1 b 2"
	for pipeline, want := range map[string]string{
		"subscribe +switch-master":                     "*3 $7 message " + event,
		"hello 3;subscribe +switch-master":             ">3 $7 message " + event,
		"client setinfo lib-name Lettuce;psubscribe *": "*4 $8 pmessage $1 * " + event,
		"sentinel masters;psubscribe *":                "*4 $8 pmessage $1 * " + event,
		"psubscribe *":                                 "",
		"sentinel masters;subscribe news":              "",
		"sentinel masters":                             "",
	} {
		c := w.client(pipeline)
		c.out = nil
		c.conn.AnnounceMaster(thisServer, otherServer)
		c.got(want)
	}
}

func TestSwitchBeforeTheSubscriptionIsAnnounced(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	nameMaster(w.base.conn.server, thisServer)
	c := w.client("sentinel get-master-addr-by-name m")
	c.out, c.denied = nil, true // Sentinel events need no permission
	nameMaster(w.base.conn.server, otherServer)
	c.send("subscribe +switch-master")
	c.got("*3 $9 subscribe $14 +switch-master :1 *3 $7 message $14 +switch-master $9 m a 1 b 2")
}

func TestApplicationCannotPublishASwitch(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	nameMaster(w.base.conn.server, thisServer)
	s := w.client("subscribe +switch-master;psubscribe *")
	s.out = nil
	w.client("publish +switch-master x").got("-NOPERM this channel is reserved for Sentinel events")
	s.got("")
}

func TestSentinelNotesThatItIsInUse(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	asked := &h.conn.server.Sentinel.Asked
	before := asked.Load()
	h.expect([][2]string{{"sentinel masters", `^\*0$`}})
	if before || !asked.Load() {
		t.Errorf("Asked went from %v to %v", before, asked.Load())
	}
}
