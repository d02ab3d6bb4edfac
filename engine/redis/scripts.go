package redis

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/script"
	"pegasus/netcore/resp"
)

// The limits of scripts. The scripts of a transaction share the time.
const (
	scriptTimeLimit   = 3 * time.Second
	scriptMemoryLimit = 64 << 20
	// A script that needs longer, or is longer and not yet compiled, leaves the event loop.
	scriptTimeOnLoop   = 2 * time.Millisecond
	scriptSourceOnLoop = 1 << 10
)

// Errors of scripts.
const (
	// NoScript is the reply to EVALSHA for an unknown script.
	NoScript       = "NOSCRIPT No matching script. Please use EVAL."
	scriptTooSlow  = "ERR the script ran for more than 3 seconds and was stopped; it had no effect"
	scriptTooLarge = "ERR the script needed more than 64 MiB of memory and was stopped; it had no effect"
	scriptWrites   = "ERR Write commands are not allowed from read-only scripts."
	scriptMayWrite = "ERR Can not execute a script with write flag using *_ro command."
	scriptStrayKey = "CROSSSLOT Script attempted to access keys that do not hash to the same slot; " + CrossSlotHint
	// scriptUnrouted is followed by the quoted key, see ScriptKey.
	scriptUnrouted = "CROSSSLOT a script in a transaction must declare a key in order to access "
)

// ScriptGroup is the Group of the commands that run scripts.
const ScriptGroup = "scripting"

func init() {
	keys := Keys{First: 2, Counted: true, Optional: true}
	// The Redis port replaces EVALSHA with EVAL, so it arrives here only if the script is unknown.
	unknown := func(c *call) { c.fail(NoScript) }
	register([]Command{
		{Name: "eval", Arity: -3, Write: true, Keys: keys, Group: ScriptGroup, run: evalScript},
		{Name: "eval_ro", Arity: -3, Keys: keys, Group: ScriptGroup, run: evalScript},
		{Name: "evalsha", Arity: -3, Write: true, Keys: keys, Group: ScriptGroup, run: unknown},
		{Name: "evalsha_ro", Arity: -3, Keys: keys, Group: ScriptGroup, run: unknown},
	})
}

// ScriptKey recognizes the reply of a script that declared no key and was stopped, without effect,
// at the first key that it used. The script has to be sent to the partition of that key.
func ScriptKey(reply []byte) (key []byte, ok bool) {
	quoted, ok := bytes.CutPrefix(reply, []byte("-"+scriptUnrouted))
	if !ok {
		return nil, false
	}
	text, err := strconv.Unquote(strings.TrimSpace(string(quoted)))
	return []byte(text), err == nil
}

// ScriptNeedsWrite reports whether a reply to EVAL_RO says that the script writes.
func ScriptNeedsWrite(reply []byte) bool {
	return reply[0] == '-' && (bytes.Contains(reply, []byte(scriptWrites)) || bytes.Contains(reply, []byte(scriptMayWrite)))
}

// compiled returns the program of a script. If it is nil, an error was replied or the evaluation
// has stopped.
func (c *call) compiled(source []byte) *script.Program {
	if p := script.Cached(source); p != nil {
		return p
	}
	if len(source) > scriptSourceOnLoop {
		c.LeaveLoop()
	}
	if !c.Spend(len(source)) {
		return nil
	}
	p, err := script.Compile(source)
	if err != nil {
		c.fail("ERR " + err.Error())
	}
	return p
}

func evalScript(c *call) {
	start, spent := time.Now(), c.Spent
	p := c.compiled(c.words[1])
	switch {
	case p == nil:
	case p.Shebang && !p.NoWrites && !c.cmd.Write:
		c.fail(scriptMayWrite)
	case p.NoCluster && !c.Env.RedisSingle:
		c.fail("ERR Can not run script on cluster, 'no-cluster' flag is set.")
	default:
		c.runScript(p)
	}
	elapsed := time.Since(start)
	if c.scriptTime += elapsed; c.scriptTimeLeft() < 0 && p == nil {
		c.scriptStopped(script.ErrTime)
	}
	c.Spend(max(int(elapsed/time.Microsecond)-(c.Spent-spent), 0))
}

func (w *Work) scriptTimeLeft() time.Duration {
	return cmp.Or(w.ScriptTimeLimit, scriptTimeLimit) - w.scriptTime
}

func (c *call) runScript(p *script.Program) {
	count, _ := strictInt(c.words[2]) // EachKey has checked it
	in := script.Invocation{Keys: c.words[3 : 3+count], Args: c.words[3+count:], Time: c.scriptTimeLeft(), Memory: scriptMemoryLimit}
	if c.OnLoop() {
		in.Time = scriptTimeOnLoop
	}
	in.Host = &scriptHost{
		w:        c.Work,
		readOnly: p.NoWrites || !c.cmd.Write,
		deadline: time.Now().Add(in.Time),
		unrouted: count == 0 && bytes.Equal(c.HashKey(), c.HashKeyOf(nil)),
	}
	out := c.Out // the script's commands reply into c.Out
	c.Out.B = nil
	err := p.Run(in, &out)
	c.Out = out
	c.scriptStopped(err)
}

// scriptStopped discards the evaluation if a script was stopped.
func (w *Work) scriptStopped(why error) {
	switch {
	case why == nil, w.Stopped():
	case errors.Is(why, script.ErrTime) && w.OnLoop():
		w.LeaveLoop()
	case errors.Is(why, script.ErrTime):
		w.abort(scriptTooSlow)
	case errors.Is(why, script.ErrMemory):
		w.abort(scriptTooLarge)
	default:
		w.abort("ERR " + why.Error())
	}
}

// scriptHost runs the commands of a script.
type scriptHost struct {
	w        *Work
	deadline time.Time
	readOnly bool
	unrouted bool // the script declared no key, and has not used one
	written  int  // bytes of its write commands, which the evaluation may keep
}

// Call implements script.Host.
func (h *scriptHost) Call(words [][]byte, v3 bool) (reply []byte, ok bool) {
	w := h.w
	w.Out.B, w.Out.V3 = w.Out.B[:0], v3
	if problem := h.run(words); problem != "" {
		w.Out.Error(problem)
	}
	return w.Out.B, !w.Stopped()
}

const scriptArity = "ERR Wrong number of args calling Redis command from script"

// run executes a command, or returns the reason why a script cannot.
func (h *scriptHost) run(words [][]byte) (problem string) {
	w, cmd := h.w, Find(words[0])
	if cmd == nil {
		name := strings.ToLower(string(words[0][:min(len(words[0]), 32)]))
		if words, problem = h.substitute(name, words); words == nil {
			return problem
		}
		cmd = Find(words[0])
	} else if cmd.Group == "" {
		return unknownInScript
	}
	switch {
	case !cmd.AcceptsArity(len(words)):
		return scriptArity
	case cmd.Group == ScriptGroup:
		return notInScript
	case cmd.Writes(words) && h.readOnly:
		return scriptWrites
	case cmd.Writes(words):
		for _, word := range words {
			h.written += len(word) + 1
		}
		if h.written > keystore.MaxWriteBytes {
			w.abort(TooLarge)
		}
	}
	cmd.EachKey(words, func(i int) bool {
		problem = h.checkKey(words[i])
		return problem == ""
	})
	if problem == "" {
		w.run(words)
	}
	return problem
}

func (h *scriptHost) checkKey(name []byte) (problem string) {
	switch {
	case len(name) > engine.MaxHashKeyLen:
		return "ERR the key is longer than " + strconv.Itoa(engine.MaxHashKeyLen) + " bytes"
	case bytes.Equal(h.w.HashKeyOf(name), h.w.HashKey()):
		h.unrouted = false
		return ""
	case h.unrouted:
		h.w.abort(scriptUnrouted + strconv.Quote(string(name)))
	}
	return scriptStrayKey
}

const (
	unknownInScript = "ERR Unknown Redis command called from script"
	notInScript     = "ERR This Redis command is not allowed from script"
)

// connectionCommands are commands of the Redis port that scripts cannot call.
var connectionCommands = strings.Fields(`asking auth client cluster command config discard exec flushall flushdb hello
	info multi psubscribe pubsub punsubscribe quit randomkey readonly readwrite reset script select ssubscribe
	subscribe sunsubscribe unsubscribe unwatch watch`)

// substitute handles the commands that are not in the table. It returns a command to run instead,
// or an error, or neither if it has replied.
func (h *scriptHost) substitute(name string, words [][]byte) (instead [][]byte, problem string) {
	w := h.w
	switch {
	case name == "time" && len(words) == 1:
		// The clock of expiries, which stands still during a script.
		w.Out.Array(2)
		w.Out.Text(strconv.FormatInt(w.Now()/1000, 10))
		w.Out.Text(strconv.FormatInt(w.Now()%1000*1000, 10))
	case name == "ping" && len(words) == 1:
		w.Out.Status("PONG")
	case (name == "ping" || name == "echo") && len(words) == 2:
		w.Out.Bulk(words[1])
	case name == "time", name == "ping", name == "echo":
		return nil, scriptArity
	case name == "keys", name == "scan", name == "dbsize":
		return nil, h.listKeys(name, words[1:])
	case slices.Contains(connectionCommands, name):
		return nil, notInScript
	default:
		return withoutBlocking(name, words)
	}
	return nil, ""
}

// withoutBlocking checks a blocking command of a script and returns its replacement.
func withoutBlocking(name string, words [][]byte) (instead [][]byte, problem string) {
	if !slices.Contains([]string{"blpop", "brpop", "bzpopmin", "bzpopmax", "blmove", "brpoplpush", "blmpop", "bzmpop"}, name) {
		return nil, unknownInScript
	}
	if len(words) < 3 {
		return nil, scriptArity
	}
	instead, timeout := NonBlocking(name, words)
	if seconds, ok := resp.ParseFloat(timeout); !ok {
		return nil, "ERR timeout is not a float or out of range"
	} else if seconds < 0 {
		return nil, "ERR timeout is negative"
	}
	return instead, ""
}

// NonBlocking returns the single attempt that replaces a blocking pop or move, and its timeout. name
// is the command's name in lower case, and there must be at least three words.
func NonBlocking(name string, words [][]byte) (attempt [][]byte, timeout []byte) {
	args, timeout := words[1:len(words)-1], words[len(words)-1]
	switch attempt = [][]byte{[]byte(name[1:])}; name {
	case "blmpop", "bzmpop":
		args, timeout = words[2:], words[1]
	case "blmove", "brpoplpush":
	default:
		attempt = [][]byte{[]byte(FirstOf), attempt[0]}
	}
	return append(attempt, args...), timeout
}
