package scenario

import (
	"math"
	"testing"

	"pegasus/perf"
)

// However fast the machine is, half of the operations write and the data stays within its budget.
func TestSoakMix(t *testing.T) {
	w := &perf.Workload{KeySize: 16, ValueSize: 100}
	for operations, inserts := range map[float64]float64{1e6: 0.25e6, 1e10: soakGrowth / 116} {
		m := soakMix(w, operations)
		if math.Abs(m[perf.Insert]*operations-inserts) > 1 || math.Abs(m[perf.Insert]+m[perf.Put]-0.5) > 1e-9 {
			t.Errorf("%g operations: %v, want %.0f inserts", operations, m, inserts)
		}
	}
}
