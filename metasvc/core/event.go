package core

import (
	"cmp"
	"maps"
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// The time and the outputs of a step, which the controllers share.
type (
	Now       = control.Now
	Effects   = control.Effects
	Proposed  = control.Proposed
	Send      = control.Send
	Reply     = control.Reply
	AsyncTask = control.AsyncTask
)

// Event is one input of Core.Step: one of the types below.
type Event interface{ event() }

// Committed is a journal entry. Data is not kept. At is when a leader took it, in unix milliseconds, the same for every meta.
type Committed struct {
	Data []byte
	At   int64
}

// Restored replaces the replicated state by that of a snapshot.
type Restored struct{ State *state.State }

// Leadership says who leads. Leading must not be reported before every entry of earlier terms was Committed. Address and
// IP are those of the leader, zero when it is not known.
type Leadership struct {
	Role    Role
	Address proto.HostPort
	IP      proto.RPCAddress
}

// Refused says that the journal did not take a proposal and never will.
type Refused struct{ Seq uint64 }

// Tick lets time pass. Deadlines are checked only then; every 100 ms is plenty.
type Tick struct{}

// Request is a call of a client. Args is a pointer to the request struct of an RPC that Core serves, see NewRequest. Core
// keeps Args.
type Request struct {
	Token uint64
	Args  any
	ID    proto.RequestID // may be zero
}

// The frames of a node. Link names its connection, never 0; Seq is that of the frame. Core keeps Msg.
type (
	// Hello opens or renews a node's session.
	Hello struct {
		Link uint64
		Seq  uint64
		Msg  *proto.NodeHello
	}
	// Beacon is a sign of life.
	Beacon struct {
		Link uint64
		Seq  uint64
		Msg  *proto.NodeBeacon
	}
	// Report lists replicas that changed.
	Report struct {
		Link uint64
		Msg  *proto.NodeReport
	}
	// Update asks for another configuration.
	Update struct {
		Link uint64
		Seq  uint64
		Msg  *proto.UpdateConfig
	}
	// LinkClosed says that a connection is gone.
	LinkClosed struct{ Link uint64 }
)

func (Committed) event()  {}
func (Restored) event()   {}
func (Leadership) event() {}
func (Refused) event()    {}
func (Tick) event()       {}
func (Request) event()    {}
func (Hello) event()      {}
func (Beacon) event()     {}
func (Report) event()     {}
func (Update) event()     {}
func (LinkClosed) event() {}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// MaxObserved is how many notes are stored with one entry of the journal.
const MaxObserved = 64

// Observed asks a leader to store what it saw, at most MaxObserved notes; their Seq means nothing.
// They are stored when they come back as a Committed, and lost with the leadership.
type Observed struct{ Notes []state.Note }

func (Observed) event() {}

// observed has notes stored. They travel with a command that programs of before know too: with Now
// 0 it expires nothing, and a field that is new to them they skip.
func (c *Core) observed(e Observed, out *Effects) {
	if c.role == Leading && len(e.Notes) > 0 {
		c.propose(&state.ExpireApps{Notes: e.Notes[:min(len(e.Notes), MaxObserved)]}, waiter{}, out)
	}
}
