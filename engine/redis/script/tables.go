package script

import (
	"sort"

	lua "github.com/yuin/gopher-lua"
)

// sparseKey is an array index that lies beyond the end of a table's array part. gopher-lua would
// fill the gap, so that t[50000000] = true took 800 MB; this type makes it use the hash part.
type sparseKey int

func (sparseKey) String() string       { return "index" }
func (sparseKey) Type() lua.LValueType { return lua.LTNumber }

// removed is the value of a sparse key that was set to nil. It lets next continue from that key.
var removed lua.LValue = &lua.LUserData{Metatable: lua.LNil}

// arrayIndex returns the key as an integer if gopher-lua would store it in the array part.
func arrayIndex(key lua.LValue) (int, bool) {
	n, ok := key.(lua.LNumber)
	if !ok || !(n >= 1 && n < lua.LNumber(lua.MaxArrayIndex)) {
		return 0, false
	}
	return int(n), lua.LNumber(int(n)) == n
}

func rawGet(t *lua.LTable, key lua.LValue) lua.LValue {
	if i, ok := arrayIndex(key); ok {
		return element(t, i)
	}
	return t.RawGetH(key)
}

// element returns t[i] without metamethods.
func element(t *lua.LTable, i int) lua.LValue {
	if i < 1 || i >= lua.MaxArrayIndex {
		return t.RawGetH(lua.LNumber(i))
	}
	if array := arrayPart(t); i <= len(array) {
		return array[i-1]
	}
	if v := t.RawGetH(sparseKey(i)); v != removed {
		return v
	}
	return lua.LNil
}

func (m *machine) checkWritable(t *lua.LTable) {
	if t.Metatable == readOnly || t.Metatable == strictReadOnly || t == m.globals {
		m.fail("Attempt to modify a readonly table")
	}
}

func (m *machine) rawSet(t *lua.LTable, key, v lua.LValue) {
	m.checkWritable(t)
	if i, ok := arrayIndex(key); ok {
		m.setElement(t, i, v)
		return
	}
	if n, ok := key.(lua.LNumber); ok && n != n {
		m.fail("table index is NaN")
	} else if key == lua.LNil {
		m.fail("table index is nil")
	}
	m.setEntry(t, key, v)
}

// setEntry writes to the hash part.
func (m *machine) setEntry(t *lua.LTable, key, v lua.LValue) {
	before := len(hashKeys(t))
	if hasShape(t) && t.RawGetH(key) == lua.LNil {
		m.leaveShape(t)
	}
	if v == lua.LNil || v == removed {
		if t.RawGetH(key) == lua.LNil {
			return
		}
		m.removals++
	}
	t.RawSetH(key, v)
	if before == 0 {
		m.charge(hashBytes)
	}
	m.charge((len(hashKeys(t)) - before) * entryBytes)
}

// setElement sets t[i]. The array part never ends with nil afterwards, which keeps # fast.
func (m *machine) setElement(t *lua.LTable, i int, v lua.LValue) {
	switch n := len(arrayPart(t)); {
	case i < 1 || i >= lua.MaxArrayIndex:
		m.setEntry(t, lua.LNumber(i), v)
	case i <= n:
		t.RawSetInt(i, v)
		trim(t)
	case v == lua.LNil:
		m.setEntry(t, sparseKey(i), removed)
	case i > n+1:
		m.setEntry(t, sparseKey(i), v)
	default:
		m.charge(slotBytes)
		t.RawSetInt(i, v)
		for len(hashKeys(t)) > 0 { // the array part may have reached sparse keys
			if t.RawGetH(sparseKey(i)) != lua.LNil {
				m.setEntry(t, sparseKey(i), lua.LNil)
			}
			i++
			if v = element(t, i); v == lua.LNil {
				break
			}
			m.charge(slotBytes)
			t.RawSetInt(i, v)
		}
	}
}

func trim(t *lua.LTable) {
	for n := len(arrayPart(t)); n > 0 && arrayPart(t)[n-1] == lua.LNil; n-- {
		t.Remove(n)
	}
}

// next returns the entry after a key, or nil: first the array part, then the other keys in the
// order of their first insertion.
func (m *machine) next(t *lua.LTable, key lua.LValue) (nextKey, v lua.LValue) {
	m.work(1 + m.removals) // it may step over every removed key
	if i, ok := arrayIndex(key); ok && i > len(arrayPart(t)) {
		switch n := len(arrayPart(t)); {
		case t.RawGetH(sparseKey(i)) != lua.LNil:
			key = sparseKey(i)
		case n > 0: // the end of the array was removed during the traversal
			key = lua.LNumber(n)
		default:
			key = lua.LNil
		}
	}
	for key, v = t.Next(key); v == removed; {
		key, v = t.Next(key)
	}
	if i, ok := key.(sparseKey); ok {
		key = lua.LNumber(i)
	}
	return key, v
}

// entries iterates over a table in the order of next.
func (m *machine) entries(t *lua.LTable) func(yield func(key, v lua.LValue) bool) {
	return func(yield func(key, v lua.LValue) bool) {
		for key, v := m.next(t, lua.LNil); key != lua.LNil && yield(key, v); {
			key, v = m.next(t, key)
		}
	}
}

// maxMetaChain bounds a chain of __index or __newindex tables.
const maxMetaChain = 100

// index returns object[key].
func (m *machine) index(object, key lua.LValue) lua.LValue {
	for range maxMetaChain {
		t, ok := object.(*lua.LTable)
		if !ok {
			if _, ok := object.(lua.LString); ok {
				return m.GetTable(object, key)
			}
			m.fail("attempt to index a %s value", object.Type())
		}
		if v := rawGet(t, key); v != lua.LNil {
			return v
		}
		switch object = metamethod(t, "__index"); object.Type() {
		case lua.LTNil:
			return lua.LNil
		case lua.LTFunction:
			return m.call(object, t, key)
		}
	}
	m.fail("loop in gettable")
	return nil
}

// setIndex executes object[key] = v.
func (m *machine) setIndex(object, key, v lua.LValue) {
	for range maxMetaChain {
		t, ok := object.(*lua.LTable)
		if !ok {
			m.fail("attempt to index a %s value", object.Type())
		}
		switch object = metamethod(t, "__newindex"); {
		case object == lua.LNil || rawGet(t, key) != lua.LNil:
			m.rawSet(t, key, v)
			return
		case object.Type() == lua.LTFunction:
			m.call(object, t, key, v)
			return
		}
	}
	m.fail("loop in settable")
}

func tableLibrary() library {
	return library{
		"concat": tableConcat, "insert": tableInsert, "remove": tableRemove, "sort": tableSort, "maxn": tableMaxN,
		"foreach": tableForEach, "foreachi": tableForEachIndex,
		"getn": func(m *machine) int { return m.result(lua.LNumber(m.checkTable(1).Len())) },
	}
}

func tableConcat(m *machine) int {
	t, separator := m.checkTable(1), m.optString(2, "")
	var buf []byte
	for i, last := m.optInt(3, 1), m.optInt(4, t.Len()); i <= last; i++ {
		s, ok := asString(element(t, i))
		if !ok {
			m.fail("invalid value (%s) at index %d in table for 'concat'", element(t, i).Type(), i)
		}
		buf = m.extend(buf, s)
		if i < last {
			buf = m.extend(buf, separator)
		}
	}
	return m.result(m.stringOf(buf))
}

func tableInsert(m *machine) int {
	t := m.checkTable(1)
	m.checkWritable(t)
	end := t.Len() + 1
	switch m.GetTop() {
	case 2:
		m.setElement(t, end, m.Get(2))
	case 3:
		at := m.checkInt(2)
		for i := end; i > at; i-- {
			m.work(1)
			m.setElement(t, i, element(t, i-1))
		}
		m.setElement(t, at, m.Get(3))
	default:
		m.fail("wrong number of arguments to 'insert'")
	}
	return 0
}

func tableRemove(m *machine) int {
	t := m.checkTable(1)
	m.checkWritable(t)
	at := m.optInt(2, t.Len())
	if at < 1 || at > t.Len() {
		return 0
	}
	trim(t)
	m.work((t.Len() - at) / 4)
	v := t.Remove(at)
	trim(t)
	return m.result(v)
}

func tableSort(m *machine) int {
	t := m.checkTable(1)
	m.checkWritable(t)
	less := m.LessThan
	if fn := m.Get(2); fn != lua.LNil {
		m.checkType(2, lua.LTFunction)
		less = func(a, b lua.LValue) bool { return lua.LVAsBool(m.call(fn, a, b)) }
	}
	// The comparison may change the table, so a copy is sorted.
	sorted := m.newTable(t.Len())
	for i := range t.Len() {
		sorted.RawSetInt(i+1, element(t, i+1))
	}
	m.Push(sorted) // reachable, and so counted
	values := arrayPart(sorted)
	sort.Slice(values, func(i, j int) bool {
		m.work(m.stepCost)
		return less(values[i], values[j])
	})
	for i, v := range values {
		m.setElement(t, i+1, v)
	}
	return 0
}

func tableMaxN(m *machine) int {
	most := lua.LNumber(0)
	for key := range m.entries(m.checkTable(1)) {
		if n, ok := key.(lua.LNumber); ok {
			most = max(most, n)
		}
	}
	return m.result(most)
}

func tableForEach(m *machine) int {
	t, fn := m.checkTable(1), m.checkType(2, lua.LTFunction)
	for key, v := range m.entries(t) {
		if result := m.call(fn, key, v); result != lua.LNil {
			return m.result(result)
		}
	}
	return 0
}

func tableForEachIndex(m *machine) int {
	t, fn := m.checkTable(1), m.checkType(2, lua.LTFunction)
	for i := range t.Len() {
		m.work(m.stepCost)
		if result := m.call(fn, lua.LNumber(i+1), element(t, i+1)); result != lua.LNil {
			return m.result(result)
		}
	}
	return 0
}
