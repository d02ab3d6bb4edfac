package state

import (
	"fmt"

	"pegasus/netcore/proto"
)

// Result is the outcome of a command. It depends on the state alone, so every meta computes the same one; only the meta
// that proposed the command tells it to somebody. Receipts store the tagged fields.
type Result struct {
	Err      proto.ErrCode           `thrift:"1"`
	AppID    int32                   `thrift:"2,opt"`
	Hint     string                  `thrift:"3,opt"`
	OldCount int32                   `thrift:"4,opt"` // replicas per partition before
	OldFlag  bool                    `thrift:"5,opt"`
	Job      int64                   `thrift:"6,opt"`
	Backup   int64                   `thrift:"7,opt"`
	Dup      int32                   `thrift:"8,opt"`
	OldLevel proto.MetaFunctionLevel `thrift:"9,opt"` // 0: the configured one
	Config   proto.PartitionConfig   // only for replica servers
}

// Delta says what a command changed, for whoever keeps an index over the state.
type Delta struct {
	Apps  []int32
	Parts []PartitionChange
	Nodes []proto.NodeID
	Jobs  []int64
	Book  bool // of users and grants
	// restarted: the node that was registered was known under another incarnation.
	restarted bool
	expired   []string // the names of the tables that expired
	kept      bool     // Parts are still needed
}

// PartitionChange is a partition with another configuration than before.
type PartitionChange struct {
	GPID           proto.GPID
	OldPrimary     proto.NodeID
	OldSecondaries []proto.NodeID
}

// Covers tells whether every partition of a table changed, so that whoever looks at partitions sees
// the change of the table too.
func (d *Delta) Covers(a *App) bool { return len(d.Apps) == 1 && len(d.Parts) == len(a.Partitions) }

// Keep returns Parts for whoever follows them later: no other command overwrites them.
func (d *Delta) Keep() []PartitionChange {
	d.kept = true
	return d.Parts
}

func (d *Delta) reset() {
	if d.kept {
		d.Parts = nil
	}
	*d = Delta{Apps: d.Apps[:0], Parts: d.Parts[:0], Nodes: d.Nodes[:0], Jobs: d.Jobs[:0]}
}

// Apply carries out a committed command and records in d what changed (d is emptied first).
func (s *State) Apply(c *Command, d *Delta) Result {
	d.reset()
	if c.ID.IsZero() {
		return s.do(c.Body, d)
	}
	res, settled := s.Receipt(c.ID)
	if !settled {
		res = s.do(c.Body, d)
		s.receipts.add(c.ID, res)
	}
	return res
}

// Check tells the result of a command that would change nothing. With done false it has to be
// applied: then its result may be another one.
func (s *State) Check(b Body) (res Result, done bool) {
	if c, ok := s.variant(b).(checked); ok {
		return c.check(s)
	}
	return Result{}, false
}

func (s *State) do(b Body, d *Delta) Result {
	if res, done := s.Check(b); done {
		return res
	}
	return s.variant(b).apply(s, d)
}

// RegisterNode adds a node or renews what is known of it.
type RegisterNode struct {
	Node Node `thrift:"1"`
}

// apply stores what a node says of itself. An address belongs to the node that claimed it last: the
// former owner is forgotten, or, when a configuration still names it, kept without an address.
func (c *RegisterNode) apply(s *State, d *Delta) Result {
	n, old := &c.Node, s.nodes[c.Node.ID]
	if old != nil && *old == *n {
		return Result{}
	}
	d.restarted = old != nil && old.Incarnation != n.Incarnation
	s.revision++
	for _, o := range s.Nodes() {
		if o.ID != n.ID && o.Address == n.Address {
			s.unlist(o, d)
		}
	}
	next := *n
	next.Mode = NodeInService
	if old != nil && (old.Mode != NodeDrained || old.Incarnation == n.Incarnation) {
		next.Mode = old.Mode
	}
	s.nodes[n.ID] = &next
	d.Nodes = append(d.Nodes, n.ID)
	return Result{}
}

func (c *RegisterNode) tell(_ *State, d *Delta) (kind, text string) {
	if d.restarted {
		return "node", fmt.Sprintf("%s restarted", c.Node.Address)
	}
	return "node", fmt.Sprintf("%s registered as a replica server", c.Node.Address)
}

func (s *State) isMember(n proto.NodeID) bool {
	for _, a := range s.apps {
		for i := range a.Partitions {
			if a.Partitions[i].Concerns(n) {
				return true
			}
		}
	}
	return false
}
