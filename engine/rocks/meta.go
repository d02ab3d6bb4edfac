package rocks

// #include "shim.h"
import "C"

import (
	"fmt"

	"pegasus/engine"
)

// Usage scenarios, the values of the table environment rocksdb.usage_scenario.
const (
	ScenarioNormal      = "normal"
	ScenarioPreferWrite = "prefer_write"
	ScenarioBulkLoad    = "bulk_load"
)

// scenarioFactor is by how much prefer_write puts off compactions.
const scenarioFactor = 10

// noLimit is a number of level-0 files that is never reached.
const noLimit = 1 << 30

// UsageScenario is the scenario last set, normal when none ever was.
func (s *Store) UsageScenario() (string, error) {
	if !s.gate.enter() {
		return "", engine.ErrClosed
	}
	defer s.gate.leave()
	v, ok, err := s.metaGet(keyUsageScenario)
	if err != nil || ok {
		return v, err
	}
	return ScenarioNormal, nil
}

// SetUsageScenario turns the store to reads and writes alike (normal), to writes (prefer_write:
// compactions wait) or to a load of everything (bulk_load: no compaction until the scenario
// changes), and remembers that. Open applies what was remembered.
func (s *Store) SetUsageScenario(scenario string) error {
	return s.Tune(engine.Tuning{Scenario: scenario, Compression: s.Tuning().Compression})
}

// Tune implements engine.Store. An empty scenario is normal.
func (s *Store) Tune(t engine.Tuning) error {
	if !s.gate.enter() {
		return engine.ErrClosed
	}
	defer s.gate.leave()
	if t.Scenario == "" {
		t.Scenario = ScenarioNormal
	}
	if err := s.applyTuning(t); err != nil {
		return err
	}
	if old, err := s.UsageScenario(); err != nil || old == t.Scenario {
		return err
	}
	if err := s.metaPut(keyUsageScenario, t.Scenario); err != nil {
		return err
	}
	return s.flushMeta()
}

// applyTuning tells RocksDB what is new: that costs a record in its manifest and a file, and all
// stores of a server are tuned when it starts.
func (s *Store) applyTuning(t engine.Tuning) error {
	s.retuning.Lock()
	defer s.retuning.Unlock()
	if t.WriteBufferBytes == 0 {
		t.WriteBufferBytes = s.o.WriteBufferBytes
	}
	if t == *s.tuning.Load() {
		return nil
	}
	return s.setTuning(t)
}

// nudge has RocksDB look for work and judge again whether writes must stop. It can come to have
// stopped them for ever: until 8.7 a compaction that ends may leave the next one unscheduled, and
// until 9.11 what ends puts options into force that have been replaced since it began.
func (s *Store) nudge() error {
	s.retuning.Lock()
	defer s.retuning.Unlock()
	return s.setTuning(*s.tuning.Load())
}

// setTuning requires retuning.
func (s *Store) setTuning(t engine.Tuning) error {
	compact, slowdown, stop, off := s.o.L0Compact, s.o.L0Slowdown, s.o.L0Stop, s.o.NoAutoCompact
	base := s.o.LevelBaseBytes // level 0 is also compacted when it has this size
	compression, known := compressions[t.Compression]
	if !known {
		return fmt.Errorf("rocks: unknown compression %q", t.Compression)
	}
	switch t.Scenario {
	case ScenarioNormal:
	case ScenarioPreferWrite:
		compact, slowdown, stop = compact*scenarioFactor, slowdown*scenarioFactor, stop*scenarioFactor
		base *= scenarioFactor
	case ScenarioBulkLoad:
		compact, slowdown, stop, off = noLimit, noLimit, noLimit, true
	default:
		return fmt.Errorf("rocks: unknown usage scenario %q", t.Scenario)
	}
	if s.suspended.Load() {
		compact, slowdown, stop, off = noLimit, noLimit, noLimit, true
	}
	// In one step: RocksDB asserts that the limits ascend.
	options := fmt.Sprintf("level0_file_num_compaction_trigger=%d;level0_slowdown_writes_trigger=%d;"+
		"level0_stop_writes_trigger=%d;disable_auto_compactions=%v;write_buffer_size=%d;max_bytes_for_level_base=%d;%s",
		compact, slowdown, stop, off, staggered(t.WriteBufferBytes), base, compression.options())
	var st C.pg_status
	C.pg_set_options(s.c, text(options), C.size_t(len(options)), &st)
	if st.code == 0 {
		s.warnAt(slowdown)
		s.tuning.Store(&t)
	}
	return statusErr(&st)
}

// warnAt sets when Stalled is true: two steps before writes are delayed, because whoever asks has
// writes that are on their way.
func (s *Store) warnAt(l0Slowdown int) {
	C.pg_state_set_limits(s.state, C.uint64_t(max(1, s.o.WriteBuffers-2)), C.uint64_t(max(1, l0Slowdown-2)))
}

// Tuning implements engine.Store.
func (s *Store) Tuning() engine.Tuning { return *s.tuning.Load() }
