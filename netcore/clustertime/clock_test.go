package clustertime

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

func TestClockIgnoresALocalStepOnceItHasAClusterTime(t *testing.T) {
	file := filepath.Join(t.TempDir(), "shift")
	t.Setenv(EnvShift, file)
	c := New()
	var seen []Time
	c.Watch(func(now Time) { seen = append(seen, now) })
	shift := func(d time.Duration) {
		if err := os.WriteFile(file, []byte(d.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Report(0)
	}
	expect := func(offset time.Duration, confirmed bool) {
		t.Helper()
		now, told := c.Read(), seen[len(seen)-1]
		if got := time.Until(c.Now()); (got-offset).Abs() > time.Minute || now.Confirmed != confirmed {
			t.Fatalf("offset %v, confirmed %v; want %v, %v", got, now.Confirmed, offset, confirmed)
		}
		if told.Confirmed != confirmed || now.Micros-told.Micros > time.Minute.Microseconds() || now.Micros < told.Micros {
			t.Fatalf("the watcher knows %+v at %+v", told, now)
		}
	}
	shift(time.Hour)
	expect(time.Hour, false)
	c.Update(func(now Reading, k *Keeper) {
		k.Follow(now, &proto.ClockReport{Time: time.Now().UnixMicro(), Status: proto.ClockConfirmed, Echo: now.Mono})
	})
	expect(0, true)
	shift(-year)
	expect(0, true)
}

func TestReadingTheClockAllocatesNothing(t *testing.T) {
	c := New()
	if n := testing.AllocsPerRun(100, func() { c.Read() }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkTurn compares the reading at the start of an event loop's turn with time.Now.
func BenchmarkTurn(b *testing.B) {
	c, base := New(), time.Now()
	b.Run("cluster", func(b *testing.B) {
		for b.Loop() {
			c.At(base.Add(time.Since(base)))
		}
	})
	b.Run("system", func(b *testing.B) {
		for b.Loop() {
			now := time.Now()
			_, _ = now.Sub(base), now.UnixMicro()
		}
	})
}

// BenchmarkDecide measures the meta leader's count of 1,000 votes.
func BenchmarkDecide(b *testing.B) {
	m := newModel(make([]time.Duration, 1001)...)
	m.run(2)
	leader := m.servers[0]
	var electorate []string
	for _, s := range m.servers[1:] {
		electorate = append(electorate, s.address)
	}
	for b.Loop() {
		m.poll.Decide(m.reading(leader), &leader.Keeper, leader.address, electorate)
	}
}
