package script

import (
	"reflect"
	"time"
	"unsafe"

	lua "github.com/yuin/gopher-lua"
)

// memory enforces Invocation.Memory. Every allocation is charged before it is made. When the
// charges pass a threshold, the reachable values are measured, so that garbage does not count.
type memory struct {
	used      int // reachable at the last measurement, plus the charges since
	threshold int // of used, for the next measurement
	reserved  int // see Invocation.Reserve
	pinned    int // bytes that library functions hold while they call Lua code
	compiled  int // bytes of loadstring and of registered functions, which measure does not see
}

// Estimated sizes in gopher-lua, in bytes.
const (
	slotBytes     = 32 // an array element with its boxed value
	entryBytes    = 128
	tableBytes    = 160
	hashBytes     = 600 // the empty maps of a table
	shapedBytes   = 272 // replaces hashBytes in a table with a shape
	fieldBytes    = 64  // replaces entryBytes in such a table
	closureBytes  = 80
	upvalueBytes  = 56
	stringBytes   = 16
	sharedStrings = 64 // strings from this length are counted once, however often they are stored
)

// A script is first measured at firstThreshold, so that garbage alone never needs a reservation.
const (
	firstThreshold = 2 << 20
	unreserved     = 2 * firstThreshold
)

// largeAllocation is the size from which the time to fill an allocation is checked in advance.
const largeAllocation = 256 << 10

// charge accounts for an allocation. Only an instruction boundary can measure, since the values
// that a library function is building are not reachable yet; until then the function may use the
// limit.
func (m *machine) charge(bytes int) {
	if bytes > m.Memory || m.used+bytes > m.threshold+m.Memory {
		m.stop(ErrMemory)
	}
	m.cover(m.used + bytes)
	if bytes > largeAllocation {
		m.expect(time.Duration(bytes) * time.Nanosecond)
	}
	if m.used += bytes; m.used > m.threshold {
		m.fuel = 0
	}
	m.work(bytes / bytesPerUnit)
}

func (m *machine) chargeString(length int) {
	m.noteLength(length)
	m.charge(stringBytes + length)
}

// reserve checks that a buffer of a library function may grow to a length.
func (m *machine) reserve(length int) {
	if length > m.Memory-m.pinned {
		m.stop(ErrMemory)
	}
	m.cover(m.used + length)
}

// cover stops the script unless the host has so many bytes for it.
func (m *machine) cover(bytes int) {
	if bytes <= m.reserved {
		return
	}
	if m.reserved = bytes + bytes/8; m.Reserve != nil && !m.Reserve(m.reserved) {
		m.stop(ErrReserve)
	}
}

// extend appends to a buffer of a library function, within the limits.
func (m *machine) extend(buf []byte, s string) []byte {
	m.reserve(len(buf) + len(s))
	m.work(1 + len(s)/bytesPerUnit)
	return append(buf, s...)
}

// newString charges for a string that was just built.
func (m *machine) newString(s string) lua.LValue {
	m.chargeString(len(s))
	return lua.LString(s)
}

func (m *machine) stringOf(b []byte) lua.LValue {
	m.chargeString(len(b))
	return lua.LString(b)
}

// substring copies a part of a string, which would otherwise keep the whole in memory.
func (m *machine) substring(s string) lua.LValue {
	return m.stringOf(unsafe.Slice(unsafe.StringData(s), len(s)))
}

// newTable returns a table with room for some array elements. Without the hints gopher-lua would
// reserve 32 elements in each part.
func (m *machine) newTable(elements int) *lua.LTable {
	m.charge(tableBytes + elements*slotBytes)
	return m.CreateTable(elements, 1)
}

// collect measures the reachable values if the charges ask for it.
func (m *machine) collect() {
	if m.used <= m.threshold || m.stopped != nil {
		return
	}
	if m.used = m.pinned + m.compiled + m.measure(); m.used > m.Memory {
		m.stop(ErrMemory)
	}
	// The distance grows with the values, so that measuring takes linear time in all.
	m.threshold = min(max(2*m.used, firstThreshold), max(m.Memory, m.used+m.Memory/4))
	if keep := max(m.threshold, unreserved); m.reserved > 2*keep && m.Reserve != nil && m.Reserve(keep) {
		m.reserved = keep
	}
}

func (m *machine) measure() (bytes int) {
	seen := map[unsafe.Pointer]bool{}
	var pending []lua.LValue
	visit := func(v lua.LValue) {
		var identity unsafe.Pointer
		switch v := v.(type) {
		case lua.LString:
			if len(v) < sharedStrings {
				bytes += len(v)
				return
			}
			identity = unsafe.Pointer(unsafe.StringData(string(v)))
		case *lua.LTable:
			identity = unsafe.Pointer(v)
		case *lua.LFunction:
			identity = unsafe.Pointer(v)
		case *lua.LState:
			identity = unsafe.Pointer(v)
		default:
			return
		}
		if !seen[identity] {
			seen[identity] = true
			pending = append(pending, v)
		}
	}
	visit(m.globals.RawGetString("KEYS"))
	visit(m.globals.RawGetString("ARGV"))
	visit(m.main)
	for i := range m.registry.functions {
		visit(m.registry.functions[i].callback)
	}
	for _, thread := range m.protected {
		visit(thread)
	}
	for thread := range m.coroutines {
		visit(thread)
	}
	for len(pending) > 0 && bytes <= m.Memory {
		v := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		bytes += shallowSize(v)
		switch v := v.(type) {
		case *lua.LTable:
			visit(v.Metatable)
			for _, element := range arrayPart(v) {
				visit(element)
			}
			for _, key := range hashKeys(v) {
				visit(key)
				visit(v.RawGetH(key))
			}
		case *lua.LFunction:
			for _, upvalue := range v.Upvalues {
				if upvalue != nil {
					visit(upvalue.Value())
				}
			}
		case *lua.LState:
			if co := m.coroutines[v]; co != nil {
				visit(co.body)
			}
			for _, register := range registers(v) {
				visit(register)
			}
		}
	}
	return bytes
}

// shallowSize estimates the size of a value without the values that it refers to.
func shallowSize(v lua.LValue) int {
	switch v := v.(type) {
	case lua.LString:
		return stringBytes + len(v)
	case *lua.LTable:
		size := tableBytes + len(arrayPart(v))*slotBytes
		keys := len(hashKeys(v))
		if hasShape(v) {
			size += shapedBytes + keys*fieldBytes
		} else if keys > 0 {
			size += hashBytes + keys*entryBytes
		}
		return size
	case *lua.LFunction:
		return closureBytes + len(v.Upvalues)*upvalueBytes
	case *lua.LState:
		return threadBytes + len(registers(v))*slotBytes/2
	}
	return 0
}

// gopher-lua has no API for the memory of a thread or table, so five of its fields are used
// directly. A version with other fields fails when the package is initialized.
var (
	registryField  = privateField(reflect.TypeFor[lua.LState](), "reg", nil)
	registersField = privateField(registryField.Type.Elem(), "array", reflect.TypeFor[[]lua.LValue]())
	arrayField     = privateField(reflect.TypeFor[lua.LTable](), "array", reflect.TypeFor[[]lua.LValue]())
	keysField      = privateField(reflect.TypeFor[lua.LTable](), "keys", reflect.TypeFor[[]lua.LValue]())
	positionsField = privateField(reflect.TypeFor[lua.LTable](), "k2i", reflect.TypeFor[map[lua.LValue]int]())
)

func privateField(of reflect.Type, name string, want reflect.Type) reflect.StructField {
	field, ok := of.FieldByName(name)
	if !ok || want != nil && field.Type != want {
		panic("script: gopher-lua has changed the field " + of.Name() + "." + name)
	}
	return field
}

// registers returns the value stack of a thread, including its unused part.
func registers(thread *lua.LState) []lua.LValue {
	registry := *(*unsafe.Pointer)(unsafe.Add(unsafe.Pointer(thread), registryField.Offset))
	return *(*[]lua.LValue)(unsafe.Add(registry, registersField.Offset))
}

// arrayPart returns the elements of a table from index 1. It may contain nil values.
func arrayPart(t *lua.LTable) []lua.LValue {
	return *(*[]lua.LValue)(unsafe.Add(unsafe.Pointer(t), arrayField.Offset))
}

// hashKeys returns all other keys that a table has ever had.
func hashKeys(t *lua.LTable) []lua.LValue {
	return *(*[]lua.LValue)(unsafe.Add(unsafe.Pointer(t), keysField.Offset))
}

// setHashKeys replaces the keys of a table, and the map from each to its position among them.
func setHashKeys(t *lua.LTable, keys []lua.LValue, positions map[lua.LValue]int) {
	*(*[]lua.LValue)(unsafe.Add(unsafe.Pointer(t), keysField.Offset)) = keys
	*(*map[lua.LValue]int)(unsafe.Add(unsafe.Pointer(t), positionsField.Offset)) = positions
}
