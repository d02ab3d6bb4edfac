package redisserver

import (
	"bytes"
	"slices"

	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/order"
)

// The shell's set_layout replaces a table by one with other hash keys. A request that was built
// before then is built again, or refused, before it is sent to the new table.

const tableReplacedReply = "-TRYAGAIN the table was replaced while the command ran\r\n"

// placeAll locates the keys of encoded commands that the connection has accepted before. It also
// returns the last command, and whether any of them may use keys that it does not name.
func placeAll(layout keystore.Layout, commands []byte) (all redis.Placement, last command, anyKey bool) {
	all.Hash = layout.HashKey(nil)
	parser := resp.Parser{MaxBytes: len(commands)}
	for len(commands) > 0 {
		n, _, err := parser.Next(commands)
		if err != nil || n == 0 || len(parser.Words) == 0 {
			break
		}
		commands, last = commands[n:], command{Command: redis.Find(parser.Words[0]), words: parser.Words}
		if last.Command == nil {
			continue
		}
		last.placement, _ = last.Place(layout, last.words)
		if all.Keys == 0 && last.placement.Keys > 0 {
			all.Hash = bytes.Clone(last.placement.Hash)
		}
		anyKey = anyKey || last.MayUseAnyKey(last.words)
		all.Keys += last.placement.Keys
		all.Spread = all.Spread || !last.placement.Within(all.Hash)
	}
	return all, last, anyKey
}

// adaptToLayout adapts a call to the new layout of its table. It returns false if the call has
// ended or must wait instead.
func (l *callList) adaptToLayout(call *Call, layout keystore.Layout) bool {
	c := l.conn
	if call.geoIndex != nil { // geo tables have no layout
		return true
	}
	// It was ordered among the earlier calls by other hash keys, so it waits for them. A lookup
	// must not wait for the script that is suspended until its result.
	oldest := l.active[l.head]
	awaited := oldest.isSuspended && call.onResult != nil
	if layout.Spread && call != oldest && !awaited && !plantedbug.Is(SpreadAllAtOnce) {
		l.addWaiting(call)
		return false
	}
	first := l.find(call.firstSeq - int32(call.replyPart))
	if layout.Single && first != nil && first.inFlight && first.replyNumber == call.replyNumber && first.layout != layout {
		l.addWaiting(call) // the first part of its command may yet rejoin the parts
		return false
	}
	if !l.resetWriteID(call) || (layout.Spread || layout.Single) && !l.rejoinParts(call) {
		return false
	}
	if !call.layout.Spread && !call.layout.Single && c.replies.size() > 1 {
		call.keepsToHashKey = true
	}
	call.layout = layout
	c.order.Rebuilt()
	if call.Code == proto.CodeGet {
		_, name := redis.StringArg(call.Args)
		call.Args = redis.AppendStringArg(nil, layout.HashKey(name), name)
		l.rehash(call, proto.KeyHash(layout.HashKey(name)))
		return true
	}
	var req proto.RedisRequest
	if err := req.DecodeArgs(call.Args); err != nil {
		l.finish(call, errorText(proto.ErrInvalidData))
		return false
	}
	switch at, cmd, anyKey := placeAll(layout, req.Commands); {
	case anyKey && call.keepsToHashKey && (layout.Single || layout.Spread && at.Spread):
		// No primary would stop it at a key of another hash tag.
		l.finish(call, []byte(tableReplacedReply))
	case !at.Spread, layout.Spread:
		req.HashKey, req.CrossTag = at.Hash, at.Spread
		if at.Spread {
			l.markCrossTag(call)
		}
		l.rehash(call, proto.KeyHash(at.Hash))
		call.Args = req.AppendArgs(nil)
		return true
	case req.Together || cmd.Split == redis.Whole:
		l.finish(call, []byte("-"+redis.CrossSlot+"\r\n"))
	case c.replies.size() > 1 || (len(cmd.words)-1)%cmd.Keys.Step != 0:
		l.finish(call, []byte(tableReplacedReply)) // its parts could overtake other commands
	default:
		in, number := call.scope, call.replyNumber
		cmd.words, cmd.isWrite, call.isSuperseded = cloneWords(cmd.words), cmd.Write, true
		l.finish(call, []byte(tableReplacedReply))
		startParts(c, in, &cmd, number)
	}
	return false
}

// rejoinParts makes the first part of a split command carry the whole command, which the new layout
// executes atomically, unless a part has had an outcome. It returns false if the call has to wait
// for the other parts to start.
func (l *callList) rejoinParts(first *Call) bool {
	c := l.conn
	if first.onResult != nil || first.replyPart > 0 {
		return true
	}
	a := c.replies.at(first.replyNumber)
	started := len(a.parts)
	if started < 2 || a.missingParts < started || redis.Find(first.words()[0]).Split == redis.Whole { // WATCH
		return true
	}
	isWindowed := c.windowedSplit != nil && c.windowedSplit.replyNumber == first.replyNumber
	if isWindowed {
		started = c.windowedSplit.windowSize
	}
	others := l.active[l.indexOf(first.firstSeq)+1:]
	if len(others) < started-1 {
		l.addWaiting(first)
		c.host.Soon()
		return false
	}
	others = slices.Clone(others[:started-1])
	if slices.ContainsFunc(others, func(part *Call) bool { return part.inFlight || part.isOvertaken || part.retry.InDoubt() }) {
		return true
	}
	words, write := first.words(), first.isWrite
	for _, part := range others {
		words, write, part.isSuperseded = append(words, part.words()[1:]...), write || part.isWrite, true
	}
	if isWindowed {
		words, c.windowedSplit = c.windowedSplit.words, nil
		c.order.EndExclusive()
	}
	req := proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)}
	for _, part := range others {
		l.finish(part, []byte(tableReplacedReply))
	}
	first.Code, first.isWrite, first.convertReply = proto.CodeRedisRead, write, nil
	l.count(first)
	if write {
		first.Code, req.Connection = proto.CodeRedisWrite, c.id
	}
	first.Args = c.encodeRequest(&first.scope, nil, nil, &req)
	*a = pendingReply{missingParts: 1, isWrite: a.isWrite, isMuted: a.isMuted}
	return true
}

// words returns the command of a call that is a part of a split command.
func (c *Call) words() [][]byte {
	if c.Code == proto.CodeGet {
		_, name := redis.StringArg(c.Args)
		return [][]byte{[]byte("mget"), name}
	}
	var req proto.RedisRequest
	_ = req.DecodeArgs(c.Args) // the connection has encoded it
	_, cmd, _ := placeAll(c.layout, req.Commands)
	return cmd.words
}

// adaptToLayout adapts the queued commands to the layout of their table. The transaction aborts if
// their keys can no longer be used together.
func (t *transaction) adaptToLayout(layout keystore.Layout) {
	if t.layout == layout {
		return
	}
	at, _, _ := placeAll(layout, slices.Concat(t.commands.chunks...))
	t.layout, t.hashKey, t.isAborted = layout, nil, t.isAborted || at.Spread && !layout.Spread
	t.request = order.Request{CrossTag: at.Spread, AnyKey: t.request.AnyKey || at.Spread}
	if at.Keys > 0 {
		t.addHashKey(at.Hash)
	}
}
