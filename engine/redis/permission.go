package redis

import (
	"bytes"
	"slices"

	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// NeedsRead reports whether a command needs the read permission, apart from the write permission
// that Command.Write asks for. A command does unless its entry says that neither its reply nor its
// choice of elements to remove depends on stored values: a comparison reveals them by bisection.
// The type, length and expiry of a key, the IDs of stream entries, and whether a named key, field
// or member exists do not count as values.
func (c *Command) NeedsRead(words [][]byte) bool {
	if !c.writeOnly || c.ReadsWith.find == nil {
		return !c.writeOnly
	}
	options := c.ReadsWith.find(words)
	return slices.ContainsFunc(c.ReadsWith.Names, func(name string) bool { return hasWord(options, name) })
}

// ReadOptions are the options that make a write return or compare a value.
type ReadOptions struct {
	Names []string
	// find returns the words of a command that can be options.
	find func(words [][]byte) [][]byte
}

// CH counts the members whose score differs. Without it, GT and LT do not affect the reply.
var (
	setReads    = ReadOptions{[]string{"get", "ifeq", "ifne", "ifdeq", "ifdne"}, optionsFrom(3)}
	delexReads  = ReadOptions{[]string{"ifeq", "ifne", "ifdeq", "ifdne"}, optionsFrom(2)}
	zaddReads   = ReadOptions{[]string{"ch", "incr"}, zaddOptions}
	geoaddReads = ReadOptions{[]string{"ch"}, zaddOptions}
)

func optionsFrom(first int) func([][]byte) [][]byte {
	return func(words [][]byte) [][]byte { return words[min(first, len(words)):] }
}

// zaddOptions ends at the first score, so a member may be named like an option.
func zaddOptions(words [][]byte) [][]byte {
	options, n := words[min(2, len(words)):], 0
	for n < len(options) && isZaddOption(options[n]) {
		n++
	}
	return options[:n]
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

// Guarded returns the distinct commands of a REDIS_WRITE for which a primary must ask Refusal.
// Every write passes here, so it allocates nothing if there are none.
func (in *Inspector) Guarded(args []byte) (found []*Command) {
	if surelyUnguarded(proto.SoleCommand(args)) {
		return nil
	}
	var req proto.RedisRequest
	if req.DecodeArgs(args) != nil {
		return nil // it will not be evaluated
	}
	if len(req.Answers) > 0 {
		_, mayFlush := flushQuestion.AnswerIn(req.Answers)
		if mayFlush {
			found = append(found, Find([]byte(flushKeys)))
		}
	}
	first := firstCommand(req.Commands) // nil for an inline command
	if first != nil && !first.Has(guards) && !req.Together {
		return found
	}
	in.each(req.Commands, func(cmd *Command, _ [][]byte) {
		if cmd.Has(guards) && !slices.Contains(found, cmd) {
			found = append(found, cmd)
		}
	})
	return found
}

// guardedInitials has, by the length of a name, a bit for the first letter of each guarded command.
var guardedInitials [10]uint32

func initialBit(letter byte) uint32 { return 1 << (letter % 32) } // the same for both cases

// surelyUnguarded recognizes most commands without a guard by their first bytes: an array of up to
// 9 words, whose name has up to 9 bytes.
func surelyUnguarded(b []byte) bool {
	const nameAt = len("*3\r\n$3\r\n")
	if len(b) <= nameAt || b[0] != '*' || b[1] < '1' || b[1] > '9' || string(b[2:5]) != "\r\n$" || string(b[6:8]) != "\r\n" {
		return false
	}
	length := int(b[5] - '0')
	return length < len(guardedInitials) && guardedInitials[length]&initialBit(b[nameAt]) == 0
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
