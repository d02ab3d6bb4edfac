package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// coroutine holds the state of a thread that coroutine.create made.
type coroutine struct {
	body   lua.LValue // nil once it has started
	active bool       // running, or resuming another coroutine
}

func coroutineLibrary() library {
	return library{
		"create": func(m *machine) int { return m.result(m.newCoroutine()) },
		"resume": func(m *machine) int {
			ok, values := m.resume(m.checkCoroutine(1), 2)
			return m.result(lua.LBool(ok)) + m.results(values...)
		},
		"wrap":   wrapCoroutine,
		"status": coroutineStatus,
		"running": func(m *machine) int {
			if m.coroutines[m.LState] == nil {
				return m.result(lua.LNil)
			}
			return m.result(m.LState)
		},
	}
}

// gopher-lua turns an empty list of values from a coroutine into one nil, so each list gets a first
// value that resume removes. It also does not pad the values of a resume to the number that the
// caller of yield expects, so they pass through a second call, which does.
var (
	startCoroutine = luaFunction("return function(body, ...) return true, body(...) end")
	yieldFunction  = luaFunction("local yield, values = ... return function(...) return values(yield(true, ...)) end",
		function(yield), operators["values"])
)

func yield(m *machine) int {
	if m.Parent == nil {
		m.fail("attempt to yield across metamethod/C-call boundary")
	}
	return -1
}

// luaFunction returns the result of a chunk, which is compiled without rewriting.
func luaFunction(source string, args ...lua.LValue) *lua.LFunction {
	scratch := lua.NewState(lua.Options{SkipOpenLibs: true})
	chunk, err := scratch.Load(strings.NewReader(source), "coroutine")
	if err == nil {
		err = scratch.CallByParam(lua.P{Fn: chunk, NRet: 1}, args...)
	}
	if err != nil {
		panic(err)
	}
	return scratch.Get(-1).(*lua.LFunction)
}

func (m *machine) newCoroutine() *lua.LState {
	body, ok := m.Get(1).(*lua.LFunction)
	if !ok || body.IsG {
		m.badArgument(1, "Lua function expected")
	}
	m.charge(threadBytes)
	if m.coroutines == nil {
		m.coroutines = map[*lua.LState]*coroutine{}
	}
	thread := m.newThread()
	m.coroutines[thread] = &coroutine{body: body}
	return thread
}

func (m *machine) checkCoroutine(i int) *lua.LState {
	thread, ok := m.Get(i).(*lua.LState)
	if !ok {
		m.badArgument(i, "coroutine expected")
	}
	return thread
}

// resume passes the arguments from position first to a coroutine. It returns the coroutine's values
// or its error.
func (m *machine) resume(thread *lua.LState, first int) (ok bool, values []lua.LValue) {
	co := m.coroutines[thread]
	switch {
	case thread.Dead:
		return false, []lua.LValue{lua.LString("cannot resume dead coroutine")}
	case co.active:
		return false, []lua.LValue{lua.LString("cannot resume running coroutine")}
	}
	var args []lua.LValue
	if co.body != nil {
		args = append(args, co.body)
	}
	for i := first; i <= m.GetTop(); i++ {
		args = append(args, m.Get(i))
	}
	caller, depth, pinned := m.LState, m.depth, m.pinned
	m.nest()
	m.LState, co.active, co.body = thread, true, nil
	_, err, values := caller.Resume(thread, startCoroutine, args...)
	m.LState, m.depth, m.pinned, co.active = caller, depth, pinned, false
	if m.stopped != nil {
		m.stop(m.stopped)
	}
	if thread.Dead {
		delete(m.coroutines, thread)
	}
	if err != nil {
		return false, []lua.LValue{err.(*lua.ApiError).Object}
	}
	return true, values[1:]
}

func wrapCoroutine(m *machine) int {
	return m.result(m.NewClosure(resumeWrapped.GFunction, m.newCoroutine()))
}

var resumeWrapped = function(func(m *machine) int {
	ok, values := m.resume(m.Get(lua.UpvalueIndex(1)).(*lua.LState), 1)
	if !ok {
		if text, ok := values[0].(lua.LString); ok {
			m.failAt(1, string(text))
		}
		m.Error(values[0], 0)
	}
	return m.results(values...)
})

func coroutineStatus(m *machine) int {
	status := "suspended"
	switch thread := m.checkCoroutine(1); {
	case thread.Dead:
		status = "dead"
	case thread == m.LState:
		status = "running"
	case m.coroutines[thread].active:
		status = "normal"
	}
	return m.result(lua.LString(status))
}
