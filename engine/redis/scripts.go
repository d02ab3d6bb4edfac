package redis

import (
	"bytes"
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/script"
)

// The limits of scripts. The scripts of a transaction share the time.
const (
	scriptTimeLimit   = 3 * time.Second
	scriptMemoryLimit = 64 << 20
	// A script that needs longer, or is longer and not yet compiled, leaves the event loop.
	scriptTimeOnLoop = 2 * time.Millisecond
	// scriptTrialTime allows for some reads from storage; see Work.Trial.
	scriptTrialTime    = 10 * time.Millisecond
	scriptSourceOnLoop = 1 << 10
	// compileBytes is the memory that the compiler needs for a byte of dense source.
	compileBytes = 100
)

// Errors of scripts.
const (
	// NoScript is the reply to EVALSHA for an unknown script.
	NoScript        = "NOSCRIPT No matching script. Please use EVAL."
	scriptTooSlow   = "ERR the script ran for more than 3 seconds and was stopped; it had no effect"
	scriptTooLarge  = "ERR the script needed more than 64 MiB of memory and was stopped; it had no effect"
	scriptWrites    = "ERR Write commands are not allowed from read-only scripts."
	scriptMayWrite  = "ERR Can not execute a script with write flag using *_ro command."
	scriptArity     = "ERR Wrong number of args calling Redis command from script"
	unknownInScript = "ERR Unknown Redis command called from script"
	notInScript     = "ERR This Redis command is not allowed from script"
	scriptStrayKey  = "CROSSSLOT Script attempted to access keys that do not hash to the same slot; " + CrossSlotHint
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
		{Name: "eval", Arity: -3, Write: true, Keys: keys, Flags: NoScripts, Group: ScriptGroup, run: evalScript},
		{Name: "eval_ro", Arity: -3, Keys: keys, Flags: NoScripts, Group: ScriptGroup, run: evalScript},
		{Name: "evalsha", Arity: -3, Write: true, Keys: keys, Flags: NoScripts, Group: ScriptGroup, run: unknown},
		{Name: "evalsha_ro", Arity: -3, Keys: keys, Flags: NoScripts, Group: ScriptGroup, run: unknown},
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
	if !c.memory.reserveScript(compileBytes * min(len(source), script.MaxSource)) {
		c.abort(NoMemory)
		return nil
	}
	p, err := script.Compile(source)
	c.memory.reserveScript(0)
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
		if c.Budget > 0 {
			in.Time = min(in.Time, time.Duration(c.Budget)*time.Microsecond)
		}
	} else if c.Trial {
		in.Time = scriptTrialTime - c.scriptTime
	}
	in.Cancelled = c.cancelled
	in.Reserve = c.memory.reserveScript
	in.Host = &scriptHost{
		w:        c.Work,
		readOnly: p.NoWrites || !c.cmd.Write,
		unrouted: count == 0 && bytes.Equal(c.HashKey(), c.HashKeyOf(nil)),
	}
	out := c.Out // the script's commands reply into c.Out
	c.Out.B = nil
	c.scriptDeadline = time.Now().Add(in.Time)
	err := p.Run(in, &out)
	c.scriptDeadline = time.Time{}
	c.Out = out
	c.scriptStopped(err)
}

// scriptStopped discards the evaluation if a script was stopped.
func (w *Work) scriptStopped(why error) {
	switch {
	case why == nil, w.Stopped():
	case errors.Is(why, script.ErrTime) && w.OnLoop():
		w.LeaveLoop()
	case errors.Is(why, script.ErrTime) && w.Trial:
		w.Blocked, w.Long = true, true
	case errors.Is(why, script.ErrTime):
		w.abort(scriptTooSlow)
	case errors.Is(why, script.ErrMemory):
		w.abort(scriptTooLarge)
	case errors.Is(why, script.ErrReserve):
		w.abort(NoMemory)
	default:
		w.abort("ERR " + why.Error())
	}
}

// scriptHost runs the commands of a script.
type scriptHost struct {
	w        *Work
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

// run executes a command, or returns the reason why a script cannot.
func (h *scriptHost) run(words [][]byte) (problem string) {
	cmd := FindPublic(words[0])
	if problem := Authorize(cmd, words, Context{Script: true, ReadOnly: h.readOnly}); problem != "" {
		return problem
	}
	cmd, words = cmd.Substitute(words)
	if !h.admit(cmd, words) {
		return ""
	}
	if problem = h.route(cmd, words); problem == "" {
		h.w.execute(cmd, words)
	}
	return problem
}

// admit charges a command to the script's limits, and reports whether the evaluation goes on.
func (h *scriptHost) admit(cmd *Command, words [][]byte) bool {
	if cmd.Writes(words) {
		for _, word := range words {
			h.written += len(word) + 1
		}
		if h.written > keystore.MaxWriteBytes {
			h.w.abort(TooLarge)
		}
	}
	return h.w.Spend(commandCost(words))
}

// route returns an error reply unless all keys of a command have the script's hash key.
func (h *scriptHost) route(cmd *Command, words [][]byte) (problem string) {
	p, problem := cmd.Place(h.w.layout(), words)
	if problem != "" {
		return problem
	}
	if h.unrouted && p.Keys > 0 {
		if h.unrouted = false; !bytes.Equal(p.Hash, h.w.HashKey()) {
			h.w.abort(scriptUnrouted + strconv.Quote(string(p.First)))
		}
	}
	switch {
	case p.Within(h.w.HashKey()):
		return ""
	case cmd.Route == ToTable:
		return "ERR a script can use " + strings.ToUpper(cmd.Name) + " only in a table created with redis.layout=single"
	}
	return scriptStrayKey
}
