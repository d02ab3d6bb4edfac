package script

import (
	"slices"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"

	"pegasus/netcore/resp"
)

// A library is a program that registers functions. No value outlives a run, so each call of a
// function first runs its library.

// Function describes a function of a library.
type Function struct {
	Name        string
	Description *string
	Flags       Flags

	callback lua.LValue
}

// FunctionNotFound is the reply to the call of an unknown function.
const FunctionNotFound = "ERR Function not found"

const (
	invalidName = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
	// registeredBytes is the memory of a registered function, apart from its texts.
	registeredBytes = 256
)

func isName(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return r > 'z' || r != '_' && !isLetter(byte(r)) && !isDigit(byte(r))
	})
}

// LibraryName returns the name in the first line of a library. The error's text is that of Redis.
func LibraryName(source string) (name string, err error) {
	line, _, found := strings.Cut(source, "\n")
	if !strings.HasPrefix(line, "#!") {
		return "", replyError("Missing library metadata")
	}
	words, ok := resp.Split(nil, []byte(line))
	if !found || !ok {
		return "", replyError("Invalid library metadata")
	}
	named := false
	for _, word := range words[1:] {
		option, value, ok := strings.Cut(string(word), "=")
		if !ok || !strings.EqualFold(option, "name") {
			return "", replyError("Invalid metadata value given: " + string(word))
		} else if named {
			return "", replyError("Invalid metadata value, name argument was given multiple times")
		}
		name, named = value, true
	}
	switch engine := string(words[0][2:]); {
	case !named:
		return "", replyError("Library name was not given")
	case !isName(name):
		return "", replyError(invalidName)
	case !strings.EqualFold(engine, "lua"):
		return "", replyError("Engine '" + engine + "' not found")
	}
	return name, nil
}

// Functions runs a library and returns its functions, or an error reply. If it returns an error, the
// library was stopped as by Run.
func (p *Program) Functions(in Invocation) (functions []Function, problem string, err error) {
	m := acquire(in)
	defer m.release()
	switch thrown := m.protect(m.main, func() { m.runLibrary(p) }); {
	case m.stopped != nil:
		return nil, "", m.stopped
	case thrown != nil:
		return nil, "ERR Error registering functions: " + errorText(thrown), nil
	case len(m.registry.functions) == 0:
		return nil, "ERR No functions registered", nil
	}
	for _, f := range m.registry.functions {
		f.callback = nil
		functions = append(functions, f)
	}
	return functions, "", nil
}

// Call is Run for a function of a library. admit returns an error reply if a function with these
// flags must not run, and otherwise "".
func (p *Program) Call(name string, admit func(Flags) string, in Invocation, out *resp.Writer) error {
	return reply(in, name, out, func(m *machine) lua.LValue {
		m.runLibrary(p)
		i := slices.IndexFunc(m.registry.functions, func(f Function) bool { return strings.EqualFold(f.Name, name) })
		if i < 0 {
			return m.errorTable(FunctionNotFound)
		}
		f := m.registry.functions[i]
		if problem := admit(f.Flags); problem != "" {
			return m.errorTable(problem)
		}
		m.globals.RawSetString("KEYS", lua.LNil)
		m.globals.RawSetString("ARGV", lua.LNil)
		return m.call(f.callback, m.stringArray(in.Keys), m.stringArray(in.Args))
	})
}

// registry holds the functions that a library has registered.
type registry struct {
	functions []Function
	names     map[string]bool
	open      bool // the library is running
}

// libraryGlobals returns the only globals that a library sees while it registers its functions. They
// make every run register the same ones.
var libraryGlobals = sync.OnceValue(func() *lua.LTable {
	strictReadOnly.RawSetString("__index", function(missingGlobal))
	redis := library{"register_function": registerFunction, "log": redisLog}.table(redisConstants())
	globals := library{}.table(map[string]lua.LValue{"redis": redis})
	redis.Metatable, globals.Metatable = strictReadOnly, strictReadOnly
	return globals
})

func (m *machine) runLibrary(p *Program) {
	meta := m.env.Metatable.(*lua.LTable)
	meta.RawSetString("__index", libraryGlobals())
	m.registry = registry{names: map[string]bool{}, open: true}
	defer func() {
		meta.RawSetString("__index", m.globals)
		m.registry.open = false
	}()
	m.noteLength(p.longest)
	m.call(&lua.LFunction{Proto: p.proto, Env: m.env})
}

func registerFunction(m *machine) int {
	if !m.registry.open {
		m.raise("ERR redis.register_function can only be called on FUNCTION LOAD command")
	}
	var f Function
	switch t, isTable := m.Get(1).(*lua.LTable); {
	case m.GetTop() == 2:
		f.Name = m.textArgument(m.Get(1), "first argument")
		if f.callback = m.Get(2); f.callback.Type() != lua.LTFunction {
			m.raise("ERR second argument to redis.register_function must be a function")
		}
	case m.GetTop() != 1:
		m.raise("ERR wrong number of arguments to redis.register_function")
	case !isTable:
		m.raise("ERR calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	default:
		f = m.describedFunction(t)
	}
	m.work(len(f.Name))
	if !isName(f.Name) {
		m.raise("ERR " + invalidName)
	} else if m.registry.names[f.Name] {
		m.raise("ERR Function already exists in the library")
	}
	size := registeredBytes + len(f.Name)
	if f.Description != nil {
		size += len(*f.Description)
	}
	m.charge(size)
	m.compiled += size
	m.registry.names[f.Name] = true
	m.registry.functions = append(m.registry.functions, f)
	return 0
}

func (m *machine) textArgument(v lua.LValue, role string) string {
	text, ok := asString(v)
	if !ok {
		m.raise("ERR " + role + " to redis.register_function must be a string")
	}
	return text
}

// describedFunction reads the named arguments of redis.register_function.
func (m *machine) describedFunction(t *lua.LTable) (f Function) {
	named := false
	for key, v := range m.entries(t) {
		text, ok := asString(key)
		if !ok {
			m.raise("ERR named argument key given to redis.register_function is not a string")
		}
		switch strings.ToLower(text) {
		case "function_name":
			f.Name, named = m.textArgument(v, "function_name argument given"), true
		case "description":
			f.Description = new(m.textArgument(v, "description argument given"))
		case "callback":
			f.callback = v
			if v.Type() != lua.LTFunction {
				m.raise("ERR callback argument given to redis.register_function must be a function")
			}
		case "flags":
			f.Flags = m.flagsArgument(v)
		default:
			m.raise("ERR unknown argument given to redis.register_function")
		}
	}
	if !named {
		m.raise("ERR redis.register_function must get a function name argument")
	} else if f.callback == nil {
		m.raise("ERR redis.register_function must get a callback argument")
	}
	return f
}

func (m *machine) flagsArgument(v lua.LValue) (flags Flags) {
	list, ok := v.(*lua.LTable)
	if !ok {
		m.raise("ERR flags argument to redis.register_function must be a table representing function flags")
	}
	for i := 1; element(list, i) != lua.LNil; i++ {
		name, _ := asString(element(list, i))
		m.work(1 + len(name))
		flag := flagNamed(strings.ToLower(name))
		if flag == 0 {
			m.raise("ERR unknown flag given")
		}
		flags |= flag
	}
	return flags
}
