package script

import (
	"math"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

func structLibrary() library {
	return library{"pack": structPack, "unpack": structUnpack, "size": structSize}
}

// structFormat reads a format of the struct library, with the sizes of C on x86-64.
type structFormat struct {
	m         *machine
	rest      string
	bigEndian bool
	alignment int

	// The current field:
	kind byte
	size int
}

const maxIntegerSize = 32

func (m *machine) structFormat() *structFormat {
	return &structFormat{m: m, rest: m.checkString(1), alignment: 1}
}

func (f *structFormat) number(absent int) int {
	if f.rest == "" || !isDigit(f.rest[0]) {
		return absent
	}
	n := 0
	for ; f.rest != "" && isDigit(f.rest[0]); f.rest = f.rest[1:] {
		if n = 10*n + int(f.rest[0]-'0'); n > math.MaxInt32 {
			f.m.fail("integral size overflow")
		}
	}
	return n
}

// next advances to the next field, and reports whether there is one.
func (f *structFormat) next() bool {
	for f.rest != "" {
		f.m.work(1)
		f.kind, f.rest = f.rest[0], f.rest[1:]
		switch f.kind {
		case ' ':
			continue
		case '>', '<':
			f.bigEndian = f.kind == '>'
			continue
		case '!':
			if f.alignment = f.number(8); f.alignment == 0 || f.alignment&(f.alignment-1) != 0 {
				f.m.fail("alignment %d is not a power of 2", f.alignment)
			}
			continue
		case 'b', 'B', 'x':
			f.size = 1
		case 'h', 'H':
			f.size = 2
		case 'f':
			f.size = 4
		case 'l', 'L', 'T', 'd':
			f.size = 8
		case 's':
			f.size = 0
		case 'c':
			f.size = f.number(1)
		case 'i', 'I':
			if f.size = f.number(4); f.size > maxIntegerSize {
				f.m.fail("integral size %d is larger than limit of %d", f.size, maxIntegerSize)
			}
		default:
			f.m.badArgument(1, "invalid format option '"+string(rune(f.kind))+"'")
		}
		return true
	}
	return false
}

// padding returns the bytes that precede the current field at an offset.
func (f *structFormat) padding(offset int) int {
	if f.size == 0 || f.kind == 'c' {
		return 0
	}
	unit := min(f.size, f.alignment)
	return (unit - offset&(unit-1)) & (unit - 1)
}

func appendInteger(buf []byte, n uint64, size int, bigEndian bool) []byte {
	for i := range size {
		if bigEndian {
			i = size - 1 - i
		}
		buf = append(buf, byte(n>>(8*i)))
	}
	return buf
}

func readInteger(s string, bigEndian bool) (n uint64) {
	for i := range len(s) {
		if !bigEndian {
			i = len(s) - 1 - i
		}
		n = n<<8 | uint64(s[i])
	}
	return n
}

func signExtend(n uint64, size int) int64 {
	unused := 64 - 8*min(size, 8)
	return int64(n<<unused) >> unused
}

func structPack(m *machine) int {
	var buf []byte
	for f, arg := m.structFormat(), 1; f.next(); {
		m.reserve(len(buf))
		buf = append(buf, make([]byte, f.padding(len(buf)))...)
		if f.kind == 'x' {
			buf = append(buf, 0)
			continue
		}
		arg++
		switch f.kind {
		case 'f':
			buf = appendInteger(buf, uint64(math.Float32bits(float32(m.checkNumber(arg)))), f.size, f.bigEndian)
		case 'd':
			buf = appendInteger(buf, math.Float64bits(m.checkNumber(arg)), f.size, f.bigEndian)
		case 's':
			buf = append(m.extend(buf, m.checkString(arg)), 0)
		case 'c':
			s := m.checkString(arg)
			if len(s) < f.size {
				m.badArgument(arg, "string too short")
			} else if f.size > 0 {
				s = s[:f.size]
			}
			buf = m.extend(buf, s)
		default:
			buf = appendInteger(buf, truncateUnsigned(m.checkNumber(arg)), f.size, f.bigEndian)
		}
	}
	return m.result(m.stringOf(buf))
}

func structUnpack(m *machine) int {
	f, data, at := m.structFormat(), m.checkString(2), m.optInt(3, 1)-1
	if at < 0 {
		m.badArgument(3, "offset must be 1 or greater")
	}
	top := m.GetTop()
	for f.next() {
		if m.GetTop()-top >= maxResults {
			m.fail("stack overflow (too many results)")
		}
		at += f.padding(at)
		if f.kind == 'c' && f.size == 0 { // the previous value is the length
			length, ok := asNumber(m.Get(-1))
			if !ok || m.GetTop() == top {
				m.fail("format 'c0' needs a previous size")
			}
			f.size = int(min(uint64(truncate(length)), math.MaxInt32))
			m.Pop(1)
		}
		if at+f.size > len(data) {
			m.badArgument(2, "data string too short")
		}
		field := data[at : at+f.size]
		switch f.kind {
		case 'x':
		case 'c':
			m.Push(m.substring(field))
		case 's':
			s, _, terminated := strings.Cut(data[at:], "\x00")
			if !terminated {
				m.fail("unfinished string in data")
			}
			m.Push(m.substring(s))
			f.size = len(s) + 1
		case 'f':
			m.Push(lua.LNumber(math.Float32frombits(uint32(readInteger(field, f.bigEndian)))))
		case 'd':
			m.Push(lua.LNumber(math.Float64frombits(readInteger(field, f.bigEndian))))
		case 'b', 'h', 'i', 'l':
			m.Push(lua.LNumber(signExtend(readInteger(field, f.bigEndian), f.size)))
		default:
			m.Push(lua.LNumber(readInteger(field, f.bigEndian)))
		}
		at += f.size
	}
	m.Push(lua.LNumber(at + 1))
	return m.GetTop() - top
}

func structSize(m *machine) int {
	size := 0
	for f := m.structFormat(); f.next(); size += f.padding(size) + f.size {
		if f.kind == 's' {
			m.badArgument(1, "option 's' has no fixed size")
		} else if f.kind == 'c' && f.size == 0 {
			m.badArgument(1, "option 'c0' has no fixed size")
		}
	}
	return m.result(lua.LNumber(size))
}
