package redisserver

import (
	"bytes"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// GET and the parts of a split MGET use the native GET, which is cheaper than a Redis command.

func getString(c *Conn, cmd *command) verdict {
	if cmd.isQueued {
		return forward(c, cmd)
	}
	c.startGet(&c.db.scope, c.replies.reserve(), 0, cmd.placement.Hash, c.request.Hash, cmd.words[1])
	return proceed
}

// startGet reads a string. If a write to the same hash key is in flight, the read is ordered behind
// it as a Redis command. Only such a command can be tracked. h is the partition hash.
func (c *Conn) startGet(in *scope, number uint64, part int, hash []byte, h uint64, name []byte) {
	if c.order.ChainLength(h) > 0 || c.tracking.tracksReads(in) {
		req, convert := getAsCommand(c.replies.at(number), name)
		call := c.prepareCall(in, number, part, false, hash, &req)
		call.convertReply = convert
		c.calls.start(call)
		return
	}
	call := c.calls.new(in)
	call.Code, call.Hash, call.replyNumber, call.replyPart = proto.CodeGet, h, number, part
	call.Args = redis.AppendStringArg(call.Args, hash, name)
	call.mayBeLocal = c.allowsLocalReads()
	c.calls.start(call)
}

// handleGetResult handles the reply to a native GET, and reports whether it has a known status.
func (c *Conn) handleGetResult(call *Call, m *proto.ReadResponse) bool {
	switch a := c.replies.at(call.replyNumber); {
	case m.Error == proto.StorageOK:
		c.stats.Keyspace.Hits++
		c.calls.finish(call, c.replies.encodeString(call.replyNumber, call.replyPart, m.Value))
	case m.Error == proto.StorageNotFound && a.split != redis.Whole:
		c.stats.Keyspace.Misses++
		w := resp.Writer{V3: c.v3}
		w.Null()
		c.calls.finish(call, w.B)
	case m.Error == proto.StorageNotFound, m.Error == proto.StorageTryAgain:
		// The key may have another type; for the second status see keystore.Uncertain.
		hash, name := redis.StringArg(call.Args)
		req, convert := getAsCommand(a, name)
		call.Code, call.Args, call.convertReply = proto.CodeRedisRead, c.encodeRequest(&call.scope, nil, hash, &req), convert
		c.calls.sendSoon(call)
	default:
		return false
	}
	return true
}

// getAsCommand returns the Redis command that reads a string for a reply, and its
// Call.convertReply.
func getAsCommand(a *pendingReply, name []byte) (proto.RedisRequest, func(*Call, []byte) ([]byte, bool)) {
	if a.split == redis.Whole {
		return proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte("get"), name)}, nil
	}
	// MGET returns null for a key that is not a string.
	return proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte("mget"), name)}, onlyElement
}

// onlyElement unwraps the reply to an MGET of one key.
func onlyElement(_ *Call, text []byte) ([]byte, bool) {
	return bytes.TrimPrefix(text, []byte("*1\r\n")), true
}
