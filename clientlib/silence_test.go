package clientlib_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// lossyNetwork is a dialer whose connections can go dead without a reset.
type lossyNetwork struct {
	retransmissions atomic.Int32 // that dead connections report

	mu    sync.Mutex
	holes map[string]*atomic.Bool // of the present connections, by address
	gone  map[string]bool         // addresses whose handshakes are lost
	asked sync.Map                // addresses of dead connections whose retransmissions were read
}

type lossyConn struct {
	*holed
	network *lossyNetwork
}

// Retransmissions implements route.Path.
func (c lossyConn) Retransmissions() int {
	if !c.hole.Load() {
		return 0
	}
	c.network.asked.Store(c.RemoteAddr().String(), true)
	return int(c.network.retransmissions.Load())
}

func (n *lossyNetwork) consulted(address string) bool {
	_, ok := n.asked.Load(address)
	return ok
}

func newLossyNetwork(retransmissions int32) *lossyNetwork {
	n := &lossyNetwork{holes: map[string]*atomic.Bool{}, gone: map[string]bool{}}
	n.retransmissions.Store(retransmissions)
	return n
}

func (n *lossyNetwork) dial(ctx context.Context, address string) (net.Conn, error) {
	hole := new(atomic.Bool)
	n.mu.Lock()
	gone := n.gone[address]
	n.holes[address] = hole
	n.mu.Unlock()
	if gone {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return lossyConn{&holed{Conn: conn, hole: hole, end: make(chan struct{})}, n}, nil
}

// cut makes the connection to an address go dead. If the host is gone, new ones fail too.
func (n *lossyNetwork) cut(address string, hostGone bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.gone[address] = hostGone
	if n.holes[address] != nil {
		n.holes[address].Store(true)
	}
}

// Requests that end by their own short deadline must not keep a dead connection in use.
func TestDeadConnectionIsReplacedDespiteShortTimeouts(t *testing.T) {
	t.Parallel()
	c, network := clienttest.New(t, 1, 1, 1), newLossyNetwork(3)
	_, table := dial(t, c, clientlib.Options{Dial: network.dial, Timeout: 100 * time.Millisecond})
	if err := table.Set(patient(t), b("k"), nil, b("v")); err != nil {
		t.Fatal(err)
	}
	network.cut(c.Replicas()[0], false)
	testenv.Eventually(t, "a write succeeds", func() bool {
		time.Sleep(30 * time.Millisecond) // leaves the connection without requests
		return table.Set(t.Context(), b("k"), nil, b("v")) == nil
	})
}

func TestIdleConnectionsAreCheckedAfterOneWentDead(t *testing.T) {
	t.Parallel()
	c, network := clienttest.New(t, 1, 2, 2), newLossyNetwork(1)
	client, table := dial(t, c, clientlib.Options{Dial: network.dial})
	for part := range uint64(2) {
		if err := table.Set(patient(t), keyOf(part, 2), nil, b("v")); err != nil {
			t.Fatal(err)
		}
	}
	for _, address := range c.Replicas() {
		network.cut(address, false)
	}
	var wg sync.WaitGroup
	wg.Go(func() { _, _ = table.Get(patient(t), keyOf(0, 2), nil) }) // ended by Close at the latest
	testenv.Eventually(t, "the idle connection is found dead", func() bool { return network.consulted(c.Replicas()[1]) })
	_ = client.Close()
	wg.Wait()
}

func TestWriteWaitsForNewPrimaryOfVanishedHost(t *testing.T) {
	t.Parallel()
	c, network := clienttest.New(t, 1, 2, 1), newLossyNetwork(1)
	_, table := dial(t, c, clientlib.Options{Dial: network.dial, DialTimeout: time.Hour})
	if err := table.Set(patient(t), b("k"), nil, b("v")); err != nil {
		t.Fatal(err)
	}
	network.cut(c.Replicas()[0], true)
	before := asked(c)
	var wg sync.WaitGroup
	wg.Go(func() {
		if n, err := table.Incr(patient(t), b("n"), nil, 1); err != nil || n != 1 {
			t.Errorf("the write that was sent: %d, %v", n, err)
		}
	})
	testenv.Eventually(t, "repeated queries of the meta", func() bool { return asked(c) >= before+3 })
	before = asked(c)
	wg.Go(func() {
		if n, err := table.Incr(patient(t), b("n"), nil, 1); err != nil || n != 2 {
			t.Errorf("the later write: %d, %v", n, err)
		}
	})
	testenv.Eventually(t, "further queries", func() bool { return asked(c) >= before+2 })
	c.Move(0, 1)
	network.retransmissions.Store(3)
	wg.Wait()
}

func TestUnansweredDialRefreshesRoutes(t *testing.T) {
	t.Parallel()
	c, network := clienttest.New(t, 1, 2, 1), newLossyNetwork(0)
	_, table := dial(t, c, clientlib.Options{Dial: network.dial, DialTimeout: time.Hour})
	network.cut(c.Replicas()[0], true)
	c.Move(0, 1)
	if err := table.Set(patient(t), b("k"), nil, b("v")); err != nil {
		t.Error(err)
	}
}

// During an election, a vanished meta server is tried in every round. It must not hold each up.
func TestVanishedMetaDoesNotDelayEveryRound(t *testing.T) {
	t.Parallel()
	c, network := clienttest.New(t, 3, 2, 1), newLossyNetwork(0)
	attempts := &metaAttempts{address: c.Metas()[0]}
	_, table := dial(t, c, clientlib.Options{Dial: network.dial, DialTimeout: time.Hour, Observer: attempts})
	network.cut(c.Metas()[0], true)
	c.Move(0, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := table.Set(patient(t), b("k"), nil, b("v")); err != nil {
			t.Error(err)
		}
	})
	testenv.Eventually(t, "a short attempt at the former leader", attempts.short.Load)
	c.SetLeader(1)
	wg.Wait()
}

// metaAttempts notices when the client moves on from a meta server before route.MetaPatience.
type metaAttempts struct {
	address string
	short   atomic.Bool

	mu    sync.Mutex
	count int
	since time.Time // zero unless the server is being asked
}

func (m *metaAttempts) Observe(e clientlib.Event) {
	if e.Kind != clientlib.EventAsked || e.Op != proto.CodeCMQueryPartitionConfigByIndex {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.count > 1 && time.Since(m.since) < route.MetaPatience/2 { // the first attempt opens the table
		m.short.Store(true)
	}
	m.since = (time.Time{})
	if e.Node == m.address {
		m.since = time.Now()
		m.count++
	}
}
