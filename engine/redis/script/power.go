package script

import "math"

// Go's Pow, Exp and Log are often wrong in the last bit, so that 8^(1/3) is below 2 and a reply
// truncates it to 1. The C library nearly always returns the nearest number. The functions here do
// too, by computing with twice the precision.

// wide is the number hi + lo, where hi is the float64 nearest to it.
type wide struct{ hi, lo float64 }

var (
	ln2  = wide{math.Ln2, math.Ln2 - 0x1.62e42fefa39efp-1}
	ln10 = wide{math.Ln10, math.Ln10 - 0x1.26bb1bbb55516p+1}
)

func exactSum(a, b float64) wide {
	sum := a + b
	ofB := sum - a
	return wide{sum, (a - (sum - ofB)) + (b - ofB)}
}

func (a wide) plus(b wide) wide {
	sum := exactSum(a.hi, b.hi)
	return exactSum(sum.hi, sum.lo+(a.lo+b.lo))
}

func (a wide) times(b wide) wide {
	product := float64(a.hi * b.hi) // the conversion prevents fusing with the sum
	return exactSum(product, math.FMA(a.hi, b.hi, -product)+(a.hi*b.lo+a.lo*b.hi))
}

func (a wide) over(b wide) wide {
	quotient := a.hi / b.hi
	return exactSum(quotient, a.plus(b.times(wide{hi: -quotient})).hi/b.hi)
}

// expm1 returns e^a - 1 for |a| < 1. It sums the series for a fraction of a, and doubles back.
func (a wide) expm1() wide {
	const halvings = 6
	x := a.times(wide{hi: 1.0 / (1 << halvings)})
	tail := 0.0 // the terms from x^4 need no more precision
	for n := 10.0; n >= 4; n-- {
		tail = x.hi / n * (1 + tail)
	}
	sum := exactSum(1, tail).times(x).over(wide{hi: 3}).plus(wide{hi: 1})
	sum = sum.times(wide{x.hi / 2, x.lo / 2}).plus(wide{hi: 1}).times(x)
	for range halvings {
		sum = sum.times(sum.plus(wide{hi: 2}))
	}
	return sum
}

// exp returns the float64 nearest to e^a.
func (a wide) exp() float64 {
	twos := math.Round(a.hi / math.Ln2)
	fraction := a.plus(ln2.times(wide{hi: -twos})).expm1().plus(wide{hi: 1})
	return math.Ldexp(fraction.hi, int(twos))
}

// wideLog improves Go's logarithm of a positive, finite number by a step of Newton's method.
func wideLog(x float64) wide {
	fraction, twos := math.Frexp(x)
	if fraction < math.Sqrt2/2 {
		fraction, twos = 2*fraction, twos-1
	}
	guess := math.Log(fraction)
	step := wide{hi: -guess}.expm1().times(wide{hi: fraction}).plus(wide{hi: fraction - 1})
	return ln2.times(wide{hi: float64(twos)}).plus(exactSum(guess, step.hi))
}

// maxExponent exceeds the logarithm of every float64 and of its reciprocal.
const maxExponent = 750

// invalid is the NaN that an undefined operation gives on x86-64. It is printed as "-nan".
var invalid = math.Copysign(math.NaN(), -1)

func exp(x float64) float64 {
	if !(math.Abs(x) < maxExponent) {
		return math.Exp(x)
	}
	return wide{hi: x}.exp()
}

func log(x float64) float64 {
	if !(x > 0 && x <= math.MaxFloat64) {
		return math.Log(x)
	}
	return wideLog(x).hi
}

func log10(x float64) float64 {
	if !(x > 0 && x <= math.MaxFloat64) {
		return math.Log(x)
	}
	return wideLog(x).over(ln10).hi
}

func pow(x, y float64) float64 {
	size, whole := math.Abs(x), y == math.Trunc(y)
	switch {
	case x == 1 || y == 0:
		return 1
	case math.IsNaN(x) || math.IsNaN(y):
		return x + y
	case x == 0 || size == 1 && whole || math.IsInf(x, 0) || math.IsInf(y, 0):
		return math.Pow(x, y)
	case x < 0 && !whole:
		return invalid
	case whole && y > 0 && y <= 64 && size > 0x1p-14 && size < 0x1p14:
		return wholePower(x, int(y))
	}
	logarithm := wideLog(size)
	if math.Abs(logarithm.hi*y) > maxExponent {
		return math.Pow(x, y)
	}
	result := logarithm.times(wide{hi: y}).exp()
	if x < 0 && math.Mod(y, 2) != 0 {
		return -result
	}
	return result
}

// wholePower is the fast way for the usual powers. No step may overflow or underflow.
func wholePower(x float64, n int) float64 {
	result := wide{hi: 1}
	for square := (wide{hi: x}); ; square = square.times(square) {
		if n&1 != 0 {
			result = result.times(square)
		}
		if n >>= 1; n == 0 {
			return result.hi
		}
	}
}
