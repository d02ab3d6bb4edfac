package redisserver

import (
	"bytes"
	"cmp"

	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/redis/order"
)

// transaction holds the commands that a connection has queued since MULTI, until EXEC, DISCARD or
// RESET. The data commands go to one primary as one request. The port runs the local commands when
// that reply arrives, and only if the transaction has committed.
type transaction struct {
	// commands holds the encoded commands for the primary, and commandCount is their number.
	commands     chunkedBuffer
	commandCount int
	// hashKey is the hash key of the first key, or nil before that. Outside the spread layout, all
	// keys share it. request has the keys for Conn.order. Both are valid only for layout.
	hashKey  []byte
	request  order.Request
	layout   keystore.Layout
	hasWrite bool
	hasPush  bool // A command has the flag redis.Announces.
	hasPop   bool // A command has the flag redis.Consumes or redis.Blocking.
	hasFlush bool
	// secondaryReads counts the commands for the primary that a secondary may answer too.
	secondaryReads int
	// isAborted makes EXEC fail. It is set when a command is refused, or when the keys no longer
	// share a hash key after a change of the layout.
	isAborted bool
	// selectsOtherTable is true if the latest queued SELECT names another table. Commands that need
	// a table are then refused.
	selectsOtherTable bool
	scripts           scriptUse

	localCommands []localCommand
	// localBytes estimates the memory of localCommands. maxBytes limits it together with commands.
	localBytes int
	maxBytes   int

	memory *membudget.Claim // memory points to Conn.txMemory.
}

// localCommand is a command of a transaction that the port answers.
type localCommand struct {
	position int // position is the number of the primary's commands before this one.
	respond  func(*resp.Writer)
}

// watchedKey is a key that WATCH has named. digest summarizes its contents at that time. It is nil
// until the primary replies, and after an error, so that EXEC finds the key changed.
type watchedKey struct {
	name, digest []byte
	table        *routes.Table
}

const transactionTooLong = "ERR the transaction is larger than the server takes, see limits.max_write and limits.max_redis_write"

// maxWatchedBytes bounds the memory of a connection's watched keys.
const (
	maxWatchedBytes = 32 << 20
	tooManyWatched  = "ERR the watched keys would need more than 32 MiB"
)

// Estimated bytes besides the names and arguments.
const (
	localCommandBytes = 128
	scriptFinderBytes = 256
	wordBytes         = 24
	watchedKeyBytes   = 256
)

// makeRoom refuses more bytes unless they fit into the transaction and the server's memory.
func (t *transaction) makeRoom(bytes int) verdict {
	switch {
	case t.commands.bytes+t.localBytes+bytes > t.maxBytes:
		return transactionTooLong
	case !t.memory.Resize(t.memory.Held() + bytes):
		return redis.NoMemory
	}
	return proceed
}

// endTransaction forgets the transaction and the watched keys.
func (c *Conn) endTransaction() {
	c.transaction, c.watchedKeys = nil, nil
	c.txMemory.Clear()
}

func multi(c *Conn, _ *command) verdict {
	if c.transaction != nil {
		c.replyWithError("ERR MULTI calls can not be nested") // unlike a refusal, it does not abort
		return proceed
	}
	c.transaction = &transaction{memory: &c.txMemory, maxBytes: c.server.MaxBytes}
	c.replyEncoded(okReply)
	return proceed
}

// placeCommand refuses a command that needs another hash key than the earlier ones.
func (t *transaction) placeCommand(cmd *command, layout keystore.Layout) verdict {
	t.adaptToLayout(layout)
	if cmd.placement.Keys > 0 {
		t.addHashKey(cmd.placement.Hash)
	}
	cmd.addFurtherKeys(&t.request, layout)
	switch {
	case layout.Spread, cmd.placement.Within(t.hashKey):
		return proceed
	case cmd.Route == redis.ToTable:
		return verdict(redis.NotInTransaction(cmd.words[0]))
	}
	return redis.CrossSlot
}

// addHashKey adds the hash key of a key that the transaction uses or watches.
func (t *transaction) addHashKey(hashKey []byte) {
	hash := proto.KeyHash(hashKey)
	if t.hashKey == nil {
		t.hashKey, t.request.Hash = append([]byte{}, hashKey...), hash
	}
	t.request.AddKey(hash)
	t.request.CrossTag = t.request.CrossTag || !bytes.Equal(hashKey, t.hashKey)
}

// queueForPrimary adds a command to the request of the transaction.
func queueForPrimary(c *Conn, cmd *command) verdict {
	t := c.transaction
	if cmd.Route == redis.ToTable {
		// An older primary would fail this command alone, and commit the others.
		gate := clusterversion.TableCommandsInTransactions
		if c.db.layout.Spread {
			gate = clusterversion.FurtherLocks
		}
		if err := c.server.requireVersion(gate, "'"+cmd.Name+"' in a transaction"); err != nil {
			return verdict("ERR " + err.Error())
		}
	}
	if other, words := cmd.Substitute(cmd.words); other != cmd.Command {
		cmd.words, cmd.raw = words, nil
	}
	text := cmd.encoded()
	if v := t.makeRoom(len(text)); v != proceed {
		return v
	}
	t.commands.add(text)
	t.commandCount++
	if c.mayBeLocal(cmd.Command) {
		t.secondaryReads++
	}
	t.hasWrite = t.hasWrite || cmd.isWrite
	t.hasPop = t.hasPop || cmd.Has(redis.Consumes) || cmd.Has(redis.Blocking)
	t.hasPush = t.hasPush || cmd.Has(redis.Announces)
	c.replyEncoded(queuedReply)
	return proceed
}

// queueLocal adds a command that handler.respond answers.
func queueLocal(c *Conn, cmd *command) verdict {
	if v := c.transaction.reserveLocal(cmd.size()); v != proceed {
		return v
	}
	respond, words := cmd.handler.respond, cloneWords(cmd.words)
	c.replyEncoded(c.transaction.addLocal(func(w *resp.Writer) { respond(c, words, w) }))
	return proceed
}

// reserveLocal accounts for a command of addLocal, whose arguments or reply take extraBytes.
func (t *transaction) reserveLocal(extraBytes int) verdict {
	v := t.makeRoom(localCommandBytes + extraBytes)
	if v == proceed {
		t.localBytes += localCommandBytes + extraBytes
	}
	return v
}

// addLocal queues a function that writes the next reply of EXEC, and returns QUEUED. It follows a
// successful reserveLocal.
func (t *transaction) addLocal(respond func(*resp.Writer)) []byte {
	t.localCommands = append(t.localCommands, localCommand{t.commandCount, respond})
	return queuedReply
}

// deferReply keeps the reply to a command that had to run when it was queued, and returns the reply
// for now. Outside a transaction t is nil, and that is the reply itself.
func (t *transaction) deferReply(reply []byte) []byte {
	if t == nil {
		return reply
	}
	if v := t.reserveLocal(len(reply)); v != proceed {
		t.isAborted = true
		return []byte("-" + v + "\r\n")
	}
	return t.addLocal(func(w *resp.Writer) { w.B = append(w.B, reply...) })
}

func exec(c *Conn, cmd *command) verdict {
	t, watched := c.transaction, c.watchedKeys
	if t == nil {
		return "ERR EXEC without MULTI"
	}
	if !c.admitTransaction(cmd, t) {
		return postpone
	}
	misplaced := c.checkWatchedKeys(t)
	if misplaced != proceed && c.confirmRefusal(misplaced) == postpone {
		return postpone
	}
	var commands chunkedBuffer
	for _, w := range watched {
		commands.add(resp.AppendCommand(nil, []byte(redis.Watched), w.name, w.digest))
	}
	commands.chunks, commands.bytes = append(commands.chunks, t.commands.chunks...), commands.bytes+t.commands.bytes
	req := proto.RedisRequest{Together: true, CrossTag: t.request.CrossTag}
	if !t.isAborted && commands.bytes <= t.maxBytes {
		var ready bool
		if req.Commands, ready = c.largeCommands.staging.join(c, t.hashKey, commands); !ready {
			return postpone
		}
	}
	c.endTransaction()
	switch {
	case t.isAborted:
		return "EXECABORT Transaction discarded because of previous errors."
	case t.commandCount == 0 && len(watched) == 0:
		c.replyEncoded(c.buildExecReply(t, nil))
		return proceed
	case misplaced != proceed:
		return misplaced
	case commands.bytes > t.maxBytes:
		return transactionTooLong
	case cmd.isQueued:
		c.enqueue(batchEntry{text: req.Commands, hashKey: t.hashKey, scripts: t.scripts, execCount: t.commandCount})
		return proceed
	}
	call := c.prepareCall(&c.db.scope, c.replies.reserve(), 0, t.hasWrite, t.hashKey, &req)
	call.mayBeLocal = t.secondaryReads == t.commandCount && len(watched) == 0
	if len(t.localCommands) == 0 && !t.hasFlush {
		t.scripts.start(c, call, false)
		return proceed
	}
	if t.hasFlush {
		auditFlush(c, c.db.table, "started")
	}
	// Local commands may read or change the connection's state, so no later command may have begun.
	call.convertReply = func(_ *Call, text []byte) ([]byte, bool) {
		head, replies, _ := resp.Cut(text)
		outcome := cmp.Or(string(head.Text), "aborted")
		if head.Kind == '*' && head.Len == t.commandCount {
			text, outcome = c.buildExecReply(t, replies), "ok"
		}
		if t.hasFlush {
			auditFlush(c, call.table, outcome)
		}
		return text, true
	}
	t.scripts.start(c, call, true)
	return proceed
}

// checkWatchedKeys refuses a transaction whose request cannot cover the watched keys.
func (c *Conn) checkWatchedKeys(t *transaction) verdict {
	layout := c.db.layout
	for _, w := range c.watchedKeys {
		if layout.Spread && w.table != c.db.table {
			return "ERR the watched keys are in another database than the transaction"
		} else if !layout.Spread && !bytes.Equal(layout.HashKey(w.name), t.hashKey) || w.table != c.db.table {
			return "CROSSSLOT Keys that are watched don't hash to the same slot as those of the transaction; " + redis.CrossSlotHint
		}
	}
	return proceed
}

// buildExecReply runs the local commands, and returns the reply to EXEC for the primary's replies.
// The transaction has been executed, so only the long reply of a local command can be left out for
// lack of memory, and an error then takes its place in the list.
func (c *Conn) buildExecReply(t *transaction, replies []byte) []byte {
	w := resp.Writer{V3: c.v3}
	w.Array(t.commandCount + len(t.localCommands))
	local := t.localCommands
	for i := 0; i <= t.commandCount; i++ {
		for ; len(local) > 0 && local[0].position == i; local = local[1:] {
			start := len(w.B)
			w.Limit(&c.room, membudget.Tiny)
			local[0].respond(&w)
			c.room.execBytes += len(c.endReply(&w)) - start
		}
		n := resp.Size(replies)
		w.B = append(w.B, replies[:n]...)
		replies = replies[n:]
	}
	c.room.execBytes = 0
	return w.B
}

func discard(c *Conn, _ *command) verdict {
	if c.transaction == nil {
		return "ERR DISCARD without MULTI"
	}
	c.endTransaction()
	c.replyEncoded(okReply)
	return proceed
}

func watchKeys(c *Conn, cmd *command) verdict {
	if c.transaction != nil {
		c.replyWithError("ERR WATCH inside MULTI is not allowed") // unlike a refusal, it does not abort
		return proceed
	}
	names, size := cmd.words[1:], c.txMemory.Held()
	for _, name := range names {
		size += watchedKeyBytes + len(name)
	}
	switch {
	case size > maxWatchedBytes:
		return tooManyWatched
	case !c.txMemory.Resize(size):
		return redis.NoMemory
	}
	number := c.replies.add(pendingReply{missingParts: len(names), split: redis.All, parts: make([][]byte, len(names))})
	c.order.Watching(number + 1)
	for i, name := range names {
		w := &watchedKey{name: append([]byte{}, name...), table: c.db.table}
		c.watchedKeys = append(c.watchedKeys, w)
		req := proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte(redis.Watched), name)}
		call := c.prepareCall(&c.db.scope, number, i, false, c.db.layout.HashKey(name), &req)
		call.convertReply = func(_ *Call, text []byte) ([]byte, bool) {
			if text[0] != '$' {
				return text, true // and EXEC will find that the key has changed
			}
			digest, _, _ := resp.Cut(text)
			w.digest = bytes.Clone(digest.Text)
			return okReply, true
		}
		c.calls.start(call)
	}
	return proceed
}

func unwatch(c *Conn, _ *command) verdict {
	if c.order.IsWatching() {
		return postpone
	}
	c.endTransaction() // within MULTI it is only queued
	c.replyEncoded(okReply)
	return proceed
}
