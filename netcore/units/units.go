// Package units parses sizes and durations as people write them. A spelling with two common
// meanings is an error that gives the unambiguous ones.
package units

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

// The errors for texts that are not a size or a duration at all.
var (
	ErrSize     = errors.New(`want a size such as "64MiB" (units B, KiB, MiB, GiB, TiB)`)
	ErrDuration = errors.New(`want a duration such as "500ms", "3s" or "5m"`)
)

// term matches a number and its unit at the start of a text.
var term = regexp.MustCompile(`^([0-9]+\.?[0-9]*|\.[0-9]+)[\s\p{Zs}]*(\pL+)[\s\p{Zs}]*`)

// sizeUnit matches a unit in upper case: its prefix, and the I of a power of 1024.
var sizeUnit = regexp.MustCompile(`^(?:([KMGT])(I?)B?|B)$`)

// ParseSize returns the bytes of a size such as "64MiB", "1.5 GiB" or "1Gi", rounded down.
func ParseSize(text string) (int64, error) {
	text = strings.TrimSpace(text)
	if text == "0" {
		return 0, nil
	}
	m := term.FindStringSubmatch(text)
	if m == nil || m[0] != text {
		return 0, ErrSize
	}
	number, unit := m[1], sizeUnit.FindStringSubmatch(strings.ToUpper(m[2]))
	if unit == nil {
		return 0, ErrSize
	}
	prefix, binary, decimal := unit[1], int64(1), int64(1)
	if prefix != "" {
		for range strings.Index("KMGT", prefix) + 1 {
			binary, decimal = binary*1024, decimal*1000
		}
	}
	bytes := times(number, binary)
	switch {
	case !bytes.IsInt64(), prefix == "" && strings.Contains(number, "."):
		return 0, ErrSize
	case prefix != "" && unit[2] == "" && bytes.Sign() != 0:
		// Redis reads 1gb as a power of 1024, and Kubernetes 1G as a power of 1000.
		return 0, fmt.Errorf(`%s is ambiguous: write "%s%siB" for powers of 1024, or "%vB" for powers of 1000`,
			m[2], number, prefix, times(number, decimal))
	}
	return bytes.Int64(), nil
}

const day = 24 * time.Hour

var durationUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond,
	"ms": time.Millisecond, "msec": time.Millisecond, "millisecond": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
	"d": day, "day": day, "w": 7 * day, "week": 7 * day,
}

// ParseDuration reads a duration that is not negative: the forms of time.ParseDuration, and others
// such as "7d", "1d 12h" and "30 seconds". A day has 24 hours.
func ParseDuration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return d, nil
	}
	sum := new(big.Int)
	for {
		m := term.FindStringSubmatch(text)
		if m == nil {
			return 0, ErrDuration
		}
		unit, err := durationUnit(m[1], m[2])
		if err != nil {
			return 0, err
		}
		if !sum.Add(sum, times(m[1], int64(unit))).IsInt64() {
			return 0, ErrDuration
		}
		if text = text[len(m[0]):]; text == "" {
			return time.Duration(sum.Int64()), nil
		}
	}
}

func durationUnit(number, written string) (time.Duration, error) {
	name := strings.ToLower(written)
	if len(name) > len("µs") || name == "hrs" {
		name = strings.TrimSuffix(name, "s")
	}
	switch unit, known := durationUnits[name]; {
	case written == "M":
		return 0, fmt.Errorf(`the unit M is ambiguous: write "%sm" for minutes, or days such as "30d" for months`, number)
	case name == "mo" || name == "month" || name == "y" || name == "year":
		return 0, errors.New(`months and years vary in length: write days, such as "30d" or "365d"`)
	case known:
		return unit, nil
	}
	return 0, ErrDuration
}

// times multiplies a number that term has matched, exactly, and rounds down.
func times(number string, factor int64) *big.Int {
	whole, fraction, _ := strings.Cut(number, ".")
	n, _ := new(big.Int).SetString(whole+fraction, 10)
	scale := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(len(fraction))), nil)
	return n.Quo(n.Mul(n, big.NewInt(factor)), scale)
}
