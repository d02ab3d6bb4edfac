package script

import (
	"encoding/binary"
	"math"

	lua "github.com/yuin/gopher-lua"
)

// The MessagePack type bytes. Of a family with several widths, the first is named.
const (
	packFixMap   = 0x80
	packFixArray = 0x90
	packFixStr   = 0xa0
	packNil      = 0xc0
	packFalse    = 0xc2
	packTrue     = 0xc3
	packFloat32  = 0xca
	packFloat64  = 0xcb
	packUint8    = 0xcc
	packInt8     = 0xd0
	packStr8     = 0xd9
	packStr16    = 0xda
	packArray16  = 0xdc
	packMap16    = 0xde
	packNegative = 0xe0

	// maxPackDepth is the level from which tables are encoded as nil, as in Redis.
	maxPackDepth   = 16
	maxUnpackDepth = 4000
)

func msgpackLibrary() library {
	return library{
		"pack": func(m *machine) int {
			if m.GetTop() == 0 {
				m.badArgument(0, "MessagePack pack needs input.")
			}
			var buf []byte
			for i := 1; i <= m.GetTop(); i++ {
				buf = m.appendMsgpack(buf, m.Get(i), 0)
			}
			return m.result(m.stringOf(buf))
		},
		"unpack":       func(m *machine) int { return m.unpackMsgpack(0, 0) },
		"unpack_one":   func(m *machine) int { return m.unpackMsgpack(1, m.optInt(2, 0)) },
		"unpack_limit": func(m *machine) int { return m.unpackMsgpack(m.checkInt(2), m.optInt(3, 0)) },
	}
}

func (m *machine) appendMsgpack(buf []byte, v lua.LValue, depth int) []byte {
	m.reserve(len(buf))
	m.work(1)
	switch v := v.(type) {
	case lua.LBool:
		if v {
			return append(buf, packTrue)
		}
		return append(buf, packFalse)
	case lua.LNumber:
		return appendPackedNumber(buf, float64(v))
	case lua.LString:
		if len(v) >= 32 && len(v) <= math.MaxUint8 {
			return append(append(buf, packStr8, byte(len(v))), v...)
		}
		return m.extend(appendPackedLength(buf, len(v), packFixStr, 32, packStr16), string(v))
	case *lua.LTable:
		if depth < maxPackDepth {
			return m.appendPackedTable(buf, v, depth+1)
		}
	}
	return append(buf, packNil)
}

func appendPackedLength(buf []byte, n int, fix byte, fixLimit int, wide byte) []byte {
	switch {
	case n < fixLimit:
		return append(buf, fix|byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(buf, wide), uint16(n))
	}
	return binary.BigEndian.AppendUint32(append(buf, wide+1), uint32(n))
}

func appendPackedNumber(buf []byte, n float64) []byte {
	i := truncate(n)
	switch {
	case float64(i) != n && float64(float32(n)) == n:
		return binary.BigEndian.AppendUint32(append(buf, packFloat32), math.Float32bits(float32(n)))
	case float64(i) != n:
		return binary.BigEndian.AppendUint64(append(buf, packFloat64), math.Float64bits(n))
	case i >= -32 && i <= math.MaxInt8:
		return append(buf, byte(i))
	}
	kind, size := byte(packUint8), 1
	if i < 0 {
		kind = packInt8
	}
	for size < 8 && (i >= 1<<(8*size) || i < -1<<(8*size-1)) {
		kind, size = kind+1, 2*size
	}
	return appendInteger(append(buf, kind), uint64(i), size, true)
}

func (m *machine) appendPackedTable(buf []byte, t *lua.LTable, depth int) []byte {
	count, highest := 0, 0
	for key := range m.entries(t) {
		i, ok := arrayIndex(key)
		if !ok {
			i = math.MaxInt
		}
		count, highest = count+1, max(highest, i)
	}
	if highest == count {
		buf = appendPackedLength(buf, count, packFixArray, 16, packArray16)
		for i := range count {
			buf = m.appendMsgpack(buf, element(t, i+1), depth)
		}
		return buf
	}
	buf = appendPackedLength(buf, count, packFixMap, 16, packMap16)
	for key, v := range m.entries(t) {
		buf = m.appendMsgpack(m.appendMsgpack(buf, key, depth), v, depth)
	}
	return buf
}

// unpackMsgpack pushes up to limit values from an offset of the first argument, preceded by the
// next offset or -1 at the end. If both are 0, it pushes all values and no offset.
func (m *machine) unpackMsgpack(limit, offset int) int {
	input := m.checkString(1)
	if offset < 0 || limit < 0 {
		m.fail("Invalid request to unpack with offset of %d and limit of %d.", offset, len(input))
	} else if offset > len(input) {
		m.fail("Start offset %d greater than input length %d.", offset, len(input))
	}
	all := limit == 0 && offset == 0
	m.SetTop(2) // the second slot is for the offset
	d := msgpackDecoder{m: m, rest: input[offset:]}
	count := 0
	for ; d.rest != "" && (all || count < limit); count++ {
		if count == maxResults {
			m.fail("too many return values at once; use unpack_one or unpack_limit instead.")
		}
		m.Push(d.value(0))
	}
	if all {
		return count
	}
	offset = len(input) - len(d.rest)
	if d.rest == "" {
		offset = -1
	}
	m.Replace(2, lua.LNumber(offset))
	return count + 1
}

type msgpackDecoder struct {
	m    *machine
	rest string
}

func (d *msgpackDecoder) take(n int) (s string) {
	if n > len(d.rest) {
		d.m.fail("Missing bytes in input.")
	}
	s, d.rest = d.rest[:n], d.rest[n:]
	return s
}

func (d *msgpackDecoder) unsigned(size int) uint64 { return readInteger(d.take(size), true) }

func (d *msgpackDecoder) value(depth int) lua.LValue {
	d.m.work(1)
	switch kind := d.take(1)[0]; {
	case kind < packFixMap, kind >= packNegative:
		return lua.LNumber(int8(kind))
	case kind < packFixArray:
		return d.table(int(kind-packFixMap), true, depth)
	case kind < packFixStr:
		return d.table(int(kind-packFixArray), false, depth)
	case kind < packNil:
		return d.m.substring(d.take(int(kind - packFixStr)))
	case kind == packNil:
		return lua.LNil
	case kind == packFalse, kind == packTrue:
		return lua.LBool(kind == packTrue)
	case kind == packFloat32:
		return lua.LNumber(math.Float32frombits(uint32(d.unsigned(4))))
	case kind == packFloat64:
		return lua.LNumber(math.Float64frombits(d.unsigned(8)))
	case kind-packUint8 < 4:
		return lua.LNumber(d.unsigned(1 << (kind - packUint8)))
	case kind-packInt8 < 4:
		size := 1 << (kind - packInt8)
		return lua.LNumber(signExtend(d.unsigned(size), size))
	case kind-packStr8 < 3:
		return d.m.substring(d.take(int(d.unsigned(1 << (kind - packStr8)))))
	case kind >= packArray16:
		return d.table(int(d.unsigned(2<<(kind&1))), kind >= packMap16, depth)
	}
	d.m.fail("Bad data format in input.")
	return nil
}

func (d *msgpackDecoder) table(count int, isMap bool, depth int) lua.LValue {
	if depth++; depth > maxUnpackDepth {
		d.m.fail("stack overflow (too many nested tables)")
	} else if count > len(d.rest) {
		d.m.fail("Missing bytes in input.")
	}
	if isMap {
		t := d.m.newTable(0)
		for range count {
			d.m.rawSet(t, d.value(depth), d.value(depth))
		}
		return t
	}
	t := d.m.newTable(count)
	for i := range count {
		t.RawSetInt(i+1, d.value(depth))
	}
	trim(t)
	return t
}
