package transport

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/netcore/clustertime/boottime"
	"pegasus/netcore/loop"
	"pegasus/netcore/peer"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

const patience = testenv.Timeout

// server is one with a single loop. It notes what others send.
type server struct {
	t       *testing.T
	id      proto.NodeID
	loop    *loop.Loop[struct{}]
	links   *Links
	leases  *Leases
	mute    atomic.Bool
	changes atomic.Int64
	reached atomic.Int64
	probes  atomic.Int64 // received
	version atomic.Int32
	stop    func()

	mu     sync.Mutex
	frames [][]string // replication messages, by frame
}

func newServer(t *testing.T, id byte) *server {
	s := &server{t: t, id: proto.NodeID{id}}
	dialer := peer.NewDialer(1, 16)
	s.leases = NewLeases(s.id, 1, consensus.DefaultTiming(), LargeCluster{}, boottime.Nanos, s)
	s.links = NewLinks(Config{
		Self: s.id, Incarnation: 1, Dialer: dialer, DialTimeout: time.Second, BackoffMax: 20 * time.Millisecond, MaxUnsent: 1 << 20,
		MaxFrame: 1 << 20, Logger: zap.NewNop(), Died: s.leases.Died, Undelivered: func(proto.NodeID) {},
		Reached: func(n proto.NodeID) { s.reached.Add(1); s.leases.Reached(n) },
	})
	var err error
	if s.loop, err = loop.Start[struct{}](loop.Config{Name: "test", Addrs: []string{"127.0.0.1:0"}}, s); err != nil {
		t.Fatal(err)
	}
	s.do(func() {
		s.links.Start(s.loop)
		s.leases.Use(s.links)
		s.leases.Beat()
	})
	s.stop = sync.OnceFunc(func() {
		s.do(func() { s.leases.Stop(); s.links.Stop() })
		dialer.Close()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := s.loop.Stop(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(s.stop)
	return s
}

func (s *server) LeasesWanted() { _ = s.loop.DoMust(s.leases.Welcome) } // fails when the test is over

func (s *server) do(fn func()) {
	done := make(chan struct{})
	if err := s.loop.DoMust(func() { defer close(done); fn() }); err != nil {
		s.t.Fatal(err)
	}
	<-done
}

// node is how meta describes the server.
func (s *server) node() proto.PeerNode {
	host, port, err := net.SplitHostPort(s.loop.Addrs()[0])
	if err != nil {
		s.t.Fatal(err)
	}
	n, _ := strconv.Atoi(port)
	return proto.PeerNode{Node: s.id, Address: proto.NewHostPort(host, uint16(n)), Shards: 1}
}

// knows has the server know others and exchange beacons with them.
func (s *server) knows(others ...*server) {
	var nodes []proto.PeerNode
	for _, o := range others {
		nodes = append(nodes, o.node())
	}
	s.do(func() {
		s.links.SetNodes(nodes, true)
		s.leases.SetNodes(s.links.Nodes())
	})
}

func (s *server) Mute(int64) bool                     { return s.mute.Load() }
func (s *server) DiskFull() (full, takesDeletes bool) { return false, false }
func (s *server) LeasesChanged()                      { s.changes.Add(1) }

func (s *server) Silent(node proto.NodeID)             { s.links.Redial(node) }
func (s *server) ClusterVersion() proto.ClusterVersion { return proto.ClusterVersion(s.version.Load()) }

func (s *server) DiskSpeed() (bool, time.Duration) { return false, 0 }

func (s *server) Opened(*loop.Session) error  { return nil }
func (s *server) Closed(*loop.Session, error) {}
func (s *server) Message(*struct{})           {}
func (s *server) Turn()                       {}
func (s *server) from(c *loop.Session) (id proto.NodeID) {
	id, _ = c.State.(proto.NodeID)
	return id
}

func (s *server) Data(c *loop.Session, in []byte) (consumed, need int, err error) {
	for consumed < len(in) {
		var f proto.PeerFrame
		n, more, err := proto.ParsePeer(in[consumed:], 1<<20, &f)
		if err != nil || n == 0 {
			return consumed, more, err
		}
		consumed += n
		switch f.Kind {
		case proto.PeerIntro:
			var intro proto.NodeIntro
			if err := proto.Unmarshal(f.Body, &intro); err != nil {
				return consumed, 0, err
			}
			c.State = intro.Node
		case proto.PeerLease:
			var m proto.LeaseMessage
			if err := proto.ParseLeaseMessage(f.Body, &m); err != nil {
				return consumed, 0, err
			}
			if m.Probe {
				s.probes.Add(1)
			}
			s.leases.Receive(s.from(c), m)
		case proto.PeerRepl:
			s.replication(f.Body)
		}
	}
	return consumed, 0, nil
}

func (s *server) replication(body []byte) {
	var frame []string
	for body = body[1:]; len(body) > 0; {
		var m proto.ReplMessage
		n, err := proto.ParseReplMessage(body, &m)
		if err != nil {
			s.t.Error(err)
			return
		}
		frame = append(frame, fmt.Sprintf("%d:%s", m.Decree, m.Batch))
		body = body[n:]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.frames = append(s.frames, frame)
}

// Messages of one turn arrive together and whole, also when a message of another kind leaves
// between two turns and takes the buffers with it.
func TestOneFramePerTurn(t *testing.T) {
	a, b := newServer(t, 1), newServer(t, 2)
	a.knows(b)
	testenv.Eventually(t, "the link is up", func() bool { return a.reached.Load() > 0 })
	const turns, perTurn = 200, 3
	for turn := range turns {
		a.do(func() {
			for i := range perTurn {
				a.links.Send(b.id, &proto.ReplMessage{
					Type: proto.ReplPrepare, GPID: proto.GPID{App: 1}, Decree: proto.Decree(turn*perTurn + i), Batch: fmt.Appendf(nil, "%d", turn),
				})
			}
			if turn%3 == 0 {
				a.leases.Ask()
			}
			a.links.Flush()
		})
	}
	testenv.Eventually(t, "everything has arrived", func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return len(b.frames) == turns
	})
	for turn, frame := range b.frames {
		for i, got := range frame {
			if want := fmt.Sprintf("%d:%d", turn*perTurn+i, turn); got != want || len(frame) != perTurn {
				t.Fatalf("frame %d has %q, want %s", turn, frame, want)
			}
		}
	}
}

func TestLearnerGetsItsBacklogInSeveralFrames(t *testing.T) {
	a, b := newServer(t, 1), newServer(t, 2)
	a.knows(b)
	testenv.Eventually(t, "the link is up", func() bool { return a.reached.Load() > 0 })
	const frames, perFrame = 3, 4
	a.do(func() {
		for d := range proto.Decree(frames * perFrame) {
			a.links.Send(b.id, &proto.ReplMessage{
				Type: proto.ReplLearnData, GPID: proto.GPID{App: 1}, Decree: d, Batch: make([]byte, pieceBytes/perFrame),
			})
		}
		a.links.Flush()
	})
	var sizes []int
	testenv.Eventually(t, "everything has arrived", func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		sizes = nil
		messages := 0
		for _, frame := range b.frames {
			sizes, messages = append(sizes, len(frame)), messages+len(frame)
		}
		return messages == frames*perFrame
	})
	if want := slices.Repeat([]int{perFrame}, frames); !slices.Equal(sizes, want) {
		t.Errorf("the frames have %v messages, want %v", sizes, want)
	}
}

// Messages to an unknown or unreachable server are dropped. A server that moved gets a new link.
func TestUnknownAndMoved(t *testing.T) {
	a, b, c := newServer(t, 1), newServer(t, 2), newServer(t, 3)
	send := func(to proto.NodeID) {
		a.do(func() {
			a.links.Send(to, &proto.ReplMessage{Type: proto.ReplPrepare, GPID: proto.GPID{App: 1}})
			a.links.Flush()
		})
	}
	arrived := func(s *server) bool { s.mu.Lock(); defer s.mu.Unlock(); return len(s.frames) > 0 }
	send(b.id)
	a.knows(b)
	testenv.Eventually(t, "it arrives", func() bool { send(b.id); return arrived(b) })
	moved := c.node()
	moved.Node = b.id
	a.do(func() { a.links.SetNodes([]proto.PeerNode{moved}, false) })
	testenv.Eventually(t, "it arrives at the new place", func() bool { send(b.id); return arrived(c) })
	a.do(func() {
		a.links.SetNodes(nil, true)
		if len(a.links.Nodes()) != 0 {
			t.Error("a server that meta does not name any more is known")
		}
	})
}

// Two servers that can reach each other hold leases; one that must not answer loses them.
func TestLeases(t *testing.T) {
	a, b := newServer(t, 1), newServer(t, 2)
	a.knows(b)
	b.knows(a)
	holds := func(s, from *server) bool { return s.leases.Until(from.id) > boottime.Nanos() }
	testenv.Eventually(t, "both hold a lease", func() bool { return holds(a, b) && holds(b, a) })
	b.mute.Store(true)
	testenv.Eventually(t, "the lease from the silent one ends", func() bool { return !holds(a, b) })
	b.mute.Store(false)
	if a.changes.Load() == 0 {
		t.Error("nobody was told")
	}
	testenv.Eventually(t, "it is there again", func() bool { return holds(a, b) })
}
