package script

import (
	"crypto/rand"
	"math"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// operatorPrefix marks the string constants that linkOperators replaces with functions. It is
// random, so that no script contains such a constant.
var operatorPrefix = rand.Text()

// operators are the functions that rewritten code calls.
var operators = map[string]*lua.LFunction{
	"concat":    function(concat),
	"index":     function(func(m *machine) int { return m.result(m.index(m.Get(1), m.Get(2))) }),
	"setindex":  function(func(m *machine) int { m.setIndex(m.Get(1), m.Get(2), m.Get(3)); return 0 }),
	"newtable":  function(func(m *machine) int { return m.result(m.newTable(4)) }),
	"track":     function(func(m *machine) int { m.charge(shallowSize(m.Get(1))); return 1 }),
	"values":    function(func(m *machine) int { return m.GetTop() }),
	"setfields": function(setFields),
	"fornumber": function(forNumber),
	"length":    function(length),
	"%":         function(operation("__mod", modulo)),
	"^":         function(operation("__pow", pow)),
}

// linkOperators puts the operators into the constants of compiled code, where a script can neither
// see nor replace them.
func linkOperators(p *lua.FunctionProto) {
	for i, constant := range p.Constants {
		if s, ok := constant.(lua.LString); ok {
			if name, ok := strings.CutPrefix(string(s), operatorPrefix); ok {
				p.Constants[i] = operators[name]
			}
		}
	}
	for _, inner := range p.FunctionPrototypes {
		linkOperators(inner)
	}
}

// The letters in the layout of setFields.
const (
	keyedField = 'k'
	listItem   = 'i'
)

// setFields continues a table constructor. Its arguments are the table, the index of the next list
// item, a letter for each field, and the keys and values. Any further ones are list items. As in
// Lua, an item takes precedence over a field with its index.
func setFields(m *machine) int {
	t, next, layout := m.checkTable(1), m.checkInt(2), m.checkString(3)
	for arg, field := 4, 0; arg <= m.GetTop(); arg, field = arg+1, field+1 {
		v := m.Get(arg)
		if field < len(layout) && layout[field] == keyedField {
			arg++
			if i, ok := arrayIndex(v); !ok || i >= next {
				m.rawSet(t, v, m.Get(arg))
			}
			continue
		}
		m.setElement(t, next, v)
		if len(arrayPart(t)) < next { // a nil item keeps the later ones in the array part
			m.charge(slotBytes)
			t.RawSetInt(next, v)
		}
		next++
	}
	return m.result(t)
}

func forNumber(m *machine) int {
	n, ok := asNumber(m.Get(1))
	if !ok {
		m.fail("'for' %s must be a number", m.Get(2))
	}
	return m.result(lua.LNumber(n))
}

func concat(m *machine) int {
	var room [maxOperands + 1]string
	parts, size := room[:0], 0
	for i := 1; i <= m.GetTop(); i++ {
		s, ok := asString(m.Get(i))
		if !ok {
			return m.result(m.concatObjects())
		}
		parts, size = append(parts, s), size+len(s)
	}
	m.chargeString(size)
	return m.result(lua.LString(strings.Join(parts, "")))
}

// concatObjects concatenates the arguments from the right, with metamethods.
func (m *machine) concatObjects() lua.LValue {
	right := m.Get(m.GetTop())
	for i := m.GetTop() - 1; i >= 1; i-- {
		left := m.Get(i)
		a, leftOK := asString(left)
		b, rightOK := asString(right)
		if leftOK && rightOK {
			m.chargeString(len(a) + len(b))
			right = lua.LString(a + b)
			continue
		}
		handler := binaryMetamethod(left, right, "__concat")
		if handler == lua.LNil {
			if leftOK {
				left = right
			}
			m.fail("attempt to concatenate a %s value", left.Type())
		}
		right = m.call(handler, left, right)
	}
	return right
}

// metamethod returns a field of a table's metatable, or nil.
func metamethod(v lua.LValue, event string) lua.LValue {
	if t, ok := v.(*lua.LTable); ok {
		if meta, ok := t.Metatable.(*lua.LTable); ok {
			return meta.RawGetString(event)
		}
	}
	return lua.LNil
}

func length(m *machine) int {
	switch v := m.Get(1).(type) {
	case lua.LString:
		return m.result(lua.LNumber(len(v)))
	case *lua.LTable:
		return m.result(lua.LNumber(v.Len()))
	}
	return m.fail("attempt to get length of a %s value", m.Get(1).Type())
}

// modulo is the definition in Lua 5.1, with its rounding errors. The conversion prevents a fused
// multiplication.
func modulo(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }

// arithmetic returns the metamethods for arithmetic on values that are not numbers. They take
// precedence over gopher-lua's conversion of strings, which reads "010" as 8.
func arithmetic() library {
	return library{
		"__add": operation("__add", func(a, b float64) float64 { return a + b }),
		"__sub": operation("__sub", func(a, b float64) float64 { return a - b }),
		"__mul": operation("__mul", func(a, b float64) float64 { return a * b }),
		"__div": operation("__div", func(a, b float64) float64 { return a / b }),
		"__unm": operation("__unm", func(a, _ float64) float64 { return -a }),
	}
}

// operation returns an arithmetic operator for numbers, strings and tables with a metamethod.
func operation(event string, op func(a, b float64) float64) func(*machine) int {
	return func(m *machine) int {
		left, right := m.Get(1), m.Get(m.GetTop())
		a, leftOK := asNumber(left)
		b, rightOK := asNumber(right)
		if leftOK && rightOK {
			return m.result(lua.LNumber(op(a, b)))
		}
		if handler := binaryMetamethod(left, right, event); handler != lua.LNil {
			return m.result(m.call(handler, left, right))
		}
		if leftOK {
			left = right
		}
		return m.fail("attempt to perform arithmetic on a %s value", left.Type())
	}
}

func binaryMetamethod(left, right lua.LValue, event string) lua.LValue {
	if handler := metamethod(left, event); handler != lua.LNil {
		return handler
	}
	return metamethod(right, event)
}
