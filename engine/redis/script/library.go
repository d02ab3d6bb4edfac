package script

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	lua "github.com/yuin/gopher-lua"
)

// library maps names to functions. A function finds its arguments on the machine's stack, pushes
// its results, and returns their number.
type library map[string]func(*machine) int

// function wraps a library function. The result has no state, so all machines share it.
func function(fn func(*machine) int) *lua.LFunction {
	return &lua.LFunction{IsG: true, GFunction: func(thread *lua.LState) int { return fn(thread.Context().(*machine)) }}
}

// readOnly is the metatable that marks the tables which all machines share.
var readOnly lua.LValue = &lua.LTable{Metatable: lua.LNil}

// strictReadOnly is readOnly for tables whose absent fields are errors; see libraryGlobals.
var strictReadOnly = &lua.LTable{Metatable: readOnly}

// table returns a read-only table with the functions and further values.
func (l library) table(values map[string]lua.LValue) *lua.LTable {
	t := &lua.LTable{Metatable: readOnly}
	for _, name := range slices.Sorted(maps.Keys(l)) {
		t.RawSetString(name, function(l[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		t.RawSetString(name, values[name])
	}
	return t
}

// environment holds the values that every machine starts with.
type environment struct {
	globals, globalsMeta, stringMeta, scalarMeta *lua.LTable
}

var sharedEnvironment = sync.OnceValue(func() *environment {
	strings := stringLibrary().table(nil)
	scalar := arithmetic()
	scalar["__index"] = func(m *machine) int { return m.fail("attempt to index a %s value", m.Get(1).Type()) }
	scalar["__call"] = func(m *machine) int { return m.fail("attempt to call a %s value", m.Get(1).Type()) }
	return &environment{
		globals: baseLibrary().table(map[string]lua.LValue{
			"_VERSION":  lua.LString("Lua 5.1"),
			"string":    strings,
			"table":     tableLibrary().table(nil),
			"math":      mathLibrary().table(map[string]lua.LValue{"pi": lua.LNumber(math.Pi), "huge": lua.LNumber(math.Inf(1))}),
			"coroutine": coroutineLibrary().table(map[string]lua.LValue{"yield": yieldFunction}),
			"os":        library{"clock": osClock}.table(nil),
			"bit":       bitLibrary().table(nil),
			"struct":    structLibrary().table(nil),
			"cjson":     jsonLibrary().table(map[string]lua.LValue{"null": jsonNull}),
			"cmsgpack":  msgpackLibrary().table(nil),
			"redis":     redisLibrary().table(redisConstants()),
		}),
		globalsMeta: library{"__index": missingGlobal}.table(nil),
		stringMeta:  arithmetic().table(map[string]lua.LValue{"__index": strings}),
		scalarMeta:  scalar.table(nil),
	}
})

var processStart = time.Now()

// osClock returns the seconds since the server started. Redis returns the CPU time of its process,
// which here would advance several times as fast as the script runs.
func osClock(m *machine) int {
	m.Push(lua.LNumber(float64(time.Since(processStart).Microseconds()) / 1e6))
	return 1
}

func missingGlobal(m *machine) int {
	return m.fail("Script attempted to access nonexistent global variable '%s'", plainString(m.Get(2)))
}

// openLibraries sets up the globals. The virtual machine itself assigns to global variables and
// calls __newindex only for absent keys, so the environment is an empty table that inherits from
// _G.
func (m *machine) openLibraries() {
	env := sharedEnvironment()
	m.globals = &lua.LTable{Metatable: env.globalsMeta}
	for name, v := env.globals.Next(lua.LNil); name != lua.LNil; name, v = env.globals.Next(name) {
		m.globals.RawSetH(name, v)
	}
	m.globals.RawSetString("_G", m.globals)
	m.env = &lua.LTable{Metatable: library{"__newindex": func(m *machine) int {
		return m.fail("Attempt to modify a readonly table")
	}}.table(map[string]lua.LValue{"__index": m.globals})}
	m.SetMetatable(lua.LString(""), env.stringMeta)
	for _, scalar := range []lua.LValue{lua.LNil, lua.LFalse} {
		m.SetMetatable(scalar, env.scalarMeta)
	}
}

// result pushes the only result of a library function.
func (m *machine) result(v lua.LValue) int {
	m.Push(v)
	return 1
}

func (m *machine) results(values ...lua.LValue) int {
	for _, v := range values {
		m.Push(v)
	}
	return len(values)
}

func (m *machine) badArgument(i int, problem string) int {
	name := "?"
	if frame, ok := m.GetStack(0); ok {
		if _, err := m.GetInfo("n", frame, lua.LNil); err == nil && frame.Name != "(anonymous)" {
			name = frame.Name
		}
	}
	return m.fail("bad argument #%d to '%s' (%s)", i, name, problem)
}

func (m *machine) wrongType(i int, want string) {
	got := "no value"
	if i <= m.GetTop() {
		got = m.Get(i).Type().String()
	}
	m.badArgument(i, want+" expected, got "+got)
}

func (m *machine) checkAny(i int) lua.LValue {
	if i > m.GetTop() {
		m.badArgument(i, "value expected")
	}
	return m.Get(i)
}

func (m *machine) checkType(i int, want lua.LValueType) lua.LValue {
	v := m.Get(i)
	if v.Type() != want {
		m.wrongType(i, want.String())
	}
	return v
}

func (m *machine) checkTable(i int) *lua.LTable { return m.checkType(i, lua.LTTable).(*lua.LTable) }

func (m *machine) checkString(i int) string {
	s, ok := asString(m.Get(i))
	if !ok {
		m.wrongType(i, "string")
	}
	return s
}

func (m *machine) checkNumber(i int) float64 {
	n, ok := asNumber(m.Get(i))
	if !ok {
		m.wrongType(i, "number")
	}
	return n
}

// checkInt truncates a number, and clamps it so that sums of such integers cannot overflow.
func (m *machine) checkInt(i int) int {
	return int(max(-1<<53, min(truncate(m.checkNumber(i)), 1<<53)))
}

func (m *machine) optInt(i, absent int) int {
	if m.Get(i) == lua.LNil {
		return absent
	}
	return m.checkInt(i)
}

func (m *machine) optString(i int, absent string) string {
	if m.Get(i) == lua.LNil {
		return absent
	}
	return m.checkString(i)
}
