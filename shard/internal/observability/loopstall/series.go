package loopstall

import (
	"fmt"
	"time"
)

const (
	// seriesWindow is the time over which the short stalls of a loop are added up.
	seriesWindow = 10 * time.Second
	// A series is reported if it takes busyPercent of its window, or faultPercent without the causes
	// that load alone produces. The alert PegasusLoopStalls uses the same thresholds.
	busyPercent  = 50
	faultPercent = 10
)

// Series is the sum of the stalls of one loop that were shorter than Notable, within a window.
type Series struct {
	Count  int
	Total  time.Duration
	Causes Breakdown
	Window time.Duration
}

// String gives the share of the window that was lost, and the causes.
func (s *Series) String() string {
	// The first stall may have begun before the window.
	percent := min(100*s.Total/s.Window, 100)
	return fmt.Sprintf("%d short stalls that took %d%% of %v: %v", s.Count, percent, s.Window.Round(time.Second), &s.Causes)
}

func (s *Series) significant() bool {
	load := s.Causes[CPU] + s.Causes[RunQueue] + s.Causes[Lock]
	return 100*s.Total >= busyPercent*s.Window || 100*(s.Total-load) >= faultPercent*s.Window
}

// window adds up the short stalls of each loop. It reads no clock.
type window struct {
	began time.Time
	loops []windowLoop
}

type windowLoop struct {
	series  Series
	longest Stall
}

func (w *window) add(s *Stall) {
	l := &w.loops[s.Shard]
	l.series.Count++
	l.series.Total += s.Total
	l.series.Causes.add(&s.Causes)
	if s.Total > l.longest.Total {
		l.longest = *s
	}
}

// advance starts the next window when it is due. If the last one has a significant series, advance
// returns its longest stall. Most causes stop all loops, so only the worst loop is reported.
func (w *window) advance(now time.Time) (worst *Stall) {
	if w.began.IsZero() {
		w.began = now
	}
	length := now.Sub(w.began)
	if length < seriesWindow {
		return nil
	}
	for i := range w.loops {
		l := &w.loops[i]
		l.series.Window = length
		if l.series.significant() && (worst == nil || l.series.Total > worst.Series.Total) {
			worst = new(l.longest)
			worst.Series = new(l.series)
		}
	}
	w.began = now
	clear(w.loops)
	return worst
}
