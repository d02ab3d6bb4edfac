package redisserver

import (
	"bytes"
	"slices"

	"pegasus/engine/redis"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
)

// chunkedBuffer is a byte sequence that is stored in chunks, so that it grows without a large copy.
type chunkedBuffer struct {
	chunks [][]byte
	bytes  int
}

// add copies text, unless that is large.
func (p *chunkedBuffer) add(text []byte) {
	if last := len(p.chunks) - 1; last >= 0 && len(p.chunks[last])+len(text) <= largebuf.Step {
		p.chunks[last] = append(p.chunks[last], text...)
	} else {
		p.chunks = append(p.chunks, largebuf.Keep(text))
	}
	p.bytes += len(text)
}

// staging copies a large command or transaction into the arguments of its call, in steps. The
// command is postponed meanwhile.
type staging struct {
	buffer        []byte // the commands, with room for the other fields on both sides
	offset        int    // offset of the commands
	pendingCopies []largebuf.Copy
	source        []byte // the commands as the request refers to them, while it is prepared
}

// requestFieldBytes is an upper bound on a request's size without its hash key and commands.
const requestFieldBytes = 256

// prepare reports whether a command can be executed now, or else starts to copy it.
func (s *staging) prepare(c *Conn, cmd *command) bool {
	switch {
	case !largebuf.Is(cmd.raw) || cmd.Route != redis.ToKeys || cmd.placement.Spread && !c.db.layout.Spread || cmd.usesGeoIndex:
	case s.buffer != nil:
		s.source = cmd.raw
	default:
		s.start(c, cmd.placement.Hash, chunkedBuffer{[][]byte{cmd.raw}, len(cmd.raw)})
		return false
	}
	return true
}

// join returns the commands of a transaction in one piece, or else starts to copy them.
func (s *staging) join(c *Conn, hash []byte, commands chunkedBuffer) (joined []byte, ready bool) {
	switch {
	case commands.bytes <= largebuf.Above && len(commands.chunks) == 1:
		return commands.chunks[0], true
	case commands.bytes <= largebuf.Above:
		return bytes.Join(commands.chunks, nil), true
	case s.buffer == nil:
		s.start(c, hash, commands)
		return nil, false
	}
	s.source = slices.Clip(s.buffer[s.offset:])
	return s.source, true
}

func (s *staging) start(c *Conn, hash []byte, commands chunkedBuffer) {
	s.offset = len(hash) + requestFieldBytes
	s.buffer = largebuf.Make(s.offset + commands.bytes + requestFieldBytes)[:s.offset+commands.bytes]
	rest := s.buffer[s.offset:]
	for _, chunk := range commands.chunks {
		s.pendingCopies, rest = append(s.pendingCopies, largebuf.NewCopy(rest[:len(chunk)], chunk)), rest[len(chunk):]
	}
	var step func()
	step = func() {
		if s.isCopying() && !s.pendingCopies[0].Advance() {
			s.pendingCopies = s.pendingCopies[1:]
		}
		if s.isCopying() {
			c.host.After(0, step)
		} else if !c.closed {
			c.resumeInput()
		}
	}
	c.host.After(0, step)
}

func (s *staging) isCopying() bool { return len(s.pendingCopies) > 0 }

// encode returns the arguments of a request that consists of the staged commands, or else nil.
func (s *staging) encode(req *proto.RedisRequest) []byte {
	if s.source == nil || len(req.Commands) != len(s.source) || &req.Commands[0] != &s.source[0] {
		return nil
	}
	head := req.AppendArgsBefore(nil)
	if len(head) > s.offset {
		return nil
	}
	args := s.buffer[s.offset-len(head):]
	copy(args, head)
	*s = staging{}
	return req.AppendArgsAfter(args)
}
