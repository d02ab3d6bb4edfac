package redissim

import (
	"bytes"
	"strings"
	"time"

	"pegasus/netcore/invariant"
	"pegasus/netcore/resp"
	"pegasus/shard/redisserver"
)

// socket is the client's end of a connection.
type socket struct {
	w         *world
	conn      *conn
	out, back *channel
	closed    bool
	exchange  *exchange // the unfinished one, or nil

	// abandonedAt is when the client timed out; 0 if it has not.
	abandonedAt time.Duration
	log         connectionLog
}

// exchange is a pipeline with the replies so far.
type exchange struct {
	commands []string
	sentAt   time.Duration
	replies  []reply
	done     func(*exchange)
}

type reply struct {
	resp.Reply
	at     time.Duration
	writes int // in the ledger at that time
}

// complete reports whether every command has a reply, and none is an error.
func (e *exchange) complete() bool {
	for _, r := range e.replies {
		if r.IsError() {
			return false
		}
	}
	return len(e.replies) == len(e.commands)
}

// dial connects to a port, whose first database is the data table.
func (w *world) dial(port int) *socket {
	s := &socket{w: w, out: w.newChannel(), back: w.newChannel()}
	c := &conn{server: w.servers[port], id: int64(w.streams), client: s}
	c.redis, s.conn = redisserver.New(c.port, c, c.id, w.seed+w.streams), c
	w.conns = append(w.conns, c)
	return s
}

// send sends a pipeline. done is called when it is answered, when the connection has ended, or
// after a timeout, unless that is 0.
func (s *socket) send(timeout time.Duration, commands []string, done func(*exchange)) {
	e := &exchange{commands: commands, sentAt: s.w.now(), done: done}
	var input []byte
	for _, command := range commands {
		input = resp.AppendCommand(input, bytes.Fields([]byte(command))...)
	}
	s.exchange = e
	s.w.note("connection %d sends %.300s", s.conn.id, strings.Join(commands, "; "))
	s.out.send(func() { s.conn.in, s.conn.fresh = append(s.conn.in, input...), true })
	if timeout == 0 {
		return
	}
	s.w.after(timeout, func() {
		if s.exchange == e {
			s.w.note("connection %d times out", s.conn.id)
			s.w.Counts.Timeouts++
			s.abandonedAt = s.w.now()
			s.close()
			s.finish()
		}
	})
}

func (s *socket) finish() {
	if e := s.exchange; e != nil {
		s.exchange = nil
		e.done(e)
	}
}

// endInput half-closes the connection.
func (s *socket) endInput() {
	s.out.send(func() {
		if c := s.conn; !c.ended && !c.closing {
			c.ended = true
			c.redis.PeerEnded()
		}
	})
}

// close closes the connection. The server sees a half-close until its next reply causes a reset.
func (s *socket) close() {
	s.closed = true
	s.endInput()
}

// usable reports whether a socket, which may be nil, can take another pipeline.
func (s *socket) usable() bool { return s != nil && !s.closed }

func (s *socket) serverClosed() {
	s.closed = true
	s.finish()
}

func (s *socket) receive(out []byte) {
	if s.closed {
		s.out.send(func() { s.conn.unreachable = true })
		return
	}
	s.w.note("connection %d gets %.300q", s.conn.id, out)
	s.w.digest(out)
	for len(out) > 0 {
		e, size := s.exchange, resp.Size(out)
		r, err := resp.Decode(out[:size])
		invariant.Assertf(err == nil && e != nil, "unexpected output %q: %v", out, err)
		s.w.Counts.Replies++
		if out, e.replies = out[size:], append(e.replies, reply{r, s.w.now(), s.w.ledger.size()}); len(e.replies) == len(e.commands) {
			s.finish()
		}
	}
}
