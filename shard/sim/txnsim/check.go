package txnsim

import (
	"fmt"
	"math"
	"slices"

	"pegasus/netcore/testenv/serial"
)

type failFunc func(checker, format string, args ...any)

// appendsByOp returns the versions that each operation has contributed to the final lists.
func (h *history) appendsByOp(final []int32) [][]int32 {
	byOp := make([][]int32, len(h.ops))
	for _, v := range final {
		for ; h.versions[v].op != nil; v = h.versions[v].prev {
			id := h.versions[v].op.id
			byOp[id] = append(byOp[id], v)
		}
	}
	return byOp
}

// isFullyApplied reports whether versions has exactly one append for each change of an operation.
func (h *history) isFullyApplied(o *op, versions []int32) bool {
	return len(versions) == len(o.changes) && !slices.ContainsFunc(o.changes, func(c change) bool {
		return !slices.ContainsFunc(versions, func(v int32) bool { return h.versions[v].key == c.key })
	})
}

// isAckedWrite reports whether the client knows that an operation has taken effect.
func (h *history) isAckedWrite(o *op) bool {
	return o.outcome == succeeded && h.plannedWrites(o, o.seen) != nil
}

func (h *history) hasInitialSum(versions []int32) bool {
	sum := 0
	for _, v := range versions {
		sum += int(h.versions[v].balance)
	}
	return sum == initialBalance*len(versions)
}

// checkRestored checks the final versions of a restored table. If it is complete, it must have all
// acknowledged writes.
func (h *history) checkRestored(final []int32, complete bool, fail failFunc) {
	for id, versions := range h.appendsByOp(final) {
		if o := h.ops[id]; (len(versions) > 0 || complete && h.isAckedWrite(o)) && !h.isFullyApplied(o, versions) {
			fail("restore", "%v has %d appends", o, len(versions))
		}
	}
	if !h.hasInitialSum(final) {
		fail("restore", "the sum has changed")
	}
}

// check checks the history against the final version of each key.
func (h *history) check(final []int32, fail failFunc) {
	appends := h.appendsByOp(final)
	for id, versions := range appends {
		o := h.ops[id]
		if len(o.seen) == len(final) && !h.hasInitialSum(o.seen) {
			fail("bank", "%v finds another sum", o)
		}
		if took := h.isAckedWrite(o) || o.outcome == unknown && len(versions) > 0; took && !h.isFullyApplied(o, versions) || !took && len(versions) > 0 {
			fail("once", "%v with outcome %d has %d appends", o, o.outcome, len(versions))
		}
		// Versions are numbered in the order of their evaluation, which is that of the log.
		for before := o.predecessor; before != nil && len(versions) > 0; before = before.predecessor {
			if earlier := appends[before.id]; len(earlier) > 0 && earlier[0] > versions[0] {
				fail("order", "%v overtakes %v", o, before)
			}
		}
	}
	if !h.hasInitialSum(final) {
		fail("bank", "the final sum differs")
	}
	h.checkSerial(final, fail)
}

func (h *history) checkSerial(final []int32, fail failFunc) {
	ops := make([]serial.Op[int32], len(h.ops))
	for id, o := range h.ops {
		ops[id] = (serial.Op[int32]{Began: o.began, Seen: o.seen})
		if o.outcome == succeeded {
			ops[id].Ended = o.ended
		}
	}
	lists := make([][]serial.Version[int32], len(final))
	for key, v := range final {
		for ; h.versions[v].op != nil; v = h.versions[v].prev {
			lists[key] = append(lists[key], serial.Version[int32]{ID: v, Writer: int(h.versions[v].op.id)})
		}
		lists[key] = append(lists[key], serial.Version[int32]{ID: v, Writer: serial.Initial})
		slices.Reverse(lists[key])
	}
	// Each expiry is a write without a client, to a list whose versions have negative numbers.
	epochs := []serial.Version[int32]{{ID: -1, Writer: serial.Initial}}
	for id, o := range h.ops {
		switch {
		case o.epoch == 0:
		case o.keysUnknown: // a scan reads the clock first, and its records later
			reading := math.MinInt32 + int32(id)
			lists = append(lists, []serial.Version[int32]{{ID: reading, Writer: len(ops)}})
			ops = append(ops, serial.Op[int32]{Began: o.began, Seen: []int32{-o.epoch}})
			ops[id].Seen = append(slices.Clip(o.seen), reading)
		default:
			ops[id].Seen = append(slices.Clip(o.seen), -o.epoch)
		}
		for len(epochs) < int(o.epoch) {
			epochs = append(epochs, serial.Version[int32]{ID: -int32(len(epochs) + 1), Writer: len(ops)})
			ops = append(ops, serial.Op[int32]{})
		}
	}
	lists = append(lists, epochs)
	cycle := serial.Check(ops, lists, func(reader int, v int32) {
		fail("serial", "%v has read an append that is lost or aborted, of %v", h.ops[reader], h.versions[v].op)
	})
	if cycle != nil {
		text := ""
		for _, id := range cycle {
			if id < len(h.ops) {
				text += fmt.Sprintf("\n\t%v", h.ops[id])
			} else {
				text += "\n\tan expiry, or a reading of the clock"
			}
		}
		fail("serial", "each must precede the next, and the last the first:%s", text)
	}
}
