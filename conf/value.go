package conf

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/units"
)

// Size is a number of bytes, written with a unit: "512B", "64MiB". Units are powers of 1024.
type Size int64

// The units of Size.
const (
	Byte Size = 1
	KiB  Size = 1 << 10
	MiB  Size = 1 << 20
	GiB  Size = 1 << 30
	TiB  Size = 1 << 40
)

// Auto is a size that follows from the machine. In files it is the word.
const Auto Size = -1

const autoWord = "auto"

var sizeUnits = []struct {
	name string
	size Size
}{{"TiB", TiB}, {"GiB", GiB}, {"MiB", MiB}, {"KiB", KiB}, {"B", Byte}}

// ParseSize reads a size as package units does.
func ParseSize(s string) (Size, error) {
	n, err := units.ParseSize(s)
	return Size(n), err
}

// String prints the size in the largest unit that divides it.
func (s Size) String() string {
	if s == Auto {
		return autoWord
	}
	for _, u := range sizeUnits {
		if s != 0 && s%u.size == 0 {
			return fmt.Sprintf("%d%s", int64(s/u.size), u.name)
		}
	}
	return "0B"
}

// MarshalText makes the TOML encoder write a size as it is read.
func (s Size) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Duration is a span of time, written with a unit: "500ms", "5m", "7d".
type Duration time.Duration

// ParseDuration reads a duration as package units does.
func ParseDuration(s string) (Duration, error) {
	d, err := units.ParseDuration(s)
	return Duration(d), err
}

// Std returns d as the standard library's type.
func (d Duration) Std() time.Duration { return time.Duration(d) }

// String prints without the zero units that time.Duration adds: "5m", not "5m0s".
func (d Duration) String() string {
	s := time.Duration(d).String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// MarshalText makes the TOML encoder write a duration as it is read.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// The spellings of the two values of a switch.
var (
	onWords  = []string{"true", "yes", "on", "always"}
	offWords = []string{"false", "no", "off", "never"}
)

// switchWord returns the word of an allow rule that means the same as a value such as true or
// "on". It returns "" if the value is not of that kind, or the rule is not that of a switch.
func switchWord(rule string, value any) (string, error) {
	words := strings.Split(rule, "|")
	find := func(among []string) int {
		return slices.IndexFunc(words, func(w string) bool { return slices.Contains(among, w) })
	}
	on, off := find(onWords), find(offWords)
	switch text := strings.ToLower(fmt.Sprint(value)); {
	case off < 0:
	case slices.Contains(offWords, text):
		return words[off], nil
	case !slices.Contains(onWords, text):
	case on >= 0:
		return words[on], nil
	default:
		return "", fmt.Errorf("ambiguous: write %s", wanted(strings.Join(slices.Delete(words, off, off+1), "|")))
	}
	return "", nil
}
