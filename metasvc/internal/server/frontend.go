package server

import (
	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/state"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
)

// Frontend serves operators and their tools. Its methods run on the loop.
type Frontend interface {
	// HandleCommand authorizes and executes a text command. id may be zero.
	HandleCommand(by *Caller, id proto.RequestID, c *proto.Command, reply func(string))
	// HandleHTTP serves the HTTP request at the start of in, with the results of a frame parser.
	HandleHTTP(ses *loop.Session, c *Conn, in []byte) (n, need int, err error)
}

// Monitor observes the cluster for operators, and decides nothing.
type Monitor interface {
	// Start begins the background work once the journal is open. Wait returns when it has ended.
	Start(j *journal.Journal)
	Wait()

	// The other methods run on the loop.

	// Stepped is called with the effects of each step.
	Stepped(ev core.Event, effects *core.Effects)
	// StatusReported is called with each status report of a replica server.
	StatusReported(link uint64, m *proto.NodeStatusReport)
	// TakeNotes returns the events to store in the journal now.
	TakeNotes() []state.Note
}
