package monitor

import (
	"bytes"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
	"pegasus/netcore/loop"
	"pegasus/netcore/loop/lag"
	"pegasus/netcore/loop/mailbox"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/storage/datadir"
)

func TestPulse(t *testing.T) {
	p := pulse{answered: true}
	for round, tc := range []struct {
		answers bool
		missed  int
		hangs   bool
	}{
		{true, 0, false}, {false, 0, false}, {false, 1, false}, {true, 2, false}, {false, 0, false}, {false, 1, false}, {false, 2, false},
		{false, 3, false}, {false, 4, false}, {false, 5, true}, {false, 6, false}, {true, 7, false}, {true, 0, false},
	} {
		if hangs := p.feel(); hangs != tc.hangs || p.missed != tc.missed || p.silence() != time.Duration(tc.missed)*time.Second {
			t.Fatalf("round %d: %d missed, hangs %v, want %+v", round, p.missed, hangs, tc)
		}
		p.answered = tc.answers
	}
}

// idle is a loop with nothing to do.
type idle struct{}

func (idle) Snapshot() loop.Stats   { return loop.Stats{} }
func (idle) Lag() *lag.Meter        { return new(lag.Meter) }
func (idle) Mailbox() mailbox.Stats { return mailbox.Stats{} }

// A hung loop shows in the metrics and in the log, as does its recovery. The other loop is
// unaffected.
func TestHungLoopIsNoticed(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer shared.Close()
	dirs := datadir.NewSet(nil)
	var held *Snapshot
	hangs := false
	c := New(Server{
		Shared: shared, Disks: dirs, Health: datadir.NewHealth(disk.NewMem(1), 0, dirs, "/", zap.NewNop()), Logger: zap.New(core),
		Memory: membudget.New(membudget.Limits{Total: 2 << 20, Replies: 1 << 20}),
		Shards: []Shard{
			{Loop: idle{}, Ask: func(s *Snapshot) error { s.Done(); return nil }},
			{Loop: idle{}, Ask: func(s *Snapshot) error {
				held = s
				if !hangs {
					s.Done()
				}
				return nil
			}},
		},
	})
	defer c.Export.Close()
	round := uint64(0)
	next := func() {
		round++
		c.feelPulses()
		c.ask(round)
		for len(c.arrived) > 0 {
			c.absorb(<-c.arrived)
		}
		c.series.update()
	}
	shows := func(sample string) bool {
		text, err := c.Export.Text(nil)
		return err == nil && bytes.Contains(text, []byte("\n"+sample+"\n"))
	}
	eventually := func(sample string) {
		t.Helper()
		testenv.Eventually(t, sample, func() bool { return shows(sample) }) // series are reported now and then
	}
	next()
	next()
	hangs = true
	for range hungRounds + 1 {
		next()
	}
	eventually(`pegasus_loop_unanswered_seconds{shard="1"} 5`)
	eventually(`pegasus_loop_unanswered_seconds{shard="0"} 0`)
	if l := logs.FilterMessage("event loop is not responding").All(); len(l) != 1 || l[0].ContextMap()["shard"] != int64(1) {
		t.Errorf("log %v", l)
	}
	hangs = false
	held.Done()
	c.absorb(<-c.arrived)
	next()
	eventually(`pegasus_loop_unanswered_seconds{shard="1"} 0`)
	if l := logs.FilterMessage("event loop is responding again").All(); len(l) != 1 || l[0].ContextMap()["after"] != hungRounds*time.Second {
		t.Errorf("log %v", l)
	}
}
