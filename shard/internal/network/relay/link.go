package relay

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/access"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/login"
	"pegasus/netcore/peer"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
)

// link is the connection to another node, with its pending requests. It uses the client protocol,
// and implements peer.Events.
type link struct {
	relays  *Relays
	address string
	conn    connection
	up      bool
	seq     int32
	calls   callTable // sent on this connection, also as a detour for another link
	queue   []*call   // not sent yet, oldest first
	unsent  int       // bytes of the queue
	used    int64     // loop time

	// These count the unanswered requests for this server, and the detoured ones on this
	// connection.
	writes, reads fairshare.Pool

	health
	detour   detour
	download download
	local    localReads
}

// full reports whether a further request must be rejected, and counts that. Writes have a pool of
// their own, so that stalled writes leave room for reads.
func (l *link) full(req *proto.Request) bool {
	if !l.pool(req.Code).Admits(req.GPID.App, 1, maxWaiting) {
		l.relays.Ledger.Account(req.GPID.App).Shed(fairshare.QueueFull)
		return true
	}
	return l.unsent > l.relays.Replies.MaxOutbound/4
}

func (l *link) pool(code proto.Code) *fairshare.Pool {
	if code.IsWrite() {
		return &l.writes
	}
	return &l.reads
}

// count adds a call to the link's unanswered requests, and returns their pool. It returns nil for a
// call that is no load.
func (l *link) count(c *call) *fairshare.Pool {
	if c.background || c.To.Code == proto.CodeClearScanner { // which has no answer
		return nil
	}
	pool := l.pool(c.To.Code)
	pool.Add(c.gpid.App, 1)
	return pool
}

// submit sends a request, queues it behind earlier ones, or rejects it as not executed.
func (l *link) submit(c *call, req *proto.Request) {
	now := l.relays.loop.Now()
	wait := l.relays.MaxWait + time.Duration(len(req.Args)>>20)*time.Second // as long as its Redis port waits
	if req.TimeoutMS > 0 {
		wait = min(wait, time.Duration(req.TimeoutMS)*time.Millisecond)
	}
	c.target, c.gpid, c.began, c.until, l.used = l, req.GPID, now, now+int64(wait), now
	l.relays.startWatching()
	c.counted = l.count(c)
	if req.Code.IsWrite() {
		l.verifyIfIdle(now)
	}
	switch path := l.path(c); {
	case c.local && l.isResponsive():
		l.send(c, req)
	case c.local:
		l.relays.fail(c, proto.ErrInvalidState)
	case path != nil && len(l.queue) == 0:
		path.send(c, req)
	case req.Code == proto.CodeClearScanner: // has no answer; the scan expires
		l.relays.Replies.Silence(&c.Dest)
	case path == nil && l.avoided && c.done == nil:
		l.relays.fail(c, proto.ErrInvalidState)
	default:
		c.unsent = &proto.Request{Code: req.Code, GPID: req.GPID, TimeoutMS: req.TimeoutMS, Hash: req.Hash, ID: req.ID, Args: largebuf.Keep(req.Args)}
		l.queue = append(l.queue, c)
		l.unsent += len(c.prefix) + len(req.Args)
	}
}

// path returns the link that may carry a call now, or nil. Requests keep their order: the direct
// path is not used again before the detour has drained.
func (l *link) path(c *call) *link {
	switch via := l.detour.via; {
	case l.ready() && l.detour.pending == 0:
		return l
	case l.avoided && via != nil && via.ready() && !c.forwarded:
		return via
	}
	return nil
}

// flush sends the queued calls that have a path.
func (l *link) flush() {
	for len(l.queue) > 0 {
		c := l.queue[0]
		path := l.path(c)
		if path == nil {
			return
		}
		l.queue[0], l.queue = nil, l.queue[1:]
		req := l.dequeued(c)
		if l.relays.loop.Now() > c.until {
			l.relays.abandon(c)
		} else {
			path.send(c, req)
		}
	}
}

// dequeued accounts for a call that has left the queue, and returns its request.
func (l *link) dequeued(c *call) *proto.Request {
	req := c.unsent
	c.unsent = nil
	l.unsent -= len(c.prefix) + len(req.Args)
	return req
}

// takeQueued removes the matching calls from the queue and returns them.
func (l *link) takeQueued(match func(*call) bool) (taken []*call) {
	l.queue = slices.DeleteFunc(l.queue, func(c *call) bool {
		if !match(c) {
			return false
		}
		l.dequeued(c)
		taken = append(taken, c)
		return true
	})
	return taken
}

// send writes a request to the connection, which is up.
func (l *link) send(c *call, req *proto.Request) {
	l.seq++
	f := frame{code: req.Code, gpid: req.GPID, seq: l.seq, hash: req.Hash, id: req.ID, args: req.Args, user: userOf(c.Who)}
	f.prefix, f.local, f.timeoutMS = c.prefix, c.local, l.relays.timeLeft(c, req.TimeoutMS)
	if c.target != l {
		f.target = &c.target.detour.node
	}
	err := l.conn.Write(f)
	switch {
	case req.Code == proto.CodeClearScanner: // has no answer
		l.relays.Replies.Silence(&c.Dest)
		return
	case err != nil:
		l.relays.fail(c, proto.ErrBusy)
		return
	}
	c.seq = l.seq
	l.calls.add(c)
	if c.local {
		l.local.pending++
	}
	if req.Code == proto.CodeRedisRead || req.Code == proto.CodeRedisWrite {
		c.until += int64(pipelineGrace)
	}
	if c.target != l {
		c.via, l.used = l, c.began
		c.countedVia = l.count(c)
	}
	if c.via != nil && !c.background {
		c.target.detour.pending++
	}
}

// remove ends a call that was sent.
func (l *link) remove(c *call) {
	if c.via != nil && !c.background {
		c.target.detour.pending--
	}
	if c.local {
		l.local.pending--
	}
	l.calls.remove(c)
}

// userOf returns the user name for a relayed request, which the peer trusts because this server is
// a member.
func userOf(w *access.Principal) string {
	switch {
	case w == nil:
		return ""
	case w.Member:
		return login.MemberName
	}
	return w.RelayName()
}

// expire drops the requests whose clients have timed out.
func (l *link) expire(now int64) {
	l.local.expire(now)
	for c := range l.calls.all() {
		if now > c.until && !l.download.delays(c, now) {
			l.remove(c)
			l.relays.abandon(c)
		}
	}
	for _, c := range l.takeQueued(func(c *call) bool { return now > c.until }) {
		l.relays.abandon(c)
	}
}

// Up sends the queued requests. After a failure the server must answer first, because its kernel
// accepts connections even while the process is stopped.
func (l *link) Up(*peer.Link) {
	l.up, l.silence, l.heard = true, route.Silence{}, l.relays.loop.Now()
	if l.avoided {
		l.ping()
	}
	l.flush()
}

// Down fails the pending requests. After a silence, queued ones wait for the next attempt.
func (l *link) Down(_ *peer.Link, cause error) {
	l.up, l.pinged, l.verifying, l.reported, l.avoided = false, false, false, false, true
	l.failure = cause
	if errors.Is(cause, syscall.ECONNREFUSED) {
		l.silent = false
	}
	l.failSent(all)
	if !errors.Is(cause, errSilent) && l.detour.via == nil {
		l.rejectQueued(all)
	}
}

func all(*call) bool        { return true }
func ofClient(c *call) bool { return c.done == nil }

// failSent ends the matching calls that were sent. The outcome of a write is unknown.
func (l *link) failSent(match func(*call) bool) {
	for c := range l.calls.all() {
		if !match(c) {
			continue
		}
		l.remove(c)
		if c.To.Code.IsWrite() {
			l.relays.fail(c, proto.ErrTimeout)
		} else {
			l.relays.fail(c, proto.ErrInvalidState)
		}
	}
}

var errStopping = errors.New("relay: the server is stopping")

// rejectUnread ends the calls that a stopping server has not read as not executed.
func (l *link) rejectUnread(notice proto.ClosingNotice) {
	l.up = false // Down follows only at the end of the turn
	for c := range l.calls.all() {
		if notice.Unread(c.seq, l.seq) {
			l.remove(c)
			l.relays.fail(c, proto.ErrInvalidState)
		}
	}
}

// rejectQueued ends the matching queued calls as not executed.
func (l *link) rejectQueued(match func(*call) bool) {
	for _, c := range l.takeQueued(match) {
		l.relays.fail(c, proto.ErrInvalidState)
	}
}

// progressBytes is how much of a large reply counts as a sign of life.
const progressBytes = 16 << 10

// Data forwards replies to the clients.
func (l *link) Data(_ *peer.Link, in []byte) (consumed, need int, err error) {
	l.answered()
	for consumed < len(in) {
		var reply proto.Reply
		n, more, err := proto.ParseReply(in[consumed:], l.relays.Replies.MaxOutbound, &reply)
		if err != nil || n == 0 {
			if more >= largeReply {
				l.noteDownload(in[consumed:])
			}
			return consumed, min(more, len(in)-consumed+progressBytes), err
		}
		consumed += n
		if notice, ok := reply.ClosingNotice(); ok {
			l.rejectUnread(notice)
			return consumed, 0, errStopping
		}
		c := l.calls.find(reply.Seq)
		if c == nil {
			continue // a ping, or the request has timed out
		}
		l.remove(c)
		if c.local {
			l.local.record(c.gpid, reply.Code(), l.heard)
		}
		target := c.target
		l.relays.answer(c, &reply)
		target.flush()
	}
	return consumed, 0, nil
}
