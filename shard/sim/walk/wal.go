package walk

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/netcore/disk"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// wal is the servers' log, package mutlog, on a disk in memory. In some histories each node has one
// beside the model of a log, node.log, and reports as durable what the real one does. After a crash
// it must hold the model's records plus any prefix of the pending ones: nothing less, and no
// replaced record.
type wal struct {
	disk  *disk.Mem
	log   *mutlog.Log
	write *mutlog.Write // It is nil if no write is in flight.
	// failedRecords holds the records of a failed write. Until the next successful write, a
	// recovery may find them or the records that they were to replace; afterwards neither.
	failedRecords []consensus.Mutation
	// mayHaveOrphans is set if a store was removed since the last crash. The model has dropped its
	// flushed records, and the log may still have them.
	mayHaveOrphans bool
	// spoiled is the reason why the log does not continue an older store that has returned, or
	// empty. That replica fails.
	spoiled string
	// neighbourDecree is the last decree of a second partition, whose records make the log rotate
	// its segments. That partition writes again when Cluster.ticks reaches neighbourTick.
	neighbourDecree proto.Decree
	neighbourTick   int
}

var neighbour = proto.GPID{App: 2}

// A segment has room for few records, so that a history creates and deletes many segments.
var walOptions = mutlog.Options{
	SegmentSize: 2 << 10, TotalSize: 1 << 20, MaxRecord: 200, MaxPending: 1 << 10, MaxPartitions: 2, IndexStride: 256, Recycle: 1,
}

// bugNeedsModelLog reports whether the planted bug exists only in the model of the log.
func bugNeedsModelLog() bool {
	return plantedbug.Is(consensus.KeepReplaced)
}

// formatWAL gives the node an empty log.
func (n *node) formatWAL() {
	n.wal = &wal{disk: disk.NewMem(n.processID)}
	n.openWAL()
}

// openWAL opens the log and returns the records that it recovers.
func (n *node) openWAL() (found []consensus.Mutation) {
	o, w := walOptions, n.wal
	o.Flushed = func(g proto.GPID) proto.Decree {
		if g == neighbour {
			return w.neighbourDecree
		}
		if !n.hasFiles {
			return -1 // only the store could tell
		}
		return proto.Decree(n.flushed)
	}
	var rep mutlog.Report
	var err error
	w.write = nil
	w.log, rep, err = mutlog.Open(w.disk, "/log", o, func(r mutlog.Record) error {
		found = append(found, consensus.Mutation{
			Ballot: r.Ballot, Decree: r.Decree, Committed: r.Committed, Timestamp: r.Timestamp, Batch: bytes.Clone(r.Payload),
			Checksum: r.Checksum,
		})
		return nil
	})
	w.spoiled = ""
	if n.logMayMismatch {
		w.spoiled = rep.Spoiled[gpid]
		delete(rep.Spoiled, gpid)
	}
	if err != nil || len(rep.Spoiled) > 0 || rep.Suspect {
		n.c.fail("wal", "%s: its log is opened with %+v, %v", n.name(), rep, err)
	}
	return found
}

// logHasRoom reports whether the log accepts another record now. Drivers check that before they
// pass on a prepare.
func (n *node) logHasRoom(batch []byte) bool {
	return n.wal == nil || n.wal.log.Check(gpid, len(batch)) == nil
}

func (n *node) appendToWAL(m *consensus.Mutation) {
	r := mutlog.Record{GPID: gpid, Ballot: m.Ballot, Decree: m.Decree, Committed: m.Committed, Timestamp: m.Timestamp, Checksum: m.Checksum, Payload: m.Batch}
	if err := n.wal.log.Append(&r); err != nil {
		n.c.fail("wal", "%s: %d@%d is refused: %v", n.name(), m.Decree, m.Ballot, err)
	}
}

// startWrite runs the log's chores and starts the next write, unless one is in flight.
func (w *wal) startWrite() error {
	for c := w.log.NextChore(); c != nil; c = w.log.NextChore() {
		if err := errors.Join(c.Do(), w.log.CompleteChore(c)); err != nil {
			return fmt.Errorf("chore: %w", err)
		}
	}
	if w.write == nil {
		w.write = w.log.NextWrite()
	}
	return nil
}

// startWALWrite starts writing the pending records, or a record of the neighbouring partition if
// there are none.
func (n *node) startWALWrite() {
	var err error
	switch {
	case n.recordsInWrite > 0:
		err = n.wal.startWrite()
	case n.c.ticks >= n.wal.neighbourTick && !n.logStalled:
		n.wal.neighbourTick = n.c.ticks + 6
		if err = n.wal.writeNeighbour(); err == nil {
			n.dropFailedWrite()
		}
	}
	if err != nil {
		n.c.fail("wal", "%s: %v", n.name(), err)
	}
}

// dropFailedWrite updates the model for a successful write after a failed one: neither the failed
// records nor those that they were to replace can be recovered any more.
func (n *node) dropFailedWrite() {
	if len(n.wal.failedRecords) == 0 {
		return
	}
	first := n.wal.failedRecords[0].Decree
	for i := range n.wal.failedRecords {
		first = min(first, n.wal.failedRecords[i].Decree)
	}
	n.log = slices.DeleteFunc(n.log, func(m consensus.Mutation) bool { return m.Decree >= first })
	n.wal.failedRecords = nil
}

// completeWrite ends the write in flight, and returns the partition's new durable position.
func (w *wal) completeWrite() (moved mutlog.Durable, err error) {
	if w.write == nil {
		return moved, nil
	}
	_ = w.write.Do() // Complete has the error
	list, err := w.log.Complete(w.write)
	w.write = nil
	for _, d := range list {
		if d.GPID == gpid {
			moved = d
		}
	}
	return moved, err
}

// writeNeighbour appends a record of the neighbouring partition.
func (w *wal) writeNeighbour() error {
	if w.write != nil {
		return nil
	}
	r := mutlog.Record{GPID: neighbour, Ballot: 1, Decree: w.neighbourDecree + 1, Payload: make([]byte, walOptions.MaxRecord)}
	if err := errors.Join(w.log.Append(&r), w.startWrite()); err != nil {
		return err
	}
	_, err := w.completeWrite()
	if w.neighbourDecree++; w.neighbourDecree%4 == 0 {
		w.flushNeighbour()
	}
	return err
}

// flushNeighbour lets the log drop the records of the neighbouring partition.
func (w *wal) flushNeighbour() { w.log.FlushedUpTo(neighbour, w.neighbourDecree) }

// crashWAL closes the log abruptly, reopens it and compares it with the model. Some of the pending
// data reaches the disk; after a power loss, each unsynced sector may or may not.
func (n *node) crashWAL(tear int) {
	w, rng := n.wal, rand.New(rand.NewPCG(n.processID, uint64(n.c.now)))
	_ = w.startWrite()
	if w.write != nil && tear > 0 {
		if tear == 1 {
			w.disk.Inject(disk.Fault{Op: disk.OpWrite, Keep: rng.IntN(1000)})
		}
		_ = w.write.Do() // the crashed process sees no error
		w.disk.ClearFaults()
	}
	if rng.IntN(2) == 0 {
		w.disk.PowerLoss(rng)
	}
	found := n.openWAL()
	orphans := w.mayHaveOrphans
	w.mayHaveOrphans = false
	if w.spoiled != "" || !n.hasFiles && (n.unmounted == nil || orphans) { // the replica was removed, and its Forget will be repeated
		n.log, n.pending, w.failedRecords = found, nil, nil
		return
	}
	n.pending = append(w.failedRecords, n.pending...)
	w.failedRecords = nil
	for {
		if slices.EqualFunc(n.unflushedRecords(found), n.unflushedRecords(n.log), sameRecord) {
			break
		}
		if n.acceptTornWrite(found) {
			break
		}
		if len(n.pending) == 0 {
			n.c.fail("wal", "%s: its log has %s after a crash, and should have %s", n.name(), recordText(found), recordText(n.log))
			break
		}
		n.persistRecords(1)
	}
	n.pending = nil
}

// acceptTornWrite reports whether a torn write explains the recovered records, and then updates the
// model. If a later record reached the disk and an earlier one did not, the log accepts neither,
// and drops the records that the later one replaces.
func (n *node) acceptTornWrite(found []consensus.Mutation) bool {
	for _, m := range n.pending[min(1, len(n.pending)):] {
		rest := slices.DeleteFunc(slices.Clone(n.log), func(old consensus.Mutation) bool { return m.Decree > 0 && old.Decree >= m.Decree })
		if slices.EqualFunc(n.unflushedRecords(found), n.unflushedRecords(rest), sameRecord) {
			n.log = rest
			return true
		}
	}
	return false
}

func sameRecord(a, b consensus.Mutation) bool {
	return a.Ballot == b.Ballot && a.Decree == b.Decree && a.Committed == b.Committed && a.Timestamp == b.Timestamp && a.Checksum == b.Checksum && bytes.Equal(a.Batch, b.Batch)
}

func recordText(ms []consensus.Mutation) string {
	var b bytes.Buffer
	for i := range ms {
		fmt.Fprintf(&b, " %d@%d=%s", ms[i].Decree, ms[i].Ballot, ms[i].Batch)
	}
	return "[" + b.String() + " ]"
}

// failWALWrite fails a write of the log, if there is anything to write.
func (n *node) failWALWrite() {
	w := n.wal
	if err := w.startWrite(); err != nil || w.write == nil {
		return
	}
	w.disk.Inject(disk.Fault{Op: disk.OpSync, Glob: "*.log"})
	if _, err := w.completeWrite(); err == nil {
		n.c.fail("wal", "%s: a write whose sync failed is taken for done", n.name())
	}
	w.disk.ClearFaults()
	w.failedRecords = n.pending
	w.flushNeighbour()
	if w.startWrite() != nil {
		n.c.fail("wal", "%s: no segment takes the place of one that failed", n.name())
	}
}

// read returns the log's records of the decrees from..to, or nil after an error.
func (w *wal) read(from, to proto.Decree) (ms []consensus.Mutation) {
	r, err := w.log.Read(gpid, from, to)
	if err != nil {
		return nil
	}
	for r.Next() {
		m := r.Record()
		ms = append(ms, consensus.Mutation{Ballot: m.Ballot, Decree: m.Decree, Committed: m.Committed, Timestamp: m.Timestamp, Checksum: m.Checksum, Batch: bytes.Clone(m.Payload)})
	}
	if r.Err() != nil || r.Close() != nil {
		return nil
	}
	return ms
}
