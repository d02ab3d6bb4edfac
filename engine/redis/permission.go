package redis

import (
	"bytes"
	"slices"

	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// NeedsRead reports whether a command needs the read permission, apart from the write permission
// that Command.Write asks for. A command does unless its entry says that it neither returns,
// compares nor copies stored data. As in Redis ACLs, the existence, type or length of a key, and
// the number of elements changed, do not count as data.
func (c *Command) NeedsRead(words [][]byte) bool {
	return !c.writeOnly || c.readsIf != nil && c.readsIf(words)
}

func setReads(words [][]byte) bool {
	return len(words) > 3 && slices.ContainsFunc(words[3:], func(w []byte) bool {
		return isWord(w, "get") || wordIndex(w, "ifeq", "ifne", "ifdeq", "ifdne") >= 0
	})
}

// delexReads reports whether DELEX has a condition, which compares the value.
func delexReads(words [][]byte) bool { return len(words) > 2 }

func zaddReads(words [][]byte) bool {
	// The options end at the first score, so a member may be named like one.
	for i := 2; i < len(words) && isZaddOption(words[i]); i++ {
		if isWord(words[i], "incr") {
			return true
		}
	}
	return false
}

func isZaddOption(word []byte) bool {
	return slices.ContainsFunc([]string{"nx", "xx", "gt", "lt", "ch", "incr"}, func(o string) bool { return isWord(word, o) })
}

func hasWord(words [][]byte, word string) bool {
	return slices.ContainsFunc(words, func(w []byte) bool { return isWord(w, word) })
}

// isWord compares as the commands do when they read their options. strings.ToUpper also maps some
// letters outside ASCII to ASCII, which bytes.EqualFold would miss.
func isWord(word []byte, lower string) bool {
	if len(word) > 3*len(lower) {
		return false
	}
	if bytes.ContainsFunc(word, func(r rune) bool { return r >= 0x80 }) {
		word = bytes.ToUpper(word)
	}
	return bytes.EqualFold(word, []byte(lower))
}

// Sender describes the origin of a request, and the primary that has received it.
type Sender struct {
	// Server is set for a server of the cluster, and for any client that needs no login.
	Server bool
	// MayFlush is redis.flush of the primary.
	MayFlush bool
}

// Refusal returns the error for a request with this command, or ErrOK. A flush needs no more than
// the write permission, because the port sends it in the name of its client.
func (c *Command) Refusal(from Sender) proto.ErrCode {
	switch {
	case c.Has(Background), c.Has(ServersOnly) && !from.Server:
		return proto.ErrACLDeny
	case c.Has(Flushes) && !from.MayFlush:
		return proto.ErrOperationDisabled
	}
	return proto.ErrOK
}

// Inspector finds the permissions that requests need. It belongs to one goroutine.
type Inspector struct{ parser resp.Parser }

// NeedsRead reports whether any command of a REDIS_WRITE needs the read permission. A request that
// cannot be parsed does.
func (in *Inspector) NeedsRead(args []byte) (needs bool) {
	var req proto.RedisRequest
	if req.DecodeArgs(args) != nil {
		return true
	}
	parsed := in.each(req.Commands, func(cmd *Command, words [][]byte) {
		needs = needs || cmd == nil || cmd.NeedsRead(words)
	})
	return needs || !parsed
}

// Guarded returns the distinct commands of a REDIS_WRITE for which a primary must ask Refusal. Every
// write passes here, so it allocates nothing if there are none.
func (in *Inspector) Guarded(args []byte) (found []*Command) {
	var req proto.RedisRequest
	if req.DecodeArgs(args) != nil {
		return nil // it will not be evaluated
	}
	first := firstCommand(req.Commands) // nil for an inline command
	if first != nil && !first.Has(guards) && !req.Together {
		return nil
	}
	in.each(req.Commands, func(cmd *Command, _ [][]byte) {
		if cmd.Has(guards) && !slices.Contains(found, cmd) {
			found = append(found, cmd)
		}
	})
	return found
}

// each visits commands as an evaluation parses them, with nil for an unknown or empty one. It
// reports whether all could be parsed.
func (in *Inspector) each(commands []byte, visit func(cmd *Command, words [][]byte)) bool {
	p := &in.parser
	defer p.Release()
	p.Reset()
	p.MaxBytes = len(commands)
	for len(commands) > 0 {
		n, _, err := p.Next(commands)
		if err != nil || n == 0 {
			return false
		}
		var cmd *Command
		if len(p.Words) > 0 {
			cmd = Find(p.Words[0])
		}
		visit(cmd, p.Words)
		commands = commands[n:]
	}
	return true
}
