package clientlib

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/health/tcpinfo"
	"pegasus/netcore/proto"
)

// A conn is one TCP connection with many requests in flight. Callers append their frames to one shared buffer under the
// lock and leave; a writer goroutine takes whatever has gathered and writes it in one go, so that load makes writes
// larger, not more numerous. A reader goroutine matches replies by seqid. A goroutine or a channel per request was
// rejected: a wake-up costs more than the request. For the same reason most frames are not written by the writer but by callers
// and readers (flush.go).
//
// Reads and writes have separate quotas, so that stalled writes leave room for reads.
//
// Invariant: whoever takes a call out of its slot, under mu, is the one who ends it.
type conn struct {
	node     *node
	nc       net.Conn
	maxFrame int
	// ownAddress is the IP address that the server had reported when it was dialed.
	ownAddress netip.Addr

	mu       sync.Mutex
	slots    []slot // ring by seqid, a power of two
	inflight int
	quotas   [quotaCount]quota
	window   sendWindow
	seq      int32         // last one given out, > 0
	out      []byte        // frames that nobody has taken to write
	spare    []byte        // the other buffer, nil while it is being written
	writing  bool          // somebody writes, outside the lock
	dirty    bool          // it is on the flusher's list
	left     int           // frames left to others since
	own      int           // frames written by their callers since the last reply
	earliest time.Duration // no deadline of a call in flight is before it
	err      error         // set once, when the connection ended
	broken   bool          // a write has failed; the reader ends the connection
	silence  route.Silence
	// abandoned is arrived+1 when a call last ended without its reply. Until data arrives the
	// silence goes on, so that short timeouts do not hide a dead connection.
	abandoned uint64
	// stuckAt is arrived+1 when the kernel was last found retransmitting during a silence. Until
	// data arrives, requests for tables wait instead of risking an unknown outcome.
	stuckAt atomic.Uint64

	arrived atomic.Uint64     // replies
	raw     nonBlockingWriter // nil when writes to nc have to wait

	wake chan struct{} // cap 1: out is not empty, or err is set
}

// quotaID selects the quota of a request.
type quotaID uint8

const (
	readQuota quotaID = iota // all requests but writes
	writeQuota
	quotaCount
)

func quotaOf(code proto.Code) quotaID {
	if code.IsWrite() {
		return writeQuota
	}
	return readQuota
}

// quota counts the reads or the writes of a connection, whose lock guards it.
type quota struct {
	inflight int
	held     int           // writes that wait for a predecessor; new writes leave room for them
	waiters  int           // callers in waitRoom
	freed    chan struct{} // cap 1: there may be room; pulsed only while waiters > 0
}

// pipeline is the number of reads, and of writes, that may be in flight.
func (c *conn) pipeline() int { return len(c.slots) / int(quotaCount) }

// slot holds one request in flight; call is nil when it is free.
type slot struct {
	call    *Call
	seq     int32
	reached int32         // of the window, when it was sent
	at      time.Duration // when it was sent
}

// maxQueuedBytes bounds what may wait for the writer.
const maxQueuedBytes = 32 << 20

func newConn(n *node, nc net.Conn, pipeline, maxFrame int) *conn {
	size := 1
	for size < pipeline {
		size *= 2
	}
	c := &conn{
		node: n, nc: nc, maxFrame: maxFrame, slots: make([]slot, size*int(quotaCount)), raw: newNonBlockingWriter(nc),
		wake: make(chan struct{}, 1),
	}
	for i := range c.quotas {
		c.quotas[i].freed = make(chan struct{}, 1)
	}
	return c
}

// started is what became of an attempt to put a call in flight.
type started uint8

const (
	startOK    started = iota
	startEnded         // the connection has ended
	startNoRoom
	startCanceled
	startHeld // an earlier write must be sent first
)

// start puts the call in flight. Unless it returns startOK the call was certainly not sent and still belongs to the
// caller. now is the time from which the server's share of the deadline is counted.
func (c *conn) start(call *Call, g proto.GPID, now time.Duration, backup bool) started {
	timeout := int32(min(max((call.deadline-now).Milliseconds(), 1), 1<<30))
	if call.heldAt != c {
		call.unhold()
	}
	c.mu.Lock()
	call.conn.Store(c)
	q := &c.quotas[quotaOf(call.Code)]
	reserved := q.held
	if call.write.linked { // held writes may be waiting for this one
		reserved = 0
	}
	var no started
	switch {
	case call.canceled.Load() != nil: // after the Store: either cancel finds this conn, or start sees the flag
		no = startCanceled
	case c.err != nil || c.broken:
		no = startEnded
	case !c.room(q, reserved):
		no = startNoRoom
	case call.write.stream != nil && !call.write.stream.admit(call, c):
		no = startHeld
		if call.heldAt == nil {
			call.heldAt = c
			q.held++
		}
		c.offerRoom()
	}
	if no != startOK {
		c.mu.Unlock()
		return no
	}
	if call.heldAt != nil {
		call.heldAt = nil
		q.held--
	}
	// A slow request keeps its slot while the ring goes round; seqids of occupied slots are passed over.
	var s *slot
	for {
		c.next()
		if s = &c.slots[int(c.seq)&(len(c.slots)-1)]; s.call == nil {
			break
		}
	}
	s.call, s.seq, s.at = call, c.seq, now
	call.seq.Store(c.seq)
	s.reached = c.window.reached
	if c.inflight == 0 || call.attemptDeadline() < c.earliest {
		c.earliest = call.attemptDeadline()
	}
	c.inflight++
	q.inflight++
	alone := c.inflight == 1
	mark := len(c.out)
	c.frame(call.Code, g, timeout, call.Hash, &call.write.id, call.Args, backup)
	if call.local() {
		proto.MarkLocalRead(c.out, mark)
	}
	c.offerRoom()
	c.send()
	if alone {
		c.node.client.clerk.stir()
	}
	return startOK
}

// post sends a request whose answer, if there is one, nobody wants.
func (c *conn) post(code proto.Code, g proto.GPID, hash uint64, args []byte) {
	c.mu.Lock()
	if c.err != nil || len(c.out) > maxQueuedBytes {
		c.mu.Unlock()
		return
	}
	for {
		c.next()
		if c.slots[int(c.seq)&(len(c.slots)-1)].call == nil {
			break
		}
		if c.inflight == len(c.slots) { // every slot is taken, so no seqid is free of one
			c.mu.Unlock()
			return
		}
	}
	c.frame(code, g, 1000, hash, &proto.WriteID{}, args, false)
	c.send()
}

// next gives out a seqid. REQUIRES: mu is held.
func (c *conn) next() {
	if c.seq++; c.seq <= 0 {
		c.seq = 1
	}
}

// frame appends a request with the current seqid to out. REQUIRES: mu is held.
func (c *conn) frame(code proto.Code, g proto.GPID, timeout int32, hash uint64, id *proto.WriteID, args []byte, backup bool) {
	var mark int
	if backup {
		c.out, mark = proto.AppendBackupRequest(c.out, code, g, c.seq, timeout, hash)
		c.out = append(c.out, args...)
		c.out = proto.FinishBackupRequest(c.out, mark)
		return
	}
	c.out, mark = proto.AppendRequest(c.out, code, g, c.seq, timeout, hash)
	c.out = append(id.Append(c.out), args...)
	c.out = proto.FinishRequest(c.out, mark)
}

// room reports whether start would accept a call of a quota after a number of others.
// REQUIRES: mu is held.
func (c *conn) room(q *quota, others int) bool {
	n := q.inflight + others
	return n < c.pipeline() && len(c.out) <= maxQueuedBytes && c.window.admits(c.seq+int32(others), n)
}

// unhold frees the room that a connection has reserved for a held write.
func (c *Call) unhold() {
	if cn := c.heldAt; cn != nil {
		c.heldAt = nil
		cn.mu.Lock()
		defer cn.mu.Unlock()
		cn.quotas[quotaOf(c.Code)].held--
		cn.offerRoom()
	}
}

// offerRoom wakes one waiter if there is room; the waiter that starts a call passes it on. REQUIRES: mu is held.
func (c *conn) offerRoom() {
	for i := range c.quotas {
		if q := &c.quotas[i]; q.waiters > 0 && c.room(q, q.held) {
			pulse(q.freed)
		}
	}
}

// waitRoom returns when there may be room, the connection has ended, or ctx has.
func (c *conn) waitRoom(ctx context.Context, of quotaID) {
	q := &c.quotas[of]
	c.mu.Lock()
	if c.room(q, q.held) || c.err != nil {
		c.mu.Unlock()
		return
	}
	q.waiters++
	c.mu.Unlock()
	select {
	case <-q.freed:
	case <-ctx.Done():
	}
	c.mu.Lock()
	q.waiters--
	if c.err != nil && q.waiters > 0 { // pass the end of the connection on
		pulse(q.freed)
	}
	c.mu.Unlock()
}

func pulse(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// take removes the call with a seqid from the ring. It returns nil for a seqid that is not in flight. REQUIRES: mu is held.
func (c *conn) take(seq int32) *Call {
	c.window.replied(seq, c.seq)
	s := &c.slots[int(seq)&(len(c.slots)-1)]
	if s.call == nil || s.seq != seq {
		c.offerRoom() // the window may have moved
		return nil
	}
	if c.window.size > 0 {
		c.window.answered(c.node.client.now()-s.at, s.call.deadline-s.at, c.pipeline())
	}
	return c.release(s)
}

// release empties a slot. REQUIRES: mu is held.
func (c *conn) release(s *slot) *Call {
	call := s.call
	s.call = nil
	c.inflight--
	c.quotas[quotaOf(call.Code)].inflight--
	c.offerRoom()
	return call
}

// steal takes the call out of flight if it still is there under a seqid.
func (c *conn) steal(call *Call, seq int32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.slots[int(seq)&(len(c.slots)-1)]
	if s.call != call || s.seq != seq {
		return false
	}
	c.release(s)
	return true
}

// takeMoved takes the calls of a table out of flight that are to be sent to another server.
func (c *conn) takeMoved(t *Table, moved func(*Call) bool) (calls []*Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.slots {
		if s := &c.slots[i]; s.call != nil && s.call.table == t && moved(s.call) {
			calls = append(calls, c.release(s))
			c.abandoned = c.arrived.Load() + 1
		}
	}
	return calls
}

// cancel ends the call if it is in flight here.
func (c *conn) cancel(call *Call, cause error) bool {
	c.mu.Lock()
	s := &c.slots[int(call.seq.Load())&(len(c.slots)-1)]
	mine := s.call == call
	if mine {
		if errors.Is(cause, context.DeadlineExceeded) {
			c.window.expired(s.seq, s.reached)
		}
		c.release(s)
		c.abandoned = c.arrived.Load() + 1
	}
	c.mu.Unlock()
	if mine {
		call.target.ended(call, route.Late, proto.ErrOK, cause)
	}
	return mine
}

// expire ends the calls whose deadline is before now.
func (c *conn) expire(now time.Duration) {
	var late []*Call
	c.mu.Lock()
	if c.inflight > 0 && c.earliest < now {
		c.earliest = 1<<63 - 1
		for i := range c.slots {
			switch s := &c.slots[i]; {
			case s.call == nil:
			case s.call.attemptDeadline() < now:
				if s.call.deadline < now {
					c.window.expired(s.seq, s.reached)
				}
				late = append(late, c.release(s))
				c.abandoned = c.arrived.Load() + 1
			default:
				c.earliest = min(c.earliest, s.call.attemptDeadline())
			}
		}
	}
	c.mu.Unlock()
	for _, call := range late {
		call.target.ended(call, route.Late, proto.ErrOK, ErrTimeout)
	}
}

// listen does what a silence of the server asks for.
func (c *conn) listen(now time.Duration) (busy bool) {
	var inDoubt []doubt
	c.mu.Lock()
	arrived := c.arrived.Load()
	busy = c.inflight > 0 || c.abandoned > arrived
	alarm := c.silence.Look(now, arrived, busy, c)
	if alarm == route.SuspectIt {
		for i := range c.slots {
			if call := c.slots[i].call; call != nil && call.table != nil {
				inDoubt = append(inDoubt, doubt{call.table, call.part, call.version})
			}
		}
	}
	c.mu.Unlock()
	switch alarm {
	case route.SuspectIt:
		for _, d := range inDoubt {
			d.table.suspect(d.part, d.version)
		}
	case route.PingIt:
		// A data request for no partition: servers answer ERR_HANDLER_NOT_FOUND at once (spec wire 4).
		c.post(proto.CodeTTL, proto.GPID{}, 0, pingArgs)
	case route.AvoidIt:
		if c.Retransmissions() > 0 {
			c.stuckAt.Store(arrived + 1)
			c.node.client.clerk.checkIdle(now)
		}
		c.node.client.suspectNode(c.node)
	case route.DropIt:
		c.node.failed(errSilent)
		c.fail(errSilent)
	}
	return busy
}

// silent reports whether requests have had no reply at all for route.SuspectAfter.
func (c *conn) silent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.silence.Duration() >= route.SuspectAfter
}

// checkIdle pings the server unless a reply is awaited anyway.
func (c *conn) checkIdle() {
	c.mu.Lock()
	arrived := c.arrived.Load()
	idle := c.inflight == 0 && c.abandoned <= arrived
	if idle {
		c.abandoned = arrived + 1
	}
	c.mu.Unlock()
	if idle {
		c.post(proto.CodeTTL, proto.GPID{}, 0, pingArgs)
	}
}

// Retransmissions implements route.Path.
func (c *conn) Retransmissions() int {
	nc := c.nc
	if secure, ok := nc.(*tlsConn); ok {
		nc = secure.below.Conn
	}
	if path, ok := nc.(route.Path); ok {
		return path.Retransmissions()
	}
	return tcpinfo.ConnRetransmissions(nc)
}

// stuck reports whether the connection has stopped delivering.
func (c *conn) stuck() bool {
	at := c.stuckAt.Load()
	return at != 0 && at > c.arrived.Load()
}

type doubt struct {
	table   *Table
	part    int32
	version uint64
}

var pingArgs = proto.AppendBlobArg(nil, []byte{0, 1, 0})

// fail ends the connection and every call in flight on it.
func (c *conn) fail(err error) { c.end(err, nil) }

// end is fail for a connection that may have ended with a notice of the server.
func (c *conn) end(err error, notice *proto.ClosingNotice) {
	var lost, unread []*Call
	c.mu.Lock()
	if c.err == nil {
		c.err = err
		for i := range c.slots {
			switch s := &c.slots[i]; {
			case s.call == nil:
			case notice != nil && notice.Unread(s.seq, c.seq):
				unread = append(unread, c.release(s))
			default:
				lost = append(lost, c.release(s))
			}
		}
	}
	c.mu.Unlock()
	c.node.conn.CompareAndSwap(c, nil)
	_ = c.nc.Close()
	pulse(c.wake)
	for i := range c.quotas {
		pulse(c.quotas[i].freed)
	}
	for _, call := range lost {
		call.target.ended(call, route.Lost, proto.ErrOK, err)
	}
	for _, call := range unread {
		call.target.ended(call, route.Unsent, proto.ErrOK, err)
	}
}
