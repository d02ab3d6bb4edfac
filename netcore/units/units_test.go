package units

import (
	"strings"
	"testing"
	"time"
)

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "0GB": 0, "512B": 512, "010KiB": 10 << 10, "1Gi": 1 << 30, "1.5GiB": 3 << 29, " 3\u00a0gib ": 3 << 30,
		".5Mi": 1 << 19, "0.1KiB": 102, "9223372036854775807B": 1<<63 - 1,
	} {
		if got, err := ParseSize(text); got != want || err != nil {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"1GB":  `write "1GiB" for powers of 1024, or "1000000000B"`,
		"1.5m": `write "1.5MiB" for powers of 1024, or "1500000B"`,
		"64":   "want a size", "1,5GiB": "want a size", "1.5B": "want a size", "-1MiB": "want a size",
		"1GiB 1MiB": "want a size", "8388608TiB": "want a size", "1e3B": "want a size", "": "want a size",
	} {
		if got, err := ParseSize(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %d, %v; want the error %q", text, got, err, want)
		}
	}
}

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "+5s": 5 * time.Second, "1h30m": 90 * time.Minute, "7d": 168 * time.Hour, "1.5D": 36 * time.Hour,
		"1d 12h": 36 * time.Hour, "2 weeks": 336 * time.Hour, "5min": 5 * time.Minute, "30 secs": 30 * time.Second,
		"500 ms": 500 * time.Millisecond, "3 µs": 3 * time.Microsecond, "2hrs": 2 * time.Hour,
	} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"5M": `write "5m" for minutes`, "1y": "write days", "2 months": "write days",
		"30": "want a duration", "-1d": "want a duration", "-1s": "want a duration", "1d12": "want a duration",
		"1,5h": "want a duration", "200000d": "want a duration", "": "want a duration",
	} {
		if got, err := ParseDuration(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v; want the error %q", text, got, err, want)
		}
	}
}
