package redisserver

import (
	"pegasus/engine/redis"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
)

// staging copies a large command from the input into the arguments of its call, in steps. The
// command is postponed meanwhile.
type staging struct {
	buffer  []byte // the command, with room for the other fields on both sides
	at      int    // offset of the command
	copying largebuf.Copy
	source  []byte // the command in the input, while it is executed
}

// fieldsRoom is more than the fields of a request take beside its hash key and its commands.
const fieldsRoom = 256

// ready reports whether a command can be executed now, or else starts to copy it.
func (s *staging) ready(c *Conn, cmd *command) bool {
	if !largebuf.Is(cmd.raw) || cmd.Route != redis.ToKeys || cmd.at.Spread || cmd.onPoints {
		return true
	}
	if s.buffer != nil {
		s.source = cmd.raw
		return true
	}
	s.at = len(cmd.at.Hash) + fieldsRoom
	s.buffer = largebuf.Make(s.at + len(cmd.raw) + fieldsRoom)[:s.at+len(cmd.raw)]
	s.copying = largebuf.NewCopy(s.buffer[s.at:], cmd.raw)
	var step func()
	step = func() {
		if s.copying.Advance() {
			c.host.After(0, step)
		} else if !c.closed {
			c.unstall()
		}
	}
	c.host.After(0, step)
	return false
}

// encode returns the arguments of a request that consists of the staged command, or else nil.
func (s *staging) encode(req *proto.RedisRequest) []byte {
	if s.source == nil || len(req.Commands) != len(s.source) || &req.Commands[0] != &s.source[0] {
		return nil
	}
	head := req.AppendArgsBefore(nil)
	if len(head) > s.at {
		return nil
	}
	args := s.buffer[s.at-len(head):]
	copy(args, head)
	*s = staging{}
	return req.AppendArgsAfter(args)
}
