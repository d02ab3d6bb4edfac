package redisserver

import (
	"bytes"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// A primary always receives the source of a script, so it needs no state of its own. Loaded scripts
// are records of the table (redis.ScriptStore), which is how every server finds them, also after a
// fail-over. A connection accepts no further command while it looks a script up.

// scriptFinder finds and stores the scripts of a connection.
type scriptFinder struct {
	conn  *Conn
	cache *scriptCache
	scope *scope // of the command that it works for
	scriptLookup
}

// scriptLookup is the state of the requests for which the connection's next command waits.
type scriptLookup struct {
	commandHash      uint64 // hash of that command
	isActive, isDone bool
	result           scriptResult
}

// awaitLookup runs start once for a command, and reports whether it has called done. Until then the
// command has to be postponed.
func (s *scriptFinder) awaitLookup(words [][]byte, start func(done func(scriptResult))) (result scriptResult, ready bool) {
	command := maphash.Bytes(keySeed, resp.AppendCommand(nil, words...))
	if !s.isActive || s.commandHash != command { // the earlier one failed meanwhile
		s.scriptLookup = scriptLookup{commandHash: command, isActive: true}
		s.conn.order.BeginExclusive()
		start(func(result scriptResult) {
			s.conn.order.EndExclusive()
			s.result, s.isDone = result, true
			s.conn.flushReplies()
		})
	}
	if !s.isDone {
		return result, false
	}
	result, s.scriptLookup = s.result, scriptLookup{}
	return result, true
}

// discardLookup discards the result of a lookup whose command was refused meanwhile, as after a
// move of its slot. A later command with the same words must not get it.
func (s *scriptFinder) discardLookup() { s.commandHash = 0 }

// Scripts whose source is known do not wait long for the partition that stores them, which may be
// failing over while theirs is available.
const (
	recheckTimeout = 200 * time.Millisecond
	storeTimeout   = time.Second
)

func storeCommand(operation string, args [][]byte) [][]byte {
	return append([][]byte{[]byte(redis.ScriptStore), []byte(redis.ScriptsKey), []byte(operation)}, args...)
}

// sendOperation sends an operation of redis.ScriptStore. reached is false if the reply is an error
// of the request, not of the operation.
func (s *scriptFinder) sendOperation(timeout time.Duration, then func(reply []byte, reached bool), operation string, args ...[]byte) {
	c := s.conn
	words := storeCommand(operation, args)
	hash, req := s.scope.layout.HashKey(words[1]), proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)}
	call := c.calls.new(s.scope)
	call.Code, call.Hash, call.Args = proto.CodeRedisRead, proto.KeyHash(hash), c.encodeRequest(s.scope, call.Args, hash, &req)
	if redis.Find(words[0]).Writes(words) {
		call.Code, call.isWrite = proto.CodeRedisWrite, true
	}
	call.onResult = func(result, failure []byte) {
		var m proto.ReadResponse
		if failure == nil && (m.DecodeResult(result) != nil || m.Error != proto.StorageOK || len(m.Value) == 0) {
			failure = []byte("-ERR the stored scripts cannot be read\r\n")
		}
		reply := failure
		if failure == nil {
			reply = bytes.Clone(m.Value)
		}
		c.host.After(0, func() { // then may send, which it must not during the delivery of a reply
			if !c.closed {
				then(reply, failure == nil)
			}
		})
	}
	firstSeq := call.firstSeq
	if timeout < c.server.Limits.Reply {
		c.host.After(timeout, func() {
			if !c.closed && c.calls.find(firstSeq) == call {
				c.calls.abandon(call)
			}
		})
	}
	c.calls.start(call)
}

// id returns the cache key of a SHA-1. ok is false if it has the wrong length.
func (s *scriptFinder) id(sha []byte) (id scriptID, ok bool) {
	id.table = s.scope.table.Name
	for i, b := range sha[:min(len(sha), shaLength)] {
		if b >= 'A' && b <= 'Z' {
			b |= 0x20
		}
		id.sha[i] = b
	}
	return id, len(sha) == shaLength
}

// evalHandler returns the handler of EVAL or a variant. withSource, unless empty, is the command
// that replaces one which names its script by a SHA-1.
func evalHandler(withSource string) handler {
	eval := func(c *Conn, cmd *command) verdict {
		if c.scriptMustWait(cmd) {
			return postpone
		}
		found, ready := c.scripts.find(cmd.words, withSource != "")
		switch {
		case !ready:
			return postpone
		case withSource == "":
		case found.failure == nil:
			cmd.words, cmd.raw = append([][]byte{[]byte(withSource), found.text}, cmd.words[2:]...), nil
		case !cmd.inTransaction || !bytes.Equal(found.failure, noScriptReply): // EXEC reports NOSCRIPT
			return verdict(found.failure[1 : len(found.failure)-2])
		}
		t := c.transaction
		if cmd.inTransaction {
			t.scripts.runsScript, t.scripts.mayAsk = true, t.scripts.mayAsk || found.mayAsk
			return queueForPrimary(c, cmd)
		}
		return c.startScript(cmd, scriptUse{runsScript: true, mayAsk: found.mayAsk})
	}
	return handler{run: eval, queue: eval, mayBatch: true}
}

var noScriptReply = []byte("-" + redis.NoScript + "\r\n")

// find returns the source for EVALSHA, or stores that of EVAL.
func (s *scriptFinder) find(words [][]byte, bySHA bool) (found scriptResult, ready bool) {
	sha := words[1]
	if !bySHA {
		sha = []byte(redis.ScriptSHA(words[1]))
	}
	id, ok := s.id(sha)
	if !ok {
		return scriptResult{failure: noScriptReply}, true
	}
	entry, cached := s.cache.get(id)
	if cached && !s.isActive && s.cache.now() < entry.leaseEnd {
		return entry.result(), true
	}
	return s.awaitLookup(words, func(done func(scriptResult)) {
		switch {
		case cached:
			s.renewLease(id, entry, bySHA, done)
		case bySHA:
			s.fetch(id, done)
		default:
			s.store(id, bytes.Clone(words[1]), done)
		}
	})
}

// leaseEnd is the end of a lease that begins before its request is sent.
func (s *scriptFinder) leaseEnd() int64 { return s.cache.now() + int64(scriptLease) }

func (s *scriptFinder) fetch(id scriptID, done func(scriptResult)) {
	until := s.leaseEnd()
	s.sendOperation(s.conn.server.Limits.Reply, func(reply []byte, _ bool) {
		stored, _, _ := resp.Cut(reply)
		source := stored.Text
		switch {
		case reply[0] == '-':
			done(scriptResult{failure: reply})
		case !stored.IsString(), redis.ScriptSHA(source) != string(id.sha[:]): // native clients can write the record
			done(scriptResult{failure: noScriptReply})
		default:
			entry := newCachedScript(source, until)
			s.cache.put(id, entry)
			done(entry.result())
		}
	}, redis.ScriptGet, id.sha[:])
}

// store stores the script of an EVAL. The script runs even if that fails.
func (s *scriptFinder) store(id scriptID, source []byte, done func(scriptResult)) {
	entry := newCachedScript(source, s.leaseEnd())
	s.sendOperation(storeTimeout, func(reply []byte, reached bool) {
		if !reached {
			entry.leaseEnd, entry.isLocalOnly = s.leaseEnd(), true
		}
		if !reached || reply[0] != '-' {
			s.cache.put(id, entry)
		}
		done(entry.result())
	}, redis.ScriptKeep, source)
}

// renewLease renews the lease of a cached script, unless it has been flushed.
func (s *scriptFinder) renewLease(id scriptID, entry cachedScript, bySHA bool, done func(scriptResult)) {
	entry.leaseEnd = s.leaseEnd()
	s.sendOperation(recheckTimeout, func(reply []byte, _ bool) {
		switch states := scriptStates(reply); {
		case len(states) != 1:
			entry.leaseEnd = s.leaseEnd()
		case states[0] == redis.ScriptStored:
			entry.isLocalOnly = false
		case states[0] == redis.ScriptAbsent && bySHA && !entry.isLocalOnly:
			s.cache.forget(id)
			done(scriptResult{failure: noScriptReply})
			return
		default:
			s.store(id, entry.source, done)
			return
		}
		s.cache.put(id, entry)
		done(entry.result())
	}, redis.ScriptStatus, id.sha[:])
}

// scriptStates decodes the reply to redis.ScriptStatus. An error gives nil.
func scriptStates(reply []byte) (states []int) {
	array, _ := resp.Decode(reply)
	for _, state := range array.Items {
		states = append(states, int(state.Int()))
	}
	return states
}

var scriptHelp = []string{
	"SCRIPT <subcommand> [<arg> ...]. Subcommands are:",
	"LOAD <script>: store a script in the selected database and return its SHA-1.",
	"EXISTS <sha1> [<sha1> ...]: report which scripts are stored.",
	"FLUSH [ASYNC|SYNC]: delete all scripts of the selected database.",
	"KILL: always fails, because scripts are stopped at their time limit.",
}

// scriptCommand handles SCRIPT. In a transaction, LOAD and EXISTS are executed when they are
// queued, so that a later EVALSHA of the transaction finds its script.
func scriptCommand(c *Conn, cmd *command) verdict {
	words := cmd.words
	sub, args := strings.ToLower(string(words[1])), words[2:]
	var w resp.Writer
	var start func(done func(scriptResult))
	switch {
	case sub == "load" && len(args) == 1:
		start = func(done func(scriptResult)) { c.scripts.load(bytes.Clone(args[0]), done) }
	case sub == "exists" && len(args) > 0:
		start = func(done func(scriptResult)) { c.scripts.checkExistence(args, done) }
	case sub == "flush" && (len(args) > 1 || len(args) == 1 && !slices.Contains([]string{"sync", "async"}, strings.ToLower(string(args[0])))):
		w.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
	case sub == "flush" && cmd.inTransaction:
		if v := c.transaction.reserveLocal(scriptFinderBytes); v != proceed {
			return v
		}
		in := c.db.scope // a SELECT may follow in the transaction
		finder := &scriptFinder{conn: c, cache: c.scripts.cache, scope: &in}
		c.replyEncoded(c.transaction.addLocal(finder.flushAfterExec))
		return proceed
	case sub == "flush":
		start = c.scripts.flush
	case sub == "kill" && len(args) == 0:
		w.Error(redis.NotBusy)
	case sub == "help" && len(args) == 0:
		w.Array(len(scriptHelp))
		for _, line := range scriptHelp {
			w.Status(line)
		}
	case slices.Contains([]string{"load", "exists", "kill", "help"}, sub):
		return verdict("ERR wrong number of arguments for 'script|" + sub + "' command")
	default:
		return verdict("ERR unknown subcommand '" + string(words[1]) + "'. Try SCRIPT HELP.")
	}
	if start != nil {
		result, ready := c.scripts.awaitLookup(words, start)
		if !ready {
			return postpone
		}
		w.B = result.text
	}
	c.replyEncoded(c.transaction.deferReply(w.B))
	return proceed
}

func (s *scriptFinder) load(source []byte, done func(scriptResult)) {
	id, _ := s.id([]byte(redis.ScriptSHA(source)))
	entry := newCachedScript(source, s.leaseEnd())
	loaded := func(reply []byte, _ bool) {
		if reply[0] != '-' {
			s.cache.put(id, entry)
		}
		done(scriptResult{text: reply})
	}
	s.sendOperation(s.conn.server.Limits.Reply, func(reply []byte, reached bool) {
		if entry.isLocalOnly = bytes.Equal(reply, errorText(proto.ErrACLDeny)); entry.isLocalOnly {
			s.sendOperation(s.conn.server.Limits.Reply, loaded, redis.ScriptCheck, source)
		} else {
			loaded(reply, reached)
		}
	}, redis.ScriptLoad, source)
}

func (s *scriptFinder) checkExistence(names [][]byte, done func(scriptResult)) {
	ids, shas := make([]scriptID, len(names)), make([][]byte, len(names))
	for i, name := range names {
		if id, ok := s.id(name); ok {
			ids[i] = id
		}
		shas[i] = ids[i].sha[:]
	}
	s.sendOperation(s.conn.server.Limits.Reply, func(reply []byte, _ bool) {
		if states := scriptStates(reply); len(states) == len(ids) {
			var w resp.Writer
			w.Array(len(ids))
			for i, id := range ids {
				entry, _ := s.cache.get(id)
				w.Yes(states[i] != redis.ScriptAbsent || entry.isLocalOnly)
			}
			reply = w.B
		}
		done(scriptResult{text: reply})
	}, redis.ScriptStatus, shas...)
}

// flush deletes the stored scripts, and waits until the leases of all servers have ended.
func (s *scriptFinder) flush(done func(scriptResult)) {
	c := s.conn
	s.sendOperation(c.server.Limits.Reply, func(reply []byte, _ bool) {
		if reply[0] == '-' {
			done(scriptResult{text: reply})
			return
		}
		c.host.After(scriptLease, func() {
			s.cache.flush(s.scope.table.Name)
			if !c.closed {
				done(scriptResult{text: reply})
			}
		})
	}, redis.ScriptFlush)
}

// flushAfterExec is SCRIPT FLUSH in a transaction. The next command waits for it.
func (s *scriptFinder) flushAfterExec(w *resp.Writer) {
	c := s.conn
	c.order.BeginExclusive()
	c.host.After(0, func() {
		if !c.closed {
			s.flush(func(scriptResult) {
				c.order.EndExclusive()
				c.flushReplies()
			})
		}
	})
	w.Status("OK")
}
