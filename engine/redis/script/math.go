package script

import (
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"

	lua "github.com/yuin/gopher-lua"
)

func mathLibrary() library {
	l := library{
		"random": random,
		"randomseed": func(m *machine) int {
			m.random.seed(uint32(m.checkInt(1)))
			return 0
		},
		"max": extremum(func(n, best float64) bool { return n > best }),
		"min": extremum(func(n, best float64) bool { return n < best }),
		"frexp": func(m *machine) int {
			fraction, exponent := math.Frexp(m.checkNumber(1))
			return m.results(lua.LNumber(fraction), lua.LNumber(exponent))
		},
		"ldexp": func(m *machine) int { return m.result(lua.LNumber(math.Ldexp(m.checkNumber(1), m.checkInt(2)))) },
		"modf": func(m *machine) int {
			whole, fraction := math.Modf(m.checkNumber(1))
			if math.IsInf(whole, 0) {
				fraction = 0
			}
			return m.results(lua.LNumber(whole), lua.LNumber(fraction))
		},
	}
	for name, fn := range map[string]func(float64) float64{
		"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt, "exp": exp, "log": log, "log10": log10,
		"sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "asin": math.Asin, "acos": math.Acos, "atan": math.Atan,
		"sinh": math.Sinh, "cosh": math.Cosh, "tanh": math.Tanh,
		"deg": func(n float64) float64 { return n / (math.Pi / 180) },
		"rad": func(n float64) float64 { return n * (math.Pi / 180) },
	} {
		l[name] = func(m *machine) int { return m.result(lua.LNumber(fn(m.checkNumber(1)))) }
	}
	for name, fn := range map[string]func(a, b float64) float64{"atan2": math.Atan2, "fmod": math.Mod, "mod": math.Mod, "pow": pow} {
		l[name] = func(m *machine) int { return m.result(lua.LNumber(fn(m.checkNumber(1), m.checkNumber(2)))) }
	}
	return l
}

func extremum(better func(n, best float64) bool) func(*machine) int {
	return func(m *machine) int {
		best := m.checkNumber(1)
		for i := 2; i <= m.GetTop(); i++ {
			if n := m.checkNumber(i); better(n, best) {
				best = n
			}
		}
		return m.result(lua.LNumber(best))
	}
}

// rand48 is POSIX's lrand48, so that a seed gives the same sequence as in Redis.
type rand48 struct {
	state  uint64
	seeded bool
}

func (r *rand48) seed(seed uint32) { r.state, r.seeded = uint64(seed)<<16|0x330e, true }

// fraction returns a number in [0, 1).
func (r *rand48) fraction() float64 {
	if !r.seeded {
		r.state, r.seeded = rand.Uint64(), true
	}
	r.state = (r.state*0x5deece66d + 0xb) & (1<<48 - 1)
	return float64(r.state>>17%math.MaxInt32) / math.MaxInt32
}

func random(m *machine) int {
	fraction, low := m.random.fraction(), 1
	switch m.GetTop() {
	case 0:
		return m.result(lua.LNumber(fraction))
	case 1:
	case 2:
		low = m.checkInt(1)
	default:
		m.fail("wrong number of arguments")
	}
	high := m.checkInt(m.GetTop())
	if low > high {
		m.badArgument(m.GetTop(), "interval is empty")
	}
	return m.result(lua.LNumber(math.Floor(fraction*float64(high-low+1)) + float64(low)))
}

// bitLibrary returns the operations of LuaBitOp, on signed 32-bit integers.
func bitLibrary() library {
	l := library{"tohex": toHex}
	for name, fn := range map[string]func(uint32) uint32{
		"tobit": func(a uint32) uint32 { return a },
		"bnot":  func(a uint32) uint32 { return ^a },
		"bswap": bits.ReverseBytes32,
	} {
		l[name] = func(m *machine) int { return m.result(lua.LNumber(int32(fn(m.checkBits(1))))) }
	}
	for name, fn := range map[string]func(a, b uint32) uint32{
		"band": func(a, b uint32) uint32 { return a & b },
		"bor":  func(a, b uint32) uint32 { return a | b },
		"bxor": func(a, b uint32) uint32 { return a ^ b },
	} {
		l[name] = func(m *machine) int {
			result := m.checkBits(1)
			for i := 2; i <= m.GetTop(); i++ {
				result = fn(result, m.checkBits(i))
			}
			return m.result(lua.LNumber(int32(result)))
		}
	}
	for name, fn := range map[string]func(a uint32, n int) uint32{
		"lshift":  func(a uint32, n int) uint32 { return a << n },
		"rshift":  func(a uint32, n int) uint32 { return a >> n },
		"arshift": func(a uint32, n int) uint32 { return uint32(int32(a) >> n) },
		"rol":     bits.RotateLeft32,
		"ror":     func(a uint32, n int) uint32 { return bits.RotateLeft32(a, -n) },
	} {
		l[name] = func(m *machine) int {
			return m.result(lua.LNumber(int32(fn(m.checkBits(1), int(m.checkBits(2)&31)))))
		}
	}
	return l
}

// checkBits rounds a number and returns its low 32 bits. The sum moves them to the end of the
// mantissa.
func (m *machine) checkBits(i int) uint32 {
	return uint32(math.Float64bits(m.checkNumber(i) + (1<<52 + 1<<51)))
}

func toHex(m *machine) int {
	value, digits, format := m.checkBits(1), 8, "%08x"
	if m.GetTop() > 1 {
		digits = int(int32(m.checkBits(2)))
	}
	if digits < 0 {
		digits, format = -digits, "%08X"
	}
	return m.result(m.newString(fmt.Sprintf(format, value)[8-min(digits, 8):]))
}
