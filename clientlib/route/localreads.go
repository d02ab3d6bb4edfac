package route

import (
	"slices"
	"time"
)

// A secondary has localPatience to answer a local read. After a failure it gets none for AvoidFor.
// By then a connection that stayed silent has been dropped, and new ones must show a sign of life,
// so a paused server delays reads only once.
const (
	localPatience = 100 * time.Millisecond
	AvoidFor      = silentMost + time.Second
)

// LocalPatience returns how long a read with some time left waits for a secondary. The primary
// gets at least half of that time.
func LocalPatience(left time.Duration) time.Duration { return min(localPatience, left/2) }

// Readers returns the members that share the reads of a partition: those nearest to a zone, or all
// for the zone "". The result is empty when the primary takes them all.
func (m *Map) Readers(part int32, zone string) []string {
	e := &m.Entries[part]
	switch {
	case !m.LocalReads || e.Primary == "" || len(e.Secondaries) == 0:
		return nil
	case zone == "":
		return append([]string{e.Primary}, e.Secondaries...)
	case m.Zone(e.Primary) == zone: // it needs no read lease, and never refuses
		return nil
	}
	return slices.DeleteFunc(slices.Clone(e.Secondaries), func(s string) bool { return m.Zone(s) != zone })
}

// surveyEvery is how often a look at a table with LocalReads asks for all partitions: no refusal
// reveals a new secondary. The interval grows with the size of the answer.
func (m *Map) surveyEvery() time.Duration {
	return 15*time.Second + time.Duration(len(m.Entries))*5*time.Millisecond
}
