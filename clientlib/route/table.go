package route

import (
	"slices"
	"time"

	"pegasus/netcore/proto"
)

// The distance between two questions about a table doubles from askFirst to askMost while answers
// bring nothing new. For the first askKeen, in which a lost server is replaced even if the meta
// leader was lost with it, it stays below askSoon: requests wait for that answer.
const (
	askFirst = 20 * time.Millisecond
	askSoon  = 200 * time.Millisecond
	askMost  = time.Second
	askKeen  = 6 * time.Second
)

// openExact is how many times in a row a table is looked up before an answer may be older than the
// look-up.
const openExact = 8

// Table is what a client knows of a table, and what it has still to ask. The zero value knows nothing and wants to know
// everything.
//
// It stands for a name, and so for the table that has the name now. Servers go on serving a table
// that was renamed, so that nobody learns of it by a refusal: Look asks for that alone. While no
// table has the name, requests go on to the one that had it, as long as that is served where it
// was; the clients of Apache Pegasus do the same.
type Table struct {
	// Rand spreads pauses; it is set before the first use.
	Rand Rand

	m       *Map // nil before the first answer
	gone    proto.ErrCode
	missing proto.ErrCode
	known   time.Duration // when the question began that was answered last
	asking  bool
	asked   []int32       // by the question under way; nil means all
	began   time.Duration // of that question
	failed  time.Duration // when the last one began that had no answer
	serious bool          // that question: requests were refused
	wanted  []int32       // in doubt, not asked yet, sorted; unused when all is true
	all     bool
	refused bool          // requests were, since the last question began
	look    bool          // whose the name is
	due     time.Duration // the next question must not be asked earlier
	last    time.Duration // when the last one ended
	futile  int           // questions in a row that brought nothing new
	since   time.Duration // when the first of them ended

	surveyed time.Duration // when the last question began that was answered for all partitions
	survey   bool          // the question under way, or the last one, is a look at all partitions

	opened time.Duration // when the table was looked up last
	opens  int           // how many times in a row, with less than askMost in between
}

// Question is what meta is to be asked. No partitions means all.
type Question struct{ Partitions []int32 }

// Map returns the newest map, nil before the first answer.
func (t *Table) Map() *Map { return t.m }

// Gone says why requests cannot be served, with what meta said in place of a configuration, such as
// proto.ErrObjectNotFound for a table that does not exist; proto.ErrOK when they can.
func (t *Table) Gone() proto.ErrCode { return t.gone }

// Missing is what meta said last in place of a configuration; proto.ErrOK when a table has the
// name.
func (t *Table) Missing() proto.ErrCode { return t.missing }

// Known is when the question began that Map, Gone and Missing go back to: they say what was so at
// that time or later.
func (t *Table) Known() time.Duration { return t.known }

// Doubt makes the whole table worth a question.
func (t *Table) Doubt() { t.all, t.refused = true, true }

// Look makes it worth a question which table has the name.
func (t *Table) Look() { t.look = true }

// Open returns how old an answer may be for somebody who looks the table up now. A program that
// does so for each of its requests must not have meta serve as many.
func (t *Table) Open(now time.Duration) time.Duration {
	if now-t.opened > askMost {
		t.opens = 0
	}
	t.opened = now
	t.opens++
	if t.opens <= openExact {
		return 0
	}
	return doubled(askFirst, askMost, t.opens-openExact)
}

// Refresh is Doubt for somebody who needs the answer now: it cuts the distance to the last question to its least.
func (t *Table) Refresh() { t.all, t.due = true, min(t.due, t.last+askFirst) }

// Suspect reports that a partition was not served where the map of a version said. It returns true when the newest map
// says something newer, so that the request may be sent again at once; otherwise the partition has become worth a question.
func (t *Table) Suspect(part int32, version uint64) (newer bool) {
	switch {
	case t.m == nil || int(part) >= len(t.m.Entries):
		t.Doubt()
	case t.m.Entries[part].At > version:
		return true
	default:
		t.refused = true
		t.want(part)
		// It may have lost the keys of a partition that was split off from it meanwhile.
		if child := int(part) + len(t.m.Entries)/2; child < len(t.m.Entries) && t.m.Entries[child].Ballot < 0 {
			t.want(int32(child))
		}
	}
	return false
}

func (t *Table) want(part int32) {
	if i, known := slices.BinarySearch(t.wanted, part); !known {
		t.wanted = slices.Insert(t.wanted, i, part)
	}
}

// Next gives the question that is due. Otherwise ok is false, and wait is how long to wait until Next is to be called
// again, negative when that has to wait for something else to happen.
func (t *Table) Next(now time.Duration) (q Question, wait time.Duration, ok bool) {
	if t.asking || !t.all && len(t.wanted) == 0 && !t.look && t.m != nil {
		return Question{}, -1, false
	}
	if now < t.due {
		return Question{}, t.due - now, false
	}
	t.asking, t.began = true, now
	t.asked, t.survey = nil, false
	switch {
	case t.all || t.m == nil:
	case len(t.wanted) == 0 && t.m.LocalReads && now-t.surveyed >= t.m.surveyEvery():
		t.survey = true
	case len(t.wanted) == 0:
		t.asked = onlyLook
	case 2*len(t.wanted) <= len(t.m.Entries):
		t.asked = slices.Clone(t.wanted)
	}
	t.serious = t.refused
	t.all, t.wanted, t.refused, t.look = false, t.wanted[:0], false, false
	return Question{Partitions: t.asked}, 0, true
}

// onlyLook is what is asked by somebody who wants to know which table has the name: the least that
// there is.
var onlyLook = []int32{0}

// Answer takes meta's answer to the question under way. It returns whether requests that wait may find what they wait for
// now. The error is that of an answer that makes no sense, which counts as none.
func (t *Table) Answer(now time.Duration, resp *proto.QueryCfgResponse) (changed bool, err error) {
	if resp.Err == proto.ErrBusyCreating {
		t.missed(now)
		return false, resp.Err
	}
	if resp.Err != proto.ErrOK {
		t.missing, t.known = resp.Err, t.began
		if t.gone == proto.ErrOK && t.m != nil && !t.serious {
			t.asking = false // what is known is still served
			t.space(now, false)
			return false, nil
		}
		changed = t.gone != resp.Err
		t.gone = resp.Err
		t.missed(now)
		return changed, nil
	}
	old := t.m
	var next *Map
	switch {
	case t.asked == nil:
		version := uint64(1)
		if old != nil {
			version = old.Version + 1
		}
		next, err = newMap(resp, version)
	case resp.AppID != old.App || int(resp.PartitionCount) != len(old.Entries):
		// Another table of this name, or more partitions: what was answered does not fit what is known.
		t.asking, t.all, t.due = false, true, now
		return false, nil
	case resp.LocalReads && !old.LocalReads: // the zones of the other partitions' members are missing
		t.asking, t.all, t.due = false, true, now
		return false, nil
	default:
		next, err = old.merged(resp)
	}
	if err != nil {
		t.missed(now)
		return false, err
	}
	t.asking, t.m, t.known = false, next, t.began
	if t.asked == nil {
		t.surveyed = t.began
	}
	changed = t.gone != proto.ErrOK || news(old, next)
	t.gone, t.missing = proto.ErrOK, proto.ErrOK
	if changed || !t.looked() { // requests that are refused need not wait for a look
		t.space(now, changed)
	}
	return changed, nil
}

// Fail ends the question under way without an answer.
func (t *Table) Fail(now time.Duration) {
	t.failed = t.began
	t.missed(now)
}

// Failed is when the last question began that has ended without an answer.
func (t *Table) Failed() time.Duration { return t.failed }

// missed asks the same again later, unless it was only a look: whoever needs that looks again.
func (t *Table) missed(now time.Duration) {
	t.asking = false
	t.refused = t.refused || t.serious
	if t.asked == nil && !t.survey {
		t.all = true
	}
	if !t.looked() {
		for _, p := range t.asked {
			t.Suspect(p, t.m.Entries[p].At)
		}
	}
	t.space(now, false)
}

// looked tells whether the question under way, or the last one, is only about whose the name is.
func (t *Table) looked() bool { return t.survey || t.asked != nil && !t.serious }

func (t *Table) space(now time.Duration, changed bool) {
	if changed || now-t.last > askKeen { // the last one was about something else
		t.futile = 0
	}
	if t.futile == 0 {
		t.since = now
	}
	most := askMost
	if now-t.since < askKeen {
		most = askSoon
	}
	t.last = now
	t.due = now + t.Rand.Spread(doubled(askFirst, most, t.futile))
	t.futile++
}

// news tells whether a map sends requests elsewhere than the one before.
func news(old, next *Map) bool {
	if old == nil || old.App != next.App || len(old.Entries) != len(next.Entries) {
		return true
	}
	for i := range next.Entries {
		if next.Entries[i].differs(&old.Entries[i]) {
			return true
		}
	}
	return false
}
