package state

import (
	"fmt"
	"slices"

	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/proto"
)

// A split doubles the partitions of a table that is serving. Partition i of N, the parent, gives
// half of its keys to i+N, the child. This project's clients see 2N partitions at once; a child
// that does not exist yet has an invalid ballot, and its parent serves its keys. All other clients
// see N until every child is served, because the Go client of Apache Pegasus crashes when it scans
// an unserved partition. Each parent is split by its members in turn; the child exists once its
// primary has registered it.

// StartSplit doubles the partitions of a table. Count is the new number.
type StartSplit struct {
	AppID int32 `thrift:"1"`
	Count int32 `thrift:"2"`
}

// ControlSplit pauses, resumes or cancels the split of one parent or, with -1, of all eligible
// parents.
type ControlSplit struct {
	AppID   int32                  `thrift:"1"`
	Control proto.SplitControlType `thrift:"2"`
	Parent  int32                  `thrift:"3"`
}

// RegisterChild turns a child into a regular partition.
type RegisterChild struct {
	Update proto.UpdateConfig `thrift:"1"`
	Now    int64              `thrift:"2,opt"` // unix seconds
}

// Parents is the number of parents of a table that is being split.
func (a *App) Parents() int32 { return int32(len(a.Partitions)) / 2 }

// division returns the partition count without the children of a running split, and a bit for each
// partition whose child is registered.
func (a *App) division() (count int32, halved []byte) {
	if !a.Splitting {
		return int32(len(a.Partitions)), nil
	}
	count = a.Parents()
	halved = make([]byte, (count+7)/8)
	for i := range count {
		if !a.Partitions[count+i].Unborn() {
			halved[i/8] |= 1 << (i % 8)
		}
	}
	return count, halved
}

// ReplicaCountError returns the error text of Apache Pegasus for reading or setting a table's
// replica count during a split.
func (a *App) ReplicaCountError() string {
	for i := range a.Partitions {
		if a.Splitting && a.Partitions[i].Unborn() {
			return fmt.Sprintf("partition_max_replica_count(0) != app_max_replica_count(%d) for partition %d.%d", a.Info.MaxReplicaCount, a.Info.AppID, i)
		}
	}
	return ""
}

// check validates the start of a split, in the order observed in Apache Pegasus.
func (c *StartSplit) check(s *State) (Result, bool) {
	a := s.App(c.AppID)
	if a == nil {
		return Result{Err: proto.ErrAppNotExist, Hint: "app not existed"}, true
	}
	busy, refused := s.Refusal(a, conflict.Split)
	switch n := a.Info.PartitionCount; {
	case !a.Available():
		return Result{Err: proto.ErrAppDropped, Hint: "app dropped"}, true
	case c.Count != 2*n:
		return Result{Err: proto.ErrInvalidParameters, Hint: fmt.Sprintf("wrong partition_count, should be %d", 2*n)}, true
	case refused:
		return busy, true
	case n&(n-1) != 0:
		return Result{Err: proto.ErrInvalidParameters, Hint: fmt.Sprintf("a table of %d partitions cannot be split: that takes a power of two", n)}, true
	case c.Count > MaxAppPartitions || s.partitions+int(n) > MaxPartitions:
		return Result{Err: proto.ErrInvalidParameters, Hint: "too many partitions"}, true
	}
	return Result{}, false
}

func (c *StartSplit) apply(s *State, d *Delta) Result {
	a := s.App(c.AppID)
	for i := range a.Partitions {
		a.Partitions[i].Split = proto.SplitSplitting
	}
	a.Partitions = slices.Grow(a.Partitions, len(a.Partitions))
	for range a.Info.PartitionCount {
		a.Partitions = append(a.Partitions, Partition{Ballot: proto.InvalidBallot})
		for i := range a.Duplications {
			a.Duplications[i].Confirmed = append(a.Duplications[i].Confirmed, -1)
		}
	}
	s.partitions += int(a.Info.PartitionCount)
	a.Info.PartitionCount, a.Splitting = c.Count, true
	a.Info.Envs[EnvValidateHash] = "true" // so that clients with the old partition count are refused
	s.touch(a, d)
	return Result{}
}

func (c *StartSplit) tell(s *State, _ *Delta) (kind, text string) {
	return "table", fmt.Sprintf("table %s is being split into %d partitions", s.appName(c.AppID), c.Count)
}

// check validates an operator's request about a split, as Apache Pegasus does.
func (c *ControlSplit) check(s *State) (Result, bool) {
	res := c.validate(s.App(c.AppID))
	return res, res.Err != proto.ErrOK
}

func (c *ControlSplit) validate(a *App) Result {
	t, part := c.Control, c.Parent
	if a == nil {
		return Result{Err: proto.ErrAppNotExist, Hint: "app not existed"}
	}
	if !a.Available() {
		return Result{Err: proto.ErrAppDropped, Hint: "app dropped"}
	}
	if !a.Splitting {
		return Result{Err: proto.ErrInvalidState, Hint: fmt.Sprintf("app(%s) is not splitting", a.Info.AppName)}
	}
	if t == proto.SplitControlCancel {
		if slices.ContainsFunc(a.Partitions[a.Parents():], func(p Partition) bool { return !p.Unborn() }) {
			return Result{Err: proto.ErrChildRegistered, Hint: "some partitions have already finished split"}
		}
		return Result{}
	}
	if part < 0 {
		return Result{}
	}
	if part >= a.Parents() {
		return Result{Err: proto.ErrInvalidParameters, Hint: fmt.Sprintf("invalid parent partition index(%d)", part)}
	}
	status, want := a.Partitions[part].Split, proto.SplitSplitting
	if t == proto.SplitControlRestart {
		want = proto.SplitPaused
	}
	switch {
	case status == proto.SplitNotSplit && t == proto.SplitControlPause:
		return Result{Err: proto.ErrChildRegistered, Hint: fmt.Sprintf("partition[%d] is not splitting", part)}
	case status == proto.SplitNotSplit:
		return Result{Err: proto.ErrInvalidState, Hint: fmt.Sprintf("partition[%d] is not splitting", part)}
	case status != want:
		return Result{Err: proto.ErrInvalidState, Hint: fmt.Sprintf("partition[%d] wrong split_status(replication::split_status::%v)", part, status)}
	}
	return Result{}
}

func (c *ControlSplit) apply(s *State, d *Delta) Result {
	a := s.App(c.AppID)
	n := a.Parents()
	if c.Control == proto.SplitControlCancel {
		a.Partitions = slices.Clip(a.Partitions[:n])
		for i := range a.Duplications {
			a.Duplications[i].Confirmed = a.Duplications[i].Confirmed[:n]
		}
		s.partitions -= int(n)
		a.Info.PartitionCount, a.Splitting = n, false
	}
	for i := range a.Partitions[:n] {
		p := &a.Partitions[i]
		switch {
		case c.Control == proto.SplitControlCancel:
			p.Split = proto.SplitNotSplit
		case c.Parent >= 0 && c.Parent != int32(i):
		case c.Control == proto.SplitControlPause && p.Split == proto.SplitSplitting:
			p.Split = proto.SplitPaused
		case c.Control == proto.SplitControlRestart && p.Split == proto.SplitPaused:
			p.Split = proto.SplitSplitting
		}
	}
	s.touch(a, d)
	return Result{}
}

func (c *ControlSplit) tell(s *State, _ *Delta) (kind, text string) {
	did := map[proto.SplitControlType]string{proto.SplitControlPause: "paused", proto.SplitControlRestart: "resumed", proto.SplitControlCancel: "canceled"}
	return "table", fmt.Sprintf("the split of table %s was %s", s.appName(c.AppID), did[c.Control])
}

// hasUnregisteredChild reports whether any child is unregistered. It starts searching after the
// last registered child, where one is most likely.
func (a *App) hasUnregisteredChild(last int32) bool {
	children := a.Partitions[a.Parents():]
	for i := range children {
		if children[(int(last)+1+i)%len(children)].Unborn() {
			return true
		}
	}
	return false
}

// check validates the registration of a child. A refusal with ERR_INVALID_STATE is final, so the
// parent may continue with all keys.
func (c *RegisterChild) check(s *State) (res Result, done bool) {
	u, next := &c.Update, &c.Update.Config
	a, child := s.App(next.GPID.App), s.Partition(next.GPID)
	res = Result{Err: proto.ErrInvalidState, Config: proto.PartitionConfig{GPID: next.GPID, Ballot: proto.InvalidBallot}}
	if child == nil || !a.Available() || next.GPID.Part < a.Parents() {
		return res, true
	}
	parent := &a.Partitions[next.GPID.Part-a.Parents()]
	res.Config = a.Config(next.GPID.Part)
	switch {
	case !child.Unborn():
		if child.Ballot == next.Ballot && child.Primary == next.Primary {
			res.Err = proto.ErrOK // the answer to the first request was lost
		}
		return res, true
	case parent.Split != proto.SplitSplitting, next.Ballot != parent.Ballot+1, u.From != parent.Primary, next.Primary != parent.Primary,
		!sameNodes(next.Secondaries, parent.Secondaries):
		return res, true
	}
	return Result{}, false
}

func (c *RegisterChild) apply(s *State, d *Delta) Result {
	u := &c.Update
	g := u.Config.GPID
	a := s.App(g.App)
	at := g.Part - a.Parents()
	parent, child := &a.Partitions[at], &a.Partitions[g.Part]
	parent.Split, parent.SplitAt = proto.SplitNotSplit, u.Decree
	*child = Partition{Ballot: u.Config.Ballot, Primary: parent.Primary, Secondaries: slices.Clone(parent.Secondaries), SplitAt: u.Decree}
	if a.Splitting = a.hasUnregisteredChild(at); !a.Splitting {
		a.SplitEnded = c.Now
	}
	for i := range a.Duplications {
		// The parent duplicates the writes from before the split.
		if have := a.Duplications[i].Confirmed; have[at] >= 0 {
			have[g.Part] = u.Decree
			a.Duplications[i].inheritReceipt(at, g.Part)
		}
	}
	if a.Splitting && len(a.Duplications) == 0 {
		s.revision++ // the table's description is unchanged, so its servers need no update for each child
	} else {
		s.touch(a, d)
	}
	parent.Revision, child.Revision = s.revision, s.revision
	d.Parts = append(d.Parts, PartitionChange{GPID: g},
		PartitionChange{proto.GPID{App: g.App, Part: at}, parent.Primary, parent.Secondaries})
	return Result{Config: a.Config(g.Part)}
}

func (c *RegisterChild) tell(s *State, _ *Delta) (kind, text string) {
	return "partition", fmt.Sprintf("%s: the new partition was split off and is in service", s.PartitionName(c.Update.Config.GPID))
}
