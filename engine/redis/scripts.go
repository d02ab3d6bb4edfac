package redis

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/script"
	"pegasus/netcore/resp"
	"pegasus/netcore/timelimit"
)

// The limits of scripts, besides the time in package timelimit.
const (
	leastScriptMemory = 64 << 20
	mostScriptMemory  = 512 << 20
	// A script that needs longer, or is longer and not yet compiled, leaves the event loop.
	scriptTimeOnLoop = 2 * time.Millisecond
	// scriptTrialTime allows for some reads from storage; see Work.Trial.
	scriptTrialTime    = 10 * time.Millisecond
	scriptSourceOnLoop = 1 << 10
)

// Errors of scripts.
const (
	// NoScript is the reply to EVALSHA for an unknown script.
	NoScript        = "NOSCRIPT No matching script. Please use EVAL."
	scriptTooSlow   = "ERR the script ran for more than 3 seconds and was stopped; it had no effect"
	scriptTooLarge  = "ERR the script needed more than %d MiB of memory (limits.max_memory, at most 512 MiB) and was stopped; it had no effect"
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

// ScriptNeedsWrite reports whether a reply to EVAL_RO or FCALL_RO says that the script writes.
func ScriptNeedsWrite(reply []byte) bool {
	return reply[0] == '-' && (bytes.Contains(reply, []byte(scriptWrites)) || bytes.Contains(reply, []byte(scriptMayWrite)))
}

// compiled returns the program of a script. If it is nil, an error was replied or the evaluation
// has stopped.
func (c *call) compiled(source []byte, kind script.Kind) *script.Program {
	if p := script.Cached(source, kind); p != nil {
		return p
	}
	if len(source) > scriptSourceOnLoop {
		c.LeaveLoop()
	}
	if !c.Spend(len(source)) {
		return nil
	}
	p, err := script.Compile(source, kind, c.reserveCompiler)
	c.memory.reserveScript(0)
	if errors.Is(err, script.ErrMemory) || errors.Is(err, script.ErrReserve) {
		c.scriptStopped(err)
	} else if err != nil {
		c.fail("ERR " + err.Error())
	}
	return p
}

// reserveCompiler applies the memory limits of a running script to compiling one.
func (w *Work) reserveCompiler(bytes int) error {
	switch {
	case bytes > w.scriptMemoryLimit():
		return script.ErrMemory
	case !w.memory.reserveScript(bytes):
		return script.ErrReserve
	}
	return nil
}

// withProgram compiles a source and, if that succeeds, passes the program to use. Both count
// towards the time limit.
func (c *call) withProgram(source []byte, kind script.Kind, use func(*script.Program)) {
	start, spent := time.Now(), c.Spent
	p := c.compiled(source, kind)
	if p != nil {
		use(p)
	}
	elapsed := time.Since(start)
	c.scriptTime += elapsed
	if c.scriptTimeLeft() < 0 && (p == nil || kind == script.Library) {
		c.scriptStopped(script.ErrTime)
	}
	c.Spend(max(int(elapsed/time.Microsecond)-(c.Spent-spent), 0))
}

func evalScript(c *call) {
	c.withProgram(c.words[1], script.Script, func(p *script.Program) {
		c.runScript(func(host *scriptHost, in script.Invocation, out *resp.Writer) error {
			if problem := host.admitFlags(p.Flags, p.Shebang); problem != "" {
				out.Error(problem)
				return nil
			}
			return p.Run(in, out)
		})
	})
}

func (w *Work) scriptTimeLeft() time.Duration {
	return cmp.Or(w.Env.ScriptTime, timelimit.Default().Script) - w.scriptTime
}

// scriptMemoryLimit follows the server's budget, because one script at a time may overdraw that.
func (w *Work) scriptMemoryLimit() int {
	return min(max(cmp.Or(w.Env.MaxMemory, mostScriptMemory), leastScriptMemory), mostScriptMemory)
}

// invocation returns the limits for a script that starts now.
func (w *Work) invocation() script.Invocation {
	in := script.Invocation{Time: w.scriptTimeLeft(), Memory: w.scriptMemoryLimit(), Cancelled: w.Cancelled, Reserve: w.memory.reserveScript}
	if w.OnLoop() {
		in.Time = scriptTimeOnLoop
		if w.Budget > 0 {
			in.Time = min(in.Time, time.Duration(w.Budget)*time.Microsecond)
		}
	} else if w.Trial {
		in.Time = scriptTrialTime - w.scriptTime
	}
	return in
}

// runScript calls run with the keys and arguments of EVAL or FCALL.
func (c *call) runScript(run func(*scriptHost, script.Invocation, *resp.Writer) error) {
	count, _ := strictInt(c.words[2]) // EachKey has checked it
	host := &scriptHost{
		w:        c.Work,
		readOnly: !c.cmd.Write,
		unrouted: count == 0 && !c.CrossTag && !(c.Env.RedisSpread && c.together) && bytes.Equal(c.HashKey(), c.HashKeyOf(nil)),
	}
	in := c.invocation()
	in.Keys, in.Args, in.Host = c.words[3:3+count], c.words[3+count:], host
	// The script's commands reply into c.Out. Its own reply counts as its memory.
	out := resp.Writer{B: c.Out.B, V3: c.Out.V3}
	c.Out.B = nil
	c.scriptDeadline = time.Now().Add(in.Time)
	err := run(host, in, &out)
	c.scriptDeadline = time.Time{}
	c.Out.B, c.Out.V3 = out.B, out.V3
	if NeedsCrossTag(c.Out.B) { // the port would run the script again
		c.Out.B = append(c.Out.B[:len(c.Out.B)-len("\r\n")], ".\r\n"...)
	}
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
		w.abort(fmt.Sprintf(scriptTooLarge, w.scriptMemoryLimit()>>20))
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
	samples  replySamples
}

// admitFlags applies the flags of a script or function, or returns the reason why it cannot run.
// One that declares its flags writes unless they say otherwise.
func (h *scriptHost) admitFlags(flags script.Flags, declared bool) (problem string) {
	switch {
	case flags&script.NoWrites != 0:
		h.readOnly = true
	case declared && h.readOnly:
		return scriptMayWrite
	}
	if flags&script.NoCluster != 0 && !h.w.Env.RedisSingle && !h.w.Env.RedisSpread {
		return "ERR Can not run script on cluster, 'no-cluster' flag is set."
	}
	return ""
}

// Call implements script.Host.
func (h *scriptHost) Call(words [][]byte, v3 bool) (reply []byte, ok bool) {
	w := h.w
	w.Out.B, w.Out.V3 = w.Out.B[:0], v3
	guesses := w.Guesses
	if problem := h.run(words); problem != "" {
		w.Out.Error(problem)
	}
	if w.CrossTag {
		h.sampleReply(words, w.Guesses != guesses)
	}
	return w.Out.B, !w.Stopped()
}

// run executes a command, or returns the reason why a script cannot.
func (h *scriptHost) run(words [][]byte) (problem string) {
	cmd := FindPublic(words[0])
	if problem := Authorize(cmd, words, Context{Script: true, ReadOnly: h.readOnly}); problem != "" {
		return problem
	}
	arguments := words[1:]
	cmd, words = cmd.Substitute(words)
	if !h.admit(cmd, words) {
		return ""
	}
	problem = h.route(cmd, words)
	if problem == "" && cmd.Has(Flushes) && !h.w.Stopped() {
		problem = h.w.askToFlush(arguments)
	}
	if problem == "" && !h.w.Stopped() {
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

// route returns an error reply, or stops the evaluation, unless the script may use a command's keys.
func (h *scriptHost) route(cmd *Command, words [][]byte) (problem string) {
	p, problem := cmd.Place(h.w.layout(), words)
	if problem != "" {
		return problem
	}
	if h.unrouted && p.Keys > 0 {
		h.unrouted = false
		if !bytes.Equal(p.Hash, h.w.HashKey()) {
			h.w.abort(scriptUnrouted + strconv.Quote(string(p.First)))
		}
	}
	switch {
	case h.w.Env.RedisSpread:
		h.w.confineScript(cmd, words, &p)
		return ""
	case p.Within(h.w.HashKey()):
		return ""
	case cmd.Route == ToTable:
		return "ERR a script can use " + strings.ToUpper(strings.Replace(cmd.Name, flushKeys, "flushdb", 1)) + " only in a table created with redis.layout=spread or redis.layout=single"
	}
	return scriptStrayKey
}
