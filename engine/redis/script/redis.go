package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

func redisLibrary() library {
	return library{
		"call":         func(m *machine) int { return m.command(true) },
		"pcall":        func(m *machine) int { return m.command(false) },
		"sha1hex":      sha1hex,
		"error_reply":  errorReply,
		"status_reply": statusReply,
		"log":          redisLog,
		"setresp":      setResp,
		"set_repl":     setRepl,
		// Effects are always replicated, and there is no debugger.
		"replicate_commands": func(m *machine) int { return m.result(lua.LTrue) },
		"breakpoint":         func(m *machine) int { return m.result(lua.LFalse) },
		"debug":              func(*machine) int { return 0 },
	}
}

const (
	logWarning   = 3
	replicateAll = 3
)

func redisConstants() map[string]lua.LValue {
	constants := map[string]lua.LValue{"REDIS_VERSION": lua.LString("7.4.0")}
	for name, n := range map[string]lua.LNumber{
		"REDIS_VERSION_NUM": 0x070400,
		"LOG_DEBUG":         0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": logWarning,
		"REPL_NONE": 0, "REPL_AOF": 1, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": replicateAll,
	} {
		constants[name] = n
	}
	return constants
}

// tagged returns a table with one field, which is how scripts represent most types of replies.
func (m *machine) tagged(tag string, v lua.LValue) *lua.LTable {
	t := m.newTable(0)
	m.setEntry(t, lua.LString(tag), v)
	return t
}

func (m *machine) errorTable(text string) *lua.LTable { return m.tagged("err", m.newString(text)) }

// raise raises an error reply.
func (m *machine) raise(text string) { m.Error(m.errorTable(text), 0) }

// command implements redis.call, which raises an error reply, and redis.pcall, which returns it.
func (m *machine) command(raises bool) int {
	words, problem := m.commandWords()
	if problem == "" {
		m.expect(0) // the host's time is not counted as work
		reply, ok := m.Host.Call(words, m.v3)
		if !ok {
			m.stop(ErrHost)
		}
		if reply[0] != '-' {
			v, _ := m.readReply(reply)
			return m.result(v)
		}
		problem = string(reply[1 : len(reply)-2])
	}
	if raises {
		m.raise(problem)
	}
	return m.result(m.errorTable(problem))
}

// commandWords copies the arguments into one new buffer.
func (m *machine) commandWords() (words [][]byte, problem string) {
	const numberLength = 26
	size := 0
	for i := 1; i <= m.GetTop(); i++ {
		switch v := m.Get(i).(type) {
		case lua.LString:
			size += len(v)
		case lua.LNumber:
			size += numberLength
		default:
			return nil, "ERR Lua redis lib command arguments must be strings or integers"
		}
	}
	if m.GetTop() == 0 {
		return nil, "ERR Please specify at least one argument for this redis lib call"
	}
	m.reserve(size)
	buf, words := make([]byte, 0, size), make([][]byte, m.GetTop())
	for i := range words {
		start := len(buf)
		switch v := m.Get(i + 1).(type) {
		case lua.LString:
			buf = append(buf, v...)
		case lua.LNumber:
			buf = appendArgument(buf, float64(v))
		}
		words[i] = buf[start:len(buf):len(buf)]
	}
	return words, ""
}

func sha1hex(m *machine) int {
	if m.GetTop() != 1 {
		m.raise("ERR wrong number of arguments")
	}
	s, _ := asString(m.Get(1))
	return m.result(m.newString(SHA(m.extend(nil, s))))
}

const wrongArguments = "ERR wrong number or type of arguments"

func errorReply(m *machine) int {
	s, ok := m.Get(1).(lua.LString)
	if !ok || m.GetTop() != 1 {
		return m.result(m.errorTable(wrongArguments))
	}
	text := strings.TrimPrefix(string(s), "-")
	if !strings.Contains(text, " ") { // it has no error code
		text = "ERR " + text
	}
	return m.result(m.errorTable(strings.Clone(strings.Trim(text, "\r\n"))))
}

func statusReply(m *machine) int {
	if m.Get(1).Type() != lua.LTString || m.GetTop() != 1 {
		return m.result(m.errorTable(wrongArguments))
	}
	return m.result(m.tagged("ok", m.Get(1)))
}

// redisLog checks its arguments and discards the message: the log belongs to the operator, and a
// script may be evaluated more than once.
func redisLog(m *machine) int {
	switch level, ok := asNumber(m.Get(1)); {
	case m.GetTop() < 2:
		m.raise("ERR redis.log() requires two arguments or more.")
	case !ok:
		m.raise("ERR First argument must be a number (log level).")
	case level < 0 || level > logWarning:
		m.raise("ERR Invalid log level.")
	}
	return 0
}

func setResp(m *machine) int {
	version, _ := asNumber(m.Get(1))
	if m.GetTop() != 1 {
		m.raise("ERR redis.setresp() requires one argument.")
	} else if version != 2 && version != 3 {
		m.raise("ERR RESP version must be 2 or 3.")
	}
	m.v3 = version == 3
	return 0
}

// setRepl checks its argument. All writes are replicated regardless.
func setRepl(m *machine) int {
	flags, _ := asNumber(m.Get(1))
	if m.GetTop() != 1 {
		m.raise("ERR redis.set_repl() requires one argument.")
	} else if flags < 0 || flags > replicateAll {
		m.raise("ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	}
	return 0
}
