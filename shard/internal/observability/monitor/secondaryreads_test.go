package monitor

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/secondaryread"
)

func TestSecondaryReadsOutlastTheirReplicas(t *testing.T) {
	s := newFakeServer(t)
	s.names = map[int32]string{localReadsTable: "local", 2: "plain"}
	stays, moves := proto.GPID{App: localReadsTable}, proto.GPID{App: localReadsTable, Part: 1}
	expect := func(step string, answered, write float64) {
		t.Helper()
		s.collect()
		got := s.counters(t)
		for outcome, want := range map[string]float64{"answered": answered, "write": write, "expiry": 0} {
			name := fmt.Sprintf(`pegasus_secondary_reads_total{outcome=%q,table="local"}`, outcome)
			if n, shown := got[name]; !shown || n != want {
				t.Errorf("%s: %s is %v (shown: %v), want %v", step, name, n, shown, want)
			}
		}
		for name := range got {
			if strings.Contains(name, "secondary_reads") && strings.Contains(name, "plain") {
				t.Errorf("%s: a table without the setting has %s", step, name)
			}
		}
	}
	s.serve(proto.GPID{App: 2}, 1000, 1000)
	s.serve(stays, 1, 1000)
	s.serve(moves, 10, 1000)
	s.replicas[moves].SecondaryReads[secondaryread.Write] = 5
	expect("at first", 11, 5)

	delete(s.replicas, moves)
	s.serve(moves, 100, 1000) // only the refusals reveal that it was reopened
	s.replicas[moves].SecondaryReads[secondaryread.Write] = 2
	expect("after a reopening", 111, 7)

	delete(s.replicas, moves)
	s.serve(stays, 2, 1000)
	expect("after a move", 113, 7)
}
