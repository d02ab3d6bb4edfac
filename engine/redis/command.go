package redis

import (
	"bytes"
	"strconv"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// Command is an entry in the command table.
type Command struct {
	Name string // in lower case
	// Arity is the number of words including the command name; a negative value is a minimum.
	Arity int
	// Most is the maximum number of words; 0: no limit.
	Most int
	// Write says that the command may write; see Writes.
	Write bool
	// Keys says which words are keys.
	Keys Keys
	// Group is the section of the manual; Note describes differences from Redis.
	Group, Note string
	// Split says whether the command may be executed key by key, and how the replies are combined.
	Split Split
	// Plain selects the arity error of the Apache Pegasus Redis proxy, which omits the word
	// "command".
	Plain bool

	run func(*call)
	// locate, if set, finds the positions of the keys, or returns an error reply. Keys then only
	// describes the command to clients.
	locate func(words [][]byte) (positions []int, errText string)
	// writesIf, if set, reports whether a Write command writes with these words.
	writesIf func(words [][]byte) bool
	// writeOnly marks a command that needs no read permission; see NeedsRead.
	writeOnly bool
	// names are the positions of field or member names; from is 0 if there are none.
	names struct{ from, step int }
	// blind is the word count at which the command overwrites a string without reading it.
	blind int
}

// Keys gives the positions of keys: from First to Last in steps of Step. A negative Last counts
// from the end. With Counted, First is the position of the key count that precedes the keys, and
// Last is that of the destination key, if any. With Optional, the count may be 0.
type Keys struct {
	First, Last, Step int
	Counted, Optional bool
}

// Split says how the replies to the parts of a command are combined.
type Split uint8

// The kinds of Split.
const (
	Whole Split = iota // not split: all keys must have one hash key
	List               // the replies form an array
	Sum                // the replies are integers, which are added up
	All                // every reply is OK
)

// Find returns the command with a name, ignoring case, or nil.
func Find(name []byte) *Command {
	var room [24]byte
	if len(name) > len(room) {
		return nil
	}
	lower := room[:len(name)]
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		lower[i] = c
	}
	return commands[string(lower)]
}

// Writes reports whether the command writes when it is called with these words.
func (c *Command) Writes(words [][]byte) bool {
	return c.Write && (c.writesIf == nil || c.writesIf(words))
}

// MovableKeys reports whether the positions of the keys depend on the other words.
func (c *Command) MovableKeys() bool { return c.Keys.Counted || c.locate != nil }

// AcceptsArity reports whether the command accepts that number of words.
func (c *Command) AcceptsArity(words int) bool {
	return words == c.Arity || c.Arity < 0 && words >= -c.Arity && (c.Most == 0 || words <= c.Most)
}

// ArityError returns the error for a wrong number of arguments.
func (c *Command) ArityError(word []byte) string {
	if c.Plain {
		return "ERR wrong number of arguments for '" + string(word) + "'"
	}
	return "ERR wrong number of arguments for '" + c.Name + "' command"
}

// EachKey calls visit with the position of each key, until visit returns false. It returns false if
// the key count is invalid.
func (c *Command) EachKey(words [][]byte, visit func(i int) bool) bool {
	if c.locate != nil {
		positions, errText := c.locate(words)
		for _, i := range positions {
			if !visit(i) {
				break
			}
		}
		return errText == ""
	}
	first, last, step := c.Keys.First, c.Keys.Last, c.Keys.Step
	if first == 0 {
		return true
	}
	if c.Keys.Counted {
		if last > 0 && !visit(last) {
			return true
		}
		n, ok := strictInt(words[first])
		if !ok || n < 0 || n == 0 && !c.Keys.Optional || n > int64(len(words)-first-1) {
			return false
		}
		first, last, step = first+1, first+int(n), 1
	}
	if last < 0 {
		last += len(words)
	}
	for i := first; i <= last && i < len(words); i += step {
		if !visit(i) {
			break
		}
	}
	return true
}

// BadCount returns the error for an invalid key count, see EachKey.
func BadCount(words [][]byte, cmd *Command) string {
	if cmd.locate != nil {
		_, errText := cmd.locate(words)
		return errText
	}
	switch n, ok := strictInt(words[cmd.Keys.First]); {
	case ok && n > 0:
		return "ERR Number of keys can't be greater than number of args"
	case ok && cmd.Keys.Optional:
		return "ERR Number of keys can't be negative"
	case cmd.Keys.Optional:
		return notInteger
	case ok && cmd.Group == "sorted sets" && cmd.Name != "zmpop":
		return "ERR at least 1 input key is needed for '" + cmd.Name + "' command"
	}
	return "ERR numkeys should be greater than 0"
}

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
	notOurs     = "ERR the key has records of another program under names that are reserved"
	emptyKey    = "ERR the empty key holds a string only"
	tooLong     = "ERR string exceeds maximum allowed size (8 MiB)"
)

// Evaluate runs the commands of a request. Their writes stay in w until Flush. Out holds the
// replies, which are invalid if Blocked is set or the store has failed with Err.
func (w *Work) Evaluate(req *proto.RedisRequest) {
	w.begin(req.HashKey)
	w.Out.V3 = req.V3
	w.AllowWrites(len(req.Commands) / 2)
	if w.Spend(len(req.Commands) / keystore.BytesPerUnit) {
		w.evaluate(req)
	}
	w.end()
}

func (w *Work) evaluate(req *proto.RedisRequest) {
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
			if count--; !bytes.Equal(w.Digest(words[1]), words[2]) {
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
		}
		if len(w.Out.B) > keystore.MaxReply {
			return
		}
		rest = rest[n:]
	}
}

// run evaluates one command and appends its reply to Out, unless the evaluation stops. Commands may
// call it for other commands.
func (w *Work) run(words [][]byte) {
	if !w.Spend(keystore.CostCommand + len(words)/4) {
		return
	}
	if len(words) == 0 {
		w.Out.Error("ERR empty command")
		return
	}
	cmd := Find(words[0])
	switch {
	case cmd == nil || cmd.run == nil:
		w.Out.Error("ERR unknown command '" + string(words[0]) + "'")
		return
	case !cmd.AcceptsArity(len(words)):
		w.Out.Error(cmd.ArityError(words[0]))
		return
	}
	if w.ReadOnly && cmd.Writes(words) {
		w.Out.Error(readOnly)
		return
	}
	alone, long := true, false
	if ok := cmd.EachKey(words, func(i int) bool {
		long = len(words[i]) > engine.MaxHashKeyLen
		alone = bytes.Equal(w.HashKeyOf(words[i]), w.HashKey())
		return alone && !long
	}); !ok {
		w.Out.Error(BadCount(words, cmd))
		return
	}
	if long { // scripts compute keys that the Redis port has not checked
		w.Out.Error("ERR the key is longer than " + strconv.Itoa(engine.MaxHashKeyLen) + " bytes")
		return
	}
	if !alone {
		w.Out.Error(crossSlot)
		return
	}
	w.Enter()
	defer w.Leave()
	c := &w.outermost
	if w.Depth() > 1 {
		c = new(call)
	}
	*c = call{Work: w, cmd: cmd, words: words}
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
