package metalink

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/lane"
	"pegasus/netcore/loop"
	"pegasus/netcore/loop/timer"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// fakeMeta answers Hello and beacons as a leader, or names another meta server.
type fakeMeta struct {
	address string
	leader  atomic.Pointer[fakeMeta]
	// Connections are numbered from 1. Those up to deadUpTo get no answers.
	accepted, deadUpTo      atomic.Int32
	vanished, ignoresHello  atomic.Bool
	hellos, beacons, polled atomic.Int32
	// busy is locked to delay the answers to a connected server, and to ignore other servers.
	busy sync.RWMutex
}

func newFakeMeta(t *testing.T, leader *fakeMeta) *fakeMeta {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	m := &fakeMeta{address: ln.Addr().String()}
	m.leader.Store(leader)
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			go m.serve(conn, m.accepted.Add(1))
		}
	}()
	return m
}

func (m *fakeMeta) serve(conn net.Conn, number int32) {
	defer conn.Close()
	var in []byte
	for buf, greeted := make([]byte, 4096), false; ; {
		var f proto.PeerFrame
		n, _, err := proto.ParsePeer(in, 1<<20, &f)
		in = in[n:]
		if n == 0 && err == nil {
			n, err = conn.Read(buf)
			in = append(in, buf[:n]...)
		}
		if err != nil {
			return
		}
		if m.vanished.Load() || number <= m.deadUpTo.Load() {
			continue
		}
		kind, ack := proto.PeerBeaconAck, any(&proto.NodeBeaconAck{Err: proto.ErrObjectNotFound})
		switch leader := m.leader.Load(); {
		case f.Kind == proto.PeerHello:
			m.hellos.Add(1)
			if m.ignoresHello.Load() {
				continue
			}
			kind, ack, greeted = proto.PeerHelloAck, &proto.NodeHelloAck{}, true
		case f.Kind != proto.PeerBeacon:
			continue
		case leader != nil:
			m.polled.Add(1)
			address, _ := proto.ParseHostPort(leader.address)
			ack = &proto.NodeBeaconAck{Err: proto.ErrForwardToOthers, Leader: address}
		case greeted:
			m.busy.RLock()
			m.beacons.Add(1)
			m.busy.RUnlock()
			ack = &proto.NodeBeaconAck{}
		case !m.busy.TryRLock():
			continue
		default:
			m.busy.RUnlock()
		}
		out, mark := proto.AppendPeerFrame(nil, kind, 0, 0)
		_, _ = conn.Write(proto.FinishPeerFrame(proto.Marshal(out, ack), mark)) // the next read fails too
	}
}

// emptyServer has no replicas.
type emptyServer struct{ Server }

func (emptyServer) Describe(done func(*proto.NodeHello))       { done(&proto.NodeHello{}) }
func (emptyServer) Status(bool, func(*proto.NodeStatusReport)) {}
func (emptyServer) Assign(*proto.Assignments, bool)            {}
func (emptyServer) MetasNamed(bool)                            {}
func (emptyServer) Configured() (map[string]string, []string)  { return nil, nil }
func (emptyServer) SetDatabases([]string)                      {}

// outboundOnly is a loop's handler without a listener.
type outboundOnly struct{ loop.Sink }

func (outboundOnly) Message(fn *func()) { (*fn)() }
func (outboundOnly) Turn()              {}

// impatientHost makes an answer overdue early, while the timeouts stay too long for any test.
type impatientHost struct{ *loop.Loop[func()] }

func (h impatientHost) After(d time.Duration, fn func()) timer.ID {
	return h.Loop.After(min(d, 50*time.Millisecond), fn)
}

// startLink connects to the listed meta servers. A dial to a vanished one never ends.
func startLink(t *testing.T, listed ...*fakeMeta) {
	host, err := loop.Start(loop.Config{Name: "link", Addrs: []string{"127.0.0.1:0"}}, loop.Handler[func()](outboundOnly{}))
	if err != nil {
		t.Fatal(err)
	}
	dialer := lane.New("dialer", 1, 1)
	t.Cleanup(func() {
		dialer.Close()
		if err := host.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	c := Config{
		Life: t.Context(), Logger: zap.NewNop(), MaxFrame: 1 << 20,
		Cluster: func() (none proto.ClusterUUID) { return none }, ClusterVersion: func() proto.ClusterVersion { return 0 },
		BeaconInterval: 20 * time.Millisecond, AckTimeout: time.Hour, DialTimeout: time.Hour, StatusInterval: time.Hour,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			for _, m := range listed {
				if m.address == address && m.vanished.Load() {
					<-ctx.Done()
					return nil, errors.New("no route")
				}
			}
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
	}
	c.Metas = &Members{}
	for _, m := range listed {
		c.Metas.Configured = append(c.Metas.Configured, m.address)
	}
	if err := host.PostMust(New(c, emptyServer{}, impatientHost{host}, dialer).Start); err != nil {
		t.Fatal(err)
	}
}

func grows(t *testing.T, what string, n *atomic.Int32) {
	t.Helper()
	from := n.Load()
	testenv.Eventually(t, what, func() bool { return n.Load() > from+3 })
}

func TestVanishedLeaderIsLeftWithoutATimeout(t *testing.T) {
	old := newFakeMeta(t, nil)
	gone, next := newFakeMeta(t, old), newFakeMeta(t, old)
	gone.vanished.Store(true)
	startLink(t, gone, old, next)
	grows(t, "beacons at the first leader", &old.beacons)

	old.vanished.Store(true)
	grows(t, "questions to the follower that names the vanished leader", &next.polled)
	if next.hellos.Load() != 0 {
		t.Error("a follower got a Hello")
	}
	next.leader.Store(nil)
	grows(t, "beacons at the new leader", &next.beacons)
}

func TestDeadConnectionIsReplacedWithoutATimeout(t *testing.T) {
	leader := newFakeMeta(t, nil)
	startLink(t, leader)
	grows(t, "beacons on the first connection", &leader.beacons)
	leader.deadUpTo.Store(leader.accepted.Load())
	grows(t, "beacons on a new connection", &leader.beacons)
}

func TestSlowLeaderKeepsItsConnection(t *testing.T) {
	leader := newFakeMeta(t, nil)
	follower := newFakeMeta(t, leader)
	startLink(t, leader, follower)
	grows(t, "beacons", &leader.beacons)

	leader.busy.Lock()
	grows(t, "questions to the follower", &follower.polled)
	hellos := leader.hellos.Load()
	leader.busy.Unlock()
	grows(t, "beacons after the delay", &leader.beacons)
	if got := leader.hellos.Load(); got != hellos {
		t.Errorf("%d more Hellos", got-hellos)
	}
}

func TestSuccessorIsFoundWhileHelloIsUnanswered(t *testing.T) {
	old := newFakeMeta(t, nil)
	old.ignoresHello.Store(true)
	next := newFakeMeta(t, old)
	startLink(t, old, next)
	testenv.Eventually(t, "a Hello", func() bool { return old.hellos.Load() > 0 })
	grows(t, "questions to the follower", &next.polled)
	if got := old.hellos.Load(); got != 1 {
		t.Errorf("the busy leader got %d Hellos", got)
	}
	next.leader.Store(nil)
	grows(t, "beacons at the new leader", &next.beacons)
}

func TestUnlistedLeaderIsFoundThroughAFollower(t *testing.T) {
	leader := newFakeMeta(t, nil)
	startLink(t, newFakeMeta(t, leader))
	grows(t, "beacons", &leader.beacons)
}
