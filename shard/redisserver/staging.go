package redisserver

import (
	"bytes"
	"slices"

	"pegasus/engine/redis"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
)

// pieces are consecutive bytes that grow without a large copy.
type pieces struct {
	list  [][]byte
	bytes int
}

// add copies text, unless that is large.
func (p *pieces) add(text []byte) {
	if last := len(p.list) - 1; last >= 0 && len(p.list[last])+len(text) <= largebuf.Step {
		p.list[last] = append(p.list[last], text...)
	} else {
		p.list = append(p.list, largebuf.Keep(text))
	}
	p.bytes += len(text)
}

// staging copies a large command or transaction into the arguments of its call, in steps. The
// command is postponed meanwhile.
type staging struct {
	buffer  []byte // the commands, with room for the other fields on both sides
	at      int    // offset of the commands
	copying []largebuf.Copy
	source  []byte // the commands as the request refers to them, while it is prepared
}

// fieldsRoom is more than the fields of a request take beside its hash key and its commands.
const fieldsRoom = 256

// ready reports whether a command can be executed now, or else starts to copy it.
func (s *staging) ready(c *Conn, cmd *command) bool {
	switch {
	case !largebuf.Is(cmd.raw) || cmd.Route != redis.ToKeys || cmd.placement.Spread && !c.db.layout.Spread || cmd.usesGeoIndex:
	case s.buffer != nil:
		s.source = cmd.raw
	default:
		s.start(c, cmd.placement.Hash, pieces{[][]byte{cmd.raw}, len(cmd.raw)})
		return false
	}
	return true
}

// join returns the commands of a transaction in one piece, or else starts to copy them.
func (s *staging) join(c *Conn, hash []byte, commands pieces) (joined []byte, ready bool) {
	switch {
	case commands.bytes <= largebuf.Above && len(commands.list) == 1:
		return commands.list[0], true
	case commands.bytes <= largebuf.Above:
		return bytes.Join(commands.list, nil), true
	case s.buffer == nil:
		s.start(c, hash, commands)
		return nil, false
	}
	s.source = slices.Clip(s.buffer[s.at:])
	return s.source, true
}

func (s *staging) start(c *Conn, hash []byte, commands pieces) {
	s.at = len(hash) + fieldsRoom
	s.buffer = largebuf.Make(s.at + commands.bytes + fieldsRoom)[:s.at+commands.bytes]
	rest := s.buffer[s.at:]
	for _, piece := range commands.list {
		s.copying, rest = append(s.copying, largebuf.NewCopy(rest[:len(piece)], piece)), rest[len(piece):]
	}
	var step func()
	step = func() {
		if s.pending() && !s.copying[0].Advance() {
			s.copying = s.copying[1:]
		}
		if s.pending() {
			c.host.After(0, step)
		} else if !c.closed {
			c.resumeInput()
		}
	}
	c.host.After(0, step)
}

func (s *staging) pending() bool { return len(s.copying) > 0 }

// encode returns the arguments of a request that consists of the staged commands, or else nil.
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
