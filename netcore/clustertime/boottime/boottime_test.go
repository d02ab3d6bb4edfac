package boottime

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Nanos is the kernel's CLOCK_BOOTTIME, but for what it takes to read one clock after the other.
func TestNanos(t *testing.T) {
	for range 1000 {
		var before, after unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &before); err != nil {
			t.Fatal(err)
		}
		now := Nanos()
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &after); err != nil {
			t.Fatal(err)
		}
		if now < before.Nano()-slack || now > after.Nano()+slack {
			t.Fatalf("%d, want %d to %d", now, before.Nano(), after.Nano())
		}
	}
}

// The clock advances by the duration of a suspend, and not at all when the wall clock is set, in
// any order and however often.
func TestSleepIsTime(t *testing.T) {
	var wall, mono, boot int64 = 1e18, 5e9, 8e9
	looked := 0
	c := &clock{
		read: func() (int64, int64) { return wall, mono },
		boot: func() int64 { looked++; return boot },
	}
	pass := func(slept, set int64) {
		t.Helper()
		wall, mono, boot = wall+1000+slept+set, mono+1000, boot+1000+slept
		if got := c.nanos(); got != boot {
			t.Fatalf("%d, want %d", got, boot)
		}
	}
	for range 3 {
		pass(0, 0)
		pass(3600e9, 0)
		pass(0, -7200e9)
		pass(0, 86400e9)
		pass(2e9, -1e9)
		pass(1500e6, 0)
	}
	before := looked
	for range 1000 {
		pass(0, 0)
	}
	if looked != before {
		t.Errorf("%d system calls though nothing happened", looked-before)
	}
}

func BenchmarkNanos(b *testing.B) {
	for b.Loop() {
		Nanos()
	}
}

// BenchmarkSince is what it is compared with.
func BenchmarkSince(b *testing.B) {
	start := time.Now()
	for b.Loop() {
		time.Since(start)
	}
}
