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
)

// transaction holds the commands queued since MULTI. Those with keys go to one primary as one
// request, and the port answers the others when that reply arrives.
type transaction struct {
	commands pieces // for the primary
	count    int
	hash     []byte          // hash key of all keys; nil: no key yet
	tags     tagSet          // replaces hash in the spread layout
	layout   keystore.Layout // of hash
	write    bool
	pushes   bool // see redis.Announces
	consumes bool // see redis.Consumes
	flushes  bool
	bad      bool // a command was refused, so EXEC aborts
	leaves   bool // its latest SELECT names another table
	scripts  scriptUse

	local []localCommand
	held  int // bytes of the commands and replies in local
	most  int // limit of held and commands together

	memory *membudget.Claim // of the connection
}

// localCommand is a command of a transaction that the port answers.
type localCommand struct {
	at      int // number of the primary's commands before it
	respond func(*resp.Writer)
}

// watch is a watched key with the digest of its contents.
type watch struct {
	name, digest []byte
	table        *routes.Table
}

const transactionTooLong = "ERR the transaction is larger than the server takes, see limits.max_write and limits.max_redis_write"

// maxWatched bounds the memory of a connection's watched keys.
const (
	maxWatched     = 32 << 20
	tooManyWatched = "ERR the watched keys would need more than 32 MiB"
)

// Estimated bytes besides the names and arguments.
const (
	localCommandBytes = 128
	wordBytes         = 24
	watchBytes        = 256
)

// makeRoom refuses more bytes unless they fit into the transaction and the server's memory.
func (t *transaction) makeRoom(bytes int) verdict {
	switch {
	case t.commands.bytes+t.held+bytes > t.most:
		return transactionTooLong
	case !t.memory.Resize(t.memory.Held() + bytes):
		return redis.NoMemory
	}
	return proceed
}

// endTransaction forgets the transaction and the watched keys.
func (c *Conn) endTransaction() {
	c.transaction, c.watched = nil, nil
	c.txMemory.Clear()
}

func multi(c *Conn, _ *command) verdict {
	if c.transaction != nil {
		c.replyWithError("ERR MULTI calls can not be nested") // unlike a refusal, it does not abort
		return proceed
	}
	c.transaction = &transaction{memory: &c.txMemory, most: c.server.MaxBytes}
	c.replyEncoded(okReply)
	return proceed
}

// place refuses a command that needs another hash key than the earlier ones.
func (t *transaction) place(cmd *command, layout keystore.Layout) verdict {
	t.followLayout(layout)
	if layout.Spread {
		return t.placeSpread(cmd)
	}
	if t.hash == nil && cmd.placement.Keys > 0 {
		t.hash = append([]byte{}, cmd.placement.Hash...)
	}
	switch {
	case cmd.placement.Within(t.hash):
		return proceed
	case cmd.Route == redis.ToTable:
		return verdict(redis.NotInTransaction(cmd.words[0]))
	}
	return redis.CrossSlot
}

// queueForPrimary adds a command to the request of the transaction.
func queueForPrimary(c *Conn, cmd *command) verdict {
	t := c.transaction
	if cmd.Route == redis.ToTable {
		// An older primary would fail this command alone, and commit the others.
		if err := c.server.requireVersion(clusterversion.TableCommandsInTransactions, "'"+cmd.Name+"' in a transaction"); err != nil {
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
	t.count++
	t.write = t.write || cmd.isWrite
	t.consumes = t.consumes || cmd.Has(redis.Consumes) || cmd.Has(redis.Blocking)
	t.pushes = t.pushes || cmd.Has(redis.Announces)
	c.replyEncoded(queuedReply)
	return proceed
}

// queueLocal adds a command that handler.respond answers.
func queueLocal(c *Conn, cmd *command) verdict {
	size := localCommandBytes
	for _, word := range cmd.words {
		size += wordBytes + len(word)
	}
	if v := c.transaction.makeRoom(size); v != proceed {
		return v
	}
	c.transaction.held += size
	respond, words := cmd.handler.respond, cloneWords(cmd.words)
	c.replyEncoded(c.transaction.addLocal(func(w *resp.Writer) { respond(c, words, w) }))
	return proceed
}

// addLocal queues a function that writes the next reply of EXEC, and returns QUEUED.
func (t *transaction) addLocal(respond func(*resp.Writer)) []byte {
	t.local = append(t.local, localCommand{t.count, respond})
	return queuedReply
}

// hold keeps the reply to a command that had to run when it was queued, and returns the reply for
// now. Outside a transaction t is nil, and that is the reply itself.
func (t *transaction) hold(reply []byte) []byte {
	if t == nil {
		return reply
	}
	if v := t.makeRoom(localCommandBytes + len(reply)); v != proceed {
		t.bad = true
		return []byte("-" + v + "\r\n")
	}
	t.held += localCommandBytes + len(reply)
	return t.addLocal(func(w *resp.Writer) { w.B = append(w.B, reply...) })
}

func exec(c *Conn, _ *command) verdict {
	t, watched := c.transaction, c.watched
	if t == nil {
		return "ERR EXEC without MULTI"
	}
	var tags *tagSet
	t.followLayout(c.db.layout)
	switch {
	case c.db.layout.Spread:
		if tags = t.tagsWith(watched); c.turnOf(tags, t.write, true) != startsNow {
			return postpone
		}
		t.hash = tags.first
		if t.write {
			c.guardNext()
		}
	case t.hash != nil:
	case len(watched) > 0:
		t.hash = c.db.layout.HashKey(watched[0].name)
	default:
		t.hash = c.db.layout.HashKey(nil)
	}
	h := proto.KeyHash(t.hash)
	if c.watching > 0 || c.calls.hasActiveRead(h) || !t.write && c.calls.readMustWait(h) ||
		t.pushes && c.stores.unanswered(h, &c.replies) {
		return postpone
	}
	misplaced := c.checkWatched(t)
	if misplaced != proceed && c.confirmRefusal(misplaced) == postpone {
		return postpone
	}
	var commands pieces
	for _, w := range watched {
		commands.add(resp.AppendCommand(nil, []byte(redis.Watched), w.name, w.digest))
	}
	commands.list, commands.bytes = append(commands.list, t.commands.list...), commands.bytes+t.commands.bytes
	req := proto.RedisRequest{Together: true, CrossTag: tags != nil && tags.several}
	if !t.bad && commands.bytes <= t.most {
		var ready bool
		if req.Commands, ready = c.largeCommands.staging.join(c, t.hash, commands); !ready {
			return postpone
		}
	}
	c.endTransaction()
	switch {
	case t.bad:
		return "EXECABORT Transaction discarded because of previous errors."
	case t.count == 0 && len(watched) == 0:
		c.replyEncoded(c.withLocal(t, nil))
		return proceed
	case misplaced != proceed:
		return misplaced
	case commands.bytes > t.most:
		return transactionTooLong
	}
	call := c.prepareCall(&c.db.scope, c.replies.reserve(), 0, t.write, t.hash, &req)
	if req.CrossTag {
		c.calls.cross(call, tags)
	} else if t.write {
		c.stores.add(call.Hash, call.replyNumber)
	}
	if len(t.local) == 0 && !t.flushes {
		t.scripts.start(c, call, false)
		return proceed
	}
	if t.flushes {
		auditFlush(c, c.db.table, "started")
	}
	// Local commands may read or change the connection's state, so no later command may have begun.
	call.convertReply = func(_ *Call, text []byte) ([]byte, bool) {
		head, replies, _ := resp.Cut(text)
		outcome := cmp.Or(string(head.Text), "aborted")
		if head.Kind == '*' && head.Len == t.count {
			text, outcome = c.withLocal(t, replies), "ok"
		}
		if t.flushes {
			auditFlush(c, call.table, outcome)
		}
		return text, true
	}
	t.scripts.start(c, call, true)
	return proceed
}

// checkWatched refuses a transaction whose request cannot cover the watched keys.
func (c *Conn) checkWatched(t *transaction) verdict {
	layout := c.db.layout
	for _, w := range c.watched {
		if layout.Spread && w.table != c.db.table {
			return "ERR the watched keys are in another database than the transaction"
		} else if !layout.Spread && !bytes.Equal(layout.HashKey(w.name), t.hash) || w.table != c.db.table {
			return "CROSSSLOT Keys that are watched don't hash to the same slot as those of the transaction; " + redis.CrossSlotHint
		}
	}
	return proceed
}

// withLocal runs the local commands, and returns the reply to EXEC for the primary's replies.
// The transaction has been executed, so only the long reply of a local command can be left out for
// lack of memory, and an error then takes its place in the list.
func (c *Conn) withLocal(t *transaction, replies []byte) []byte {
	w := resp.Writer{V3: c.v3}
	w.Array(t.count + len(t.local))
	local := t.local
	for i := 0; i <= t.count; i++ {
		for ; len(local) > 0 && local[0].at == i; local = local[1:] {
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
		size += watchBytes + len(name)
	}
	switch {
	case size > maxWatched:
		return tooManyWatched
	case !c.txMemory.Resize(size):
		return redis.NoMemory
	}
	number := c.replies.add(pendingReply{missingParts: len(names), split: redis.All, parts: make([][]byte, len(names))})
	for i, name := range names {
		w := &watch{name: append([]byte{}, name...), table: c.db.table}
		c.watched = append(c.watched, w)
		c.watching++
		req := proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte(redis.Watched), name)}
		call := c.prepareCall(&c.db.scope, number, i, false, c.db.layout.HashKey(name), &req)
		call.convertReply = func(_ *Call, text []byte) ([]byte, bool) {
			c.watching--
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
	if c.watching > 0 {
		return postpone
	}
	c.endTransaction() // within MULTI it is only queued
	c.replyEncoded(okReply)
	return proceed
}
