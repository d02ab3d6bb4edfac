package sim

import (
	"slices"

	"pegasus/metasvc/core"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// table is what the journal says of the table.
func (s *Sim) table() *state.App { return s.registers.state.App(TableID) }

// splitTable has an operator double the partitions as often as the seed wants, and meddle
// meanwhile.
func (s *Sim) splitTable() {
	if !s.storming {
		return
	}
	part := int32(s.rng.IntN(s.o.most())) - 1
	switch a := s.table(); {
	case !a.Splitting && len(a.Partitions) < s.o.most():
		s.startSplit()
	case a.Splitting && s.rng.IntN(3) == 0:
		s.controlSplit(proto.SplitControlPause, part)
		s.later(s.duration(0, 2*second), func() { s.controlSplit(proto.SplitControlRestart, part) })
	case a.Splitting && s.rng.IntN(10) == 0:
		s.controlSplit(proto.SplitControlCancel, -1)
	}
	s.later(s.duration(100*millisecond, 5*second), s.splitTable)
}

func (s *Sim) startSplit() {
	count := 2 * len(s.table().Partitions)
	s.note("an operator wants %d partitions", int64(count))
	s.metas.ask(&proto.StartPartitionSplitRequest{AppName: TableName, NewPartitionCount: int32(count)}, func(core.Reply) {})
}

func (s *Sim) controlSplit(what proto.SplitControlType, part int32) {
	s.note("an operator controls the split of partition %d: "+what.String(), int64(part))
	old := int32(len(s.table().Partitions) / 2)
	s.metas.ask(&proto.ControlSplitRequest{AppName: TableName, ControlType: what, ParentPidx: part, OldPartitionCount: &old}, func(core.Reply) {})
}

// endSplit has the split go on until it is whole. It is called every second.
func (s *Sim) endSplit() {
	a := s.table()
	if !a.Splitting {
		return
	}
	if slices.ContainsFunc(a.Partitions, func(p state.Partition) bool { return p.Split == proto.SplitPaused }) {
		s.controlSplit(proto.SplitControlRestart, -1)
	}
	s.q.after(second, s.endSplit)
}

// disturb injects faults while members create a child, or while it is being registered. Both take
// milliseconds, which randomly timed faults almost never hit.
func (s *Sim) disturb(n *node, asks bool) {
	if !s.storming || s.rng.IntN(2) == 0 {
		return
	}
	var may []func()
	if s.o.On[FaultPause] {
		may = append(may, func() { s.later(s.rng.Int64N(2*millisecond), func() { n.pause(s.duration(second, 6*second), false) }) })
	}
	if s.o.On[FaultCrash] {
		may = append(may, func() { s.later(s.rng.Int64N(5*millisecond), func() { s.kill(s.anyNode(), false) }) })
	}
	if s.o.On[FaultDelay] && asks {
		may = append(may, func() { s.waver(n) })
	}
	if s.o.On[FaultDelay] && s.o.On[FaultPause] && asks {
		may = append(may, func() { s.askLate(n) })
	}
	if len(may) > 0 {
		may[s.rng.IntN(len(may))]()
	}
}

// askLate delays a node's request to meta until another node may have replaced it.
func (s *Sim) askLate(n *node) {
	s.slowWay(n, 4*second)
	s.q.after(0, func() { n.pause(7*second, false) })
}

// slowWay delays a node's messages to the metas for a while.
func (s *Sim) slowWay(n *node, by int64) {
	s.noteNode(n, "has a slow way to the metas: %d ms", by/millisecond)
	set := func(by int64) {
		for _, m := range s.metas.metas {
			s.net.link(n.id, m.endpoint()).slow = by
		}
	}
	set(by)
	s.later(2*second, func() { set(0) })
}

// waver has an operator pause and resume a split while a node's request is in flight.
func (s *Sim) waver(n *node) {
	slow := s.duration(20*millisecond, second)
	s.slowWay(n, slow)
	s.controlSplit(proto.SplitControlPause, -1)
	s.later(s.rng.Int64N(2*slow), func() { s.controlSplit(proto.SplitControlRestart, -1) })
}
