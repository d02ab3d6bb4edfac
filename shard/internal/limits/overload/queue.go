package overload

import "time"

const (
	// A queue is congested if at least crowd requests wait for longWait. A few requests that wait
	// long only show a slow disk or a busy machine.
	longWait = 500 * time.Millisecond
	crowd    = 8
	// manyShed is the number of requests shed in a round that also makes a queue congested. Clients
	// with short timeouts never wait long.
	manyShed = 10
)

// Counters describe the requests of one table on one event loop. All but Queued only grow.
type Counters struct {
	Used   time.Duration // on the loop and in lanes
	Queued int           // requests that wait now
	Waits  uint64        // requests that have left a queue, shed or not
	Waited time.Duration // the sum of their delays
	Shed   uint64        // for any reason
	// Late counts the shed requests that expired or found the queue full. The others were shed
	// because of their client or of memory.
	Late uint64
}

// since returns the growth of the counters. Counters that were reset count from zero.
func (c Counters) since(old Counters) Counters {
	if c.Used < old.Used || c.Waits < old.Waits || c.Shed < old.Shed {
		return c
	}
	return Counters{c.Used - old.Used, c.Queued, c.Waits - old.Waits, c.Waited - old.Waited, c.Shed - old.Shed, c.Late - old.Late}
}

// round is the activity of a queue between two samples.
type round struct {
	Counters
	length    time.Duration
	standing  time.Duration // how long some queued requests have waited at least
	congested bool
}

// queue follows the counters of one table on one loop.
type queue struct {
	name   string
	last   Counters
	rounds [window]round
	// At least stuck requests have been queued since stuckSince. Delays are only counted when a
	// request leaves the queue, which is too late for a queue that hardly moves.
	stuck      int
	stuckSince time.Duration
}

// advance returns the round that ends with a sample.
func (q *queue) advance(c Counters, at, length time.Duration) round {
	r := round{Counters: c.since(q.last), length: length}
	q.last = c
	if q.stuck = min(q.stuck-int(r.Waits), c.Queued); q.stuck > 0 {
		r.standing = at - q.stuckSince
	}
	// By Little's law, Waited/length is the mean number of waiting requests.
	slow := r.Waits >= 1 && r.Waited >= longWait*time.Duration(r.Waits) && (c.Queued >= crowd || r.Waited >= crowd*length)
	r.congested = slow || r.Late >= manyShed || q.stuck >= crowd && r.standing >= longWait
	if q.stuck < crowd {
		q.stuck, q.stuckSince = c.Queued, at
	}
	return r
}
