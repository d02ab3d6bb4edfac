package redis

import (
	"bytes"

	"pegasus/netcore/proto"
	"pegasus/shard/resp"
)

// Command is a row of the table of commands.
type Command struct {
	Name string // in lower case
	// Arity is the number of words, that of the command included; a negative one means at least so
	// many.
	Arity int
	// Most words that there may be; 0: any number.
	Most  int
	Write bool
	// Keys says which words are keys.
	Keys Keys
	// Group is that of the manual, Note what is different here.
	Group, Note string
	// Split says that the command is carried out key by key, if need be, and what becomes of the
	// replies.
	Split Split
	// Plain names no command in the error about the number of its words; so did the original's
	// proxy.
	Plain bool

	run func(*call)
	// names are the words that name fields or members; 0 from: none.
	names struct{ from, step int }
	// blind is the number of words with which it does not look at the string that it replaces.
	blind int
}

// Keys are the words from First to Last, every Step-th; a negative Last counts from the end. With
// Counted, First is the place of their number, which stands before them, and Last that of the
// destination, if there is one.
type Keys struct {
	First, Last, Step int
	Counted           bool
}

// Split is what becomes of the replies to the parts of a command.
type Split uint8

// The kinds of Split.
const (
	Whole Split = iota // it has no parts: all keys have one hash key
	List               // the replies are elements of a list
	Sum                // they are numbers, added up
	All                // they are all OK
)

// Find returns the command of a name in whatever case, nil when there is none.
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

// Commands are those for data, in the order of the manual.
func Commands() []Command { return table }

var commands = map[string]*Command{}

func init() {
	for i := range table {
		c := &table[i]
		commands[c.Name] = c
	}
}

// Fits tells whether a command may have so many words.
func (c *Command) Fits(words int) bool {
	return words == c.Arity || c.Arity < 0 && words >= -c.Arity && (c.Most == 0 || words <= c.Most)
}

// Misfit is what the client is told that sent another number of words.
func (c *Command) Misfit(word []byte) string {
	if c.Plain {
		return "ERR wrong number of arguments for '" + string(word) + "'"
	}
	return "ERR wrong number of arguments for '" + c.Name + "' command"
}

// EachKey calls visit with the place of each key, until it returns false. It reports false when the
// words are not what the command takes.
func (c *Command) EachKey(words [][]byte, visit func(i int) bool) bool {
	first, last, step := c.Keys.First, c.Keys.Last, c.Keys.Step
	if first == 0 {
		return true
	}
	if c.Keys.Counted {
		if last > 0 && !visit(last) {
			return true
		}
		n, ok := strictInt(words[first])
		if !ok || n <= 0 || n > int64(len(words)-first-1) {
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

// BadCount is what the client is told when EachKey reports false.
func BadCount(words [][]byte, cmd *Command) string {
	switch n, ok := strictInt(words[cmd.Keys.First]); {
	case ok && n > 0:
		return "ERR Number of keys can't be greater than number of args"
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

// fail answers with an error. Nothing may have been written.
func (c *call) fail(text string) {
	c.failed = true
	c.Out.Error(text)
}

// The answers to mistakes that many commands share.
const (
	wrongType   = "WRONGTYPE Operation against a key holding the wrong kind of value"
	notInteger  = "ERR value is not an integer or out of range"
	notFloat    = "ERR value is not a valid float"
	syntaxError = "ERR syntax error"
	crossSlot   = "CROSSSLOT Keys in request don't hash to the same slot"
	noSuchKey   = "ERR no such key"
	notOurs     = "ERR the key has records of another program under names that are reserved"
	emptyKey    = "ERR the empty key holds a string only"
	tooLong     = "ERR string exceeds maximum allowed size (8 MiB)"
)

// MaxString is how long the commands that change a string may make it.
const MaxString = 8 << 20

// as opens a key that must be of a kind or absent. ok is false when the client was told otherwise.
func (c *call) as(name []byte, want kind) (k *key, ok bool) {
	if len(c.hash) == 0 && want != aString {
		c.fail(emptyKey) // its records would not lie in one partition
		return nil, false
	}
	switch k = c.open(name); {
	case k.kind == foreign:
		c.fail(notOurs)
	case k.kind == want:
		return k, true
	case k.kind != nothing, want > aHash && c.cmd.Write && k.any(): // other programs write fields without a head
		c.fail(wrongType)
	default:
		return k, true
	}
	return nil, false
}

// Evaluate runs the commands of a request. What they have written stays in w until it is flushed.
// Out has the replies, which are worth nothing if w says Blocked or Err.
func (w *Work) Evaluate(req *proto.RedisRequest) {
	w.begin(req.HashKey)
	w.Out.V3 = req.V3
	w.parser = resp.Parser{MaxBytes: len(req.Commands), Words: w.parser.Words[:0]}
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

// transaction runs commands one after the other, unless a key that was watched has changed.
func (w *Work) transaction(commands []byte) {
	count := 0
	for rest := commands; len(rest) > 0; count++ {
		n, _, err := w.parser.Next(rest)
		if err != nil || n == 0 {
			w.Out.Error("ERR the transaction cannot be read")
			return
		}
		if words := w.parser.Words; string(words[0]) == Watched {
			if count--; !bytes.Equal(w.digest(words[1]), words[2]) {
				w.Out.NullArray()
				return
			}
		}
		rest = rest[n:]
	}
	w.Out.Array(count)
	for rest := commands; len(rest) > 0 && !w.Blocked && w.Err == nil; {
		n, _, _ := w.parser.Next(rest) // it was read before
		if string(w.parser.Words[0]) != Watched {
			w.run(w.parser.Words)
		}
		rest = rest[n:]
	}
}

func (w *Work) run(words [][]byte) {
	if len(words) == 0 {
		w.Out.Error("ERR empty command")
		return
	}
	cmd := Find(words[0])
	switch {
	case cmd == nil || cmd.run == nil:
		w.Out.Error("ERR unknown command '" + string(words[0]) + "'")
		return
	case !cmd.Fits(len(words)):
		w.Out.Error(cmd.Misfit(words[0]))
		return
	}
	alone := true
	if ok := cmd.EachKey(words, func(i int) bool {
		alone = bytes.Equal(w.hashKey(words[i]), w.hash)
		return alone
	}); !ok {
		w.Out.Error(BadCount(words, cmd))
		return
	}
	if !alone {
		w.Out.Error(crossSlot)
		return
	}
	w.failed = false
	cmd.run(&call{Work: w, cmd: cmd, words: words})
}

// Reads adds the records that the commands of a request need for certain.
func Reads(args []byte, w *Work, add func(raw []byte)) {
	var req proto.RedisRequest
	if req.DecodeArgs(args) != nil || req.Together {
		return
	}
	w.begin(req.HashKey)
	w.parser = resp.Parser{MaxBytes: len(req.Commands), Words: w.parser.Words[:0]}
	if n, _, err := w.parser.Next(req.Commands); err != nil || n == 0 || len(w.parser.Words) == 0 {
		return
	}
	words := w.parser.Words
	cmd := Find(words[0])
	if cmd == nil || !cmd.Fits(len(words)) || cmd.Keys.First == 0 || cmd.Keys.First >= len(words) || cmd.Keys.Counted {
		return
	}
	k := w.at(words[cmd.Keys.First])
	if len(words) != cmd.blind {
		add(k.raw())
	}
	add(k.raw([]byte(markHead)))
	if cmd.names.from > 0 {
		for i := cmd.names.from; i < len(words); i += cmd.names.step {
			add(k.element(words[i]))
		}
	}
}
