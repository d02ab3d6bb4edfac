package overload

import (
	"fmt"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// Usage is the state of one kind of memory.
type Usage struct {
	Kind        string
	Held, Limit int64  // bytes
	Waiting     int    // requests that wait for this memory now
	Refused     uint64 // reservations so far
	// Backpressure is set if clients are slowed down as the memory fills, so that it can be
	// exhausted without a refusal.
	Backpressure bool
	// HeaviestOwner, unless nil, describes the table or user that holds the most, or returns "".
	// It is called only for a problem.
	HeaviestOwner func() (owner string, bytes int64)
}

// short reports whether clients are held up. With little memory in use, requests only wait for the
// share of their own connection.
func (u *Usage) short() bool {
	return u.Waiting > 0 && u.Held >= u.Limit/2 || u.Backpressure && u.Held >= u.Limit/3*2
}

// Memory watches the memory budget of a server. The zero value is ready for use.
type Memory struct{ kinds []memoryKind }

type memoryKind struct {
	alarm   alarm
	refused [window]uint64 // Usage.Refused in the last rounds, the oldest first
}

// Observe ends a round, and returns a problem for each exhausted kind. The kinds must be in the
// same order in every round.
func (w *Memory) Observe(usage []Usage) (list []proto.Problem) {
	if w.kinds == nil {
		w.kinds = make([]memoryKind, len(usage))
	}
	for i, u := range usage {
		k := &w.kinds[i]
		short := u.Refused > k.refused[window-1] || u.short()
		recent := u.Refused - k.refused[0]
		copy(k.refused[:], k.refused[1:])
		k.refused[window-1] = u.Refused
		if k.alarm.note(short) {
			list = append(list, u.describe(float64(recent)/window))
		}
	}
	return list
}

func (u *Usage) describe(refusedPerSec float64) proto.Problem {
	detail := fmt.Sprintf("%d of %d MiB in use, %d requests waiting, %.1f refused per second", u.Held>>20, u.Limit>>20, u.Waiting, refusedPerSec)
	owner, bytes := "", int64(0)
	if u.HeaviestOwner != nil {
		owner, bytes = u.HeaviestOwner()
	}
	if owner != "" {
		detail += fmt.Sprintf("; the most, %d MiB, by %s", bytes>>20, owner)
	}
	return problem.MemoryExhausted.New(u.Kind, detail)
}
