package script

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	lua "github.com/yuin/gopher-lua"
)

// machine is a reusable interpreter. It is also the context.Context of its threads: gopher-lua
// calls Done before each instruction, and library functions find the machine through it.
type machine struct {
	*lua.LState // the running thread
	main        *lua.LState
	// protected holds a thread for each level of pcall. An error in gopher-lua detaches all
	// closures of its thread from their variables, including those outside the pcall.
	protected []*lua.LState
	globals   *lua.LTable // _G
	env       *lua.LTable // the environment of functions
	run
}

// run is the state of one execution.
type run struct {
	Invocation
	memory
	deadline time.Time
	fuel     int // work until the next poll
	polls    int
	stepCost int   // fuel per instruction
	stopped  error // why the script is being stopped
	broken   bool  // the machine must not be reused

	body       func() // for the trampoline
	thrownAt   string // position of the last error
	depth      int    // nested pcalls and coroutines
	coroutines map[*lua.LState]*coroutine
	removals   int // keys removed from tables

	registry registry

	v3     bool // set by redis.setresp
	random rand48
	json   jsonSettings
}

const (
	// pollInterval is the work between two readings of the clock. A unit is roughly an instruction.
	pollInterval = 2000
	// pollsPerCancel spaces the calls of Invocation.Cancelled, which may take a lock.
	pollsPerCancel = 32
	// bytesPerUnit is the number of bytes that are copied or compared in a unit of work.
	bytesPerUnit = 32

	maxCallDepth  = 1000
	maxNesting    = 100 // of pcalls and coroutines
	maxResults    = 8000
	registerCount = 256 // initially
	maxRegisters  = 64 << 10
	threadBytes   = maxCallDepth*80 + 8<<10
)

var machines sync.Pool

func acquire(in Invocation) *machine {
	m, _ := machines.Get().(*machine)
	if m == nil {
		m = new(machine)
		m.main = m.newThread()
		m.LState = m.main
		m.openLibraries()
	}
	m.run = run{Invocation: in, deadline: time.Now().Add(in.Time), fuel: pollInterval, stepCost: 1, json: defaultJSON}
	m.threshold, m.reserved = min(in.Memory, firstThreshold), unreserved
	return m
}

// release returns the machine to the pool, without any value of the script.
func (m *machine) release() {
	const keptThreads, keptRegisters = 4, 16 << 10
	if m.broken || m.coroutines != nil || len(m.protected) > keptThreads {
		return
	}
	for i := -1; i < len(m.protected); i++ {
		thread := m.main
		if i >= 0 {
			thread = m.protected[i]
		}
		thread.SetTop(0)
		if len(registers(thread)) > keptRegisters {
			return
		}
		clear(registers(thread))
	}
	m.globals.RawSetString("KEYS", lua.LFalse)
	m.globals.RawSetString("ARGV", lua.LFalse)
	m.LState, m.run = m.main, run{}
	machines.Put(m)
}

func (m *machine) newThread() *lua.LState {
	thread := lua.NewState(lua.Options{
		SkipOpenLibs: true, CallStackSize: maxCallDepth,
		RegistrySize: registerCount, RegistryGrowStep: 2048, RegistryMaxSize: maxRegisters,
	})
	if m.main != nil {
		thread.G = m.main.G
	}
	thread.SetContext(m)
	return thread
}

// Done never returns a channel; it stops the script by raising an error.
func (m *machine) Done() <-chan struct{} {
	if m.fuel -= m.stepCost; m.fuel <= 0 {
		m.collect()
		m.poll()
	}
	return nil
}

// Deadline, Err and Value complete context.Context.
func (m *machine) Deadline() (time.Time, bool) { return m.deadline, true }
func (m *machine) Err() error                  { return m.stopped }
func (m *machine) Value(any) any               { return nil }

// work accounts for the time that a library function needs.
func (m *machine) work(units int) {
	if m.fuel -= units; m.fuel <= 0 {
		m.poll()
	}
}

func (m *machine) poll() {
	m.expect(0)
	if m.polls++; m.polls%pollsPerCancel == 0 && m.Cancelled != nil && m.Cancelled() {
		m.stop(ErrHost)
	}
	if m.used <= m.threshold { // otherwise the next instruction has to collect
		m.fuel = pollInterval
	}
}

// expect stops the script unless it has time for a step that cannot be interrupted.
func (m *machine) expect(step time.Duration) {
	if m.stopped != nil || time.Until(m.deadline) <= step {
		m.stop(ErrTime)
	}
}

// noteLength shortens the interval between polls, because a single instruction may compare or hash
// a string of that length.
func (m *machine) noteLength(bytes int) { m.stepCost = max(m.stepCost, bytes/(4*bytesPerUnit)) }

// stop ends the script. If a pcall catches the error, the next instruction raises it again.
func (m *machine) stop(why error) {
	if m.stopped == nil {
		m.stopped = why
	}
	m.fuel = 0
	m.Error(lua.LFalse, 0)
}

// fail raises an error with the position of the caller. Its result is for return statements.
func (m *machine) fail(format string, args ...any) int {
	return m.failAt(1, fmt.Sprintf(format, args...))
}

func (m *machine) failAt(level int, text string) int {
	if where := position(m.LState, level); where != "" {
		text = where + ": " + text
	}
	m.Error(m.newString(text), 0)
	return 0
}

// position returns "source:line" of a level of the call stack, or "" for a library function.
func position(thread *lua.LState, level int) string {
	frame, ok := thread.GetStack(level)
	if !ok {
		return ""
	}
	if _, err := thread.GetInfo("Sl", frame, lua.LNil); err != nil || frame.CurrentLine <= 0 {
		return ""
	}
	return frame.Source + ":" + strconv.Itoa(frame.CurrentLine)
}

// protect runs body on a thread and returns the error that it raised, or nil. The values that body
// pushes stay on the thread's stack.
func (m *machine) protect(thread *lua.LState, body func()) (thrown lua.LValue) {
	caller, depth, pinned := m.LState, m.depth, m.pinned
	m.LState, m.body = thread, body
	thread.SetTop(0)
	thread.Push(trampoline)
	err := thread.PCall(0, lua.MultRet, nil)
	m.LState, m.depth, m.pinned = caller, depth, pinned
	if err == nil {
		return nil
	}
	failure := err.(*lua.ApiError)
	if failure.Type == lua.ApiErrorPanic { // a Go panic, which may have left a command half done
		m.broken, m.stopped = true, fmt.Errorf("internal error in a script: %v", failure.Object)
	}
	if failure.Object == nil {
		return lua.LNil
	}
	return failure.Object
}

var trampoline = function(func(m *machine) int {
	m.Panic = throw // PCall installs its own and restores the previous one
	m.body()
	return m.GetTop()
})

// throw records the position of an error and unwinds the stack.
func throw(thread *lua.LState) {
	m := thread.Context().(*machine)
	if m.thrownAt = position(thread, 0); m.thrownAt == "" {
		m.thrownAt = position(thread, 1)
	}
	// Without a stack trace PCall would build one, with a line for every tail call ever made.
	panic(&lua.ApiError{Type: lua.ApiErrorRun, Object: thread.Get(-1), StackTrace: "-"})
}

// nest counts a level of pcalls and coroutines, each of which has a call stack of its own.
func (m *machine) nest() {
	if m.depth >= maxNesting {
		m.fail("C stack overflow")
	}
	m.depth++
}

// protectedCall calls the values of the stack from first to last as a function and its arguments.
// It pushes the results and returns nil, or returns the error.
func (m *machine) protectedCall(first, last int) (thrown lua.LValue) {
	m.nest()
	for len(m.protected) < m.depth {
		m.protected = append(m.protected, m.newThread())
	}
	caller, thread := m.LState, m.protected[m.depth-1]
	thrown = m.protect(thread, func() {
		for i := first; i <= last; i++ {
			thread.Push(caller.Get(i))
		}
		thread.Call(last-first, lua.MultRet)
	})
	m.depth--
	if m.stopped != nil {
		m.stop(m.stopped)
	}
	thread.XMoveTo(caller, thread.GetTop())
	return thrown
}

// call calls a function and returns its first result.
func (m *machine) call(fn lua.LValue, args ...lua.LValue) lua.LValue {
	m.Push(fn)
	for _, arg := range args {
		m.Push(arg)
	}
	m.Call(len(args), 1)
	result := m.Get(-1)
	m.Pop(1)
	return result
}
