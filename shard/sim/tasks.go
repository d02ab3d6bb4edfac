package sim

import (
	"errors"
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/engine/mem"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// Package driver controls the lifecycle of a replica, here as on servers. This file implements its
// steps, which take disk time. The process may die before any of them.

// Do carries out a step.
func (r *replica) Do(step driver.Step) {
	n := r.n
	if step == driver.Nothing || n.boundary() {
		return
	}
	switch step {
	case driver.Forget:
		n.log.Forget(gpid(r.part))
		r.did("")
	case driver.Sync:
		n.whenDurable(r.did)
	case driver.Append:
		r.takeBack()
	default:
		n.afterDisk(4*n.diskTime(), func() {
			scratch := n.s.storming && n.s.o.On[FaultScratch] && n.s.rng.IntN(10) == 0
			switch {
			case !r.alive():
			case n.bytes > 0 && r.life.Suspend(): // the disk is full
				n.after(second, r.resume)
			case scratch && step == driver.PlaceCopy:
				r.did("") // it stays where it is
			case scratch:
				r.did("a scratch")
			default:
				r.do(step)
			}
		})
	}
}

func (r *replica) resume() {
	if r.alive() && r.life.Resume() {
		r.Do(r.life.Step())
	}
}

// do applies a step to the files.
func (r *replica) do(s driver.Step) {
	m, n := r.media, r.n
	switch s {
	case driver.OpenStore:
		r.openStore()
		return
	case driver.DropKept:
		m.kept = nil
	case driver.SwapStore:
		m.store, m.damage, r.onDisk = r.install.store, damage{}, r.install.decree
		r.appended, m.receipts = mark{m.ballot, r.onDisk}, r.install.receipts
		r.receipts.open()
		n.s.content.look(n, r.part, m.store)
		if r.life.State() == driver.Closing { // what it had prepared went with the old store
			r.machine = consensus.NewReplica(gpid(r.part), n.name, consensus.Limits{}, consensus.Restored{
				Promises: r.machine.Promises(), Ballot: m.ballot, Durable: r.onDisk, Committed: r.onDisk,
			})
		}
	case driver.PlaceCopy:
		if r.catchUp() {
			m.store, m.ballot = r.copied, r.assigned.Durable()
			m.lineage = r.assigned.Lineage(r.core(), m.lineage)
			n.s.notePart(r.part, n, "has moved to another disk")
		}
	case driver.ShutStore:
		flush(m.store)
		r.receipts.save()
		m.kept = nil
		if c := r.machine.Committed(); r.machine.Prepared() > c {
			m.kept = n.read(r.part, c+1, r.machine.Prepared())
		}
	case driver.PutAway:
		n.media[r.part] = nil
	case driver.SaveLog:
		if lost := n.missing[r.part]; lost != nil && n.media[r.part] == nil {
			m = lost // it gets the saved records when it is back
		}
		if tail, spoiled, err := n.log.Tail(gpid(r.part)); err == nil && m.kept == nil { // otherwise the saved records include all that the log can have
			kept, err := records(tail)
			if err != nil {
				r.did(err.Error())
				return
			}
			m.kept, m.damaged = kept, spoiled
		}
	}
	r.did("")
}

// openStore opens the replica on disk. The unflushed records of a closed replica are beside its
// store and not in the log; a replica whose disk comes back has to read the log.
func (r *replica) openStore() {
	if r.life.Doing() == driver.Make {
		r.n.media[r.part] = r.media
	}
	if r.media.damaged { // the salvage file records the loss, which the log has since forgotten
		r.lostRecords()
		return
	}
	if r.life.Doing() != driver.Recover {
		r.open(nil)
		return
	}
	r.life.Turn(driver.Load)
	tail, spoiled, err := r.n.log.Tail(gpid(r.part))
	if errors.Is(err, mutlog.ErrNotInLog) {
		r.open(nil)
		return
	}
	var log []consensus.Mutation
	if err == nil {
		log, err = records(tail)
	}
	if err != nil || spoiled {
		r.lostRecords()
		return
	}
	r.open(log)
}

// lostRecords fails a replica that cannot be opened with all the writes that it has acknowledged.
func (r *replica) lostRecords() {
	r.n.s.lose(r.part, r.n)
	r.did("its log lost records")
}

// did ends a step.
func (r *replica) did(reason string) {
	if r.alive() {
		r.life.Done(r, reason)
	}
}

// Prepare has nothing to do here.
func (r *replica) Prepare(t driver.Task) bool {
	r.n.s.notePart(r.part, r.n, "begins task %d", int64(t))
	return true
}

// Serve puts the replica into service, and delivers the input that had to wait.
func (r *replica) Serve(after driver.Task) {
	switch after {
	case driver.Install:
		r.installed(r.install.decree, false)
	case driver.Move:
		r.noteFlushed(r.media.store.FlushedDecree())
	}
	r.adopt()
	r.askForPrimary()
}

// Gone forgets the replica.
func (r *replica) Gone(after driver.Task) {
	n := r.n
	n.parts[r.part], n.former[r.part] = nil, r.machine.Promises()
	r.receipts.table.Reset()
	n.s.notePart(r.part, n, "has no replica any more: task %d, then %d", int64(after), int64(r.life.Next()))
	if r.life.Next() == driver.Reopen {
		n.configure(&r.again)
	}
}

// goOn starts a task that was waiting for the users of the store.
func (r *replica) goOn() {
	if r.alive() {
		r.life.StartReady(r)
	}
}

// close takes the replica out of service. Its files stay.
func (r *replica) close() {
	if r.life.Close() {
		r.n.s.notePart(r.part, r.n, "closes")
		r.abandon()
		for learner := range r.offers {
			r.release(learner)
		}
		r.goOn()
	}
}

// setAside sets a failed replica aside. If that is not possible now, the caller tries again later.
func (r *replica) setAside() {
	if r.life.Begin(driver.SetAside) {
		r.Do(r.life.Step())
	}
}

// takeBack appends the saved records to the log, when it has room.
func (r *replica) takeBack() {
	for len(r.tail) > 0 {
		rec := logRecord(r.part, &r.tail[0])
		switch err := r.n.log.Append(&rec); {
		case errors.Is(err, mutlog.ErrBusy), errors.Is(err, mutlog.ErrFull):
			r.n.after(100*millisecond, r.takeBack)
			return
		case err != nil:
			r.did(err.Error())
			return
		}
		r.tail = r.tail[1:]
	}
	r.did("")
}

// move begins to copy a secondary to another disk of its node.
func (r *replica) move() {
	if r.copied != nil || !r.life.Open() || r.machine.Role() != consensus.Secondary {
		return
	}
	r.errand(20*r.n.diskTime(), func() {
		if !r.media.copyable() {
			return
		}
		r.copied = copyStore(r.media.store)
		if !r.life.Want(driver.Move) {
			r.copied = nil
		}
	})
}

// catchUp brings the copy up to date from the log.
func (r *replica) catchUp() bool {
	for _, m := range r.n.read(r.part, r.copied.AppliedDecree()+1, r.media.store.AppliedDecree()) {
		apply(r.copied, &m)
	}
	flush(r.copied)
	return r.copied.AppliedDecree() == r.media.store.AppliedDecree()
}

func flush(store *mem.Store) proto.Decree {
	d, err := store.Flush()
	if err != nil {
		invariant.Assertf(false, "flush: %v", err)
	}
	return d
}

// read returns what the log has of a range, as far as it has it.
func (n *node) read(part int, from, to proto.Decree) (list []consensus.Mutation) {
	reader, err := n.log.Read(gpid(part), from, to)
	if err != nil {
		return nil
	}
	list, _ = records(reader) // what comes before an error is read all the same
	return list
}

func records(reader *mutlog.Reader) (list []consensus.Mutation, err error) {
	for reader.Next() {
		rec := reader.Record()
		list = append(list, mutation(&rec))
	}
	err = reader.Err()
	_ = reader.Close() // it was only read
	return list, err
}

func mutation(r *mutlog.Record) consensus.Mutation {
	return consensus.Mutation{Ballot: r.Ballot, Decree: r.Decree, Committed: r.Committed, Timestamp: r.Timestamp, Checksum: r.Checksum, Batch: slices.Clone(r.Payload)}
}

func logRecord(part int, m *consensus.Mutation) mutlog.Record {
	return mutlog.Record{GPID: gpid(part), Ballot: m.Ballot, Decree: m.Decree, Committed: m.Committed, Timestamp: m.Timestamp, Checksum: m.Checksum, Payload: m.Batch}
}

// waiter waits for a write of the log.
type waiter struct {
	write int
	done  func(reason string)
}

// whenDurable calls done when everything that the log was given is durable.
func (n *node) whenDurable(done func(reason string)) {
	switch {
	case n.log.PendingBytes() > 0:
		n.waiting = append(n.waiting, waiter{n.writes + 1, done})
	case n.writing != nil:
		n.waiting = append(n.waiting, waiter{n.writes, done})
	default:
		done("")
	}
}

// wrote notifies the waiters of the write that has ended, and all others if it has failed.
func (n *node) wrote(reason string) {
	waiting := n.waiting
	n.waiting = nil
	for _, w := range waiting {
		if w.write > n.writes && reason == "" {
			n.waiting = append(n.waiting, w)
		} else {
			w.done(reason)
		}
	}
}
