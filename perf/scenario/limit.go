package scenario

import (
	"strings"

	"pegasus/perf"
)

// limitStages compares the CPU of gets and replicated sets with that of their parts in C and C++,
// which are measured at the start of each round.
func limitStages(s *session) []stage {
	const members, partitions = 3, 8
	dir, floor := s.tempDir(), &perf.Floor{}
	beside := func(m *sample, limit float64, parts values) *sample {
		m.extra, parts["floor us/op"], parts["ratio"] = parts, limit, m.ServerUSPerOp/limit
		return m
	}
	loads := ofKinds(perf.Get, perf.Put)
	loads[0].measure = func(_ *target, c perf.Config) *sample {
		f, err := perf.MeasureFloor(s.ctx, perf.FloorOptions{
			Dir: dir, CXXFlags: strings.Fields(s.floorCXX), LDFlags: strings.Fields(s.floorLD), Conns: c.Conns, Depth: c.Depth,
			Duration: c.Duration, Ops: c.Ops, Work: c.Work, Partitions: partitions, Batch: max(1, c.Conns*c.Depth/partitions), CacheMiB: 64,
		})
		if s.check(err) {
			floor = f
		}
		return beside(s.perform(c), floor.GetLimit(), values{"echo us": floor.GetEcho, "RocksDB us": floor.Get})
	}
	loads[1].name, loads[1].measure = "set", func(_ *target, c perf.Config) *sample {
		m := s.perform(c)
		return beside(m, floor.SetLimit(members, m.SyncsPerOp), values{"echo us": members * floor.SetEcho, "RocksDB us": members * floor.Put, "us/sync": floor.Log})
	}
	return []stage{{contenders: []contender{s.cluster("", nil)}, loads: loads}}
}
