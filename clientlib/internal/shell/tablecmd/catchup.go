package tablecmd

import (
	"fmt"
	"math"
	"time"
)

// A copy catches up in rounds, each of which applies the writes made during the one before. While
// the copy is faster than the clients, the rounds get shorter. The last round predicts how long the
// remaining writes will take. No server's clock is involved.

const (
	// gainWindow is the period in which the backlog must shrink by a tenth.
	gainWindow = 10 * time.Second
	// maxLostWindows is the number of periods without such a gain after which a copy is given up.
	maxLostWindows = 3
	// unknownTime is the prediction of a round that has read nothing.
	unknownTime = time.Duration(math.MaxInt64)
)

// round is the measurement of a round.
type round struct {
	took    time.Duration
	records int64 // copied
	read    int64 // log entries copied
	behind  int64 // log entries left at the end
}

// remaining predicts how long the entries that are left will take: no less than this round, which
// may have been spent on round trips.
func (r round) remaining() time.Duration {
	switch {
	case r.behind == 0:
		return 0
	case r.read == 0:
		return unknownTime
	}
	return time.Duration(min(float64(r.took)*max(float64(r.behind)/float64(r.read), 1), float64(unknownTime/2)))
}

// catchUp decides when a copy is close enough to its original, or never will be.
type catchUp struct {
	goal time.Duration // for the remaining work

	first       int64 // the backlog at the start
	total       round
	previous    time.Duration // the prediction of the previous round
	windowStart round         // total at that time
	lostWindows int
}

func newCatchUp(goal time.Duration, behind int64) *catchUp {
	return &catchUp{goal: goal, first: behind, previous: unknownTime, windowStart: round{behind: behind}}
}

// add takes a round. It reports whether the remaining work meets the goal and further rounds would
// not shorten it much, or fails if the copy cannot catch up.
func (u *catchUp) add(r round) (done bool, err error) {
	u.total = round{u.total.took + r.took, u.total.records + r.records, u.total.read + r.read, r.behind}
	left, previous := r.remaining(), u.previous
	u.previous = left
	if left <= u.goal {
		return left <= u.goal/8 || left > previous/4*3, nil
	}
	if u.total.took-u.windowStart.took < gainWindow {
		return false, nil
	}
	if r.behind*10 >= u.windowStart.behind*9 {
		u.lostWindows++
	}
	u.windowStart = u.total
	if u.lostWindows < maxLostWindows {
		return false, nil
	}
	return false, u.failure()
}

// records estimates the number of records in some log entries.
func (u *catchUp) records(entries int64) float64 {
	return float64(entries) * float64(max(u.total.records, 1)) / float64(max(u.total.read, 1))
}

func (u *catchUp) failure() error {
	t := u.total
	seconds := t.took.Seconds()
	return fmt.Errorf("the copy cannot catch up: for %.0f s, clients wrote about %.0f records/s and it copied %.0f/s, and it is about %.0f records behind; "+
		"the table is unchanged: try again when it gets fewer writes, from a machine near the servers",
		seconds, u.records(t.read+t.behind-u.first)/seconds, float64(t.records)/seconds, u.records(t.behind))
}
