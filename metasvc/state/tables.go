package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pegasus/netcore/proto"
)

// RecallApp takes a dropped table back into service. Now is the Unix time up to which the leader
// counted dropped tables as expired.
type RecallApp struct {
	Request proto.RecallAppRequest `thrift:"1"`
	Now     int64                  `thrift:"2"`
}

// RenameApp gives a table another name.
type RenameApp struct {
	Request proto.RenameAppRequest `thrift:"1"`
}

// SetIdempotent sets the switch atomic_idempotent of a table.
type SetIdempotent struct {
	AppID int32 `thrift:"1"`
	Value bool  `thrift:"2"`
}

func (c *RecallApp) check(s *State) (Result, bool) {
	a := s.App(c.Request.AppID)
	switch {
	case a == nil:
		return Result{Err: proto.ErrAppNotExist}, true
	case a.Available():
		return Result{Err: proto.ErrAppExist}, true
	case a.Info.Status != proto.AppDropped:
		return Result{Err: a.Busy()}, true
	case a.Info.ExpireSecond <= c.Now:
		return Result{Err: proto.ErrAppNotExist}, true
	}
	if name := c.name(a); s.names[name] != nil || len(name) > MaxNameLen {
		return Result{Err: proto.ErrInvalidParameters}, true
	}
	return Result{}, false
}

// name returns the name of the recalled table.
func (c *RecallApp) name(a *App) string { return cmp.Or(c.Request.NewAppName, a.Info.AppName) }

// apply reopens the registers without members. The guardian then appoints the node that was primary
// at the drop, the only one certain to have every acknowledged write.
func (c *RecallApp) apply(s *State, d *Delta) Result {
	a := s.App(c.Request.AppID)
	s.revision++
	a.Revision = s.revision
	s.keepOriginal(a, c.name(a))
	a.Info.Status, a.Info.AppName = proto.AppAvailable, c.name(a)
	a.putBlock(proto.ClientBlock{})
	if a.IsCopy() { // it becomes an ordinary table
		a.Info.Envs = maps.Clone(a.Info.Envs)
		delete(a.Info.Envs, proto.EnvCopyOf)
	}
	s.names[a.Info.AppName] = a
	s.tablesChanged()
	d.Parts = slices.Grow(d.Parts, len(a.Partitions))
	for i := range a.Partitions {
		p := &a.Partitions[i]
		d.Parts = append(d.Parts, PartitionChange{GPID: proto.GPID{App: a.Info.AppID, Part: int32(i)}})
		p.Flags &^= FlagDropped
		if len(p.LastDrops) == 0 {
			p.Ballot = 0 // the partition never had a replica
		}
		p.Revision = s.revision
	}
	d.Apps = append(d.Apps, a.Info.AppID)
	return Result{AppID: a.Info.AppID}
}

func (c *RecallApp) tell(s *State, _ *Delta) (kind, text string) {
	name := s.appName(c.Request.AppID)
	return unlessEvacuated("table", name), fmt.Sprintf("a dropped table was recalled as %s", name)
}

func (c *RenameApp) check(s *State) (res Result, done bool) {
	r, a := &c.Request, s.names[c.Request.OldAppName]
	switch {
	case a == nil:
		return Result{Err: proto.ErrAppNotExist, Hint: fmt.Sprintf("ERROR: app(%s) not exist!", r.OldAppName)}, true
	case !a.Available():
		return Result{Err: a.Busy()}, true
	case a.IsCopy():
		return Result{Err: proto.ErrInvalidState, Hint: fmt.Sprintf("table %s is an unfinished copy of another table", r.OldAppName)}, true
	case s.names[r.NewAppName] != nil:
		return Result{Err: proto.ErrInvalidParameters, Hint: fmt.Sprintf("ERROR: app(%s) already exist!", r.NewAppName)}, true
	case len(r.NewAppName) > MaxNameLen:
		return Result{Err: proto.ErrInvalidParameters, Hint: fmt.Sprintf("ERROR: a name of more than %d bytes", MaxNameLen)}, true
	}
	return Result{}, false
}

func (c *RenameApp) apply(s *State, d *Delta) Result {
	a := s.names[c.Request.OldAppName]
	s.revision++
	a.Revision = s.revision
	s.renaming(a, c.Request.NewAppName)
	delete(s.names, a.Info.AppName)
	a.Info.AppName = c.Request.NewAppName
	s.names[a.Info.AppName] = a
	s.tablesChanged()
	d.Apps = append(d.Apps, a.Info.AppID)
	return Result{AppID: a.Info.AppID}
}

func (c *RenameApp) tell(*State, *Delta) (kind, text string) {
	return "table", fmt.Sprintf("table %s renamed to %s", c.Request.OldAppName, c.Request.NewAppName)
}

// Idempotent is the switch atomic_idempotent.
func (a *App) Idempotent() bool { return a.Info.AtomicIdempotent != nil && *a.Info.AtomicIdempotent }

func (c *SetIdempotent) check(s *State) (Result, bool) {
	switch a := s.App(c.AppID); {
	case a == nil || !a.Available():
		return Result{Err: proto.ErrAppNotExist, Hint: hintDroppedMeanwhile}, true
	case a.Idempotent() == c.Value:
		return Result{OldFlag: c.Value, Hint: "no need to update atomic_idempotent since it's unchanged"}, true
	}
	return Result{}, false
}

func (c *SetIdempotent) apply(s *State, d *Delta) Result {
	a, value := s.App(c.AppID), c.Value
	res := Result{OldFlag: a.Idempotent()}
	a.Info.AtomicIdempotent = &value
	s.touch(a, d)
	return res
}

func (c *SetIdempotent) tell(s *State, _ *Delta) (kind, text string) {
	return "config", fmt.Sprintf("idempotent atomic writes were turned %s for table %s", onOff(c.Value), s.appName(c.AppID))
}

// Appoint makes a node the only member of a partition that has no member able to serve: after a
// recall, or on the order of an operator or a recovery. Writes that only other replicas had are
// lost.
type Appoint struct {
	GPID   proto.GPID   `thrift:"1"`
	Ballot proto.Ballot `thrift:"2"` // of the register that is replaced
	Next   proto.Ballot `thrift:"3"` // of the new one; above every ballot that a replica knows
	Node   proto.NodeID `thrift:"4"`
	// Rupture means that the node may lack writes that others had. Kept is the decree up to which
	// it certainly agrees with all former members.
	Rupture bool         `thrift:"5"`
	Kept    proto.Decree `thrift:"6"`
	// Damage is that of the node's log, if an operator has accepted its loss.
	Damage *proto.LogDamage `thrift:"7,opt" json:",omitempty"`
}

func (c *Appoint) apply(s *State, d *Delta) Result {
	a, p := s.App(c.GPID.App), s.Partition(c.GPID)
	switch {
	case p == nil:
		return Result{Err: proto.ErrObjectNotFound}
	case !a.Available():
		return Result{Err: proto.ErrAppDropped}
	case p.Ballot != c.Ballot || c.Next <= p.Ballot:
		return Result{Err: proto.ErrInvalidVersion}
	case s.nodes[c.Node] == nil:
		return Result{Err: proto.ErrObjectNotFound}
	}
	d.Parts = append(d.Parts, PartitionChange{c.GPID, p.Primary, slices.Clone(p.Secondaries)})
	s.revision++
	for _, n := range append(slices.Clone(p.Secondaries), p.Primary) {
		if !n.IsZero() {
			p.DropMember(n)
		}
	}
	p.Primary, p.Secondaries, p.Ballot = c.Node, nil, c.Next
	if c.Rupture {
		p.Rupture, p.Kept, p.CutLog = c.Next, c.Kept, c.Damage != nil
	}
	p.LastDrops = slices.DeleteFunc(p.LastDrops, p.IsMember)
	p.Revision = s.revision
	return Result{}
}

func (c *Appoint) tell(s *State, _ *Delta) (kind, text string) {
	text = fmt.Sprintf("%s: revived with %s as its only member", s.PartitionName(c.GPID), s.NodeName(c.Node))
	if c.Damage != nil {
		text += fmt.Sprintf(", from a damaged log: it %s; the copy is in %s", c.Damage.Outcome(), c.Damage.Copy)
	}
	return "partition", text
}

// SetReplicas sets max_replica_count of a table and all its partitions. Apache Pegasus changes them
// one by one and keeps the environment max_replica_count.update meanwhile; one entry of the journal
// does it at once.
type SetReplicas struct {
	AppID int32 `thrift:"1"`
	Count int32 `thrift:"2"`
}

const hintDroppedMeanwhile = "the table was dropped meanwhile"

func (c *SetReplicas) check(s *State) (Result, bool) {
	a := s.App(c.AppID)
	if a == nil || !a.Available() {
		return Result{Err: proto.ErrAppNotExist, Hint: hintDroppedMeanwhile}, true
	}
	if hint := a.ReplicaCountError(); hint != "" {
		return Result{Err: proto.ErrInconsistentState, Hint: hint}, true
	}
	return Result{OldCount: c.Count, Hint: "no need to update max_replica_count since it's not changed"}, c.Count == a.Info.MaxReplicaCount
}

func (c *SetReplicas) apply(s *State, d *Delta) Result {
	a := s.App(c.AppID)
	res := Result{OldCount: a.Info.MaxReplicaCount}
	a.Info.MaxReplicaCount = c.Count
	s.touch(a, d)
	return res
}

func (c *SetReplicas) tell(s *State, _ *Delta) (kind, text string) {
	return "config", fmt.Sprintf("replica count of table %s set to %d", s.appName(c.AppID), c.Count)
}
