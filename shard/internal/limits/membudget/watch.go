package membudget

import (
	"time"

	"go.uber.org/zap"
)

const (
	warnAgain = 10 * time.Second // at the earliest
	freeAgain = 10 * time.Second
	// After replies have held burstBytes, the memory is worth returning to the operating system.
	burstBytes = 64 << 20
)

// Watch monitors a Budget. The zero value is ready. It belongs to one goroutine.
type Watch struct {
	seen  Stats     // at the last warning
	told  time.Time // when that was
	freed time.Time // when memory was last returned to the system
	burst bool      // much was held since
}

// Look is called every second, and logs reads that were held back. After a burst it reports that
// memory should be returned to the operating system: the Go runtime would keep it for minutes.
func (w *Watch) Look(m *Budget, now time.Time, logger *zap.Logger) (free bool) {
	if s := m.Stats(); s.Waited+s.Refused > w.seen.Waited+w.seen.Refused && now.Sub(w.told) >= warnAgain {
		logger.Warn("requests are held back until clients have received other replies: "+
			"limits.max_replies bounds those of all connections, half of limits.max_outbound those of one",
			zap.Int64("held", s.Held), zap.Int64("limit", s.Limit), zap.Int("waiting", s.Waiting),
			zap.Uint64("waited", s.Waited-w.seen.Waited), zap.Uint64("refused", s.Refused-w.seen.Refused))
		w.seen, w.told = s, now
	}
	peak := m.Peak()
	if peak >= burstBytes {
		w.burst = true
	}
	if free = w.burst && peak < burstBytes/4 && now.Sub(w.freed) >= freeAgain; free {
		w.burst, w.freed = false, now
	}
	return free
}
