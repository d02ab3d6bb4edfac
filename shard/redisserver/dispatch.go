package redisserver

import (
	"errors"
	"hash/maphash"
	"strings"

	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// This file is the path of every command: Data parses it, and serve looks it up, authorizes,
// admits, routes and executes it. A command after MULTI takes the same steps, and is queued in the
// last one. Its rules come from its entry in the table of package redis, whose scripts apply the
// same ones. Conn.encodeRequest encodes every request to a primary, and replies leave through
// replyQueue.

// command is the command that a connection is serving. It and its words are valid only until serve
// returns, and a postponed command is built anew. Each step of serve fills in some fields.
type command struct {
	*redis.Command // Command is nil if the command is unknown.
	handler        *handler
	words          [][]byte
	// raw is the command as the client sent it. Code that replaces words must set it to nil.
	raw []byte

	// inTransaction is set by lookUp if the command is queued for EXEC instead of being executed.
	inTransaction bool
	// usesGeoIndex is set by lookUp if the command reads or changes the index of a geo table.
	usesGeoIndex bool
	// isWrite and mayBlock are set by authorize, because they may depend on the arguments.
	isWrite  bool
	mayBlock bool
	// expiresKey is set by handler.check if the command sets an expiry in the past.
	expiresKey bool
	// isOrdered is set by takeVerdict, and isQueued if the command is to wait in Conn.writeQueue.
	isOrdered, isQueued bool
	// placement is set by route, unless the port or the geoExecutor executes the command.
	placement redis.Placement
}

// encoded returns the command as an array.
func (cmd *command) encoded() []byte {
	if len(cmd.raw) > 0 && cmd.raw[0] == '*' {
		return cmd.raw
	}
	return resp.AppendCommand(nil, cmd.words...)
}

// size estimates the memory of the command's words. It exceeds the length of their encoding.
func (cmd *command) size() (bytes int) {
	for _, word := range cmd.words {
		bytes += wordBytes + len(word)
	}
	return bytes
}

// effect returns how the command changes data. t is the open transaction, or nil.
func (cmd *command) effect(t *transaction) effect {
	switch {
	case cmd.inTransaction:
		return noEffect
	case cmd.isWrite && (cmd.usesGeoIndex || cmd.Route == redis.ToTable):
		return stepwiseEffect
	case cmd.isWrite, t != nil && t.hasWrite: // EXEC
		return atomicEffect
	}
	return noEffect
}

// onlyReads reports whether the reply is the command's only result. A read-only script may publish.
func (cmd *command) onlyReads() bool {
	return !cmd.isWrite && !cmd.inTransaction && cmd.Group != redis.ScriptGroup && (cmd.Route == redis.ToKeys || cmd.Route == redis.ToTable)
}

// verdict is the result of a step. Any value but the two constants is the error reply that refuses
// the command, which also aborts a transaction.
type verdict string

const (
	proceed verdict = ""
	// postpone stops the input. The command is parsed and served again when a reply has arrived, so
	// it must not have had an effect.
	postpone verdict = "postpone"
)

// maxUnauthenticatedBytes limits the size of a command from a client that has yet to authenticate.
const maxUnauthenticatedBytes = 64 << 10

// Data parses and serves the commands in the input. It has the contract of loop.Sink.
func (c *Conn) Data(in []byte) (consumed, need int, err error) {
	defer c.publishState()
	defer c.releaseInput()
	c.parser.MaxBytes = c.server.MaxBytes
	if c.host.NeedsLogin() {
		c.parser.MaxBytes = min(maxUnauthenticatedBytes, c.server.MaxBytes)
	}
	pipe, now := &c.replies.pipeline, c.host.Now()
	if c.replies.isEmpty() && !pipe.hasMoreInput {
		pipe.restart(now)
	}
	c.hasBacklog, pipe.hasMoreInput = true, true
	for consumed < len(in) && c.closeReason == nil {
		if c.host.Full() {
			return consumed, 0, nil
		}
		// The command is not even parsed: a login under way may raise the size limit.
		if c.order.IsExclusive() || c.replies.size() >= c.server.MaxPendingCommands || len(c.calls.waiting) > 0 || c.largeCommands.isWaiting() {
			c.pauseInput()
			return consumed, 0, nil
		}
		n, need, err := c.parser.Next(in[consumed:])
		if c.skipsTooLarge(err) {
			consumed += n
			continue
		}
		if err != nil {
			c.replyWithError("ERR " + err.Error())
			c.closeAfterReplies(err)
			return len(in), 0, nil
		}
		if n == 0 {
			c.hasBacklog = false
			return consumed, need, nil
		}
		pipe.hasMoreInput = consumed+n < len(in)
		served := len(c.parser.Words) == 0 || c.serve(c.parser.Words, in[consumed:consumed+n])
		pipe.hasMoreInput = true
		if !served {
			c.pauseInput()
			return consumed, 0, nil
		}
		consumed += n
		pipe.burstBytes += n
		c.commandCount++
		c.stats.countInput(n, now)
		c.metadataWaitStart = 0
		c.largeCommands.resetAfterCommand()
	}
	if c.closeReason != nil {
		consumed = len(in)
	}
	c.hasBacklog = false
	pipe.endBurst(now)
	c.calls.outage.clearInputOverdue()
	if c.timeoutReplyDeferred {
		c.flushReplies()
	}
	return consumed, 0, nil
}

// serve takes a command through all steps. It returns false if the command is postponed.
func (c *Conn) serve(words [][]byte, raw []byte) bool {
	cmd := c.lookUp(words, raw)
	if cmd.Command == nil && isHTTP(words[0]) {
		c.closeAfterReplies(errHTTPRequest)
		return true
	}
	c.replies.currentIsMuted = c.replyMode.mutes(cmd)
	v := c.authorize(cmd)
	if v == proceed {
		v = c.admit(cmd)
	}
	if v == proceed {
		v = c.route(cmd)
		if v != proceed && v != postpone {
			v = c.confirmRefusal(v)
		}
	}
	if v == proceed && c.tracking != nil {
		v = c.tracking.admit(cmd)
		c.replies.currentMayDeliverJob = cmd.mayDeliverJob(c.transaction)
	}
	if v == proceed {
		c.isApplication = c.isApplication || cmd.Route == redis.ToKeys || cmd.Route == redis.ToTable
		c.replies.currentEffect = cmd.effect(c.transaction)
		entry := cmd.Command // a handler may replace it
		v = c.stats.execute(c, cmd)
		c.replies.currentEffect = noEffect
		if v == proceed && cmd.isOrdered && !cmd.isQueued {
			c.order.Started(&c.request, c.replies.nextNumber())
		}
		if c.stats.Watched() && v == proceed {
			c.feedMonitors(entry, words)
		}
	} else if v != postpone && cmd.Command != nil {
		c.stats.Commands[cmd.ID].Rejected++
	}
	if v != proceed && v != postpone {
		if c.transaction != nil {
			c.transaction.isAborted = true
		}
		c.scripts.discardLookup()
		c.replyEncoded(c.refusalReply(cmd, v))
	}
	c.replies.currentIsMuted, c.replies.currentMayDeliverJob = false, false
	if v == postpone {
		return false
	}
	c.updateReplyMode()
	if c.tracking != nil {
		c.tracking.updateAfterCommand(cmd)
	}
	return true
}

func (c *Conn) lookUp(words [][]byte, raw []byte) *command {
	cmd := &c.current
	*cmd = command{}
	cmd.Command, cmd.words, cmd.raw = redis.FindPublic(words[0]), words, raw
	if cmd.Command != nil {
		c.lastCommandName, cmd.handler = cmd.Name, &handlers[cmd.ID]
		cmd.inTransaction = c.transaction != nil && !cmd.Has(redis.Immediate)
		cmd.usesGeoIndex = c.db.geoIndex != nil && cmd.Points != redis.PointUnaffected
		if c.onSentinelPort {
			cmd.handler, cmd.usesGeoIndex = sentinelHandler(cmd.Name), false
		}
	}
	return cmd
}

// authorize refuses a command that is unknown, malformed, or not allowed in the connection's state.
func (c *Conn) authorize(cmd *command) verdict {
	problem := redis.Authorize(cmd.Command, cmd.words, redis.Context{
		Anonymous:   c.host.NeedsLogin(),
		Subscribed:  c.subscriber.restrictsCommands(),
		Transaction: cmd.inTransaction,
		Points:      cmd.usesGeoIndex,
		Layout:      cmd.Command != nil && cmd.Plain && c.db.knowsLayout() && c.db.layout != keystore.Layout{},
	})
	if problem != "" {
		return verdict(problem)
	}
	if cmd.inTransaction && c.transaction.selectsOtherTable && cmd.Name != "select" && (cmd.Route != redis.ToConnection || cmd.handler.queue != nil) {
		return selectInTransaction
	}
	if c.monitor != nil && (cmd.Route == redis.ToKeys || cmd.Route == redis.ToTable) {
		return monitorUsesKeys
	}
	cmd.isWrite, cmd.mayBlock = cmd.Writes(cmd.words), cmd.Blocks(cmd.words)
	if cmd.handler.check != nil {
		return cmd.handler.check(c, cmd)
	}
	return proceed
}

// admit postpones a command until its table is known. A command that must not overlap earlier ones
// also waits until they are answered.
func (c *Conn) admit(cmd *command) verdict {
	if c.onSentinelPort { // its commands need no table, and never overlap
		return proceed
	}
	if c.departure.inputEnded && cmd.onlyReads() && c.host.Departed() {
		return "ERR the client has disconnected" // the reply could not be delivered
	}
	if list := c.db.confirmedBy; cmd.Route != redis.ToConnection && (list == nil || list != c.server.assigned.Load()) {
		if v := c.confirmDatabase(); v != proceed {
			return v
		}
	}
	if cmd.Route != redis.ToConnection && !c.db.knowsLayout() {
		if now := c.host.Now(); !c.calls.outage.isInputOverdue(now) {
			if c.awaitCluster() {
				return postpone
			}
			c.calls.outage.markInputOverdue(now)
		}
		return verdict("ERR " + proto.ErrTimeout.String())
	}
	switch {
	case !c.order.Enter(cmd.orderClass(), c.db.layout, c.replies.isEmpty()):
		return postpone
	case cmd.inTransaction:
	case cmd.Has(redis.ShowsMode) && !c.db.knowsLayout() && c.awaitMetadata(routingTimeout),
		cmd.Has(redis.FreshRoutes) && c.db.redirectsBySlot() && !c.routesAreUsable(c.db.table.View()):
		return postpone
	}
	return proceed
}

// route locates the keys of a command. It refuses keys that cannot be used together or belong to
// another server, and postpones a command that could overtake an earlier one.
func (c *Conn) route(cmd *command) verdict {
	onPrimary := cmd.Route == redis.ToKeys || cmd.Route == redis.ToTable && cmd.inTransaction
	switch {
	case onPrimary && c.db.geoIndex != nil && c.db.layout != keystore.Layout{}:
		return "ERR a table of points, see redis.geo, cannot have a redis.layout"
	case cmd.Route == redis.ToPort, cmd.Route == redis.ToConnection, cmd.usesGeoIndex:
		return proceed
	}
	var problem string
	switch cmd.placement, problem = cmd.Place(c.db.layout, cmd.words); {
	case problem != "":
		return verdict(problem)
	case cmd.inTransaction:
		return c.transaction.placeCommand(cmd, c.db.layout)
	case cmd.Route == redis.ToTable:
		return proceed
	case cmd.placement.Spread && cmd.Split == redis.Whole && !c.db.layout.Spread:
		return redis.CrossSlot
	case !c.admitCommand(cmd):
		return postpone
	case c.db.redirectsBySlot() && cmd.placement.Keys > 0 && !cmd.placement.Spread && !cmd.mayBlock:
		return c.redirect(cmd)
	}
	return proceed
}

// execute starts or queues a command. Unless it refuses or postpones the command, it has written
// the reply or reserved its place.
func (c *Conn) execute(cmd *command) verdict {
	switch h := cmd.handler; {
	case cmd.inTransaction && h.queue != nil:
		return h.queue(c, cmd)
	case cmd.inTransaction && h.respond != nil:
		return queueLocal(c, cmd)
	case cmd.inTransaction:
		return queueForPrimary(c, cmd)
	case cmd.usesGeoIndex && h.geo != nil:
		return h.geo(&c.geo, cmd.Command, cloneWords(cmd.words))
	case cmd.usesGeoIndex:
		return c.geo.writeStrings(cmd.Command, cloneWords(cmd.words))
	case h.run != nil:
		return h.run(c, cmd)
	case h.respond != nil:
		c.replyWith(func(w *resp.Writer) { h.respond(c, cmd.words, w) })
		return proceed
	}
	return forward(c, cmd)
}

// forward sends a command to the primaries of its keys.
func forward(c *Conn, cmd *command) verdict {
	switch {
	case cmd.isQueued:
		c.enqueue(batchEntry{text: cmd.encoded(), hashKey: cmd.placement.Hash})
	case cmd.placement.Spread && !c.db.layout.Spread:
		return startSplit(c, cmd)
	default:
		call := c.prepareCommandCall(cmd)
		call.mayBeLocal = c.mayBeLocal(cmd.Command)
		c.calls.start(call)
	}
	return proceed
}

// prepareCommandCall reserves the reply to a command that is one request, and prepares its call.
func (c *Conn) prepareCommandCall(cmd *command) *Call {
	req := proto.RedisRequest{Commands: cmd.encoded(), CrossTag: cmd.placement.Spread}
	call := c.prepareCall(&c.db.scope, c.replies.reserve(), 0, cmd.isWrite, cmd.placement.Hash, &req)
	if cmd.placement.Keys == 1 && !cmd.Has(redis.HiddenKeys) && !cmd.MovableKeys() {
		call.keyFingerprint = maphash.Bytes(keySeed, cmd.placement.First)
	}
	return call
}

var errHTTPRequest = errors.New("HTTP request on the Redis port, possibly a cross-protocol attack")

// isHTTP reports whether a line is HTTP. A web page can make a browser send a request with embedded
// commands, so nothing after such a line is executed.
func isHTTP(word []byte) bool {
	return strings.EqualFold(string(word), "host:") || string(word) == "POST"
}
