package redis

import (
	"bytes"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// call is a command under evaluation.
type call struct {
	*Work
	cmd   *Command
	words [][]byte
}

// fail replies with an error. The command must not have written anything.
func (c *call) fail(text string) { c.Out.Error(text) }

// Error replies that many commands share.
const (
	wrongType   = "WRONGTYPE Operation against a key holding the wrong kind of value"
	notInteger  = "ERR value is not an integer or out of range"
	notFloat    = "ERR value is not a valid float"
	syntaxError = "ERR syntax error"
	crossSlot   = CrossSlot
	readOnly    = "ERR Write commands are not allowed in a read-only request"
	noSuchKey   = "ERR no such key"
	notOurs     = "ERR " + string(keystore.ErrForeign)
	emptyKey    = "ERR " + string(keystore.ErrEmptyKey)
)

// Evaluate runs the commands of a request. Their writes stay in w until Flush. Out holds the
// replies, which are invalid if Blocked is set or the store has failed with Err.
func (w *Work) Evaluate(req *proto.RedisRequest) {
	w.begin(req.HashKey)
	w.beginAccess(req.Tracker)
	w.Out.V3 = req.V3
	w.memory.newClaim = w.Env.NewClaim
	if w.Env.NewClaim != nil && !w.ReadOnly && !w.OnLoop() {
		w.Room = &w.memory
	}
	defer w.memory.release()
	w.AllowWrites(len(req.Commands) / 2)
	if engine.IsTransactionHashKey(req.HashKey) {
		w.abort(ReservedKey)
	} else if w.Spend(len(req.Commands) / keystore.BytesPerUnit) {
		w.Metered = w.Env.RedisSingle && !w.OnLoop() && w.Env.CountOversized != nil
		w.evaluate(req)
		if w.Metered {
			w.countIfOversized(req)
		}
	}
	w.end()
}

func (w *Work) evaluate(req *proto.RedisRequest) {
	w.answers, w.together = req.Answers, req.Together
	w.parser.Reset()
	w.parser.MaxBytes = len(req.Commands)
	if !req.Together {
		if n, _, err := w.parser.Next(req.Commands); err != nil || n == 0 {
			w.Out.Error("ERR the command cannot be read")
			return
		}
		w.run(w.parser.Words)
		return
	}
	w.transaction(req.Commands)
}

// transaction runs commands in order, unless a watched key has changed.
func (w *Work) transaction(commands []byte) {
	count := 0
	for rest := commands; len(rest) > 0; count++ {
		n, _, err := w.parser.Next(rest)
		if err != nil || n == 0 {
			w.Out.Error("ERR the transaction cannot be read")
			return
		}
		if !w.Spend(keystore.CostCommand) {
			return
		}
		if words := w.parser.Words; len(words) == 3 && string(words[0]) == Watched {
			count--
			if w.Metered {
				w.usage.addKey(words[1])
			}
			if !w.Unmodified(words[1], words[2]) {
				w.Out.NullArray()
				return
			}
		}
		rest = rest[n:]
	}
	w.Out.Array(count)
	for rest := commands; len(rest) > 0 && !w.Stopped(); {
		n, _, _ := w.parser.Next(rest) // already parsed once above
		if words := w.parser.Words; len(words) != 3 || string(words[0]) != Watched {
			w.run(words)
			w.CloseKeys()
		}
		w.ChargeReply(len(w.Out.B)) // with the replies of scripts
		rest = rest[n:]
	}
}

// run evaluates one command and appends its reply to Out, unless the evaluation stops. Commands may
// call it for public commands: an internal one would escape Inspector.Guarded. It repeats the
// checks of the Redis port, because native clients can send these requests too.
func (w *Work) run(words [][]byte) {
	if !w.Spend(commandCost(words)) {
		return
	}
	if len(words) == 0 {
		w.Out.Error("ERR empty command")
		return
	}
	cmd := Find(words[0])
	if cmd != nil && (cmd.run == nil || cmd.Group == "" && w.Depth() > 0) {
		cmd = nil
	}
	if problem := Authorize(cmd, words, Context{ReadOnly: w.ReadOnly, Layout: !w.followsProxy()}); problem != "" {
		w.Out.Error(problem)
		return
	}
	switch p, problem := cmd.Place(w.layout(), words); {
	case problem != "":
		w.Out.Error(problem)
	case w.CrossTag: // the caller has locked the keys of all commands
		w.UseHashKey(p.Hash)
		w.execute(cmd, words)
	case !p.Within(w.HashKey()):
		w.Out.Error(crossSlot)
	default:
		w.execute(cmd, words)
	}
}

func commandCost(words [][]byte) int { return keystore.CostCommand + len(words)/4 }

func (w *Work) layout() keystore.Layout {
	return keystore.Layout{BySlot: w.Env.RedisSlots, Single: w.Env.RedisSingle, Spread: w.Env.RedisSpread}
}

// execute runs a command that is authorized and whose keys the request may use.
func (w *Work) execute(cmd *Command, words [][]byte) {
	if w.Metered {
		w.usage.addCommand(cmd, words)
	}
	w.Enter()
	defer w.Leave()
	defer w.CountLookups(w.CountLookups(cmd.countsLookups(words)))
	c := &w.outermost
	if w.Depth() > 1 {
		c = new(call)
	}
	*c = call{Work: w, cmd: cmd, words: words}
	if w.tracksReads && !cmd.Write {
		c.runAndTrack()
		return
	}
	if w.Env.RedisEvents != 0 && cmd.Write {
		c.runAndNotify()
		return
	}
	cmd.run(c)
}

// maxPrefetched limits the elements that Reads names for one request, and maxPrefetchBytes the size
// of a request that it parses.
const (
	maxPrefetched    = 32
	maxPrefetchBytes = 16 << 10
)

// Reads calls add for the records that a request is certain to read, and returns its key. If that
// is the key of the previous request, its string and head are left out: they are probably in flight
// or cached.
func Reads(args, previous []byte, w *Work, add func(raw []byte)) (name []byte) {
	var req proto.RedisRequest
	if req.DecodeArgs(args) != nil || req.Together || len(req.Commands) > maxPrefetchBytes {
		return nil
	}
	w.parser.Reset()
	w.parser.MaxBytes = len(req.Commands)
	if n, _, err := w.parser.Next(req.Commands); err != nil || n == 0 || len(w.parser.Words) == 0 {
		return nil
	}
	words := w.parser.Words
	cmd := Find(words[0])
	if cmd == nil || !cmd.AcceptsArity(len(words)) || cmd.Keys.First == 0 || cmd.Keys.First >= len(words) || cmd.MovableKeys() {
		return nil
	}
	name = words[cmd.Keys.First]
	k := w.Locate(req.HashKey, name)
	if !bytes.Equal(name, previous) {
		firstRecords(k, cmd, words, add)
	}
	if cmd.names.from > 0 {
		for i := cmd.names.from; i < min(len(words), maxPrefetched); i += cmd.names.step {
			add(k.Element(words[i]))
		}
	}
	return name
}
