package relay

import (
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/session"
)

// call is a request that waits for its answer.
type call struct {
	session.Call
	gpid   proto.GPID
	seq    int32          // on the link that it was sent on
	began  int64          // loop time
	until  int64          // loop time
	unsent *proto.Request // a copy, while it is queued
	prefix []byte         // precedes the arguments
	target *link          // of the server that it is for
	via    *link          // the link that it was sent on, if that is not target
	// counted and countedVia are the pools of target and via that count it, or nil.
	counted, countedVia *fairshare.Pool
	// background marks a request that may stay unanswered for long. It does not count as load.
	background bool
	// forwarded marks the detour of another server, which takes no further detour.
	forwarded bool
	local     bool // as proto.Request.Local
	cancelled bool // its server has been notified that the client is gone
	// done, unless nil, takes the result instead of a client. Such a call is never repeated, so it
	// waits for a path where other calls are rejected.
	done func(result []byte, code proto.ErrCode)
}

// maxFreeCalls is the number of answered calls that are kept for reuse.
const maxFreeCalls = 1024

// newCall returns a call for the request of a client.
func (r *Relays) newCall(d session.Dest, req *proto.Request) *call {
	if len(r.free) == 0 {
		r.free = append(r.free, new(call))
	}
	c := r.free[len(r.free)-1]
	r.free = r.free[:len(r.free)-1]
	c.Dest, c.To, c.local = d, req.ReplyTo(), req.Local && req.Code.IsRead() // release has cleared the rest
	c.background = req.Code == proto.CodeRedisWait || req.Code == proto.CodeUnknown
	return c
}

// timeLeft returns the rest of a call's timeout, so that its server does not start it too late.
func (r *Relays) timeLeft(c *call, timeoutMS int32) int32 {
	if timeoutMS <= 0 || c.At == 0 {
		return timeoutMS
	}
	passed := time.Duration(r.Replies.Clock() - c.At)
	return int32(max(int64(timeoutMS)-passed.Milliseconds(), 1))
}

// answer ends a call with the reply of its server.
func (r *Relays) answer(c *call, reply *proto.Reply) {
	switch code := reply.Code(); {
	case code != proto.ErrOK:
		r.fail(c, code)
	case c.done != nil:
		c.finish(reply.Body, code)
	default:
		r.Replies.Pass(&c.Call, reply.Body)
		r.release(c, code, len(reply.Body))
	}
}

// fail ends a call with an error.
func (r *Relays) fail(c *call, code proto.ErrCode) {
	if c.done != nil {
		c.finish(nil, code)
		return
	}
	r.Replies.Fail(&c.Call, code)
	r.release(c, code, 0)
}

// abandon ends a call whose client has timed out.
func (r *Relays) abandon(c *call) {
	if c.done != nil {
		c.finish(nil, proto.ErrTimeout)
		return
	}
	r.Replies.Silence(&c.Dest)
	r.release(c, proto.ErrTimeout, 0)
}

// finish passes the result of a call of this server to its caller.
func (c *call) finish(result []byte, code proto.ErrCode) {
	c.uncount()
	c.done(result, code)
}

func (c *call) uncount() {
	if c.counted != nil {
		c.counted.Add(c.gpid.App, -1)
	}
	if c.countedVia != nil {
		c.countedVia.Add(c.gpid.App, -1)
	}
}

// Slow describes a relayed request that exceeded the threshold of the slow log.
type Slow struct {
	Code   proto.Code
	GPID   proto.GPID
	Server string // the address of the server that it was for
	Via    string // that of the third server, if it took a detour
	Nanos  int64
	Unread int64 // nanoseconds in the client's socket, before Nanos
	Result proto.ErrCode
	Bytes  int // of the result
}

// release reports a client's call if it was slow, and keeps it for reuse.
func (r *Relays) release(c *call, code proto.ErrCode, bytes int) {
	c.uncount()
	took, unread := r.loop.Now()-c.began, c.At-c.Arrived()
	if after := r.SlowAfter.Load(); after > 0 && unread+took >= after && (c.To.Code.IsWrite() || c.To.Code.IsRead()) {
		slow := Slow{Code: c.To.Code, GPID: c.gpid, Server: c.target.address, Nanos: took, Unread: unread, Result: code, Bytes: bytes}
		if c.via != nil {
			slow.Via = c.via.address
		}
		r.Explain(slow)
	}
	if len(r.free) < maxFreeCalls {
		*c = call{}
		r.free = append(r.free, c)
	}
}
