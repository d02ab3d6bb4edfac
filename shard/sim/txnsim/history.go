package txnsim

import (
	"fmt"
	"slices"

	"pegasus/consensus/txn"
)

const (
	initialBalance = 100
	blindWrite     = -1 // in place of the version that a write has read
)

// history has the operations of the clients, and every value that any evaluation has produced,
// committed or not. Both lists only grow, so an index identifies an operation or a version.
type history struct {
	ops      []*op
	versions []version // versions[key] is the initial, empty list of each key.
	clock    int       // This logical clock counts the beginnings and ends of operations.
}

// version is the list of a key: that of prev with an append by op.
type version struct {
	key, prev, balance int32
	op                 *op // nil for the empty list
}

// op is an operation of a client. It reads, and then appends to the keys of its changes.
type op struct {
	id      int32 // This is its index in history.ops.
	reads   []int32
	changes []change
	// The operation writes only if the first and any third key that it reads have minBalance. With
	// 0 it always writes.
	minBalance int32

	plainRead   bool   // It reads one key outside a transaction.
	keysUnknown bool   // The server does not know its keys at admission.
	client      uint64 // It identifies the client of a pipelined write, and is 0 otherwise.
	predecessor *op    // This write of the same pipeline must not be overtaken; it may be nil.
	// seesExpiry makes a plain read or a transaction across partitions see which records have
	// expired.
	seesExpiry  bool
	reservation txn.Reservation

	began, ended int // These are values of history.clock; ended is 0 while the outcome is unknown.
	reply
}

type change struct{ key, amount int32 }

// reply is the result of an operation as its client sees it.
type reply struct {
	outcome outcome
	seen    []int32 // seen[i] is the version of op.reads[i].
	// epoch is one more than the number of records that the operation found expired, or 0 if it did
	// not look.
	epoch int32
}

type outcome uint8

const (
	unknown outcome = iota
	succeeded
	refused // this transmission has no effect
	failed  // no transmission of the operation has an effect
)

func newHistory(keys int) *history {
	h := new(history)
	for key := range int32(keys) {
		h.versions = append(h.versions, version{key: key, balance: initialBalance})
	}
	return h
}

func (h *history) begin(o op) *op {
	h.clock++
	o.id, o.began = int32(len(h.ops)), h.clock
	h.ops = append(h.ops, &o)
	return &o
}

func (h *history) end(o *op, r reply) {
	h.clock++
	o.ended, o.reply = h.clock, r
}

// extend returns a new version.
func (h *history) extend(base int32, o *op, amount int32) int32 {
	h.versions = append(h.versions, version{h.versions[base].key, base, h.versions[base].balance + amount, o})
	return int32(len(h.versions) - 1)
}

// plannedWrites evaluates an operation on the versions that it has read, and returns the triples
// for store.evaluateWrites. It returns nil if a balance is too low.
func (h *history) plannedWrites(o *op, seen []int32) (writes []int32) {
	for i, v := range seen {
		if i != 1 && h.versions[v].balance < o.minBalance {
			return nil
		}
	}
	for i, c := range o.changes {
		base := int32(blindWrite)
		if at := slices.Index(o.reads, c.key); at >= 0 {
			base = seen[at]
		}
		writes = append(writes, o.id, int32(i), base)
	}
	return writes
}

func (o *op) String() string {
	return fmt.Sprintf("operation %d (%d to %d, reads %v as %v, changes %v, whole partition %v, epoch %d)",
		o.id, o.began, o.ended, o.reads, o.seen, o.changes, o.keysUnknown, o.epoch)
}
