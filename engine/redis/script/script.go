// Package script runs Lua scripts and functions as Redis does: Lua 5.1 with the libraries redis,
// cjson, cmsgpack, struct and bit, and Redis' conversions between Lua values and replies. It knows
// nothing of records or commands; a Host executes redis.call.
//
// The parser, compiler and virtual machine are those of gopher-lua. Its standard library is not
// used, because that library cannot be interrupted, does not count memory, and differs from Lua 5.1
// in number syntax, formatting and patterns. For the same reasons the syntax tree is rewritten
// before it is compiled (rewrite.go), so that every allocation and every table write is a call into
// this package. That also makes the libraries and globals read-only, and so an interpreter can be
// reused without carrying state from one script to the next.
package script

import (
	"errors"
	"time"

	lua "github.com/yuin/gopher-lua"

	"pegasus/netcore/resp"
)

// Host executes the commands of a script.
type Host interface {
	// Call returns the encoded reply to a command, in RESP3 if v3 is set. The host may keep words;
	// the reply must stay valid until the next call. If ok is false, the script is stopped.
	Call(words [][]byte, v3 bool) (reply []byte, ok bool)
}

// Invocation holds the arguments and limits of one run.
type Invocation struct {
	Keys, Args [][]byte
	Host       Host
	Time       time.Duration
	// Cancelled, unless nil, is polled while the script runs, and stops it with ErrHost.
	Cancelled func() bool
	// Memory limits the bytes of reachable values. Garbage does not count.
	Memory int
	// Reserve, unless nil, changes the bytes that are set aside for the script, and reports whether
	// they were available. It is not called for a script that needs little.
	Reserve func(bytes int) bool
}

// The reasons for which a script is stopped. The script cannot catch them.
var (
	ErrTime    = errors.New("the script exceeded its time limit")
	ErrMemory  = errors.New("the script exceeded its memory limit")
	ErrReserve = errors.New("the host has no memory for the script")
	ErrHost    = errors.New("the host stopped the script")
)

// Run executes the program and appends its reply to out. An error in the script is a reply. If Run
// returns an error, the script was stopped and out is unchanged.
func (p *Program) Run(in Invocation, out *resp.Writer) error {
	return reply(in, p.Name, out, func(m *machine) lua.LValue {
		m.globals.RawSetString("KEYS", m.stringArray(in.Keys))
		m.globals.RawSetString("ARGV", m.stringArray(in.Args))
		m.noteLength(p.longest)
		return m.call(&lua.LFunction{Proto: p.proto, Env: m.env})
	})
}

// reply appends the result or the error of the script or function with a name to out.
func reply(in Invocation, name string, out *resp.Writer, result func(*machine) lua.LValue) error {
	m := acquire(in)
	defer m.release()
	start := len(out.B)
	thrown := m.protect(m.main, func() { m.writeReply(out, result(m), start, 0) })
	if thrown == nil && m.stopped == nil {
		return nil
	}
	out.B = out.B[:start]
	if m.stopped == nil {
		out.Error(m.errorReply(thrown, name))
	}
	return m.stopped
}

func (m *machine) stringArray(words [][]byte) *lua.LTable {
	t := m.newTable(len(words))
	for i, word := range words {
		t.RawSetInt(i+1, m.stringOf(word))
	}
	return t
}

// errorReply returns the reply to an error that the script did not catch.
func (m *machine) errorReply(thrown lua.LValue, name string) string {
	if m.thrownAt == "" {
		return errorText(thrown)
	}
	return errorText(thrown) + " script: " + name + ", on @" + m.thrownAt + "."
}

func errorText(thrown lua.LValue) string {
	t, ok := thrown.(*lua.LTable)
	if !ok {
		return "ERR " + plainString(thrown)
	}
	if text, ok := asString(t.RawGetString("err")); ok {
		return text
	}
	return "ERR unknown error"
}
