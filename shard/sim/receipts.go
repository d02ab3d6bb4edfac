package sim

import (
	"bytes"
	"encoding/binary"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/receipt"
	"pegasus/netcore/invariant"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// receiptKeeper drives the receipt.Table of a replica, with the duties that package receipt lists.
// In a run without pipelines the table stays empty, and no random number is drawn for it.
type receiptKeeper struct {
	r       *replica
	table   receipt.Table
	reaches proto.Decree // the table has all mutations up to this one
}

// savedReceipts accompany a store, on a disk or in a copy.
type savedReceipts struct {
	newest   int64        // no mutation in the store has a later timestamp
	snapshot []byte       // nil: none
	reaches  proto.Decree // of the snapshot
}

// proposedBatch collects the attempts of one mutation.
type proposedBatch struct {
	receipts    []byte
	evaluations []evaluation
}

// replyRoom is the room for long replies in a mutation. It is small, so that some are omitted.
const replyRoom = 256

// open starts the table for a store that was opened or replaced.
func (k *receiptKeeper) open() {
	m, counts := k.r.media, &k.r.n.s.once.counts
	k.table.Reset()
	k.reaches = m.store.AppliedDecree()
	switch saved := m.receipts; {
	case saved.snapshot != nil && (saved.reaches >= k.reaches || plantedbug.Is(receipt.RestoreOldSnapshot)):
		err := k.table.Restore(saved.snapshot)
		invariant.Assertf(err == nil, "snapshot of receipts: %v", err)
		k.reaches = max(k.reaches, saved.reaches)
		counts.Restored++
	case k.reaches > 0 && !plantedbug.Is(receipt.CopyKeepsHorizon):
		k.table.Forget(saved.newest + receipt.MaxLead.Microseconds())
		counts.Forgotten++
	}
}

// saved returns the receipts for a flush or a copy of the store. Some lack a new snapshot.
func (k *receiptKeeper) saved() savedReceipts {
	s, saved := k.r.n.s, k.r.media.receipts
	if share := s.o.Once.Snapshots; share > 0 && k.r.opened && s.rng.IntN(100) < share {
		saved.snapshot, saved.reaches = k.table.AppendSnapshot(nil), k.reaches
	}
	return saved
}

func (k *receiptKeeper) save() { k.r.media.receipts = k.saved() }

// forChild returns the receipts with which the child of a split starts.
func (k *receiptKeeper) forChild() savedReceipts {
	if plantedbug.Is(receipt.ChildStartsEmpty) {
		return savedReceipts{}
	}
	return k.saved()
}

func (k *receiptKeeper) commit(m *consensus.Mutation) {
	k.table.Commit(m.Decree, m.Batch)
	k.reaches = max(k.reaches, m.Decree)
	saved := &k.r.media.receipts
	saved.newest = max(saved.newest, m.Timestamp)
}

// roleChanged is called after a step that may have changed the role.
func (k *receiptKeeper) roleChanged(was consensus.Role) {
	switch m := k.r.machine; {
	case m.Role() == was:
	case m.Role() == consensus.Primary:
		k.table.Lead(m.Committed(), m.Prepared())
	case was == consensus.Primary:
		k.table.Resign()
	}
}

// admits reports whether a request is to be evaluated, and answers it otherwise.
func (k *receiptKeeper) admits(req *request) bool {
	r, a, s := k.r, req.attempt, k.r.n.s
	if a == nil || a.id.IsZero() {
		return true
	}
	switch v, found := k.table.Check(a.write.from.user, &a.id, r.n.time().Micros); {
	case v == receipt.Execute:
		return true
	case v == receipt.Expired:
		s.once.counts.Expired++
		req.answer(proto.ErrExpired, cell{})
	case v == receipt.Repeated && found.Decree <= r.media.store.AppliedDecree():
		s.once.counts.Repeated++
		s.history.ack(r.part, found.Decree)
		a.reply = bytes.Clone(found.Reply)
		req.answer(proto.ErrOK, cell{})
	default:
		s.once.counts.Early++
		req.answer(proto.ErrTryAgain, cell{})
	}
	return false
}

// needsMutation reports whether a failed check needs a replicated receipt.
func (k *receiptKeeper) needsMutation(req *request) bool {
	return req.identified() && k.table.NeedsMutation(req.attempt.write.from.user, &req.attempt.id)
}

func (req *request) identified() bool { return req.attempt != nil && !req.attempt.id.IsZero() }

// noteLocal takes a failed check that needs none.
func (k *receiptKeeper) noteLocal(req *request) {
	if a := req.attempt; a != nil {
		k.r.n.s.once.answeredLocally(k.evaluated(req))
		if !a.id.IsZero() {
			k.table.NoteLocal(a.write.from.user, &a.id, a.reply)
		}
	}
}

// add takes a request that has joined a mutation.
func (k *receiptKeeper) add(b *proposedBatch, req *request) {
	if a := req.attempt; a != nil {
		a.batch, b.evaluations = b, append(b.evaluations, k.evaluated(req))
		if !a.id.IsZero() {
			b.receipts = k.table.Propose(b.receipts, a.write.from.user, &a.id, a.reply, replyRoom-len(b.receipts))
		}
	}
}

// seal completes a mutation that is about to be proposed.
func (k *receiptKeeper) seal(b *proposedBatch, builder *engine.BatchBuilder, timestamp int64) {
	if len(b.evaluations) > 0 {
		builder.AttachReceipts(b.receipts)
		k.r.n.s.once.proposed(fingerprint(timestamp, builder.Bytes()), b.evaluations)
	}
}

// withdraw takes a request whose mutation was rejected.
func (k *receiptKeeper) withdraw(req *request) {
	var receipts []byte
	if a := req.attempt; a != nil && a.batch != nil && a.batch.receipts != nil {
		receipts, a.batch.receipts = a.batch.receipts, nil
		k.r.n.s.once.counts.Withdrawn++
	}
	k.table.Withdraw(receipts)
}

// evaluated makes the reply of a request. It starts with the number of the evaluation, so that no
// two replies are equal. Some are too long for a record in the table.
func (k *receiptKeeper) evaluated(req *request) evaluation {
	s, a := k.r.n.s, req.attempt
	e := s.once.evaluated(a)
	a.reply = binary.LittleEndian.AppendUint64(nil, e.number)
	if req.result.present {
		a.reply = binary.LittleEndian.AppendUint64(a.reply, uint64(req.result.value))
		if !s.o.Once.CleanFailOvers && s.rng.IntN(10) == 0 {
			a.reply = append(a.reply, make([]byte, s.rng.IntN(replyRoom))...)
		}
	}
	return e
}

func evaluationOf(reply []byte) uint64 { return binary.LittleEndian.Uint64(reply) }

func resultOf(reply []byte) cell {
	if len(reply) == 8 {
		return cell{}
	}
	return cell{true, int64(binary.LittleEndian.Uint64(reply[8:]))}
}

// sweepReceipts drops old receipts.
func (n *node) sweepReceipts() {
	n.receipts.Sweep(n.clock())
	evictions := n.receipts.Stats().Evictions
	n.s.once.counts.Evictions += int(evictions - n.evictions)
	n.evictions = evictions
}
