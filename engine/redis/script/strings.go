package script

import (
	"fmt"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

func stringLibrary() library {
	return library{
		"byte": stringByte, "char": stringChar, "rep": stringRep, "format": stringFormat,
		"gmatch": gmatch, "gfind": gmatch, "gsub": gsub,
		"find":  func(m *machine) int { return find(m, true) },
		"match": func(m *machine) int { return find(m, false) },
		"len":   func(m *machine) int { return m.result(lua.LNumber(len(m.checkString(1)))) },
		"sub": func(m *machine) int {
			return m.result(m.substring(slice(m.checkString(1), m.checkInt(2), m.optInt(3, -1))))
		},
		"lower":   transform(func(b []byte) { shiftCase(b, 'A', 'a') }),
		"upper":   transform(func(b []byte) { shiftCase(b, 'a', 'A') }),
		"reverse": transform(slices.Reverse[[]byte]),
	}
}

// absolute converts a position that may count from the end of a string.
func absolute(position, length int) int {
	if position < 0 {
		return max(position+length+1, 0)
	}
	return position
}

// slice returns the bytes between two positions, inclusive.
func slice(s string, first, last int) string {
	first, last = max(absolute(first, len(s)), 1), min(absolute(last, len(s)), len(s))
	if first > last {
		return ""
	}
	return s[first-1 : last]
}

func transform(change func([]byte)) func(*machine) int {
	return func(m *machine) int {
		b := m.extend(nil, m.checkString(1))
		change(b)
		return m.result(m.stringOf(b))
	}
}

// shiftCase maps the ASCII letters of one case, given by its first letter, to the other.
func shiftCase(b []byte, from, to byte) {
	for i, c := range b {
		if c-from < 26 {
			b[i] = c - from + to
		}
	}
}

func stringByte(m *machine) int {
	first := m.optInt(2, 1)
	s := slice(m.checkString(1), first, m.optInt(3, first))
	m.checkResults(len(s), "string slice too long")
	for i := range len(s) {
		m.Push(lua.LNumber(s[i]))
	}
	return len(s)
}

func stringChar(m *machine) int {
	b := make([]byte, m.GetTop())
	for i := range b {
		c := m.checkInt(i + 1)
		if c < 0 || c > 255 {
			m.badArgument(i+1, "invalid value")
		}
		b[i] = byte(c)
	}
	return m.result(m.stringOf(b))
}

func stringRep(m *machine) int {
	s, count := m.checkString(1), min(max(m.checkInt(2), 0), m.Memory+1)
	m.chargeString(len(s) * count)
	return m.result(lua.LString(strings.Repeat(s, count)))
}

// directive is a conversion of string.format.
type directive struct {
	flags            string
	width, precision int // precision is -1 if absent
	verb             byte
}

func stringFormat(m *machine) int {
	var buf []byte
	rest := m.checkString(1)
	for arg := 2; ; {
		text, after, found := strings.Cut(rest, "%")
		buf = m.extend(buf, text)
		if !found {
			return m.result(m.stringOf(buf))
		}
		if strings.HasPrefix(after, "%") {
			buf, rest = append(buf, '%'), after[1:]
			continue
		}
		if arg > m.GetTop() {
			m.badArgument(arg, "no value")
		}
		var d directive
		d, rest = m.parseDirective(after)
		buf = m.extend(buf, m.formatArgument(d, arg))
		arg++
	}
}

func (m *machine) parseDirective(s string) (d directive, rest string) {
	rest = strings.TrimLeft(s, "-+ #0")
	if d.flags = s[:len(s)-len(rest)]; len(d.flags) > 5 {
		m.fail("invalid format (repeated flags)")
	}
	digits := func() (n int) {
		for i := 0; rest != "" && isDigit(rest[0]); i++ {
			if i == 2 {
				m.fail("invalid format (width or precision too long)")
			}
			n, rest = 10*n+int(rest[0]-'0'), rest[1:]
		}
		return n
	}
	d.width, d.precision = digits(), -1
	if strings.HasPrefix(rest, ".") {
		rest = rest[1:]
		d.precision = digits()
	}
	if rest == "" {
		m.fail("invalid option '%%' to 'format'")
	}
	d.verb = rest[0]
	return d, rest[1:]
}

func (m *machine) formatArgument(d directive, arg int) string {
	switch d.verb {
	case 'c':
		return d.pad(string([]byte{byte(m.checkInt(arg))}))
	case 'd', 'i':
		n := truncate(m.checkNumber(arg))
		if n == 0 && d.precision == 0 { // no digit, but fmt would omit the sign too
			return d.pad(strings.TrimSuffix(directive{flags: d.flags, precision: 1}.printf('d', n), "0"))
		}
		return d.printf('d', n)
	case 'u', 'o', 'x', 'X':
		d.flags = withoutSigns.Replace(d.flags)
		if d.verb == 'u' {
			d.verb = 'd'
		}
		return d.printf(d.verb, truncateUnsigned(m.checkNumber(arg)))
	case 'e', 'E', 'f', 'g', 'G':
		n := m.checkNumber(arg)
		if text, ok := nonFinite(n); ok {
			return d.pad(text)
		}
		if d.precision < 0 {
			d.precision = 6
		}
		return d.printf(d.verb, n)
	case 'q':
		s := m.checkString(arg)
		m.reserve(2 * len(s))
		return `"` + quoter.Replace(s) + `"`
	case 's':
		s := m.checkString(arg)
		if d.precision >= 0 {
			s = s[:min(len(s), d.precision)]
		}
		return d.pad(s)
	}
	m.fail("invalid option '%%%c' to 'format'", d.verb)
	return ""
}

// withoutSigns removes the flags that C ignores for unsigned numbers.
var withoutSigns = strings.NewReplacer("+", "", " ", "")

var quoter = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`)

func (d directive) printf(verb byte, number any) string {
	if d.precision < 0 {
		return fmt.Sprintf("%"+d.flags+"*"+string(rune(verb)), d.width, number)
	}
	return fmt.Sprintf("%"+d.flags+"*.*"+string(rune(verb)), d.width, d.precision, number)
}

// pad counts bytes, where fmt would count characters.
func (d directive) pad(s string) string {
	padding := strings.Repeat(" ", max(d.width-len(s), 0))
	if strings.Contains(d.flags, "-") {
		return s + padding
	}
	return padding + s
}
