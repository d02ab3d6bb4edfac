package metasvc

import (
	"slices"

	"go.uber.org/zap"

	"pegasus/metasvc/core"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
)

// An answer that names every partition of a large table takes a tenth of a second to encode or
// decode, and ten milliseconds even to copy. So the former is done in a lane, and the latter in
// pieces. The lane has one worker: no two such answers are written to a connection at a time.

// written is the body of an answer in the bytes of the protocol, in one part or several.
type written [][]byte

// largePiece is how many bytes of an answer are written in one turn of the loop.
const largePiece = 1 << 20

// keep gives a call a token under which it waits for its answer.
func (s *Server) keep(c call) uint64 {
	s.token++
	s.calls[s.token] = c
	return s.token
}

// answerBeside answers a call with what write returns in the lane. With nil the call fails.
func (s *Server) answerBeside(c *call, write func() written) {
	token := s.keep(*c)
	fail := func(err proto.ErrCode) { s.reply(&core.Reply{Token: token, Err: err}) }
	if s.places.Submit(func() {
		if answer := write(); answer != nil {
			s.handOver(token, answer)
		} else {
			s.turn(func() { fail(proto.ErrUnknown) })
		}
	}) != nil {
		fail(proto.ErrBusy)
	}
}

// answerLarge answers with a body that nobody else has.
func (s *Server) answerLarge(c *call, body any) {
	s.trimFor(c, body)
	s.answerBeside(c, func() written { return written{proto.AppendResult(nil, body)} })
}

// passOn answers with what the leader has written. That is left as it is, unless the client may not
// see all of it.
func (s *Server) passOn(f *forwarded, answer written) {
	c := &f.call
	if !core.OnlyReads(c.args) { // the audit log wants its outcome; none names all partitions
		if proto.UnmarshalArgs(slices.Concat(answer...), f.answer) != nil {
			s.answer(c, proto.ErrTimeout, nil)
		} else {
			s.answer(c, proto.ErrOK, f.answer)
		}
		return
	}
	if !core.Lists(c.args) || s.opt.Door.Open(c.by.who) {
		s.answerBeside(c, func() written { return answer })
		return
	}
	s.answerBeside(c, func() written {
		if err := proto.UnmarshalArgs(slices.Concat(answer...), f.answer); err != nil {
			s.log.Warn("the meta leader's answer cannot be read", zap.Error(err))
			return nil
		}
		if !s.turn(func() { s.trimFor(c, f.answer) }) {
			return nil
		}
		return written{proto.AppendResult(nil, f.answer)}
	})
}

// handOver answers a client, a piece in each turn of the loop. Until the last is written nothing
// else may be written to it: no further request is read, and answers to earlier ones wait. Who has
// given up is spared the long answer.
func (s *Server) handOver(token uint64, answer written) {
	var to loop.Ref
	left := 0
	for _, part := range answer {
		left += len(part)
	}
	if !s.turn(func() {
		c := s.calls[token]
		if s.loop.Now() >= c.until {
			s.reply(&core.Reply{Token: token, Err: proto.ErrTimeout})
			return
		}
		delete(s.calls, token)
		if ses := s.loop.Session(c.session); ses != nil {
			to = c.session
			ses.Hold()
			ses.State.(*conn).behind = new([]byte)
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
		if !s.turn(func() {
			ses := s.loop.Session(to)
			if open = ses != nil; !open {
				return
			}
			out := append(ses.Out(), piece...)
			if c := ses.State.(*conn); left == 0 {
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
