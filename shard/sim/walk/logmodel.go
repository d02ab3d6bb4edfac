package walk

import (
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// append adds a record to the pending ones.
func (n *node) append(m *consensus.Mutation) {
	n.pending = append(n.pending, *m)
	if n.wal != nil {
		n.appendToWAL(m)
	}
}

// forgetLog makes the next write drop the replica's records from the log.
func (n *node) forgetLog() {
	n.pending = append(n.pending, consensus.Mutation{})
	if n.wal != nil {
		n.wal.log.Forget(gpid)
		n.wal.spoiled = ""
	}
}

// liveRecords returns the durable records that the store lacks, or none if a Forget is pending.
func (n *node) liveRecords() []consensus.Mutation {
	if slices.ContainsFunc(n.pending, func(m consensus.Mutation) bool { return m.Decree == 0 }) {
		return []consensus.Mutation{}
	}
	return n.unflushedRecords(n.log)
}

// persistRecords makes the first pending records durable.
func (n *node) persistRecords(records int) (last consensus.Mutation) {
	for _, m := range n.pending[:records] {
		last = m
		if m.Decree == 0 {
			n.log = n.log[:0]
			continue
		}
		if i := slices.IndexFunc(n.log, func(o consensus.Mutation) bool { return o.Decree == m.Decree }); i >= 0 {
			if n.log[i].Ballot >= m.Ballot {
				n.c.fail("log", "%s: record %d@%d replaces ballot %d", n.name(), m.Decree, m.Ballot, n.log[i].Ballot)
			}
			if plantedbug.Is(consensus.KeepReplaced) {
				n.log[i] = m
				continue
			}
			n.log = n.log[:i]
		}
		n.log = append(n.log, m)
	}
	n.pending = slices.Delete(n.pending, 0, records)
	return last
}

// startWrite starts writing the pending records, unless a write is in flight.
func (n *node) startWrite() {
	if n.recordsInWrite == 0 {
		n.recordsInWrite, n.writeRounds = len(n.pending), 0
		if n.wal != nil {
			n.startWALWrite()
		}
	}
}

// completeWrite ends the write in flight. Records appended since may have replaced part of it.
func (n *node) completeWrite() {
	if n.recordsInWrite == 0 {
		return
	}
	if n.wal != nil {
		n.dropFailedWrite()
	}
	last := n.persistRecords(n.recordsInWrite)
	n.recordsInWrite = 0
	if n.wal != nil {
		moved, err := n.wal.completeWrite()
		if err != nil {
			n.c.fail("wal", "%s: %v", n.name(), err)
		}
		last.Ballot, last.Decree = moved.Ballot, moved.Decree
	}
	synced := consensus.Event{Kind: consensus.EventLogSynced, Ballot: last.Ballot, Decree: last.Decree}
	if last.Decree > 0 && n.lifecycle != nil && n.claims.Synced(n.lifecycle, &synced) {
		n.handleEvent(&synced)
	}
}

// failLog fails a write of the log. Its records are lost, and its Forget is repeated with the next
// write.
func (n *node) failLog() {
	if n.down || n.paused || n.lifecycle == nil || n.hasFailed() {
		return
	}
	ofReplica := func(m consensus.Mutation) bool { return m.Decree > 0 }
	if n.wal != nil && n.recordsInWrite > 0 && !slices.ContainsFunc(n.pending[:n.recordsInWrite], ofReplica) {
		return // the write in flight has no records of the replica, and later ones will succeed
	}
	if n.wal != nil {
		n.failWALWrite()
	}
	forgets := slices.ContainsFunc(n.pending, func(m consensus.Mutation) bool { return m.Decree == 0 })
	n.pending, n.recordsInWrite = nil, 0
	if forgets {
		n.pending = append(n.pending, consensus.Mutation{})
	}
	switch {
	case n.waitsForLog():
		n.finishTaskStep("log failed")
	case n.lifecycle.Open() || n.lifecycle.Doing() == driver.Move:
		n.handleEvent(&consensus.Event{Kind: consensus.EventLogFailed})
		n.lifecycle.Fail("log failed")
		n.Failed()
	}
}

// waitsForLog reports whether a task waits for a write.
func (n *node) waitsForLog() bool {
	return n.lifecycle.Doing() != driver.None && n.lifecycle.Step() == driver.Sync
}

// flush makes the store durable, and the log drops the flushed records.
func (n *node) flush() {
	if !n.isServing() || len(n.installs) > 0 {
		return
	}
	n.raiseBallotToLog() // the flushed records leave the log, and their ballot must not
	n.flushed = len(n.applied)
	n.noteFlushed()
}

// noteFlushed lets the log drop the flushed records.
func (n *node) noteFlushed() {
	n.log = n.unflushedRecords(n.log)
	if n.wal != nil {
		n.wal.log.FlushedUpTo(gpid, proto.Decree(n.flushed))
	}
	n.handleEvent(&consensus.Event{Kind: consensus.EventFlushed, Decree: proto.Decree(n.flushed)})
}

// durableBallot returns the highest ballot that a restart would find.
func (n *node) durableBallot() proto.Ballot {
	b := n.ballot
	for i := range n.log {
		b = max(b, n.log[i].Ballot)
	}
	for i := range n.keptRecords {
		b = max(b, n.keptRecords[i].Ballot)
	}
	return b
}
