package driver

import (
	"pegasus/consensus"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Host runs a replica: a replica server, or a node of a simulator.
type Host interface {
	// Step passes an event to the replica.
	Step(*consensus.Event)
	// WriteRecord makes a ballot durable. When the write ends, the host calls Written and then
	// Adopt.
	WriteRecord(proto.Ballot)
	// Prepare is called when a task may begin because the store has no users. It reports false if
	// the task was abandoned, or has to wait until the next user has left.
	Prepare(Task) bool
	// Do carries out a step. The host calls Done when it ends.
	Do(Step)
	// Serve puts the replica into service, or back into service, after a task.
	Serve(after Task)
	// Failed aborts the replica's pending work, and lets the group continue without it.
	Failed()
	// Gone removes the replica from the host. Next says what happens to its files.
	Gone(after Task)
}

// StartReady starts a task that was waiting for the users of the store. Call it after Leave and Want.
func (l *Life) StartReady(h Host) {
	t := l.Ready()
	if t == None || !plantedbug.Is(consensus.SkipPrepare) && !h.Prepare(t) || !l.Begin(t) {
		return
	}
	l.carryOn(h, t)
}

// Done ends the current step and starts the next. reason is the error, or "" on success.
func (l *Life) Done(h Host, reason string) {
	t := l.task
	if l.Did(reason) && !plantedbug.Is(consensus.SkipFailed) {
		h.Failed()
	}
	l.carryOn(h, t)
}

// Ended ends the task under way before its last step.
func (l *Life) Ended(h Host, reason string) {
	t := l.task
	if l.End(reason) {
		h.Failed()
	}
	l.carryOn(h, t)
}

func (l *Life) carryOn(h Host, t Task) {
	switch {
	case l.task != None:
		if !plantedbug.Is(consensus.SkipDo) {
			h.Do(l.Step())
		}
		return
	case l.state == Gone:
		if !plantedbug.Is(consensus.SkipGone) {
			h.Gone(t)
		}
		return
	case l.state == Open && !plantedbug.Is(consensus.SkipServe):
		h.Serve(t)
	}
	l.StartReady(h)
}
