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

// Inspector finds the permissions that requests need. It belongs to one goroutine.
type Inspector struct{ parser resp.Parser }

// NeedsRead reports whether any command of a REDIS_WRITE needs the read permission. A request that
// cannot be parsed does.
func (in *Inspector) NeedsRead(args []byte) bool {
	var req proto.RedisRequest
	if req.DecodeArgs(args) != nil {
		return true
	}
	in.parser.MaxBytes = len(req.Commands)
	for rest := req.Commands; len(rest) > 0; {
		n, _, err := in.parser.Next(rest)
		if err != nil || n == 0 || len(in.parser.Words) == 0 {
			in.parser = resp.Parser{} // it may be in the middle of a command
			return true
		}
		if cmd := Find(in.parser.Words[0]); cmd == nil || cmd.NeedsRead(in.parser.Words) {
			return true
		}
		rest = rest[n:]
	}
	return false
}
