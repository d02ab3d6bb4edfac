package script

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// whitespace holds the characters of C's isspace.
const whitespace = " \t\n\v\f\r"

// maxNumberLength bounds the text of a number, whose parsing cannot be interrupted.
const maxNumberLength = 5 << 10

// parseNumber reads a number as C's strtod does: decimal, hexadecimal, infinite or nan.
func parseNumber(s string) (float64, bool) {
	if len(s) > maxNumberLength {
		return 0, false
	}
	if s = strings.Trim(s, whitespace); strings.Contains(s, "_") {
		return 0, false
	}
	if strings.ContainsAny(s, "xX") && !strings.ContainsAny(s, "pP") {
		s += "p0"
	}
	n, err := strconv.ParseFloat(s, 64)
	return n, err == nil || errors.Is(err, strconv.ErrRange)
}

// formatNumber formats a number as Lua does, with "%.14g".
func formatNumber(n float64) string {
	if i := int64(n); float64(i) == n && i != 0 && i > -1e14 && i < 1e14 {
		return strconv.FormatInt(i, 10)
	}
	if text, ok := nonFinite(n); ok {
		return text
	}
	return strconv.FormatFloat(n, 'g', 14, 64)
}

// appendArgument formats a number as Redis passes it to a command: with all its digits, unlike
// tostring, and with an exponent only if that saves several zeros.
func appendArgument(dst []byte, n float64) []byte {
	if whole := truncate(n); float64(whole) == n && math.Abs(n) <= 1<<62 {
		return strconv.AppendInt(dst, whole, 10)
	}
	if text, ok := nonFinite(n); ok {
		return append(dst, text...)
	}
	mantissa, power, _ := strings.Cut(strconv.FormatFloat(n, 'e', -1, 64), "e")
	exponent, _ := strconv.Atoi(power)
	_, fraction, _ := strings.Cut(mantissa, ".")
	zeros := exponent - len(fraction) // after the digits; negative: the number of decimals
	if zeros > -7 && zeros < 8 || exponent > -4 && exponent < 4 {
		return strconv.AppendFloat(dst, n, 'f', -1, 64)
	}
	return fmt.Appendf(dst, "%se%+d", mantissa, exponent)
}

// nonFinite returns C's spelling of an infinity or NaN.
func nonFinite(n float64) (text string, ok bool) {
	switch {
	case math.IsInf(n, 0):
		text = "inf"
	case math.IsNaN(n):
		text = "nan"
	default:
		return "", false
	}
	if math.Signbit(n) {
		text = "-" + text
	}
	return text, true
}

// truncate converts as a C cast does on x86-64, on any processor.
func truncate(n float64) int64 {
	if n >= -1<<63 && n < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}

// truncateUnsigned is truncate for unsigned targets. A negative number wraps around.
func truncateUnsigned(n float64) uint64 {
	if n >= 1<<63 && n < 1<<64 {
		return uint64(n)
	}
	return uint64(truncate(n))
}

// asNumber applies Lua's coercion of strings.
func asNumber(v lua.LValue) (float64, bool) {
	switch v := v.(type) {
	case lua.LNumber:
		return float64(v), true
	case lua.LString:
		return parseNumber(string(v))
	}
	return 0, false
}

// asString applies Lua's coercion of numbers.
func asString(v lua.LValue) (string, bool) {
	switch v := v.(type) {
	case lua.LString:
		return string(v), true
	case lua.LNumber:
		return formatNumber(float64(v)), true
	}
	return "", false
}

// plainString is tostring without metamethods.
func plainString(v lua.LValue) string {
	if s, ok := asString(v); ok {
		return s
	}
	if v == jsonNull {
		return "userdata: (nil)"
	}
	return fmt.Sprint(v)
}
