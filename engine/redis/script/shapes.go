package script

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// shape holds the keys of tables that have the same ones, such as the objects of a JSON array.
// Sharing them halves the memory of a small table. gopher-lua changes the keys of a table only to
// add one, and setEntry calls leaveShape before that.
type shape struct {
	keys      []lua.LValue // followed by shapeMark, beyond the length
	positions map[lua.LValue]int
}

var shapeMark lua.LValue = &lua.LUserData{Metatable: lua.LNil}

func hasShape(t *lua.LTable) bool {
	keys := hashKeys(t)
	return cap(keys) > len(keys) && keys[:len(keys)+1][len(keys)] == shapeMark
}

func positionsOf(keys []lua.LValue) map[lua.LValue]int {
	positions := make(map[lua.LValue]int, len(keys))
	for i, key := range keys {
		positions[key] = i
	}
	return positions
}

// leaveShape gives a table its own copy of the keys.
func (m *machine) leaveShape(t *lua.LTable) {
	keys := hashKeys(t)
	m.charge(hashBytes - shapedBytes + len(keys)*(entryBytes-fieldBytes))
	setHashKeys(t, slices.Clone(keys), positionsOf(keys))
}

const (
	// A decoder makes so many records before the first shape, so that short texts need none. It
	// also keeps the memory of shapes, which is not measured, small beside that of their tables.
	recordsPerShape = 16
	maxShapes       = 32
	maxShapeKeys    = 64
)

// recordBuilder makes tables with string keys. Records may be nested.
type recordBuilder struct {
	keys, values []lua.LValue // of the open records
	shapes       []shape
	unshaped     int // records since the latest new shape
}

// begin opens a record, and returns the argument for end.
func (b *recordBuilder) begin() int { return len(b.keys) }

func (b *recordBuilder) add(m *machine, key, v lua.LValue) {
	if len(b.keys) == cap(b.keys) {
		m.charge(len(b.keys) * slotBytes)
	}
	b.keys, b.values = append(b.keys, key), append(b.values, v)
}

// end returns the table of the innermost open record.
func (b *recordBuilder) end(m *machine, first int) *lua.LTable {
	keys, values := b.keys[first:], b.values[first:]
	b.keys, b.values = b.keys[:first], b.values[:first]
	t := m.newTable(0)
	for _, s := range b.shapes {
		if slices.Equal(s.keys, keys) {
			m.charge(shapedBytes + len(keys)*fieldBytes)
			setHashKeys(t, s.keys, s.positions)
			for i, key := range s.keys {
				t.RawSetH(key, values[i])
			}
			return t
		}
	}
	for i, key := range keys {
		m.setEntry(t, key, values[i])
	}
	keys = hashKeys(t) // without repetitions
	if b.unshaped++; b.unshaped >= recordsPerShape && len(b.shapes) < maxShapes && len(keys) > 0 && len(keys) <= maxShapeKeys {
		marked := append(slices.Clone(keys), shapeMark)
		b.shapes, b.unshaped = append(b.shapes, shape{marked[:len(keys)], positionsOf(keys)}), 0
	}
	return t
}
