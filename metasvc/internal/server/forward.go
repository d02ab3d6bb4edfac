package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"reflect"
	"time"

	"go.uber.org/zap"

	"pegasus/metasvc/core"
	"pegasus/netcore/loop/timer"
	"pegasus/netcore/peer"
	"pegasus/netcore/proto"
)

// A follower redirects clients to the leader where they support it: after ERR_FORWARD_TO_OTHERS a
// Java client asks the address in the answer for a table, a native client for everything. The
// official Go client does not: it tries the other meta servers it was given, each once, and then
// waits until its deadline. For such clients the follower asks the leader and passes the answer on;
// while there is no leader, they wait for one.

const (
	// defaultWait is how long a client waits if its request has no timeout; maxWait is the most for
	// any.
	defaultWait    = 5 * time.Second
	MaxWait        = 10 * time.Second
	maxForwards    = 4096 // calls that wait for a leader or its answer
	forwardDialers = 1
	// An answer of more than largeAnswer bytes is not decoded on the loop, see large.go. None has
	// more than largestAnswer.
	LargeAnswer   = 64 << 10
	largestAnswer = 256 << 20
)

// FromMeta marks a request that one meta server sends to another on behalf of a client, by a
// partition that no client uses. Such a request is not forwarded again.
var FromMeta = proto.GPID{App: math.MinInt32}

// forwards holds the calls that are relayed to the leader. It belongs to the loop.
type forwards struct {
	s       *Server
	dialer  *peer.Dialer
	link    *peer.Link // to the leader; nil until it is needed
	seq     int32
	Sent    map[int32]*forwarded
	Waiting []Call   // for a leader, or for the connection to it
	expiry  timer.ID // when the first of them is refused; zero while none waits
	expires int64    // that time
	large   partialAnswer
}

// partialAnswer is a large answer that is being received; left bytes are still missing.
type partialAnswer struct {
	seq  int32
	left int
	body encodedBody
}

// forwarded is a call that was sent to the leader.
type forwarded struct {
	call   Call
	answer any // the value that its answer is decoded into
	giveUp timer.ID
}

// clientDeadline is when the client stops waiting, in loop time.
func (s *Server) clientDeadline(req *proto.Request, args any) int64 {
	d := defaultWait
	q, table := args.(*proto.QueryCfgRequest)
	switch {
	case table && q.WantShards == nil && req.Framing == proto.FramingTHFT0:
		// After a refusal the official Go client waits for its own deadline, and its releases since
		// 2022 send a wrong timeout, of at most 4 s.
		d = MaxWait
	case req.TimeoutMS > 0:
		d = min(time.Duration(req.TimeoutMS)*time.Millisecond, MaxWait)
	}
	return s.Loop.Now() + int64(d)
}

// refuseAt returns until when a call waits for a leader: shortly before its client gives up. A
// client that learns in time that its request was not executed can safely retry elsewhere.
func (c *Call) refuseAt() int64 { return c.until - (c.until-c.since)/8 }

// followsLeader reports whether the client contacts the meta server named in the answer by itself.
func followsLeader(req *proto.Request, args any) bool {
	q, ok := args.(*proto.QueryCfgRequest)
	// The Java and Scala clients use framing version 1, and only this project's clients ask for
	// shards.
	return ok && (req.Framing == proto.FramingTHFT1 || q.WantShards != nil)
}

// forward relays a call that this meta server refused with body to the leader. It returns false if
// the client must get the refusal instead.
func (f *forwards) forward(c *Call, body any) bool {
	now := f.s.Loop.Now()
	if now >= c.refuseAt() || len(f.Waiting)+len(f.Sent) >= maxForwards {
		return false
	}
	if f.s.Leader.Role == core.Following && f.s.Leader.Address.IsValid() && f.send(c, body, now) {
		return true
	}
	f.wait(c)
	return true
}

// wait keeps a call until retry, or until its client is about to give up.
func (f *forwards) wait(c *Call) {
	f.Waiting = append(f.Waiting, *c)
	if at := c.refuseAt(); f.expiry == (timer.ID{}) || at < f.expires {
		f.s.Loop.Cancel(f.expiry)
		f.expires = at
		f.expiry = f.s.Loop.After(time.Duration(at-f.s.Loop.Now()), f.expire)
	}
}

// expire refuses the calls whose clients are about to give up.
func (f *forwards) expire() {
	now, all := f.s.Loop.Now(), f.Waiting
	f.Waiting, f.expiry = nil, timer.ID{}
	for i := range all {
		if c := &all[i]; now < c.refuseAt() {
			f.wait(c)
		} else {
			f.s.Request(c.args, *c)
		}
	}
}

// retry processes the waiting calls again: after a change of leader, when the leader becomes
// reachable, and at every tick.
func (f *forwards) retry() {
	all := f.Waiting
	f.Waiting = nil
	for _, c := range all {
		f.s.Request(c.args, c)
	}
}

func (f *forwards) send(c *Call, body any, now int64) bool {
	if f.link == nil {
		f.link = peer.New(f.s.Loop, f.dialer, peer.Config{Addr: f.s.Leader.Address.String()}, f)
		f.link.Start()
	}
	f.seq++
	seq := f.seq
	if f.link.Send(func(dst []byte) []byte {
		left := int32((c.until - now) / int64(time.Millisecond))
		dst, mark := proto.AppendRequest(dst, c.to.Code, FromMeta, seq, max(left, 1), 0)
		return proto.FinishRequest(proto.AppendArgs(c.ID.Append(dst), c.args, 1), mark)
	}) != nil {
		return false
	}
	a := &forwarded{call: *c, answer: reflect.New(reflect.TypeOf(body).Elem()).Interface()}
	a.giveUp = f.s.Loop.After(time.Duration(c.until-now), func() {
		delete(f.Sent, seq)
		f.s.answer(&a.call, proto.ErrTimeout, nil)
	})
	f.Sent[seq] = a
	return true
}

// leaderChanged is called when there is a new leader, or none.
func (f *forwards) leaderChanged() {
	if f.link != nil && f.link.Addr() != f.s.LeaderAddress() {
		f.link.Stop()
		f.link = nil
		f.disconnected()
	}
	f.retry()
}

var errDeadConnections = errors.New("the other connections to this meta server have stopped working")

// redial replaces the connection to a member, because the journal has found its own connections to
// that member dead. It may be called from any goroutine.
func (f *forwards) redial(member string) {
	// It fails only when the loop has stopped.
	_ = f.s.Loop.PostMust(func() {
		if address, _ := proto.ParseAddress(member); f.link != nil && f.link.Addr() == address.String() {
			f.link.Drop(errDeadConnections)
		}
	})
}

// disconnected handles the calls that the leader will not answer any more. Reads are retried; for
// the rest it is unknown whether they were executed.
func (f *forwards) disconnected() {
	sent := f.Sent
	f.Sent, f.large = make(map[int32]*forwarded), partialAnswer{}
	for _, a := range sent {
		f.s.Loop.Cancel(a.giveUp)
		if core.OnlyReads(a.call.args) {
			f.wait(&a.call)
		} else {
			f.s.answer(&a.call, proto.ErrTimeout, nil)
		}
	}
}

// Up implements peer.Events.
func (f *forwards) Up(*peer.Link) { f.retry() }

// Down implements peer.Events.
func (f *forwards) Down(_ *peer.Link, cause error) {
	f.s.Log.Debug("connection to the meta leader lost", zap.Error(cause))
	f.disconnected()
}

// Data implements peer.Events: answers of the leader.
func (f *forwards) Data(_ *peer.Link, in []byte) (consumed, need int, err error) {
	for consumed < len(in) {
		if f.large.left > 0 {
			consumed += f.takeLarge(in[consumed:])
			continue
		}
		var r proto.Reply
		if rest := in[consumed:]; len(rest) >= 4 && binary.BigEndian.Uint32(rest) > LargeAnswer {
			n, need, err := f.beginLarge(rest)
			if n == 0 || err != nil {
				return consumed, need, err
			}
			consumed += n
			continue
		}
		n, need, err := proto.ParseReply(in[consumed:], LargeAnswer, &r)
		if n == 0 || err != nil {
			return consumed, need, err
		}
		consumed += n
		a := f.answered(r.Seq)
		if a == nil {
			continue
		}
		switch code := r.Code(); code {
		case proto.ErrOK:
			if err := proto.UnmarshalArgs(r.Body, a.answer); err != nil {
				return consumed, 0, err
			}
			f.s.answer(&a.call, code, a.answer)
		case proto.ErrForwardToOthers:
			f.wait(&a.call)
		default:
			f.s.answer(&a.call, code, nil)
		}
	}
	return consumed, 0, nil
}

// answered removes and returns the call for an answer, or nil if the answer is too late.
func (f *forwards) answered(seq int32) *forwarded {
	a := f.Sent[seq]
	if a != nil {
		delete(f.Sent, seq)
		f.s.Loop.Cancel(a.giveUp)
	}
	return a
}

// beginLarge reads the header of a large answer.
func (f *forwards) beginLarge(in []byte) (n, need int, err error) {
	const head = 1024 // larger than any header
	if len(in) < head {
		return 0, head, nil
	}
	size, short := int(binary.BigEndian.Uint32(in)), binary.BigEndian.AppendUint32(nil, head)
	var r proto.Reply
	if _, _, err := proto.ParseReply(append(short, in[len(short):head]...), head, &r); err != nil {
		return 0, 0, err
	}
	if size > largestAnswer || r.Code() != proto.ErrOK {
		return 0, 0, proto.ErrFrameTooLarge
	}
	n = head - len(r.Body)
	f.large = partialAnswer{seq: r.Seq, left: size - n}
	return n, 0, nil
}

// takeLarge buffers the next part of a large answer, and relays the answer once it is complete.
func (f *forwards) takeLarge(in []byte) (n int) {
	l := &f.large
	n = min(len(in), l.left)
	if f.Sent[l.seq] != nil {
		l.body = append(l.body, bytes.Clone(in[:n]))
	}
	if l.left -= n; l.left == 0 {
		if a := f.answered(l.seq); a != nil {
			f.s.relayAnswer(a, l.body)
		}
		*l = partialAnswer{}
	}
	return n
}
