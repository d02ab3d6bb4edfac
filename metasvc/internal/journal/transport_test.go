package journal

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"pegasus/netcore/testenv"
)

// faultyNetwork silently loses the writes on the connections that it has dialled.
type faultyNetwork struct {
	// Connections are numbered from 1. Those up to deadUpTo lose everything.
	dialed, deadUpTo atomic.Int32
	// loses, if set, selects other writes that are lost.
	loses atomic.Pointer[func(size int) bool]
	// noHandshake makes dials hang, as with TLS when large packets are lost.
	noHandshake atomic.Bool
}

type faultyConn struct {
	net.Conn
	network *faultyNetwork
	number  int32
	stuck   bool // TCP delivers nothing after a gap
}

func (n *faultyNetwork) dial(ctx context.Context, address string) (net.Conn, error) {
	if n.noHandshake.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &faultyConn{Conn: conn, network: n, number: n.dialed.Add(1)}, nil
}

func (c *faultyConn) Write(b []byte) (int, error) {
	loses := c.network.loses.Load()
	if c.stuck = c.stuck || c.number <= c.network.deadUpTo.Load() || loses != nil && (*loses)(len(b)); c.stuck {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// link is a transport and the member that it talks to.
type link struct {
	faultyNetwork
	from, to *transport
	redials  atomic.Int32
}

func newLink(t *testing.T) *link {
	l := new(link)
	for _, end := range []**transport{&l.from, &l.to} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		*end = newTransport(stream{ln, t.Context(), l.dial, ln.Addr().String()}, 20*time.Millisecond, func(string) { l.redials.Add(1) }, newLogger(zap.NewNop()))
		t.Cleanup(func() {
			(*end).CloseStreams()
			_ = (*end).Close()
		})
	}
	return l
}

// send starts an append, or a heartbeat if there are no entries.
func (l *link) send(entries ...*raft.Log) <-chan error {
	done := make(chan error, 1)
	go func() {
		q := raft.AppendEntriesRequest{Term: 1, Entries: entries}
		done <- l.from.AppendEntries("to", l.to.LocalAddr(), &q, new(raft.AppendEntriesResponse))
	}()
	return done
}

// answer waits for n requests and then answers them.
func (l *link) answer(n int) {
	var rpcs []raft.RPC
	for range n {
		rpcs = append(rpcs, <-l.to.Consumer())
	}
	for _, rpc := range rpcs {
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	}
}

// answerAll answers every request until ctx ends.
func (l *link) answerAll(ctx context.Context) {
	for {
		select {
		case rpc := <-l.to.Consumer():
			rpc.Respond(&raft.AppendEntriesResponse{}, nil)
		case <-ctx.Done():
			return
		}
	}
}

func succeed(t *testing.T, requests ...<-chan error) {
	t.Helper()
	for _, done := range requests {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}

func TestHeartbeatReplacesAllDeadConnections(t *testing.T) {
	l, entry := newLink(t), &raft.Log{}
	go l.answer(maxPool)
	succeed(t, l.send(entry), l.send(entry), l.send(entry))
	l.deadUpTo.Store(l.dialed.Load())

	go l.answerAll(t.Context()) // both copies of a hedged heartbeat may arrive
	succeed(t, l.send(entry), l.send())
	testenv.Eventually(t, "the redial is reported", func() bool { return l.redials.Load() == 1 })
	succeed(t, l.send(entry))
}

func TestElectionCanBeStartedWhenLargePacketsAndHandshakesAreLost(t *testing.T) {
	l := newLink(t)
	l.from.overdue = time.Hour
	to := Member{ID: "to", Address: string(l.to.LocalAddr())}
	probe := func(full bool, q *raft.AppendEntriesRequest) error {
		return l.from.probe(to, full, q, new(raft.AppendEntriesResponse))
	}
	for _, full := range []bool{false, true} {
		go l.answer(1)
		if err := probe(full, new(raft.AppendEntriesRequest)); err != nil {
			t.Fatal(err)
		}
	}
	lost := make(chan struct{})
	large := func(size int) bool {
		if size > 1400 {
			close(lost)
		}
		return size > 1400
	}
	l.loses.Store(&large)
	l.noHandshake.Store(true)
	go probe(true, &raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: []byte(padding)}}})
	defer l.from.interrupt()
	<-lost

	go l.answer(1)
	if err := l.from.TimeoutNow("to", l.to.LocalAddr(), new(raft.TimeoutNowRequest), new(raft.TimeoutNowResponse)); err != nil {
		t.Error(err)
	}
}

func TestSlowMemberKeepsItsConnections(t *testing.T) {
	l := newLink(t)
	l.from.overdue = 200 * time.Millisecond
	go l.answer(1)
	succeed(t, l.send(&raft.Log{}))

	done := l.send()
	first, repeated := <-l.to.Consumer(), <-l.to.Consumer()
	first.Respond(&raft.AppendEntriesResponse{}, nil)
	succeed(t, done)
	repeated.Respond(&raft.AppendEntriesResponse{}, nil)

	go l.answer(1)
	succeed(t, l.send(&raft.Log{}))
	if dialed, redials := l.dialed.Load(), l.redials.Load(); dialed != 2 || redials != 0 {
		t.Errorf("%d connections and %d redials, want the pooled connection and another for the repeated heartbeat", dialed, redials)
	}
}
