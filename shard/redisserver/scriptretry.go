package redisserver

import (
	"bytes"
	"strings"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// isUnroutedScript reports whether a script declares no key, so that its partition is unknown.
func (c *Conn) isUnroutedScript(cmd *command) bool {
	return cmd.placement.Keys == 0 && !c.db.layout.Single
}

func (c *Conn) scriptMustWait(cmd *command) bool {
	return c.isUnroutedScript(cmd) && !cmd.inTransaction && !c.replies.isEmpty()
}

// startScript sends or queues EVAL or FCALL. In the spread layout, all later commands on keys wait
// for a script that may write, so it starts the queue if there are any.
func (c *Conn) startScript(cmd *command, use scriptUse) verdict {
	unrouted := c.isUnroutedScript(cmd)
	hasFollowers := c.db.layout.Spread && cmd.isWrite && c.replies.pipeline.hasMoreInput
	switch {
	case (cmd.isQueued || hasFollowers) && !unrouted && !use.mayAsk && c.writeQueue.hasRoom(cmd.size()+len(use.answers)):
		cmd.isQueued = true
		c.enqueue(batchEntry{text: cmd.encoded(), hashKey: cmd.placement.Hash, scripts: use})
	case cmd.isQueued:
		return postpone
	default:
		call := c.prepareCommandCall(cmd)
		addScriptRetries(c, call, unrouted)
		use.start(c, call, unrouted)
	}
	return proceed
}

// addScriptRetries prepares the call of a script for two replies after which it is sent again. A
// user without the write permission may run a script that only reads. And a script that declares no
// key runs in the partition of the first key that it uses; no other command may be in flight then.
func addScriptRetries(c *Conn, call *Call, unrouted bool) {
	var denial []byte
	layout := call.layout
	call.convertReply = func(call *Call, reply []byte) ([]byte, bool) {
		var req proto.RedisRequest
		if reply[0] != '-' || req.DecodeArgs(call.Args) != nil {
			return reply, true
		}
		switch key, ok := redis.ScriptKey(reply); {
		case ok && (unrouted || call.layout != layout):
			unrouted, layout, req.HashKey = false, call.layout, call.layout.HashKey(key)
			c.calls.rehash(call, proto.KeyHash(req.HashKey))
		case call.isWrite && bytes.Equal(reply, errorText(proto.ErrACLDeny)):
			denial, req.Commands = bytes.Clone(reply), asReadOnly(req.Commands)
			call.Code, call.isWrite = proto.CodeRedisRead, false
			c.calls.count(call)
		case denial != nil && redis.ScriptNeedsWrite(reply):
			return denial, true
		default:
			return reply, true
		}
		call.Args = req.AppendArgs(nil)
		return nil, false
	}
}

// asReadOnly turns an encoded EVAL or FCALL into EVAL_RO or FCALL_RO.
func asReadOnly(command []byte) []byte {
	parser := resp.Parser{MaxBytes: len(command)}
	_, _, _ = parser.Next(command) // the connection has parsed it before
	parser.Words[0] = []byte(strings.TrimSuffix(redis.Find(parser.Words[0]).Name, "_ro") + "_ro")
	return resp.AppendCommand(nil, parser.Words...)
}
