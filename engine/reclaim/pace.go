package reclaim

import "time"

// Pace limits the share of time that background compactions take. Once they have used up Burst,
// they rest for Rest times as long as they work.
type Pace struct {
	Rest  int
	Burst time.Duration

	paidAt time.Time // when the work so far has been rested for
}

// WorkerPace limits the surveys and steps of a worker to a third of its time.
func WorkerPace() Pace { return Pace{Rest: 2, Burst: 30 * time.Second} }

// Worked notes work that has ended now, and returns how long to rest.
func (p *Pace) Worked(now time.Time, took time.Duration) time.Duration {
	if began := now.Add(-took); p.paidAt.Before(began) {
		p.paidAt = began
	}
	p.paidAt = p.paidAt.Add(time.Duration(1+p.Rest) * took)
	return max(0, p.RestsUntil().Sub(now))
}

// RestsUntil returns the time before which no work may start.
func (p *Pace) RestsUntil() time.Time { return p.paidAt.Add(-time.Duration(p.Rest) * p.Burst) }
