package session

import (
	"slices"

	"pegasus/netcore/largebuf"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/observability/meter"
)

// Replies sends the replies of a shard.
type Replies struct {
	Config
	// Sessions are those of the loop; set before the first reply.
	Sessions Sessions
	// Failures counts the rejected requests.
	Failures meter.Failures
	// TableFailures counts the rejected reads and writes since the last snapshot.
	TableFailures meter.TableFailures
	Large

	batches []*Batch // of this turn, by the shard that has the session
	sink    []byte   // takes replies to sessions that are gone, or to their front
	traces  [MaxTraces]trace
}

// Config of the replies of a shard.
type Config struct {
	Shard       proto.ShardID
	Shards      int
	Address     proto.RPCAddress // of the server, as replies carry it
	MaxOutbound int              // unsent bytes per session
	Clock       func() int64     // of the server, in nanoseconds
}

// Sessions finds a session of the loop; nil: it is gone.
type Sessions interface {
	Session(ref loop.Ref) *loop.Session
}

// NewReplies makes the replies of a shard.
func NewReplies(c Config) Replies { return Replies{Config: c, batches: make([]*Batch, c.Shards)} }

// Begin starts a successful reply: the returned buffer ends where the result struct goes. Pass it,
// with the result appended, to End; nothing else may be replied in between.
func (r *Replies) Begin(c *Call) (buf []byte, mark int) { return r.BeginFor(c, 0) }

// BeginFor is Begin for a result whose records are known to take so many bytes.
func (r *Replies) BeginFor(c *Call, records int) (buf []byte, mark int) {
	return proto.AppendReply(r.buffer(&c.Dest, records), &c.To, proto.ErrOK, r.Address)
}

// framing is more than a reply takes besides its records, unless a host has a very long name.
const framing = 256

// End finishes what Begin began.
func (r *Replies) End(c *Call, buf []byte, mark int) {
	r.send(c, proto.FinishReply(buf, mark), nil, true)
}

// ResultFraming is more than a result takes besides its records.
const ResultFraming = 4 << 10

// Pass replies with an encoded result. It is copied unless it is large.
func (r *Replies) Pass(c *Call, result []byte) {
	buf, mark := r.Begin(c)
	r.EndWith(c, buf, mark, result)
}

// EndWith is End with the rest of the result, which is copied unless it is large. For a Front, rest
// must be the whole result.
func (r *Replies) EndWith(c *Call, buf []byte, mark int, rest []byte) {
	if largebuf.Is(rest) {
		r.send(c, proto.FinishReplyBefore(buf, mark, len(rest)), rest, true)
	} else {
		r.End(c, append(buf, rest...), mark)
	}
}

// Answer replies with a message of the admin plane.
func (r *Replies) Answer(c *Call, result any) {
	buf, mark := r.Begin(c)
	r.End(c, proto.AppendResult(buf, result), mark)
}

// Fail answers with an error of the RPC level and no body.
func (r *Replies) Fail(c *Call, code proto.ErrCode) {
	counts := !c.To.Local || !c.To.Code.IsRead() // a local read is repeated at the primary
	if counts {
		r.Failures.Count(c.To.Code, code)
	}
	if counts && c.To.AppID != 0 && (c.To.Code.IsRead() || c.To.Code.IsWrite()) {
		r.TableFailures.Add(c.To.AppID, 1)
	}
	if c.Trace != 0 {
		r.traceFailed(c, code)
	}
	buf, mark := proto.AppendReply(r.buffer(&c.Dest, 0), &c.To, code, r.Address)
	r.send(c, proto.FinishReply(buf, mark), nil, false)
}

// Silence ends a request that gets no reply.
func (r *Replies) Silence(d *Dest) {
	r.unreserve(d)
	if d.Trace != 0 {
		r.EndTrace(d.Trace, "not answered")
	}
	if d.Shard != r.Shard {
		r.buffer(d, 0)
		b := r.batches[d.Shard]
		b.replies = append(b.replies, reply{ref: d.Ref, end: len(b.buf), write: d.Write})
		return
	}
	if s := r.Sessions.Session(d.Ref); s != nil {
		r.answered(s, false, false, d.Write)
	}
}

// Progress tells the front of a session of this shard that more of a large reply has arrived.
func (r *Replies) Progress(d *Dest) {
	if d.Shard != r.Shard {
		return
	}
	if s := r.Sessions.Session(d.Ref); s != nil && frontOf(s) != nil {
		frontOf(s).ReplyProgress()
	}
}

// buffer returns the buffer for a reply to d: the session's own output, the batch for the shard
// that has the session, or a sink if the session is gone.
func (r *Replies) buffer(d *Dest, records int) []byte {
	if d.Shard == r.Shard {
		if s := r.Sessions.Session(d.Ref); s != nil && frontOf(s) == nil {
			return s.OutFor(records + framing)
		}
		return r.sink[:0]
	}
	b := r.batches[d.Shard]
	if b == nil {
		b = batches.Get().(*Batch)
		r.batches[d.Shard] = b
	}
	if n := records + framing; cap(b.buf)-len(b.buf) < n {
		b.buf = slices.Grow(b.buf, max(n, len(b.buf))) // append would grow a large batch in small steps
	}
	return b.buf
}

// send takes back the buffer with a reply, which a large result may complete. served means that it
// is no error.
func (r *Replies) send(c *Call, buf, result []byte, served bool) {
	d, parked := &c.Dest, parks(c.To.Code)
	if d.Shard != r.Shard {
		b := r.batches[d.Shard]
		size := len(buf) - len(b.buf) + len(result)
		counted := r.large(size)
		if counted {
			r.Memory.Hold(d.Conn(), size)
		} else {
			b.loose += size
			r.fresh.Add(size)
		}
		b.buf = buf
		b.replies = append(b.replies, reply{
			ref: d.Ref, end: len(buf), served: served, parked: parked, write: d.Write, counted: counted,
			seq: int32(c.To.Seq), result: result,
		})
	} else if s := r.Sessions.Session(d.Ref); s == nil {
		r.keepSink(buf)
	} else {
		before, size := s.Unsent(), len(buf)+len(result)
		if front := frontOf(s); front != nil {
			passToFront(front, buf, int32(c.To.Seq), result)
			r.keepSink(buf)
		} else {
			size -= len(s.Out())
			s.SetOut(buf)
			if result != nil {
				s.Attach(result)
			}
		}
		r.arrived(s, size, s.Unsent()-before, d.Write)
		r.answered(s, served, parked, d.Write)
	}
	r.unreserve(d)
}

// passToFront delivers a reply, or its large result if it has one.
func passToFront(front Front, reply []byte, seq int32, result []byte) {
	if result != nil {
		front.Result(seq, result)
	} else {
		front.Reply(reply)
	}
}

// arrived accounts for a reply of some size, by which the output of its session has grown.
func (r *Replies) arrived(s *loop.Session, size, grown int, write bool) {
	if st, ok := s.State.(*State); ok {
		st.flow.arrived(size, write)
		r.countOutput(s, st, grown)
	}
}

func (r *Replies) keepSink(buf []byte) {
	if cap(buf) <= maxPooled {
		r.sink = buf[:0]
	}
}

func frontOf(s *loop.Session) Front {
	if st, ok := s.State.(*State); ok {
		return st.Front
	}
	return nil
}

// answered counts one request of a session as done.
func (r *Replies) answered(s *loop.Session, served, parked, write bool) {
	if st, ok := s.State.(*State); ok {
		st.InFlight--
		if parked {
			st.parked--
		}
		if write {
			st.writes--
		}
		st.parked = min(st.parked, st.InFlight-st.writes) // Silence does not know the kind of request
		st.served = st.served || served
		r.promise(st, st.Load(), st.writes)
		r.resume(s, st)
	}
}

// inTransit is the account of the small replies in large batches.
var inTransit membudget.Conn

// Take returns the replies of this turn to sessions of another shard; nil: there are none.
func (r *Replies) Take(shard int) *Batch {
	b := r.batches[shard]
	if b != nil {
		r.batches[shard] = nil
		if b.loose > membudget.Free && r.Memory != nil {
			r.Memory.Hold(inTransit, b.loose)
		}
	}
	return b
}

// Deliver writes replies of another shard to the sessions of this shard. Replies for closed
// sessions are dropped.
func (r *Replies) Deliver(b *Batch) {
	if b.loose > membudget.Free && r.Memory != nil {
		r.Memory.Return(inTransit, b.loose)
	}
	for {
		ref, reply, served, ok := b.Next()
		if !ok {
			break
		}
		about := &b.replies[b.next-1]
		size := len(reply) + len(about.result)
		if s := r.Sessions.Session(ref); s != nil {
			before := s.Unsent()
			if front := frontOf(s); front == nil {
				s.SetOut(append(s.OutFor(len(reply)), reply...))
				if about.result != nil {
					s.Attach(about.result)
				}
			} else if len(reply) > 0 {
				passToFront(front, reply, about.seq, about.result)
			}
			r.arrived(s, size, s.Unsent()-before, about.write)
			r.answered(s, served, about.parked, about.write)
		}
		if about.counted {
			r.Memory.Return(membudget.Conn{Ref: ref, Shard: r.Shard}, size)
		}
	}
	b.Release()
}
