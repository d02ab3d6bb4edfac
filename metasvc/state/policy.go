package state

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"pegasus/netcore/proto"
)

// Policies schedule recurring backups. The leader checks every second whether a backup is due.

// Policy says which tables are backed up, when, and how many backups are kept.
type Policy struct {
	Name     string `thrift:"1"`
	Provider string `thrift:"2"`
	// Apps are the IDs of Tables, ascending, for requests and for meta servers of earlier releases.
	Apps []int32 `thrift:"3"`
	// All adds every table that exists when a backup begins.
	All      bool  `thrift:"4,opt"`
	Interval int64 `thrift:"5"` // seconds
	// Keep is the number of complete backups to keep. KeepSeconds, if not 0, is their maximum age;
	// the newest backup is always kept.
	Keep        int32 `thrift:"6"`
	KeepSeconds int64 `thrift:"7,opt"`
	// Hour and Minute are the start time, in the meta servers' time zone; hour 24 means any time.
	Hour        int32 `thrift:"8"`
	Minute      int32 `thrift:"9"`
	Disabled    bool  `thrift:"10,opt"`
	Incremental bool  `thrift:"11,opt"`

	Added int64 `thrift:"12"` // unix seconds
	// LastStart is the last backup, whatever its outcome, and LastGood the last complete one.
	LastStart int64 `thrift:"13,opt"`
	LastGood  int64 `thrift:"14,opt"`
	Failures  int64 `thrift:"15,opt"`

	Tables []BackedUpTable `thrift:"16,opt"` // see policytables.go
}

// maxPolicies bounds the policies.
const maxPolicies = 256

// SetPolicy adds, replaces or removes a policy. The fields that only backups change, and the names
// of its tables, are taken from the state.
type SetPolicy struct {
	Policy Policy `thrift:"1"`
	New    bool   `thrift:"2"` // it must not exist; otherwise it must
	Remove bool   `thrift:"3"`
}

// Policy returns a policy, or nil.
func (s *State) Policy(name string) *Policy { return s.policies[name] }

// Policies returns all policies by name.
func (s *State) Policies() []*Policy {
	out := make([]*Policy, 0, len(s.policies))
	for _, name := range slices.Sorted(maps.Keys(s.policies)) {
		out = append(out, s.policies[name])
	}
	return out
}

func (c *SetPolicy) apply(s *State, _ *Delta) Result {
	old := s.policies[c.Policy.Name]
	switch {
	case c.New && old != nil:
		return Result{Err: proto.ErrInvalidParameters, Hint: PolicyTaken(c.Policy.Name)}
	case c.New && len(s.policies) >= maxPolicies:
		return Result{Err: proto.ErrCapacityExceeded, Hint: "too many backup policies"}
	case !c.New && old == nil:
		return Result{Err: proto.ErrInvalidParameters, Hint: "there is no such backup policy"}
	}
	s.revision++
	if c.Remove {
		delete(s.policies, c.Policy.Name)
		return Result{}
	}
	p := c.Policy
	var known []BackedUpTable
	res := Result{}
	if old != nil {
		res.OldFlag = old.Disabled
		p.Added, p.LastStart, p.LastGood, p.Failures = old.Added, old.LastStart, old.LastGood, old.Failures
		known = old.Tables
	}
	s.setTables(&p, p.Apps, known)
	s.policies[p.Name] = &p
	return res
}

func (c *SetPolicy) tell(*State, *Delta) (kind, text string) {
	did := "changed"
	switch {
	case c.New:
		did = "added"
	case c.Remove:
		did = "removed"
	case c.Policy.Disabled:
		did = "changed, and disabled"
	}
	return "config", fmt.Sprintf("backup policy %s %s", c.Policy.Name, did)
}

// startWindow is how long after its time of day a backup may still begin. One that missed it waits
// for the next day.
const startWindow = time.Hour

// Next returns when the next backup of a policy begins; at or before now means that it is due. zone
// is the meta servers' time zone. After a last backup in the future, the schedule restarts.
func (p *Policy) Next(now time.Time, zone *time.Location) time.Time {
	added, first := time.Unix(p.Added, 0), p.LastStart == 0 || InFuture(p.LastStart, now.UnixMilli())
	if InFuture(added.UnixMilli(), now.UnixMilli()) {
		added = now
	}
	last := time.UnixMilli(p.LastStart).In(zone)
	// Count calendar days, since a day may have 23 hours.
	again := last.AddDate(0, 0, int(p.Interval/86400)).Add(time.Duration(p.Interval%86400) * time.Second)
	if p.Hour >= 24 {
		if first {
			return added
		}
		return again
	}
	from := added.In(zone).Add(-startWindow)
	if !first {
		// Backups begin slightly late; the delay must not accumulate.
		from = again
		if late := last.Sub(p.timeOfDay(last, 0)); late > 0 {
			from = from.Add(-late)
		}
	}
	if missed := now.In(zone).Add(-startWindow); from.Before(missed) {
		from = missed
	}
	at := p.timeOfDay(from, 0)
	if at.Before(from) {
		at = p.timeOfDay(from, 1)
	}
	return at
}

// timeOfDay returns the start time on the day of t, or the given number of days later.
func (p *Policy) timeOfDay(t time.Time, days int) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day()+days, int(p.Hour), int(p.Minute), 0, 0, t.Location())
}

// StartTime formats the start time as HH:MM.
func (p *Policy) StartTime() string { return fmt.Sprintf("%02d:%02d", p.Hour, p.Minute) }

// PolicyTaken returns the error text of Apache Pegasus for a policy name that is in use.
func PolicyTaken(name string) string {
	return fmt.Sprintf("invalid policy name: '%s', policy name is already exist", name)
}
