package sim

import (
	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine/mem"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// Guest replaces this package's clients and table model on the nodes of a cluster, to simulate
// layers above replication.
type Guest interface {
	// Start is called when a process starts on a node. No state of the previous process remains.
	Start(Node) Process
	// Committed is told of each mutation that a replica commits.
	Committed(part int, m *consensus.Mutation)
}

// Process is the guest of one process on a node.
type Process interface {
	// Told receives the table's settings from the metas.
	Told(*proto.TableSettings)
	// Changed is called when the role or the ballot of a replica has changed.
	Changed(Replica)
	// Heard takes a ReplDuplicated of another member.
	Heard(Replica, *proto.ReplMessage)
	// Kept is mutlog.Options.Kept.
	Kept(proto.GPID) proto.Decree
}

func (s *Sim) committed(part int, m *consensus.Mutation) {
	if s.guest != nil {
		s.guest.Committed(part, m)
	}
}

func (n *node) told(list []proto.TableSettings) {
	for i := range list {
		if n.guest != nil && list[i].AppID == TableID {
			n.guest.Told(&list[i])
		}
	}
}

// Node is a node in one life of its process.
type Node struct{ n *node }

// ID is the number of the machine.
func (n Node) ID() int { return n.n.id }

// Clock is the node's monotonic clock, in nanoseconds.
func (n Node) Clock() int64 { return n.n.clock() }

// Time is the node's cluster time.
func (n Node) Time() clustertime.Time { return n.n.time() }

// TimeMayBeWrong reports whether the node's time comes from servers of which most may be wrong.
func (n Node) TimeMayBeWrong() bool { return n.n.s.clockCheck.mayBeWrong(n.n) }

// After runs do in the process after d nanoseconds, if it still lives by then.
func (n Node) After(d int64, do func()) { n.n.after(d, do) }

// DiskTime draws the duration of one disk operation.
func (n Node) DiskTime() int64 { return n.n.diskTime() }

// Log is that of the node.
func (n Node) Log() *mutlog.Log { return n.n.log }

// Tell sends the metas a frame, if there is a connection to them.
func (n Node) Tell(kind proto.PeerKind, body any) {
	if n.n.link.up {
		n.n.link.send(kind, body)
	}
}

// Replicas iterates over the replicas that are in service.
func (n Node) Replicas(yield func(Replica) bool) {
	for _, r := range n.n.parts {
		if r != nil && !r.life.Failed() && !r.installing() && !yield(Replica{r}) {
			return
		}
	}
}

// Replica is a replica on a node.
type Replica struct{ r *replica }

// GPID names its partition.
func (r Replica) GPID() proto.GPID { return gpid(r.r.part) }

// Machine is its state machine, for reading only.
func (r Replica) Machine() *consensus.Replica { return r.r.machine }

// Store has what is committed.
func (r Replica) Store() *mem.Store { return r.r.media.store }

// Alive reports whether it is still its partition's replica in a running process, and is in
// service.
func (r Replica) Alive() bool { return r.r.alive() && !r.r.life.Failed() }

// Partitions is the partition count that the replica uses; 0 if it is unknown.
func (r Replica) Partitions() int { return int(max(r.r.own, 0)) }

// SplitAt is the last decree that it shares with the other half of a split, or 0.
func (r Replica) SplitAt() proto.Decree { return r.r.splitAt }

// SplitHolds reports whether a split holds a write back, and then calls again later. hash is the
// hash of its keys, or 0 if they differ.
func (r Replica) SplitHolds(hash uint64, again func()) bool {
	if s := r.r.split; s == nil || !s.Holds(true, hash) {
		return false
	}
	r.r.n.after(splitPause, again)
	return true
}

// Propose replicates a mutation. done gets the outcome, unless the process dies first.
func (r Replica) Propose(timestamp int64, batch []byte, done func(proto.ErrCode)) {
	s := r.r.n.s
	if r.r.machine.Role() != consensus.Primary {
		done(proto.ErrInvalidState)
		return
	}
	if r.r.n.log.Check(r.GPID(), len(batch)) != nil {
		done(proto.ErrBusy)
		return
	}
	s.tokens++
	r.r.flight[s.tokens] = &request{answer: func(err proto.ErrCode, _ cell) { done(err) }}
	r.r.step(&consensus.Event{Kind: consensus.EventPropose, Batch: batch, Timestamp: timestamp, Tokens: []uint64{s.tokens}})
}

// Send sends a message to the other members.
func (r Replica) Send(m *proto.ReplMessage) {
	for _, to := range r.r.machine.State().Config.Secondaries {
		r.r.n.transmit(r.r.part, to, m)
	}
}
