package parquet

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

// textFunc appends a value that is not null as text.
type textFunc func(dst []byte, v parquet.Value) []byte

// textOf says how the values of a leaf are written as text, and whether JSON takes that without
// quotes. unit is that of an Arrow duration, 0 for other types.
func textOf(e *format.SchemaElement, t parquet.Type, unit time.Duration) (text textFunc, number bool) {
	if isConverted(e, deprecated.Interval) {
		return appendInterval, false
	}
	if unit != 0 && t.Kind() == parquet.Int64 {
		return func(dst []byte, v parquet.Value) []byte {
			if v.Int64() < 0 {
				dst = append(dst, '-')
			}
			return append(appendSeconds(append(dst, "PT"...), v.Int64(), unit), 'S')
		}, false
	}
	if logical := t.LogicalType(); logical != nil {
		if text, number = logicalText(logical); text != nil {
			return text, number
		}
	}
	return physicalText(t.Kind())
}

// logicalText is nil for a type that is written as its physical type is.
func logicalText(logical *format.LogicalType) (text textFunc, number bool) {
	switch l := logical.Value.(type) {
	case *format.TimestampType:
		unit, layout := l.Unit.Value.Duration(), time.RFC3339Nano
		if !l.IsAdjustedToUTC {
			layout = "2006-01-02T15:04:05.999999999" // the file has no time zone
		}
		return func(dst []byte, v parquet.Value) []byte {
			if word := infinity(v.Int64(), math.MaxInt64); word != "" {
				return append(dst, word...)
			}
			return instant(v.Int64(), unit).AppendFormat(dst, layout)
		}, false
	case *format.DateType:
		return func(dst []byte, v parquet.Value) []byte {
			if word := infinity(int64(v.Int32()), math.MaxInt32); word != "" {
				return append(dst, word...)
			}
			return time.Unix(int64(v.Int32())*86400, 0).UTC().AppendFormat(dst, time.DateOnly)
		}, false
	case *format.TimeType:
		unit := l.Unit.Value.Duration()
		return func(dst []byte, v parquet.Value) []byte {
			n := v.Int64()
			if v.Kind() == parquet.Int32 {
				n = int64(v.Int32())
			}
			if n == int64(24*time.Hour/unit) {
				return append(dst, "24:00:00"...)
			}
			return instant(n, unit).AppendFormat(dst, "15:04:05.999999999")
		}, false
	case *format.DecimalType:
		return func(dst []byte, v parquet.Value) []byte { return appendDecimal(dst, v, int(l.Scale)) }, true
	case *format.Float16Type:
		return func(dst []byte, v parquet.Value) []byte {
			return appendFloat(dst, float16(binary.LittleEndian.Uint16(v.ByteArray())), 64)
		}, true
	case *format.IntType:
		if l.IsSigned {
			break
		}
		return func(dst []byte, v parquet.Value) []byte {
			if v.Kind() == parquet.Int32 {
				return strconv.AppendUint(dst, uint64(v.Uint32()), 10)
			}
			return strconv.AppendUint(dst, v.Uint64(), 10)
		}, true
	case *format.UUIDType:
		return func(dst []byte, v parquet.Value) []byte {
			b := v.ByteArray()
			return fmt.Appendf(dst, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
		}, false
	}
	return nil, false
}

func physicalText(kind parquet.Kind) (text textFunc, number bool) {
	switch kind {
	case parquet.Boolean:
		return func(dst []byte, v parquet.Value) []byte { return strconv.AppendBool(dst, v.Boolean()) }, true
	case parquet.Int32:
		return func(dst []byte, v parquet.Value) []byte { return strconv.AppendInt(dst, int64(v.Int32()), 10) }, true
	case parquet.Int64:
		return func(dst []byte, v parquet.Value) []byte { return strconv.AppendInt(dst, v.Int64(), 10) }, true
	case parquet.Int96: // timestamps, as Hive, Impala and older versions of Spark write them
		return func(dst []byte, v parquet.Value) []byte {
			x := v.Int96()
			const epoch = 2440588 // the Julian day of 1970-01-01
			nanos := int64(x[1])<<32 | int64(x[0])
			return time.Unix((int64(x[2])-epoch)*86400, nanos).UTC().AppendFormat(dst, time.RFC3339Nano)
		}, false
	case parquet.Float:
		return func(dst []byte, v parquet.Value) []byte { return appendFloat(dst, float64(v.Float()), 32) }, true
	case parquet.Double:
		return func(dst []byte, v parquet.Value) []byte { return appendFloat(dst, v.Double(), 64) }, true
	}
	return func(dst []byte, v parquet.Value) []byte { return append(dst, v.ByteArray()...) }, false
}

func instant(n int64, unit time.Duration) time.Time {
	per := int64(time.Second / unit)
	return time.Unix(n/per, n%per*int64(unit)).UTC()
}

// infinity spells the extreme values with which DuckDB marks infinite dates; "" for others.
func infinity(n, most int64) string {
	switch n {
	case most:
		return "infinity"
	case -most:
		return "-infinity"
	}
	return ""
}

// appendSeconds writes the magnitude of n units as seconds, with a fraction if there is one.
func appendSeconds(dst []byte, n int64, unit time.Duration) []byte {
	magnitude, per := uint64(max(n, -n)), uint64(time.Second/unit)
	dst = strconv.AppendUint(dst, magnitude/per, 10)
	if nanos := magnitude % per * uint64(unit); nanos != 0 {
		dst = append(dst, strings.TrimRight(fmt.Sprintf(".%09d", nanos), "0")...)
	}
	return dst
}

// appendInterval writes months, days and milliseconds as a duration of ISO 8601.
func appendInterval(dst []byte, v parquet.Value) []byte {
	b := v.ByteArray()
	months, days, millis := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:]), binary.LittleEndian.Uint32(b[8:])
	dst = append(dst, 'P')
	if months > 0 {
		dst = fmt.Appendf(dst, "%dM", months)
	}
	if days > 0 {
		dst = fmt.Appendf(dst, "%dD", days)
	}
	if millis > 0 || months|days == 0 {
		dst = append(appendSeconds(append(dst, 'T'), int64(millis), time.Millisecond), 'S')
	}
	return dst
}

// float16 decodes IEEE 754 half precision.
func float16(bits uint16) (v float64) {
	exponent, fraction := int(bits>>10&0x1f), float64(bits&0x3ff)
	switch {
	case exponent == 0:
		v = math.Ldexp(fraction, -24)
	case exponent < 0x1f:
		v = math.Ldexp(1024+fraction, exponent-25)
	case fraction == 0:
		v = math.Inf(1)
	default:
		v = math.NaN()
	}
	if bits>>15 != 0 {
		return -v
	}
	return v
}

// appendFloat writes whole numbers without a fraction, because pandas converts an integer column
// with a missing value to floats.
func appendFloat(dst []byte, v float64, bits int) []byte {
	if math.IsNaN(v) {
		return dst
	}
	return strconv.AppendFloat(dst, v, 'f', -1, bits)
}

func appendDecimal(dst []byte, v parquet.Value, scale int) []byte {
	n := new(big.Int)
	switch v.Kind() {
	case parquet.Int32:
		n.SetInt64(int64(v.Int32()))
	case parquet.Int64:
		n.SetInt64(v.Int64())
	default: // big endian, two's complement
		b := v.ByteArray()
		n.SetBytes(b)
		if len(b) > 0 && b[0] >= 0x80 {
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(b)*8)))
		}
	}
	digits := n.String()
	if digits[0] == '-' {
		dst, digits = append(dst, '-'), digits[1:]
	}
	for len(digits) <= scale {
		digits = "0" + digits
	}
	dst = append(dst, digits[:len(digits)-scale]...)
	if scale > 0 {
		dst = append(append(dst, '.'), digits[len(digits)-scale:]...)
	}
	return dst
}
