package diskspeed

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
)

const ms = time.Millisecond

// server drives a meter, one period at a time.
type server struct {
	Meter
	now    int64
	sync   time.Duration // of a probe
	probes int
}

// periods lets periods pass, each with the given small writes.
func (s *server) periods(count int, writes ...time.Duration) {
	for range count {
		for _, took := range writes {
			s.Wrote(took, 100)
		}
		if s.now += int64(Period); s.Tick(s.now, 0) {
			s.probes++
			s.Probed(s.now, s.sync)
		}
	}
}

func (s *server) report() proto.DiskSpeed { return *s.Report(s.now) }

func speed(latency time.Duration, mibPerSec int64) proto.DiskSpeed {
	return proto.DiskSpeed{UsualMicros: latency.Microseconds(), PeakMicros: latency.Microseconds(), BytesPerSec: mibPerSec << 20}
}

func TestOneSlowWriteIsNotSuspect(t *testing.T) {
	s := &server{sync: ms}
	s.periods(8, ms)
	s.periods(1, 3*time.Second)
	for range 20 {
		s.periods(1)
		if Suspect(s.report()) {
			t.Fatalf("report %+v", s.report())
		}
	}
}

func TestFrequentSlowWritesMakeADiskSlow(t *testing.T) {
	s, fast := &server{}, speed(2*ms, 0)
	s.periods(8, ms)
	for period := 1; period <= usualSamples; period++ {
		s.periods(1, ms, ms, 300*ms, ms)
		r := s.report()
		if slow := MedianOf([]proto.DiskSpeed{r, fast, fast}, 3).Slow(r); slow != (period == usualSamples) {
			t.Errorf("slow is %v after %d periods", slow, period)
		}
	}
}

func TestIdleDiskIsProbedOnlyWhileOneIsInQuestion(t *testing.T) {
	s := &server{sync: 2 * ms}
	s.periods(3, ms)
	s.periods(20)
	if s.probes != 1 || s.report() != (proto.DiskSpeed{}) {
		t.Fatalf("%d probes and the report %+v, want one probe and no measurements", s.probes, s.report())
	}
	s.TakeVerdict(s.now, &proto.DiskVerdict{Probe: true, Probation: 2})
	s.periods(usualSamples)
	if s.report().UsualMicros != 2000 || s.report().Probation != 2 {
		t.Fatalf("report %+v", s.report())
	}
	s.TakeVerdict(s.now, nil)
	s.periods(60)
	if s.probes > 1+int(askedFor/Period) || s.report().Probation != 0 {
		t.Errorf("%d probes, report %+v", s.probes, s.report())
	}
}

func TestSlowDiskIsFoundWhileNoWriteCompletes(t *testing.T) {
	for _, fastPeriods := range []int{0, 20} {
		s := &server{sync: 900 * ms}
		s.periods(fastPeriods, ms)
		s.periods(usualSamples)
		if s.report().UsualMicros != 900_000 {
			t.Errorf("after %d fast periods: report %+v", fastPeriods, s.report())
		}
	}
}

func TestLargeWritesAreReplacedByProbes(t *testing.T) {
	s := &server{sync: ms}
	for range samples + 1 {
		s.Wrote(400*ms, 64<<20)
		s.periods(1)
	}
	if r := s.report(); r.PeakMicros != 1000 || r.BytesPerSec != 64<<20 {
		t.Errorf("report %+v, want the latency of the probes and the bytes of the writes", r)
	}
}

func TestTrafficOfTheProcessCountsAsLoad(t *testing.T) {
	var m Meter
	var now int64
	for i := range uint64(samples + 1) {
		now += int64(Period)
		m.Wrote(ms, 100)
		m.Tick(now, 1<<40+i<<24)
	}
	if r := m.Report(now); r.BytesPerSec != 1<<24 {
		t.Errorf("report %+v", r)
	}
}

func TestComparison(t *testing.T) {
	type disks = []proto.DiskSpeed
	fast, slow, unknown := speed(3*ms, 1), speed(50*ms, 1), proto.DiskSpeed{}
	for name, c := range map[string]struct {
		disks           disks // the first is judged
		slow, recovered bool
	}{
		"one slow of three":       {disks{slow, fast, fast}, true, false},
		"two slow of five":        {disks{slow, slow, fast, fast, fast}, true, false},
		"one slow of two":         {disks{slow, fast}, false, false},
		"two slow of four":        {disks{slow, slow, fast, fast}, false, false},
		"two slow of three":       {disks{slow, slow, fast}, false, true},
		"all slow":                {disks{speed(90*ms, 1), slow, slow}, false, true},
		"others not measured":     {disks{slow, fast, unknown}, false, false},
		"not measured":            {disks{unknown, fast, fast}, false, false},
		"slower, but fast enough": {disks{speed(15*ms, 1), speed(ms/10, 1), speed(ms/10, 1)}, false, true},
		"just below the limit":    {disks{speed(24*ms, 1), fast, fast}, false, false},
		"just below the ratio":    {disks{slow, speed(11*ms, 1), speed(11*ms, 1)}, false, false},
		"more load":               {disks{speed(50*ms, 40), speed(3*ms, 20), speed(3*ms, 20)}, false, false},
		"more, but little load":   {disks{speed(50*ms, 4), speed(3*ms, 0), speed(3*ms, 0)}, true, false},
		"the same high load":      {disks{speed(50*ms, 90), speed(3*ms, 80), speed(3*ms, 80)}, true, false},
	} {
		m := MedianOf(c.disks, len(c.disks))
		if slow, recovered := m.Slow(c.disks[0]), m.Recovered(c.disks[0]); slow != c.slow || recovered != c.recovered {
			t.Errorf("%s: slow %v and recovered %v, want %v and %v", name, slow, recovered, c.slow, c.recovered)
		}
	}
}
