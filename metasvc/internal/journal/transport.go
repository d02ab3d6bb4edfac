package journal

import (
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// transport is Raft's network transport, with a remedy for connections that die without a reset,
// as when a firewall loses its state. Raft would wait for each pooled connection in turn, far
// longer than a leader's lease.
//
// A request that is quick to answer and harmless to repeat is sent again on a new connection when
// its answer is overdue. If that overtakes the first, all pooled connections to the member are
// dropped. A member that is merely slow answers the first request first, and keeps its connections.
type transport struct {
	*raft.NetworkTransport
	// fresh makes a new connection for every request.
	fresh *raft.NetworkTransport
	// On a path that loses large packets, a full-size probe blocks its connection, and a TLS
	// handshake cannot make another. So those probes have their own connections, and control keeps
	// a connection that only carries small requests, one at a time.
	fullSize, control *raft.NetworkTransport
	overdue           time.Duration
	redialed          func(member string)
	pools             sync.Map // *pool by raft.ServerAddress
	unpooled          pool     // the connections of fresh
}

func newTransport(s stream, overdue time.Duration, redialed func(member string), logger hclog.Logger) *transport {
	t := &transport{overdue: overdue, redialed: redialed}
	open := func(s raft.StreamLayer, pooled int) *raft.NetworkTransport {
		return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: s, MaxPool: pooled, Timeout: dialTimeout, Logger: logger, MsgpackUseNewTimeFormat: true,
			// No pipeline: its sender waits without a time limit for a peer that has stopped, and
			// holds up Shutdown (v1.7.3). An entry costs a sync, and entries proposed meanwhile
			// go in one message anyway.
			MaxRPCsInFlight: 1,
		})
	}
	t.NetworkTransport = open(pooledStream{s, t.pool}, maxPool)
	outbound := func(p func(raft.ServerAddress) *pool, pooled int) *raft.NetworkTransport {
		return open(outboundStream{pooledStream{s, p}, make(chan struct{})}, pooled)
	}
	t.fresh = outbound(func(raft.ServerAddress) *pool { return &t.unpooled }, 0)
	t.fullSize, t.control = outbound(t.pool, 1), outbound(t.pool, 1)
	return t
}

// interrupt ends the requests in flight, so that a silent member does not delay a shutdown.
func (t *transport) interrupt() {
	t.unpooled.drop()
	t.pools.Range(func(_, p any) bool {
		p.(*pool).drop()
		return true
	})
}

// Close implements raft.WithClose.
func (t *transport) Close() error {
	for _, outbound := range []*raft.NetworkTransport{t.fresh, t.fullSize, t.control} {
		_ = outbound.Close() // it never fails
		outbound.CloseStreams()
	}
	return t.NetworkTransport.Close()
}

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	if q.Term != 0 && (len(q.Entries) > 0 || q.PrevLogEntry != 0) { // unlike a heartbeat or a query, it may wait for the disk
		return t.verify(id, to, r, t.pool(to).retry(func() error { return t.NetworkTransport.AppendEntries(id, to, q, r) }))
	}
	return t.verify(id, to, r, hedge(t, t.NetworkTransport, (*raft.NetworkTransport).AppendEntries, id, to, *q, r))
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	return t.verify(id, to, r, hedge(t, t.NetworkTransport, (*raft.NetworkTransport).RequestVote, id, to, *q, r))
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	return t.verify(id, to, r, hedge(t, t.NetworkTransport, (*raft.NetworkTransport).RequestPreVote, id, to, *q, r))
}

// TimeoutNow implements raft.Transport. It is not hedged, because each one starts an election.
func (t *transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, q *raft.TimeoutNowRequest, r *raft.TimeoutNowResponse) error {
	p := t.pool(to)
	defer p.takeControl()()
	send, began := func() error { return t.control.TimeoutNow(id, to, q, r) }, time.Now()
	err := p.retry(send)
	if err != nil && time.Since(began) < t.overdue { // the member may have restarted since the last request
		err = p.retry(send)
	}
	return err
}

// probe sends a probe of package handover.
func (t *transport) probe(m Member, full bool, q *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	id, to, via := raft.ServerID(m.ID), raft.ServerAddress(m.Address), t.fullSize
	if !full {
		defer t.pool(to).takeControl()()
		via = t.control
	}
	return hedge(t, via, (*raft.NetworkTransport).AppendEntries, id, to, *q, r)
}

// InstallSnapshot implements raft.Transport. A long transfer must not be dropped with the pool.
func (t *transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, q *raft.InstallSnapshotRequest,
	r *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.verify(id, to, r, t.fresh.InstallSnapshot(id, to, q, r, data))
}

// verify refuses the answer of another member, which Raft would count twice: the last known address
// of a name may have a new owner. Dropping the connections leads to a new lookup.
func (t *transport) verify(id raft.ServerID, to raft.ServerAddress, r raft.WithRPCHeader, err error) error {
	if from := r.GetRPCHeader().ID; err == nil && len(from) > 0 && string(from) != string(id) {
		t.pool(to).drop()
		return fmt.Errorf("%s leads to the member %s instead of %s", to, from, id)
	}
	return err
}

// hedge sends a request on a pooled connection, and again on a new one if the answer is overdue.
func hedge[Request, Response any](t *transport, via *raft.NetworkTransport,
	send func(*raft.NetworkTransport, raft.ServerID, raft.ServerAddress, *Request, *Response) error,
	id raft.ServerID, to raft.ServerAddress, q Request, r *Response) error {
	p := t.pool(to)
	var settled atomic.Bool
	var overtaking atomic.Pointer[Response]
	timer := time.AfterFunc(t.overdue, func() {
		second := new(Response)
		if send(t.fresh, id, to, &q, second) != nil || settled.Load() {
			return
		}
		overtaking.Store(second)
		p.drop()
		if t.redialed != nil {
			t.redialed(string(id))
		}
	})
	defer timer.Stop()
	defer settled.Store(true)
	return p.retry(func() error {
		err := send(via, id, to, &q, r)
		if second := overtaking.Load(); err != nil && second != nil {
			*r, err = *second, nil
		}
		return err
	})
}

func (t *transport) pool(to raft.ServerAddress) *pool {
	p, ok := t.pools.Load(to)
	if !ok {
		p, _ = t.pools.LoadOrStore(to, &pool{control: make(chan struct{}, 1)})
	}
	return p.(*pool)
}

// pool tracks the connections to one member, idle or in use, because Raft offers no way to close
// them.
type pool struct {
	conns sync.Map // *pooledConn as keys
	// casualties counts the reads and writes that failed because their connection was dropped.
	casualties atomic.Uint64
	// control is held by the user of the control connection. Virtual time would not advance while a
	// goroutine waits for a mutex.
	control chan struct{}
}

func (p *pool) takeControl() (release func()) {
	p.control <- struct{}{}
	return func() { <-p.control }
}

// drop marks all connections before it wakes any user, because Range could otherwise also visit
// the new connection of a repeated request.
func (p *pool) drop() {
	var dropped []*pooledConn
	p.conns.Range(func(key, _ any) bool {
		dropped = append(dropped, key.(*pooledConn))
		return true
	})
	for _, c := range dropped {
		c.dropped.Store(true)
	}
	for _, c := range dropped {
		_ = c.SetDeadline(time.Unix(1, 0)) // wakes its user, who closes it
	}
}

// retry repeats a request for as long as it meets dropped connections. Raft would repeat a failed
// append only with the next entry, or after a second.
func (p *pool) retry(send func() error) error {
	for {
		before := p.casualties.Load()
		if err := send(); err == nil || p.casualties.Load() == before {
			return err
		}
	}
}

type pooledConn struct {
	net.Conn
	pool    *pool
	dropped atomic.Bool
}

func (c *pooledConn) Read(b []byte) (int, error)  { return c.transfer(c.Conn.Read, b) }
func (c *pooledConn) Write(b []byte) (int, error) { return c.transfer(c.Conn.Write, b) }

func (c *pooledConn) transfer(do func([]byte) (int, error), b []byte) (n int, err error) {
	err = net.ErrClosed
	if !c.dropped.Load() {
		n, err = do(b)
	}
	if err != nil && c.dropped.Load() {
		c.pool.casualties.Add(1)
	}
	return n, err
}

func (c *pooledConn) Close() error {
	c.pool.conns.Delete(c)
	return c.Conn.Close()
}

// pooledStream registers its connections in their pools.
type pooledStream struct {
	stream
	pool func(raft.ServerAddress) *pool
}

// Dial implements raft.StreamLayer.
func (s pooledStream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	conn, err := s.stream.Dial(to, timeout)
	if err != nil {
		return nil, err
	}
	c := &pooledConn{Conn: conn, pool: s.pool(to)}
	c.pool.conns.Store(c, nil)
	return c, nil
}

// outboundStream only dials. Raft closes a stream once.
type outboundStream struct {
	pooledStream
	closed chan struct{}
}

func (s outboundStream) Accept() (net.Conn, error) {
	<-s.closed
	return nil, net.ErrClosed
}

func (s outboundStream) Close() error {
	close(s.closed)
	return nil
}
