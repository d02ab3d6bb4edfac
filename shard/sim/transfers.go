package sim

import (
	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/health/integrity"
	"pegasus/netcore/proto"
)

// transfers is the part of a replica that serves learners, and that learns.
type transfers struct {
	offers  map[proto.NodeID]*offer
	install install
}

// offer is a checkpoint that waits for its learner, with the log behind it pinned.
type offer struct {
	store    *mem.Store
	decree   proto.Decree
	pin      *mutlog.Pin
	corrupt  bool
	receipts savedReceipts
}

// install is a checkpoint on its way into this replica.
type install struct {
	decree   proto.Decree
	store    *mem.Store
	receipts savedReceipts
}

func (t *transfers) init() { t.offers = map[proto.NodeID]*offer{} }

func (r *replica) installing() bool { return r.life.State() == driver.Replacing }

// copyStore returns a store with the same content, flushed.
func copyStore(from *mem.Store) *mem.Store { return rewriteStore(from, func(*integrity.Record) {}) }

// rewriteStore is copyStore with a function that may change each record.
func rewriteStore(from *mem.Store, change func(*integrity.Record)) *mem.Store {
	to := newStore()
	var b engine.BatchBuilder
	eachRecord(from, func(r integrity.Record) {
		change(&r)
		b.Put(r.Key, r.Expire, r.Timetag, r.Value)
	})
	if d := from.AppliedDecree(); d > 0 {
		m := consensus.Mutation{Decree: d, Checksum: from.AppliedChecksum(), Batch: b.Bytes()}
		apply(to, &m)
	}
	flush(to)
	return to
}

func (r *replica) serveLearners(e *consensus.Effects) {
	if !r.alive() {
		return
	}
	for _, read := range e.ReadLog {
		r.readLog(read)
	}
	for _, send := range e.SendCheckpoint {
		r.makeCheckpoint(send.Learner)
	}
	for _, in := range e.Install {
		r.fetch(in)
	}
	for _, learner := range e.Release {
		r.release(learner)
	}
}

// readLog reads a range in the background; the log may move on meanwhile.
func (r *replica) readLog(q consensus.ReadLog) {
	n := r.n
	answer := &consensus.Event{Kind: consensus.EventLogRead, Node: q.Learner, Decree: q.From}
	reader, err := n.log.Read(gpid(r.part), q.From, q.To)
	answer.Failed = err != nil
	n.afterDisk(n.diskTime(), func() {
		if reader != nil {
			bytes := 0
			for (len(answer.Mutations) == 0 || bytes < q.Bytes) && reader.Next() {
				rec := reader.Record()
				bytes += len(rec.Payload)
				answer.Mutations = append(answer.Mutations, mutation(&rec))
			}
			answer.Failed = reader.Err() != nil || len(answer.Mutations) == 0
			// The files were open for reading: closing them has nothing to lose.
			_ = reader.Close()
		}
		r.n.s.notePart(r.part, n, "reads its log from decree %d: %d mutations", int64(q.From), int64(len(answer.Mutations)))
		r.step(answer)
	})
}

func (r *replica) makeCheckpoint(learner proto.NodeID) {
	n := r.n
	r.errand(4*n.diskTime(), func() {
		if !r.life.Open() {
			return
		}
		r.release(learner)
		if !r.media.copyable() {
			r.step(&consensus.Event{Kind: consensus.EventCheckpointSent, Node: learner, Failed: true})
			return
		}
		o := &offer{store: copyStore(r.media.store), decree: r.media.store.AppliedDecree(), corrupt: r.media.corruptAt != 0}
		o.receipts = r.receipts.saved()
		var err error
		if o.pin, err = n.log.Pin("learner", gpid(r.part), o.decree+1, 4*n.s.o.SegmentSize); err != nil {
			// Without a pin the log behind the checkpoint may go: then the learner will ask for the next one.
			o.pin = nil
		}
		r.offers[learner] = o
		n.s.notePart(r.part, n, "offers a checkpoint of decree %d", int64(o.decree))
		r.step(&consensus.Event{Kind: consensus.EventCheckpointSent, Node: learner, Decree: o.decree})
	})
}

func (r *replica) release(learner proto.NodeID) {
	if o := r.offers[learner]; o != nil {
		if o.pin != nil {
			o.pin.Release()
		}
		delete(r.offers, learner)
	}
}

// fetch copies a checkpoint from its maker, which waits then until nobody uses the store.
func (r *replica) fetch(in consensus.Install) {
	n, s := r.n, r.n.s
	r.errand(10*millisecond+s.rng.Int64N(300*millisecond), func() {
		source := s.nodes[s.slot(in.From)]
		var o *offer
		if source.up && source.name == in.From && s.net.open(source.id, n.id) {
			if from := source.parts[r.part]; from != nil {
				o = from.offers[n.name]
			}
		}
		if o == nil || o.decree != in.Decree {
			r.installed(in.Decree, true)
			return
		}
		if o.corrupt {
			s.fail("corruption", r.part, "node %d gets a corrupt checkpoint from node %d", n.id, source.id)
		}
		if r.life.Want(driver.Install) {
			r.install = install{decree: in.Decree, store: copyStore(o.store), receipts: o.receipts}
		}
	})
}

// errand uses the store for a while and then calls do, if the replica lives by then.
func (r *replica) errand(d int64, do func()) {
	if !r.life.Enter() {
		return
	}
	store := r.media.store
	r.n.afterDisk(d, func() {
		if r.alive() {
			if r.media.store != store {
				r.n.s.fail("use", r.part, "node %d has replaced a store that is in use", r.n.id)
			}
			do()
			r.life.Leave()
			r.goOn()
		}
	})
}

func (r *replica) installed(d proto.Decree, failed bool) {
	if failed {
		r.n.s.notePart(r.part, r.n, "cannot install the checkpoint of decree %d", int64(d))
	} else {
		r.n.s.notePart(r.part, r.n, "installs the checkpoint of decree %d", int64(d))
	}
	r.step(&consensus.Event{Kind: consensus.EventCheckpointInstalled, Decree: d, Checksum: r.media.store.AppliedChecksum(), Failed: failed})
}
