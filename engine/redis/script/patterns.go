package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// matcher matches a Lua pattern by backtracking. Every step counts against the time limit.
type matcher struct {
	m                *machine
	subject, pattern string
	captures         [maxCaptures]capture
	count            int // of captures
	depth            int
}

type capture struct{ start, end int }

const (
	maxCaptures     = 32
	maxPatternDepth = 5000
	noMatch         = -1
	// These values of capture.end mark an unfinished capture and the position capture "()".
	captureOpen     = -1
	capturePosition = -2
)

func isDigit(c byte) bool  { return c-'0' < 10 }
func isLetter(c byte) bool { return c|0x20-'a' < 26 }

// inClass reports whether c matches the escape %class.
func inClass(c, class byte) bool {
	var in bool
	switch lower := class | 0x20; {
	case !isLetter(class):
		return c == class
	case lower == 'a':
		in = isLetter(c)
	case lower == 'c':
		in = c < ' ' || c == 0x7f
	case lower == 'd':
		in = isDigit(c)
	case lower == 'l':
		in = c-'a' < 26
	case lower == 'p':
		in = c > ' ' && c < 0x7f && !isLetter(c) && !isDigit(c)
	case lower == 's':
		in = c == ' ' || c-'\t' < 5
	case lower == 'u':
		in = c-'A' < 26
	case lower == 'w':
		in = isLetter(c) || isDigit(c)
	case lower == 'x':
		in = isDigit(c) || c|0x20-'a' < 6
	case lower == 'z':
		in = c == 0
	default:
		return c == class
	}
	return in == (class >= 'a')
}

// inItem reports whether c matches an item: a character, ".", an escape or a set in brackets.
func inItem(c byte, item string) bool {
	switch item[0] {
	case '.':
		return true
	case '%':
		return inClass(c, item[1])
	case '[':
	default:
		return c == item[0]
	}
	set, negated := strings.CutPrefix(item[1:len(item)-1], "^")
	for i := 0; i < len(set); i++ {
		in := c == set[i]
		if set[i] == '%' && i+1 < len(set) {
			in, i = inClass(c, set[i+1]), i+1
		} else if i+2 < len(set) && set[i+1] == '-' {
			in, i = set[i] <= c && c <= set[i+2], i+2
		}
		if in {
			return !negated
		}
	}
	return negated
}

// item returns the item at the start of a pattern.
func (x *matcher) item(p string) string {
	switch p[0] {
	case '%':
		if len(p) < 2 {
			x.m.fail("malformed pattern (ends with '%%')")
		}
		return p[:2]
	case '[':
		first := 1
		if strings.HasPrefix(p, "[^") {
			first = 2
		}
		for i := first; i < len(p); i++ {
			if p[i] == '%' {
				i++
			} else if p[i] == ']' && i > first {
				return p[:i+1]
			}
		}
		x.m.fail("malformed pattern (missing ']')")
	}
	return p[:1]
}

func (x *matcher) itemAt(at int, item string) bool {
	x.m.work(len(item))
	return at < len(x.subject) && inItem(x.subject[at], item)
}

// matchAt matches the whole pattern at an offset, and returns the end of the match or noMatch.
func (x *matcher) matchAt(at int) int {
	x.count = 0
	return x.match(at, x.pattern)
}

func (x *matcher) match(at int, p string) int {
	if x.depth++; x.depth > maxPatternDepth {
		x.m.fail("pattern too complex")
	}
	for x.m.work(1); p != "" && at != noMatch; {
		at, p = x.step(at, p)
	}
	x.depth--
	return at
}

// step matches the first element of a pattern, and returns the new offset and the remaining
// pattern. An element that may backtrack matches the remainder itself.
func (x *matcher) step(at int, p string) (int, string) {
	switch {
	case strings.HasPrefix(p, "()"):
		return x.open(at, p[2:], capturePosition), ""
	case p[0] == '(':
		return x.open(at, p[1:], captureOpen), ""
	case p[0] == ')':
		return x.close(at, p[1:]), ""
	case p == "$":
		if at < len(x.subject) {
			at = noMatch
		}
		return at, ""
	case strings.HasPrefix(p, "%b"):
		if len(p) < 4 {
			x.m.fail("unbalanced pattern")
		}
		return x.balanced(at, p[2], p[3]), p[4:]
	case strings.HasPrefix(p, "%f"):
		return x.frontier(at, p[2:])
	case len(p) > 1 && p[0] == '%' && isDigit(p[1]):
		return x.backReference(at, int(p[1])-'1'), p[2:]
	}
	item := x.item(p)
	if p = p[len(item):]; p != "" && strings.IndexByte("?*+-", p[0]) >= 0 {
		return x.repeat(at, item, p[0], p[1:]), ""
	}
	if !x.itemAt(at, item) {
		return noMatch, ""
	}
	return at + 1, p
}

func (x *matcher) repeat(at int, item string, quantifier byte, rest string) int {
	if quantifier == '-' {
		for ; ; at++ {
			if end := x.match(at, rest); end != noMatch || !x.itemAt(at, item) {
				return end
			}
		}
	}
	longest := at
	for (quantifier != '?' || longest == at) && x.itemAt(longest, item) {
		longest++
	}
	if quantifier == '+' {
		at++
	}
	for ; longest >= at; longest-- {
		if end := x.match(longest, rest); end != noMatch {
			return end
		}
	}
	return noMatch
}

func (x *matcher) open(at int, rest string, kind int) int {
	if x.count == maxCaptures {
		x.m.fail("too many captures")
	}
	x.captures[x.count] = capture{at, kind}
	x.count++
	end := x.match(at, rest)
	if end == noMatch {
		x.count--
	}
	return end
}

func (x *matcher) close(at int, rest string) int {
	for i := x.count - 1; i >= 0; i-- {
		if c := &x.captures[i]; c.end == captureOpen {
			c.end = at
			end := x.match(at, rest)
			if end == noMatch {
				c.end = captureOpen
			}
			return end
		}
	}
	return x.m.fail("invalid pattern capture")
}

func (x *matcher) balanced(at int, opening, closing byte) int {
	if at == len(x.subject) || x.subject[at] != opening {
		return noMatch
	}
	for level, i := 1, at+1; i < len(x.subject); i++ {
		x.m.work(1)
		switch x.subject[i] {
		case closing:
			if level--; level == 0 {
				return i + 1
			}
		case opening:
			level++
		}
	}
	return noMatch
}

func (x *matcher) frontier(at int, p string) (int, string) {
	if !strings.HasPrefix(p, "[") {
		x.m.fail("missing '[' after '%%f' in pattern")
	}
	set := x.item(p)
	x.m.work(len(set))
	var before, after byte
	if at > 0 {
		before = x.subject[at-1]
	}
	if at < len(x.subject) {
		after = x.subject[at]
	}
	if inItem(before, set) || !inItem(after, set) {
		at = noMatch
	}
	return at, p[len(set):]
}

func (x *matcher) backReference(at, i int) int {
	if i < 0 || i >= x.count || x.captures[i].end == captureOpen {
		x.m.fail("invalid capture index")
	}
	c := x.captures[i]
	x.m.work(1 + max(c.end-c.start, 0)/bytesPerUnit)
	if c.end == capturePosition || !strings.HasPrefix(x.subject[at:], x.subject[c.start:c.end]) {
		return noMatch
	}
	return at + c.end - c.start
}

// value returns a capture. Without captures, the first is the whole match.
func (x *matcher) value(i, start, end int) lua.LValue {
	if i >= max(x.count, 1) {
		x.m.fail("invalid capture index")
	}
	if x.count > 0 {
		start, end = x.captures[i].start, x.captures[i].end
	}
	switch end {
	case captureOpen:
		x.m.fail("unfinished capture")
	case capturePosition:
		return lua.LNumber(start + 1)
	}
	return x.m.substring(x.subject[start:end])
}

// push pushes the first n captures.
func (x *matcher) push(n, start, end int) int {
	for i := range n {
		x.m.Push(x.value(i, start, end))
	}
	return n
}

// find implements string.find and, without positions, string.match.
func find(m *machine, positions bool) int {
	subject, pattern := m.checkString(1), m.checkString(2)
	start := min(max(absolute(m.optInt(3, 1), len(subject))-1, 0), len(subject))
	if positions && (lua.LVAsBool(m.Get(4)) || !strings.ContainsAny(pattern, "^$*+?.([%-")) {
		i := strings.Index(subject[start:], pattern)
		if i < 0 {
			return m.result(lua.LNil)
		}
		return m.results(lua.LNumber(start+i+1), lua.LNumber(start+i+len(pattern)))
	}
	pattern, anchored := strings.CutPrefix(pattern, "^")
	x := matcher{m: m, subject: subject, pattern: pattern}
	for ; start <= len(subject); start++ {
		switch end := x.matchAt(start); {
		case end != noMatch && positions:
			return m.results(lua.LNumber(start+1), lua.LNumber(end)) + x.push(x.count, start, end)
		case end != noMatch:
			return x.push(max(x.count, 1), start, end)
		case anchored:
			return m.result(lua.LNil)
		}
	}
	return m.result(lua.LNil)
}

// gmatch keeps the subject, the pattern and the offset in upvalues, where measure finds them.
func gmatch(m *machine) int {
	m.charge(closureBytes + 3*upvalueBytes)
	return m.result(m.NewClosure(nextMatch.GFunction, lua.LString(m.checkString(1)), lua.LString(m.checkString(2)), lua.LNumber(0)))
}

var nextMatch = function(func(m *machine) int {
	x := matcher{m: m, subject: m.Get(lua.UpvalueIndex(1)).String(), pattern: m.Get(lua.UpvalueIndex(2)).String()}
	for start := int(m.Get(lua.UpvalueIndex(3)).(lua.LNumber)); start <= len(x.subject); start++ {
		if end := x.matchAt(start); end != noMatch {
			m.Replace(lua.UpvalueIndex(3), lua.LNumber(max(end, start+1)))
			return x.push(max(x.count, 1), start, end)
		}
	}
	return 0
})

func gsub(m *machine) int {
	subject := m.checkString(1)
	pattern, anchored := strings.CutPrefix(m.checkString(2), "^")
	switch m.Get(3).Type() {
	case lua.LTString, lua.LTNumber, lua.LTTable, lua.LTFunction:
	default:
		m.badArgument(3, "string/function/table expected")
	}
	x := matcher{m: m, subject: subject, pattern: pattern}
	var buf []byte
	count, copied := 0, 0
	for at, most := 0, m.optInt(4, len(subject)+1); at <= len(subject) && count < most; {
		end := x.matchAt(at)
		if end != noMatch {
			buf = x.replace(m.extend(buf, subject[copied:at]), m.Get(3), at, end)
			count, copied = count+1, end
		}
		at = max(end, at+1)
		if anchored {
			break
		}
	}
	return m.results(m.stringOf(m.extend(buf, subject[copied:])), lua.LNumber(count))
}

// replace appends the replacement of a match.
func (x *matcher) replace(buf []byte, with lua.LValue, start, end int) []byte {
	m := x.m
	if template, ok := asString(with); ok {
		return x.expand(buf, template, start, end)
	}
	var v lua.LValue
	m.pinned += len(buf)
	if with.Type() == lua.LTTable {
		v = m.index(with, x.value(0, start, end))
	} else {
		m.Push(with)
		m.Call(x.push(max(x.count, 1), start, end), 1)
		v = m.Get(-1)
		m.Pop(1)
	}
	m.pinned -= len(buf)
	s, ok := asString(v)
	if lua.LVIsFalse(v) {
		s = x.subject[start:end]
	} else if !ok {
		m.fail("invalid replacement value (a %s)", v.Type())
	}
	return m.extend(buf, s)
}

func (x *matcher) expand(buf []byte, template string, start, end int) []byte {
	for {
		text, rest, found := strings.Cut(template, "%")
		buf = x.m.extend(buf, text)
		if !found {
			return buf
		}
		switch {
		case rest == "":
			return append(buf, 0) // as in Lua 5.1, which copies the string's terminator
		case rest[0] == '0':
			text = x.subject[start:end]
		case isDigit(rest[0]):
			text, _ = asString(x.value(int(rest[0]-'1'), start, end))
		default:
			text = rest[:1]
		}
		buf, template = x.m.extend(buf, text), rest[1:]
	}
}
