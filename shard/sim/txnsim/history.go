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

// history has the operations of the clients, and every value that any evaluation has produced.
type history struct {
	ops      []*op
	versions []version // begins with the empty list of each key
	clock    int       // counts the beginnings and ends of operations
}

// version is the list of a key: that of prev with an append by op.
type version struct {
	key, prev, balance int32
	op                 *op // nil for the empty list
}

// op is an operation of a client. It reads, and then appends to the keys of its changes.
type op struct {
	id      int32
	reads   []int32
	changes []change
	// minBalance, unless 0, is the balance that the first and any third key read must have for the
	// changes.
	minBalance int32

	plainRead   bool
	keysUnknown bool   // the server does not know its keys at admission
	client      uint64 // of a pipelined write
	predecessor *op
	// seesExpiry makes a plain read or a transaction across partitions see which records have expired.
	seesExpiry  bool
	reservation txn.Reservation

	began, ended int // by history.clock; ended is 0 while the outcome is unknown
	reply
}

type change struct{ key, amount int32 }

type reply struct {
	outcome outcome
	seen    []int32 // the version of each key read
	epoch   int32   // of a timed operation: one more than the records that it has found expired
}

type outcome uint8

const (
	unknown outcome = iota
	succeeded
	refused // this transmission has no effect
	failed  // the operation has none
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

// plannedWrites evaluates an operation on the versions that it has read; see store.effects.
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
