package server

import (
	"slices"

	"go.uber.org/zap"

	"pegasus/metasvc/core"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
)

// An answer that names every partition of a large table takes 100 ms to encode or decode, and 10 ms
// even to copy. So it is encoded and decoded in a lane, and copied in pieces. The lane has one
// worker, so two such answers are never written to a connection at once.

// encodedBody is the encoded body of an answer, in one or several parts.
type encodedBody [][]byte

// largePiece is how many bytes of an answer are written in one turn of the loop.
const largePiece = 1 << 20

// registerCall registers a pending call and returns its token.
func (s *Server) registerCall(c Call) uint64 {
	s.token++
	s.calls[s.token] = c
	return s.token
}

// answerFromLane answers a call with the result of write, which runs in the lane. If write returns
// nil, the call fails.
func (s *Server) answerFromLane(c *Call, write func() encodedBody) {
	token := s.registerCall(*c)
	fail := func(err proto.ErrCode) { s.reply(&core.Reply{Token: token, Err: err}) }
	if s.Places.Submit(func() {
		if answer := write(); answer != nil {
			s.sendInPieces(token, answer)
		} else {
			s.RunInTurn(func() { fail(proto.ErrUnknown) })
		}
	}) != nil {
		fail(proto.ErrBusy)
	}
}

// answerLarge answers with a body that the caller hands over and no longer uses.
func (s *Server) answerLarge(c *Call, body any) {
	s.trimFor(c, body)
	s.answerFromLane(c, func() encodedBody { return encodedBody{proto.AppendResult(nil, body)} })
}

// relayAnswer relays the leader's encoded answer. It is unchanged unless the client may not see all
// of it.
func (s *Server) relayAnswer(f *forwarded, answer encodedBody) {
	c := &f.call
	if !core.OnlyReads(c.args) { // the audit log needs its outcome; no such answer is large
		if proto.UnmarshalArgs(slices.Concat(answer...), f.answer) != nil {
			s.answer(c, proto.ErrTimeout, nil)
		} else {
			s.answer(c, proto.ErrOK, f.answer)
		}
		return
	}
	if !core.Lists(c.args) || s.Options.Door.Unrestricted(c.by.Who) {
		s.answerFromLane(c, func() encodedBody { return answer })
		return
	}
	s.answerFromLane(c, func() encodedBody {
		if err := proto.UnmarshalArgs(slices.Concat(answer...), f.answer); err != nil {
			s.Log.Warn("the meta leader's answer cannot be read", zap.Error(err))
			return nil
		}
		if !s.RunInTurn(func() { s.trimFor(c, f.answer) }) {
			return nil
		}
		return encodedBody{proto.AppendResult(nil, f.answer)}
	})
}

// sendInPieces sends an answer, one piece per turn of the loop. Until the last piece nothing else
// may be written to the connection: no further request is read, and answers to earlier ones wait. A
// client that has timed out is not sent the answer.
func (s *Server) sendInPieces(token uint64, answer encodedBody) {
	var to loop.Ref
	left := 0
	for _, part := range answer {
		left += len(part)
	}
	if !s.RunInTurn(func() {
		c := s.calls[token]
		if s.Loop.Now() >= c.until {
			s.reply(&core.Reply{Token: token, Err: proto.ErrTimeout})
			return
		}
		delete(s.calls, token)
		if ses := s.Loop.Session(c.session); ses != nil {
			to = c.session
			ses.Hold()
			ses.State.(*Conn).behind = new([]byte)
			out, mark := proto.AppendReply(ses.Out(), &c.to, proto.ErrOK, s.self)
			ses.SetOut(proto.FinishReplyBefore(out, mark, left))
		}
	}) || to.IsZero() {
		return
	}
	var part []byte
	for open := true; open && left > 0; {
		if len(part) == 0 {
			part, answer = answer[0], answer[1:]
		}
		piece := part[:min(len(part), largePiece)]
		part, left = part[len(piece):], left-len(piece)
		if !s.RunInTurn(func() {
			ses := s.Loop.Session(to)
			if open = ses != nil; !open {
				return
			}
			out := append(ses.Out(), piece...)
			c := ses.State.(*Conn)
			if left == 0 {
				out = append(out, *c.behind...)
				c.behind = nil
				ses.Release()
			}
			ses.SetOut(out)
		}) {
			return
		}
	}
}
