package script

import (
	"strconv"
	"strings"
	"time"

	lua "github.com/yuin/gopher-lua"
)

// baseLibrary returns the global functions that Redis allows, except getfenv and setfenv, with
// which a script could reach the environment table.
func baseLibrary() library {
	next, nextIndex := function(baseNext), function(nextElement)
	return library{
		"assert": assert, "error": baseError, "pcall": pcall, "xpcall": xpcall,
		"select": baseSelect, "unpack": unpack, "tonumber": tonumber, "tostring": tostring,
		"getmetatable": getMetatable, "setmetatable": setMetatable,
		"load": load, "loadstring": loadString, "collectgarbage": collectGarbage,
		"next":     baseNext,
		"pairs":    func(m *machine) int { return m.results(next, m.checkTable(1), lua.LNil) },
		"ipairs":   func(m *machine) int { return m.results(nextIndex, m.checkTable(1), lua.LNumber(0)) },
		"type":     func(m *machine) int { return m.result(typeNames[m.checkAny(1).Type()]) },
		"gcinfo":   func(m *machine) int { return m.result(lua.LNumber(m.used >> 10)) },
		"rawequal": func(m *machine) int { return m.result(lua.LBool(m.checkAny(1) == m.checkAny(2))) },
		"rawget":   func(m *machine) int { return m.result(rawGet(m.checkTable(1), m.checkAny(2))) },
		"rawset": func(m *machine) int {
			m.rawSet(m.checkTable(1), m.checkAny(2), m.checkAny(3))
			return m.result(m.Get(1))
		},
	}
}

var typeNames = func() (names [lua.LTChannel]lua.LValue) {
	for t := range names {
		names[t] = lua.LString(lua.LValueType(t).String())
	}
	return names
}()

func assert(m *machine) int {
	if lua.LVIsFalse(m.checkAny(1)) {
		m.failAt(1, m.optString(2, "assertion failed!"))
	}
	return m.GetTop()
}

func baseError(m *machine) int {
	if text, ok := asString(m.Get(1)); ok && m.optInt(2, 1) > 0 {
		m.failAt(m.optInt(2, 1), text)
	}
	m.Error(m.Get(1), 0)
	return 0
}

func pcall(m *machine) int {
	m.checkAny(1)
	top := m.GetTop()
	m.Push(lua.LTrue)
	thrown := m.protectedCall(1, top)
	if thrown == nil {
		return m.GetTop() - top
	}
	if t, ok := thrown.(*lua.LTable); ok { // Redis returns the errors of redis.call as strings
		if text, ok := t.RawGetString("err").(lua.LString); ok {
			thrown = text
		}
	}
	return m.results(lua.LFalse, thrown)
}

// xpcall calls the handler after the stack is unwound, which only the debug library could notice.
func xpcall(m *machine) int {
	m.checkAny(2)
	m.SetTop(2)
	m.Push(lua.LTrue)
	thrown := m.protectedCall(1, 1)
	if thrown == nil {
		return m.GetTop() - 2
	}
	m.SetTop(2)
	m.Push(thrown)
	if m.protectedCall(2, 3) != nil {
		return m.results(lua.LFalse, lua.LString("error in error handling"))
	}
	return m.results(lua.LFalse, m.Get(4))
}

func baseSelect(m *machine) int {
	count := m.GetTop() - 1
	if s, ok := m.Get(1).(lua.LString); ok && strings.HasPrefix(string(s), "#") {
		return m.result(lua.LNumber(count))
	}
	switch i := m.checkInt(1); {
	case i > 0:
		return max(count-i+1, 0)
	case i < 0 && -i <= count:
		return -i
	}
	return m.badArgument(1, "index out of range")
}

func unpack(m *machine) int {
	t := m.checkTable(1)
	first, last := m.optInt(2, 1), m.optInt(3, t.Len())
	count := max(last-first+1, 0)
	m.checkResults(count, "too many results to unpack")
	for i := first; i <= last; i++ {
		m.Push(element(t, i))
	}
	return count
}

// checkResults accounts for a list of values, which later instructions may copy as a whole.
func (m *machine) checkResults(count int, problem string) {
	if count > maxResults {
		m.fail("%s", problem)
	}
	m.noteLength(count * slotBytes)
	m.charge(count * slotBytes)
}

func tonumber(m *machine) int {
	base := m.optInt(2, 10)
	if base == 10 {
		if n, ok := asNumber(m.checkAny(1)); ok {
			return m.result(lua.LNumber(n))
		}
		return m.result(lua.LNil)
	}
	digits := strings.Trim(m.checkString(1), whitespace)
	if base < 2 || base > 36 {
		m.badArgument(2, "base out of range")
	}
	digits, negative := strings.CutPrefix(strings.TrimPrefix(digits, "+"), "-")
	if base == 16 && len(digits) > 2 && strings.EqualFold(digits[:2], "0x") {
		digits = digits[2:]
	}
	n, err := strconv.ParseUint(digits, base, 64)
	if err != nil && n == 0 { // as in strtoul, an overflow gives the maximum
		return m.result(lua.LNil)
	}
	if negative && err == nil {
		n = -n
	}
	return m.result(lua.LNumber(n))
}

func tostring(m *machine) int {
	v := m.checkAny(1)
	if handler := metamethod(v, "__tostring"); handler != lua.LNil {
		return m.result(m.call(handler, v))
	}
	if v.Type() == lua.LTString {
		return m.result(v)
	}
	return m.result(m.newString(plainString(v)))
}

func baseNext(m *machine) int {
	key, v := m.next(m.checkTable(1), m.Get(2))
	if key == lua.LNil {
		return m.result(lua.LNil)
	}
	return m.results(key, v)
}

func nextElement(m *machine) int {
	i := m.checkInt(2) + 1
	if v := element(m.checkTable(1), i); v != lua.LNil {
		return m.results(lua.LNumber(i), v)
	}
	return 0
}

func getMetatable(m *machine) int {
	v := m.checkAny(1)
	if t, ok := v.(*lua.LTable); ok && t.Metatable != readOnly || v.Type() == lua.LTString {
		return m.result(m.GetMetatable(v))
	}
	return m.result(lua.LNil)
}

func setMetatable(m *machine) int {
	t, meta := m.checkTable(1), m.Get(2)
	if m.GetTop() < 2 || meta != lua.LNil && meta.Type() != lua.LTTable {
		m.badArgument(2, "nil or table expected")
	}
	if metamethod(t, "__metatable") != lua.LNil {
		m.fail("cannot change a protected metatable")
	}
	m.checkWritable(t)
	t.Metatable = meta
	return m.result(t)
}

// collectGarbage only reports the memory in use; Go collects the garbage.
func collectGarbage(m *machine) int {
	switch m.optString(1, "collect") {
	case "count":
		return m.result(lua.LNumber(m.used) / 1024)
	case "step":
		return m.result(lua.LTrue)
	}
	return m.result(lua.LNumber(0))
}

func loadString(m *machine) int {
	source := m.checkString(1)
	return m.loadChunk(source, m.optString(2, source))
}

func load(m *machine) int {
	reader, name := m.checkType(1, lua.LTFunction), m.optString(2, "=(load)")
	var source []byte
	for len(source) <= MaxSource {
		m.pinned += len(source)
		piece := m.call(reader)
		m.pinned -= len(source)
		s, ok := asString(piece)
		if !ok && piece != lua.LNil {
			return m.results(lua.LNil, lua.LString("reader function must return a string"))
		} else if s == "" {
			break
		}
		source = m.extend(source, s)
	}
	return m.loadChunk(string(source), name)
}

// compileTimePerByte is a generous estimate.
const compileTimePerByte = time.Microsecond

func (m *machine) loadChunk(source, name string) int {
	m.expect(time.Duration(min(len(source), MaxSource)) * compileTimePerByte)
	if strings.HasPrefix(name, "=") || strings.HasPrefix(name, "@") {
		name = strings.Clone(name[1:min(len(name), 60)])
	} else if line, _, more := strings.Cut(name[:min(len(name), 43)], "\n"); more || len(name) > 43 {
		name = `[string "` + line + `..."]`
	} else {
		name = `[string "` + line + `"]`
	}
	var p Program
	err := p.compile(source, name, func(bytes int) error {
		m.reserve(bytes) // or it stops the script
		return nil
	})
	if err != nil {
		return m.results(lua.LNil, m.newString(err.Error()))
	}
	m.charge(p.size)
	m.compiled += p.size
	m.noteLength(p.longest)
	return m.result(&lua.LFunction{Proto: p.proto, Env: m.env})
}
