package resp

import (
	"math"
	"strconv"
	"strings"
)

// Writer appends replies to B, in RESP2 unless V3 is set.
type Writer struct {
	B  []byte
	V3 bool
	limit
}

func (w *Writer) head(kind byte, n int64) { w.B = appendHead(w.B, kind, n) }

func appendHead(dst []byte, kind byte, n int64) []byte {
	switch {
	case n >= 0 && n < 10:
		return append(dst, kind, '0'+byte(n), '\r', '\n')
	case n >= 10 && n < 100:
		return append(dst, kind, '0'+byte(n/10), '0'+byte(n%10), '\r', '\n')
	}
	return append(strconv.AppendInt(append(dst, kind), n, 10), '\r', '\n')
}

// AppendBulk is Writer.Bulk for a string whose memory is counted already.
func AppendBulk(dst, s []byte) []byte {
	return append(append(appendHead(dst, '$', int64(len(s))), s...), '\r', '\n')
}

// Bulk appends a string of any bytes.
func (w *Writer) Bulk(s []byte) {
	if w.fits(len(s)) {
		w.B = AppendBulk(w.B, s)
	}
}

// Text is Bulk for a string.
func (w *Writer) Text(s string) {
	if !w.fits(len(s)) {
		return
	}
	w.head('$', int64(len(s)))
	w.B = append(w.B, s...)
	w.B = append(w.B, '\r', '\n')
}

// Status appends a short word such as OK.
func (w *Writer) Status(s string) {
	w.B = append(w.B, '+')
	w.B = append(w.B, s...)
	w.B = append(w.B, '\r', '\n')
}

// Error appends an error, whose first word is a code in capitals. It stays on one line.
func (w *Writer) Error(s string) {
	w.B = append(w.B, '-')
	at := len(w.B)
	w.B = append(w.B, s...)
	for i := at; i < len(w.B); i++ {
		if w.B[i] == '\r' || w.B[i] == '\n' {
			w.B[i] = ' '
		}
	}
	w.B = append(w.B, '\r', '\n')
}

// Int appends a number.
func (w *Writer) Int(n int64) { w.head(':', n) }

// Yes appends 1 or 0.
func (w *Writer) Yes(yes bool) {
	if yes {
		w.Int(1)
	} else {
		w.Int(0)
	}
}

// Null appends a null string.
func (w *Writer) Null() {
	if w.V3 {
		w.B = append(w.B, "_\r\n"...)
	} else {
		w.B = append(w.B, "$-1\r\n"...)
	}
}

// NullArray appends a null array.
func (w *Writer) NullArray() {
	if w.V3 {
		w.B = append(w.B, "_\r\n"...)
	} else {
		w.B = append(w.B, "*-1\r\n"...)
	}
}

// Array begins a list of n replies, which follow.
func (w *Writer) Array(n int) { w.head('*', int64(n)) }

// Map begins n pairs of replies.
func (w *Writer) Map(n int) {
	if w.V3 {
		w.head('%', int64(n))
	} else {
		w.head('*', int64(2*n))
	}
}

// Set begins n replies without an order.
func (w *Writer) Set(n int) {
	if w.V3 {
		w.head('~', int64(n))
	} else {
		w.head('*', int64(n))
	}
}

// Double appends a number with a fraction.
func (w *Writer) Double(f float64) {
	if !w.V3 {
		w.Bulk(AppendFloat(nil, f))
		return
	}
	w.B = append(AppendFloat(append(w.B, ','), f), '\r', '\n')
}

// Decimal is Double for a number that is already formatted.
func (w *Writer) Decimal(text []byte) {
	if !w.V3 {
		w.Bulk(text)
		return
	}
	w.B = append(append(append(w.B, ','), text...), '\r', '\n')
}

// Verbatim appends text for people.
func (w *Writer) Verbatim(s string) {
	if !w.V3 {
		w.Text(s)
		return
	}
	if !w.fits(len(s)) {
		return
	}
	w.head('=', int64(len(s)+4))
	w.B = append(w.B, "txt:"...)
	w.B = append(w.B, s...)
	w.B = append(w.B, '\r', '\n')
}

// AppendFloat appends the shortest representation that identifies the number, as Redis does.
func AppendFloat(dst []byte, f float64) []byte {
	switch abs := math.Abs(f); {
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	case math.IsInf(f, -1):
		return append(dst, "-inf"...)
	case f == 0 && math.Signbit(f):
		return append(dst, "-0"...)
	case abs < maxExactDecimal && f == math.Trunc(f): // most scores are counts or timestamps
		return strconv.AppendInt(dst, int64(f), 10)
	case abs != 0 && (abs < 1e-4 || abs >= 1e17):
		return strconv.AppendFloat(dst, f, 'e', -1, 64)
	default:
		return strconv.AppendFloat(dst, f, 'f', -1, 64)
	}
}

// maxFloat is how many bytes a number may have: the largest one has 309 before its point.
const maxFloat = 5 << 10

// ParseFloat reads a number as Redis does: decimal or hexadecimal, also infinite, but not nan.
func ParseFloat(s []byte) (f float64, ok bool) {
	if f, ok = parseDecimal(s); ok {
		return f, true
	}
	if len(s) == 0 || len(s) > maxFloat || strings.ContainsRune(string(s), '_') {
		return 0, false
	}
	f, err := strconv.ParseFloat(string(s), 64)
	return f, err == nil && !math.IsNaN(f)
}

// AppendCommand appends a command as clients send it.
func AppendCommand(dst []byte, words ...[]byte) []byte {
	w := Writer{B: dst}
	w.Array(len(words))
	for _, word := range words {
		w.Bulk(word)
	}
	return w.B
}
