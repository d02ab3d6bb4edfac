package lag

import "time"

// CPUBounds are the CPU times by which long turns are counted. Shorter turns are not measured one
// by one; see baselineAge.
var CPUBounds = [...]time.Duration{
	3 * time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond, 20 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond,
}

// LongTurns returns the number of turns that have used more CPU time than CPUBounds[i]. Any
// goroutine may call it.
func (m *Meter) LongTurns(i int) uint64 { return m.longTurns[i].Load() }

func (m *Meter) countTurn(cpu time.Duration) {
	for i := 0; i < len(CPUBounds) && cpu > CPUBounds[i]; i++ {
		m.longTurns[i].Add(1)
	}
}
