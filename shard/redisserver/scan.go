package redisserver

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"pegasus/clientlib/route"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// A cursor is the ID of a position (see keystore.CursorID), in SCAN with the partition index above
// it.
// A server remembers the positions that it has passed on, and leaves other IDs to the primary.

const invalidCursor = "ERR invalid cursor"

// scanKey executes HSCAN, SSCAN and ZSCAN.
func scanKey(c *Conn, cmd *command) verdict {
	id, err := strconv.ParseUint(string(cmd.words[2]), 10, 64)
	if err != nil {
		return invalidCursor
	}
	words := slices.Clone(cmd.words)
	if words[2] = c.server.elementCursors.Get(id); words[2] == nil {
		words[2] = strconv.AppendUint(nil, id, 10)
	}
	call := c.prepare(c.replies.reserve(), 0, false, cmd.at.Hash, &proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)})
	call.turn = func(_ *Call, text []byte) ([]byte, bool) {
		next, rest, _, ok := cutPage(text)
		if !ok || len(next) == 0 || next[0] != keystore.CursorMark {
			return text, true
		}
		w := resp.Writer{}
		w.Array(2)
		w.Text(strconv.FormatUint(c.server.elementCursors.Put(next), 10))
		return append(w.B, rest...), true
	}
	c.calls.start(call)
	return proceed
}

// cutPage splits the reply to a step of a scan into its cursor and the n encoded elements after it.
func cutPage(text []byte) (cursor, rest []byte, n int, ok bool) {
	head, rest, _ := resp.Cut(text)
	first, rest, err := resp.Cut(rest)
	return first.Text, rest, head.Count() - 1, err == nil && head.Count() > 0 && first.IsString()
}

// partition prepares a call to a partition of the table.
func (c *Conn) partition(number uint64, part int32, write bool, words ...[]byte) *Call {
	call := c.prepare(number, 0, write, nil, &proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)})
	call.part = part
	return call
}

// further continues a call with another request.
func (c *Conn) further(call *Call, part int32, words ...[]byte) {
	req := proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)}
	call.part, call.Args, call.attempts = part, c.encode(nil, nil, &req), retryState{}
}

// nextPart is the partition that comes after one in a scan of the whole table, 0 after the last.
func nextPart(m *route.Map, part int32) int32 {
	if part++; int(part) >= len(m.Entries) || m.Entries[part].Ballot < 0 { // these children of a split do not serve yet
		return 0
	}
	return part
}

// nextOwn returns the first partition at or after from whose keys this server lists; ok is false if
// there is none.
func (s *Server) nextOwn(m *route.Map, from int32) (part int32, ok bool) {
	if m == nil {
		return from, true // the call fails with the cause
	}
	for part = from; int(part) < len(m.Entries) && m.Entries[part].Ballot >= 0; part++ {
		if s.leads(m, part) {
			return part, true
		}
	}
	return 0, false
}

func scan(c *Conn, cmd *command) verdict {
	words := cmd.words
	count, pattern, kind := int64(10), []byte(nil), []byte(nil)
	for i := 2; i < len(words); i += 2 {
		if i+1 == len(words) {
			return "ERR syntax error"
		}
		switch strings.ToUpper(string(words[i])) {
		case "MATCH":
			pattern = words[i+1]
		case "TYPE":
			kind = bytes.ToLower(words[i+1])
		case "COUNT":
			n, err := strconv.ParseInt(string(words[i+1]), 10, 64)
			if err != nil {
				return "ERR value is not an integer or out of range"
			}
			if n < 1 {
				return "ERR syntax error"
			}
			count = min(n, maxScan)
		default:
			return "ERR syntax error"
		}
	}
	cursor, err := strconv.ParseUint(string(words[1]), 10, 64)
	if err != nil {
		return invalidCursor
	}
	part, id, m := int32(cursor>>keystore.CursorBits), cursor%(1<<keystore.CursorBits), c.db.table.View().Map
	// A started partition is finished even if it has moved.
	if id == 0 || m != nil && int(part) >= len(m.Entries) {
		var ok bool
		if part, ok = c.server.nextOwn(m, part); !ok {
			c.sayText([]byte("*2\r\n$1\r\n0\r\n*0\r\n"))
			return proceed
		}
	}
	name, from := keystore.KeyScan, c.server.keyCursors.Get(id)
	if from == nil && id != 0 {
		name, from = redis.KeyScanAt, strconv.AppendUint(nil, id, 10)
	}
	call := c.partition(c.replies.reserve(), part, false, []byte(name), from, strconv.AppendInt(nil, count, 10), pattern, kind)
	call.turn = func(call *Call, text []byte) ([]byte, bool) {
		next, rest, n, ok := cutPage(text)
		if !ok {
			return text, true
		}
		part := call.part
		if len(next) == 0 {
			part, _ = c.server.nextOwn(call.seen, part+1)
		}
		w := resp.Writer{}
		w.Array(2)
		w.Text(strconv.FormatUint(uint64(part)<<keystore.CursorBits|c.server.keyCursors.Put(next), 10))
		w.Array(n)
		return append(w.B, rest...), true
	}
	c.calls.startAlone(call)
	return proceed
}

// maxScan limits the keys that one step of a scan examines.
const maxScan = 10_000

func keys(c *Conn, cmd *command) verdict {
	var found []byte
	n := 0
	c.wholeTable(bytes.Clone(cmd.words[1]), func(rest []byte, more int) {
		found = append(found, rest...)
		n += more
	}, func(w *resp.Writer) {
		if len(found) > keystore.MaxReply {
			w.Error("ERR there are more keys than a reply may have; use SCAN")
			return
		}
		w.Array(n)
		w.B = append(w.B, found...)
	})
	return proceed
}

// randomkey answers with one of the first keys of some partition that has any.
func randomkey(c *Conn, _ *command) verdict {
	view := c.db.table.View()
	part := int32(0)
	if view.Map != nil {
		part = int32(rand.IntN(len(view.Map.Entries)))
	}
	count := strconv.AppendInt(nil, 100, 10)
	call := c.partition(c.replies.reserve(), part, false, []byte(keystore.KeyScan), nil, count, nil, nil)
	first := part
	call.turn = func(call *Call, text []byte) ([]byte, bool) {
		_, rest, n, ok := cutPage(text)
		if !ok {
			return text, true
		}
		for i := rand.IntN(max(n, 1)); i > 0; i-- {
			rest = rest[resp.Size(rest):]
		}
		if len(rest) > 0 {
			return rest[:resp.Size(rest)], true
		}
		next := nextPart(call.seen, call.part)
		if next == first {
			w := resp.Writer{V3: c.v3}
			w.Null()
			return w.B, true
		}
		c.further(call, next, []byte(keystore.KeyScan), nil, count, nil, nil)
		return nil, false
	}
	c.calls.startAlone(call)
	return proceed
}

func dbsize(c *Conn, _ *command) verdict {
	n := 0
	c.wholeTable(nil, func(_ []byte, more int) { n += more }, func(w *resp.Writer) { w.Int(int64(n)) })
	return proceed
}

// wholeTable scans the keys of the table that match a pattern. take receives each batch of encoded
// keys with their number, and reply then builds the response.
func (c *Conn) wholeTable(pattern []byte, take func(names []byte, n int), reply func(*resp.Writer)) {
	count := strconv.AppendInt(nil, maxScan, 10)
	first, ok := c.server.nextOwn(c.db.table.View().Map, 0)
	if !ok {
		c.say(reply)
		return
	}
	call := c.partition(c.replies.reserve(), first, false, []byte(keystore.KeyScan), nil, count, pattern, nil)
	size := 0
	call.turn = func(call *Call, text []byte) ([]byte, bool) {
		next, rest, n, ok := cutPage(text)
		if !ok {
			return text, true
		}
		size += len(rest)
		take(rest, n)
		part := call.part
		if len(next) == 0 {
			part, _ = c.server.nextOwn(call.seen, part+1)
		}
		if len(next) == 0 && part == 0 || size > keystore.MaxReply && pattern != nil {
			w := resp.Writer{V3: c.v3}
			reply(&w)
			return w.B, true
		}
		c.further(call, part, []byte(keystore.KeyScan), bytes.Clone(next), count, pattern, nil)
		return nil, false
	}
	c.calls.startAlone(call)
}
