// Package overload decides whether a replica server is overloaded or out of memory, and names the
// table that causes it. The caller passes the server's counters once a second, which is one round.
//
// The rules count rounds and not time, so a process that was stopped or starved for a while sees
// one bad round, which raises nothing. The package reads no clock, and does not know how requests
// are scheduled.
package overload

const (
	// window is the number of rounds that rates cover, and that must be calm to end an alarm.
	window = 5
	// raiseAfter is the number of bad rounds within the window that raise an alarm.
	raiseAfter = 3
)

// alarm smooths a condition that is sampled once a round.
type alarm struct {
	bad    [window]bool
	next   int
	raised bool
}

// note records a round and reports whether the alarm is raised.
func (a *alarm) note(bad bool) bool {
	a.bad[a.next], a.next = bad, (a.next+1)%window
	count := 0
	for _, b := range a.bad {
		if b {
			count++
		}
	}
	a.raised = count >= raiseAfter || a.raised && count > 0
	return a.raised
}
