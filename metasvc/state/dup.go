package state

import (
	"fmt"
	"slices"

	"pegasus/netcore/health/statename"
	"pegasus/netcore/proto"
)

// A duplication sends the writes of a table to another cluster. The state holds its configuration
// and the last reported progress of each partition; the primaries do the work.

// Duplication is one duplication of a table.
type Duplication struct {
	ID       int32                     `thrift:"1"` // start in Unix seconds, or the next free number
	Status   proto.DuplicationStatus   `thrift:"2"`
	Remote   string                    `thrift:"3"` // name of the other cluster
	Created  int64                     `thrift:"4"` // unix milliseconds
	FailMode proto.DuplicationFailMode `thrift:"5"`
	Table    string                    `thrift:"6"` // name of the remote table
	Replicas int32                     `thrift:"7"` // replica count of the remote table
	Copy     bool                      `thrift:"8"` // existing records are sent too
	// Confirmed holds, by partition, the decree up to which the other cluster has all writes; -1 if
	// unknown.
	Confirmed []proto.Decree `thrift:"9"`
	// There holds, by partition, the ID of the remote table that confirmed them, since another
	// table may take over its name.
	There map[int32]int32 `thrift:"10"`
	// Newest holds, by partition, the timestamp up to which the remote table had all writes. It
	// gives the lag even after the log has been deleted.
	Newest map[int32]int64 `thrift:"11,opt"`
	// Receipts holds the last reported receipt of each partition.
	Receipts map[int32]proto.DuplicationReceipt `thrift:"12,opt"`
	// Partitions is the partition count when the duplication was added; 0: unknown.
	Partitions int32 `thrift:"13,opt"`
	// Halved has a bit for each of those partitions that a running split had already divided.
	Halved []byte `thrift:"14,opt" json:",omitempty"`
}

// SetDuplication adds a duplication or changes its status and fail mode. DupRemoved ends it.
type SetDuplication struct {
	AppID       int32       `thrift:"1"`
	Duplication Duplication `thrift:"2"`
	Now         int64       `thrift:"3,opt"` // unix seconds, of a removal
}

// NoteDuplications stores the progress of duplications, and which tables receive duplicated writes.
type NoteDuplications struct {
	Parts  []DuplicatedPart `thrift:"1"`
	Shared []int32          `thrift:"2"`
	// Newest holds the new Duplication.Newest for each of Parts; 0 means unchanged.
	Newest []int64 `thrift:"3,opt"`
}

// DuplicatedPart is the progress of a duplication in one partition.
type DuplicatedPart struct {
	GPID      proto.GPID               `thrift:"1"`
	ID        int32                    `thrift:"2"`
	Confirmed proto.Decree             `thrift:"3"`
	There     int32                    `thrift:"4"`     // see Duplication; 0: as before
	Receipt   proto.DuplicationReceipt `thrift:"5,opt"` // zero: as before
}

// Duplication returns a duplication of the table, or nil.
func (a *App) Duplication(id int32) *Duplication {
	if i := slices.IndexFunc(a.Duplications, func(d Duplication) bool { return d.ID == id }); i >= 0 {
		return &a.Duplications[i]
	}
	return nil
}

// duplicationTo finds a duplication that conflicts with a new one: from the same table to the same
// cluster, or from another table to the same remote table.
func (s *State) duplicationTo(app *App, remote, table string) (same *Duplication, other *App) {
	for i := range app.Duplications {
		if d := &app.Duplications[i]; d.Remote == remote {
			return d, nil
		}
	}
	for _, a := range s.apps {
		if a == app || !a.Available() {
			continue
		}
		for _, d := range a.Duplications {
			if d.Remote == remote && d.Table == table {
				return nil, a
			}
		}
	}
	return nil, nil
}

func (c *SetDuplication) check(s *State) (res Result, done bool) {
	a, n := s.App(c.AppID), &c.Duplication
	if a == nil || !a.Available() {
		return Result{Err: proto.ErrAppNotExist}, true
	}
	old := a.Duplication(n.ID)
	if old != nil || n.Status == proto.DupRemoved {
		return Result{Err: proto.ErrObjectNotFound}, old == nil
	}
	if same, other := s.duplicationTo(a, n.Remote, n.Table); same != nil {
		return Result{Err: proto.ErrDupExist, AppID: c.AppID, Dup: same.ID}, true
	} else if other != nil {
		return Result{Err: proto.ErrInvalidParameters, Hint: fmt.Sprintf(
			"illegal operation: another app(%s) is also duplicated to the same remote app(cluster=%s, app=%s)", other.Info.AppName, n.Remote, n.Table)}, true
	}
	return Result{}, false
}

func (c *SetDuplication) apply(s *State, d *Delta) Result {
	a, n := s.App(c.AppID), c.Duplication
	switch old := a.Duplication(n.ID); {
	case n.Status == proto.DupRemoved:
		a.noteEnded(old, c.Now)
		a.Duplications = slices.DeleteFunc(a.Duplications, func(d Duplication) bool { return d.ID == n.ID })
	case old != nil:
		old.Status, old.FailMode = n.Status, n.FailMode
	default:
		n.Confirmed = make([]proto.Decree, len(a.Partitions))
		for i := range n.Confirmed {
			n.Confirmed[i] = -1
		}
		if s.enforcesConflicts() { // a split may have advanced since the proposal
			n.Partitions, n.Halved = a.division()
		}
		a.Duplications = append(a.Duplications, n)
	}
	on := slices.ContainsFunc(a.Duplications, func(d Duplication) bool { return d.Status != proto.DupInit })
	a.Info.Duplicating = &on
	s.touch(a, d)
	return Result{AppID: c.AppID, Dup: n.ID}
}

func (c *SetDuplication) tell(s *State, _ *Delta) (kind, text string) {
	n := &c.Duplication
	return "config", fmt.Sprintf("the duplication of table %s to cluster %s is now %s", s.appName(c.AppID), n.Remote, statename.Of(n.Status))
}

// touch marks a table as changed, so that its nodes are notified.
func (s *State) touch(a *App, d *Delta) {
	s.revision++
	a.Revision = s.revision
	d.Apps = append(d.Apps, a.Info.AppID)
}

func (c *NoteDuplications) apply(s *State, d *Delta) Result {
	changed, gap := false, 0 // gap: the last partition found with nothing confirmed
	for _, id := range c.Shared {
		if a := s.App(id); a != nil && !a.Shared {
			a.Shared = true
			s.touch(a, d)
		}
	}
	for i, p := range c.Parts {
		a := s.App(p.GPID.App)
		if a == nil || a.Duplication(p.ID) == nil || int(p.GPID.Part) >= len(a.Duplication(p.ID).Confirmed) {
			continue
		}
		dup := a.Duplication(p.ID)
		if p.There != 0 && p.There != dup.There[p.GPID.Part] {
			if dup.There == nil {
				dup.There = map[int32]int32{}
			}
			dup.There[p.GPID.Part] = p.There
			changed = true
			if !slices.Contains(d.Apps, p.GPID.App) {
				s.touch(a, d) // the next primary has to know
			}
		}
		if i < len(c.Newest) && c.Newest[i] != 0 {
			if dup.Newest == nil {
				dup.Newest = map[int32]int64{}
			}
			dup.Newest[p.GPID.Part] = c.Newest[i]
		}
		if old := dup.Receipts[p.GPID.Part]; p.Receipt.Mark != 0 && p.Receipt != old {
			if dup.Receipts == nil {
				dup.Receipts = map[int32]proto.DuplicationReceipt{}
			}
			dup.Receipts[p.GPID.Part] = p.Receipt
			changed = true
			if p.Receipt.Stream != old.Stream && !slices.Contains(d.Apps, p.GPID.App) {
				s.touch(a, d) // with the old stream the next primary would send everything again
			}
		}
		if p.Confirmed <= dup.Confirmed[p.GPID.Part] {
			continue
		}
		dup.Confirmed[p.GPID.Part] = p.Confirmed
		changed = true
		if dup.Status == proto.DupPrepare && dup.allConfirmed(&gap) {
			dup.Status = proto.DupLog
			s.touch(a, d)
		}
	}
	if changed && len(d.Apps) == 0 {
		s.revision++
	}
	return Result{}
}

// allConfirmed reports whether every partition has a confirmed decree. It checks the partition gap
// first and stores the last unconfirmed partition there, so that a command with many partitions
// does not search for each.
func (d *Duplication) allConfirmed(gap *int) bool {
	if *gap < len(d.Confirmed) && d.Confirmed[*gap] == -1 {
		return false
	}
	for i, confirmed := range slices.Backward(d.Confirmed) {
		if confirmed == -1 {
			*gap = i
			return false
		}
	}
	return true
}

func (*NoteDuplications) tell(*State, *Delta) (kind, text string) { return "", "" }

// inheritReceipt gives the child of a split the receipt of its parent, which covers its records.
func (d *Duplication) inheritReceipt(parent, child int32) {
	if r, ok := d.Receipts[parent]; ok {
		d.Receipts[child] = r
	}
}

// resumableSeconds is how long a removed duplication can be added again without losing deletes. It
// is an hour less than engine.TombstoneLife, for clocks that differ.
const resumableSeconds = 7*86400 - 3600

// noteEnded records a removed duplication, if the remote table was recently up to date.
func (a *App) noteEnded(d *Duplication, now int64) {
	a.EndedDuplications = slices.DeleteFunc(a.EndedDuplications, func(e proto.EndedDuplication) bool {
		return e.Until <= now || e.Remote == d.Remote && e.Table == d.Table
	})
	if !d.Copy || d.Status == proto.DupPrepare || now == 0 {
		return
	}
	// The other table lacks the deletes since it fell behind, which may be long before the removal.
	// Watermarks of a duplication that is up to date are at most a day old.
	since := now
	for _, r := range d.Receipts {
		since = min(since, r.Mark/1e6)
	}
	a.EndedDuplications = append(a.EndedDuplications, proto.EndedDuplication{
		Remote: d.Remote, Table: d.Table, There: d.There[0], Until: since + resumableSeconds,
	})
}
