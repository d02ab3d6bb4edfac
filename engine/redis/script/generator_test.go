//go:build system

package script

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// prelude defines the names that generated programs use. out records values, tick ends loops, and
// try hides the texts of errors, which differ.
const prelude = `local O, F, L, n, z, ticks = {}, {}, {8, 9}, 5, nil, 0
local T, U = {7, x = 5, m = function(s, x) return x end}, {x = 6, m = function() return 9 end}
local function id(...) return ... end
local function tick() ticks = ticks + 1 return ticks % 3 ~= 0 and ticks < 60 end
local function out(...)
  for i = 1, select('#', ...) do
    local v = select(i, ...)
    O[#O + 1] = (type(v) == 'table' or type(v) == 'function') and type(v) or v == 0 and '0' or v ~= v and 'nan' or tostring(v)
  end
  O[#O + 1] = '|'
end
local function try(f) if not pcall(f) then out('error') end end
local function plain(x) if x ~= x or x == 0 then return 0 end return x end
local function object(events, value)
  local meta = {}
  for event in events:gmatch('%a+') do
    meta['__' .. event] = function(p, q) out(event, p, event ~= 'unm' and q) return value end
  end
  return setmetatable({1, 2, x = 3}, meta)
end
local a, b, c = 1, false, nil
`

const epilogue = "\nfor _, f in ipairs(F) do f() end return table.concat(O, ' ')"

// generator writes random programs that end, and whose results Lua specifies.
type generator struct {
	*rand.Rand
	lines []string
}

// scope is the context of a statement or expression.
type scope struct {
	names         []string
	depth         int
	loop, varargs bool
}

func (s scope) with(names ...string) scope {
	s.names = slices.Concat(s.names, names)
	return s
}

func (s scope) to(depth int) scope {
	s.depth = depth
	return s
}

func (s scope) inLoop(names ...string) scope {
	s.loop = true
	return s.with(names...)
}

func (s scope) inFunction(varargs bool, names ...string) scope {
	s.loop, s.varargs = false, varargs
	return s.with(names...)
}

// generate returns the lines of a program, without prelude and epilogue.
func generate(seed uint64) []string {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	s := scope{names: []string{"a", "b", "c"}, depth: 2 + g.IntN(2)}
	g.block(s)
	for range 4 {
		g.line(s.to(g.IntN(4)), g.pick(calculations))
	}
	return g.lines
}

func (g *generator) pick(choices []string) string { return choices[g.IntN(len(choices))] }

func choices(text string) []string {
	list := strings.FieldsFunc(text, func(r rune) bool { return r == ';' || r == '\n' })
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return list
}

// In these templates, "$" and a letter stand for a random choice; see expand.
var (
	leaves = choices(`$v; $v; $v; $v; $v; nil; true; false; 1; 2; "s"; T.x; T[1]; T.n; $a`)
	values = choices(`$e and $e; $e or $e; ($e and $e); ($e or $e); not $e; not ($e); ($e == $e); ($e ~= $e)
		id($e); id($e, $e); id(); ($i < $i); ($i >= $i); ($i > $i); $i; ({$e, $e})[1]; ({$e, $e})[2]
		({p = $e, q = $e}).p; ({$e, p = $e, [3] = $e, $e})[$i]; ({p = tick(), tick(), [2] = $e, $e, $e})[$i]
		 T:m($e); (($e) and T or U).x
		(($e) and T or U):m($e); (function() return $c end)(); select('#', $e, $e); ($i .. $i)`)
	integerLeaves = choices(`1; 3; n; (z or 4); (z or n); (n or 2); #L; #(z or L); (-(z or n))`)
	integers      = choices(`($i + $i); ($i - $i); ($i % 3 + 1); (2 ^ #L); (($e) and $i or $i); n; 2`)

	// The results of ^, exp and log may differ from those of C in the last bit, which later
	// operations could magnify, so they appear only in calculations.
	floatLeaves = choices(`$d; $d; $d; id($d); n; 0.01; 0.1; 3; 7; 1e15; 1000000007; 2147483648; "10"; " 0x10 "; "1e-7"`)
	floats      = choices(`($f + $f); ($f - $f); ($f * $f); ($f / $p); ($f % $f); ($f % $f); (- $f); math.floor($f)
		math.ceil($f); math.fmod($f, $f); math.abs($f); math.sqrt($p); (math.modf($f)); tonumber($f)`)
	calculations = choices(`out($f, string.format('%.17g', plain($f)))
		out(string.format('%.12g %.12g %.12g', $p ^ $d, math.exp($d % 50), math.log($p)), math.floor($w ^ $w), (-$w) ^ 3)
		out(($w ^ 2) ^ 0.5, math.floor(8 ^ (1 / 3)), math.pow(2, $i), 10 ^ -$w, math.log10(10 ^ $w))
		out(tonumber(redis.call('echo', plain($f))), redis.call('echo', $w * 10 ^ -$w):match('e.*'), redis.call('echo', $w * 2 ^ 58))
		out(string.format('$F $F', plain($f), plain($f)), plain($f) .. '', cjson.encode({$d}))
		out(string.format('$I $I', $w, math.floor($d % 1e9)), string.format('%$Wd', -$w), string.format('%-6s|%5.2s', $d, $w))
		out(bit.band($d % 1e12, 255), bit.tohex($w), bit.lshift($w, $w), tostring($d):rep(2):sub($i, -$w))
		try(function() out($o $O $o) end); try(function() out($o $O $o $O $o) end)
		try(function() local o = $o out(#o, -o) end); try(function() local o = $o out(o.x, o.y, o[5], o(1)) end)
		try(function() local o = $m o.x, o.y, o[3] = 1, 2, 3 out(#o, rawget(o, 'y'), table.getn(o), unpack(o)) end)
		try(function() local o = $m local p = setmetatable({}, getmetatable(o)) out(o == p, o ~= p, o < p, o >= p) end)`)
	operands = choices(`$m; $m; $m; 2; n; "3"; "s"; z; true`)
	binaries = choices(`+; -; *; /; %; ^; ..; ==; <; <=`)
	events   = choices(`add; sub; mul; div; mod; pow; unm; concat; len; eq; lt; le; index; newindex; call`)
)

// expand replaces the placeholders of a template.
func (g *generator) expand(s scope, template string) string {
	var text strings.Builder
	for {
		before, after, found := strings.Cut(template, "$")
		text.WriteString(before)
		if !found {
			return text.String()
		}
		text.WriteString(g.placeholder(s, after[0]))
		template = after[1:]
	}
}

func (g *generator) placeholder(s scope, letter byte) string {
	tree := func(s scope, leaves, nodes []string) string {
		if s.depth <= 0 || g.IntN(5) == 0 {
			return g.expand(s, g.pick(leaves))
		}
		return g.expand(s.to(s.depth-1), g.pick(nodes))
	}
	switch letter {
	case 'e': // any value
		return tree(s, leaves, values)
	case 'c': // the same in a closure
		return tree(s.inFunction(false), leaves, values)
	case 'i':
		return tree(s, integerLeaves, integers)
	case 'f':
		return tree(s, floatLeaves, floats)
	case 'v':
		return g.pick(s.names)
	case 'a':
		if s.varargs {
			return g.pick([]string{"...", "(...)"})
		}
		return "nil"
	case 'w': // a small positive integer
		return strconv.Itoa(1 + g.IntN(12))
	case 'p': // a positive number
		return fmt.Sprintf("%de%d", 1+g.IntN(9999), g.IntN(8)-6)
	case 'd': // a number other than 0, of any size
		return fmt.Sprintf("(%s%de%d)", g.pick([]string{"", "", "-"}), 1+g.IntN(1<<g.IntN(24)), g.IntN(1+g.IntN(30))-g.IntN(14))
	case 'W':
		return g.pick([]string{"", "", "-", "+", "0", " "}) + g.pick([]string{"", "8", "14"}) + g.pick([]string{"", ".0", ".3", ".10"})
	case 'F':
		return g.expand(s, "%$W") + g.pick([]string{"f", "g", "e", "G"})
	case 'I':
		return g.expand(s, "%$W") + g.pick([]string{"d", "x", "X", "o", "u", "i"})
	case 'm': // a table with metamethods
		var some []string
		for range 8 {
			some = append(some, g.pick(events))
		}
		return fmt.Sprintf("object('%s', %s)", strings.Join(some, " "), g.pick([]string{"4", "false", "'t'", "nil"}))
	case 'o':
		return g.expand(s, g.pick(operands))
	case 'O':
		return g.pick(binaries)
	}
	panic("unknown placeholder " + string(letter))
}

func (g *generator) line(s scope, template string) { g.lines = append(g.lines, g.expand(s, template)) }

func (g *generator) block(s scope) {
	count := g.IntN(5)
	if s.depth >= 2 {
		count = 2 + g.IntN(3)
	}
	for range count {
		if s.depth > 0 && g.IntN(2) == 0 {
			g.compound(s)
		} else {
			s = g.simple(s)
		}
	}
	if g.IntN(5) < 3 {
		g.line(s, "out("+strings.Join(slices.Compact(slices.Sorted(slices.Values(s.names))), ", ")+")")
	}
}

// simple writes a statement of one line, and returns the scope after it.
func (g *generator) simple(s scope) scope {
	line := func(template string) { g.line(s.to(g.IntN(4)), template) }
	list := "$e" + strings.Repeat(", $e", g.IntN(3))
	v, w := fmt.Sprint("v", g.IntN(6)), fmt.Sprint("w", g.IntN(4))
	switch g.IntN(10) {
	case 0:
		line("local " + v + g.pick([]string{"", " = $e"}))
		return s.with(v)
	case 1:
		line("local " + v + ", " + w + " = " + list)
		return s.with(v, w)
	case 2:
		line("$v = $e")
	case 3:
		line(g.pick([]string{"$v, T.x = ", "T[1], $v = "}) + list)
	case 4, 5:
		line("out($e, $e)")
	case 6:
		name := g.pick(s.names)
		line("F[#F + 1] = function() out(" + name + ") " + name + " = $c end")
	default:
		if s.loop {
			line(g.pick([]string{"if $e then break end", "if $e then else break end", "do break end"}))
		} else {
			line("if $e then out(0) end")
		}
	}
	return s
}

func (g *generator) compound(s scope) {
	line := func(templates ...string) { g.line(s.to(g.IntN(4)), g.pick(templates)) }
	inner, end := s.to(s.depth-1), "end"
	switch g.IntN(10) {
	case 0:
		line("if $e then", "do")
	case 1:
		line("if $e then")
		g.block(inner)
		line("elseif $e then")
		g.block(inner)
		line("else")
	case 2:
		line("for i = 1, 2 do", "for i = $i, $i, -2 do", "for i = '1', 2, 0.75 do")
		inner = inner.inLoop("i")
	case 3:
		line("for k, x in ipairs(L) do", "for k, x in next, L do")
		inner = inner.inLoop("k", "x")
	case 4:
		line("while tick() and ($e) do", "while ($e) and tick() do", "while true do if not tick() then break end")
		inner = inner.inLoop()
	case 5:
		line("while true do", "while $e do")
		inner, end = inner.inLoop(), "if not tick() then break end end"
	case 6:
		line("repeat")
		inner, end = inner.inLoop(), g.pick([]string{"until not tick() or $e", "until ($e) or not tick()", "until true"})
	case 7:
		line("out(pcall(function(p, ...)")
		g.block(inner.inFunction(true, "p"))
		g.line(s.to(2).inFunction(true, "p"), g.pick([]string{"return $e", "error('e', 0)", "return $e, $e"}))
		end = "end, $e, $e))"
		line(end)
		return
	case 8:
		line("do local function f(p, q)")
		inner, end = inner.inFunction(false, "p", "q"), "return $c end out(f($e)) end"
	case 9:
		line("do local resume = coroutine.wrap(function(p) out(coroutine.yield($c))")
		inner, end = inner.inFunction(false, "p"), "return $c end) out(resume($e)) out(resume($e, $e)) end"
	}
	g.block(inner)
	line(end)
}
