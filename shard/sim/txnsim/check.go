package txnsim

import (
	"fmt"
	"slices"
)

type failFunc func(checker, format string, args ...any)

// appends returns the versions that each operation has contributed to the final lists.
func (h *history) appends(final []int32) [][]int32 {
	byOp := make([][]int32, len(h.ops))
	for _, v := range final {
		for ; h.versions[v].op != nil; v = h.versions[v].prev {
			id := h.versions[v].op.id
			byOp[id] = append(byOp[id], v)
		}
	}
	return byOp
}

// whole reports whether versions has exactly one append for each change of an operation.
func (h *history) whole(o *op, versions []int32) bool {
	return len(versions) == len(o.changes) && !slices.ContainsFunc(o.changes, func(c change) bool {
		return !slices.ContainsFunc(versions, func(v int32) bool { return h.versions[v].key == c.key })
	})
}

// wrote reports whether the client knows that an operation has taken effect.
func (h *history) wrote(o *op) bool { return o.outcome == succeeded && h.writes(o, o.seen) != nil }

func (h *history) balanced(versions []int32) bool {
	sum := 0
	for _, v := range versions {
		sum += int(h.versions[v].balance)
	}
	return sum == initialBalance*len(versions)
}

// checkRestored checks the final versions of a restored table. If it is complete, it must have all
// acknowledged writes.
func (h *history) checkRestored(final []int32, complete bool, fail failFunc) {
	for id, versions := range h.appends(final) {
		if o := h.ops[id]; (len(versions) > 0 || complete && h.wrote(o)) && !h.whole(o, versions) {
			fail("restore", "%v has %d appends", o, len(versions))
		}
	}
	if !h.balanced(final) {
		fail("restore", "the sum has changed")
	}
}

// check checks the history against the final version of each key.
func (h *history) check(final []int32, fail failFunc) {
	appends := h.appends(final)
	for id, versions := range appends {
		o := h.ops[id]
		if len(o.seen) == len(final) && !h.balanced(o.seen) {
			fail("bank", "%v finds another sum", o)
		}
		if took := h.wrote(o) || o.outcome == unknown && len(versions) > 0; took && !h.whole(o, versions) || !took && len(versions) > 0 {
			fail("once", "%v with outcome %d has %d appends", o, o.outcome, len(versions))
		}
		// Versions are numbered in the order of their evaluation, which is that of the log.
		for before := o.follows; before != nil && len(versions) > 0; before = before.follows {
			if earlier := appends[before.id]; len(earlier) > 0 && earlier[0] > versions[0] {
				fail("order", "%v overtakes %v", o, before)
			}
		}
	}
	if !h.balanced(final) {
		fail("bank", "the final sum differs")
	}
	if cycle := findCycle(h.dependencies(final, fail)); cycle != nil {
		text := ""
		for _, node := range cycle {
			if node < len(h.ops) {
				text += fmt.Sprintf("\n\t%v", h.ops[node])
			}
		}
		fail("serial", "each must precede the next, and the last the first:%s", text)
	}
}

// dependencies returns the successors of each node. The nodes are the operations and then the ticks
// of the clock, whose chain gives the order in real time with a linear number of edges.
func (h *history) dependencies(final []int32, fail failFunc) [][]int {
	edges := make([][]int, len(h.ops)+h.clock+1)
	precedes := func(a, b *op) {
		if a != nil && b != nil && a != b {
			edges[a.id] = append(edges[a.id], int(b.id))
		}
	}
	overwriter := map[int32]*op{} // has every version in a final list
	for _, v := range final {
		overwriter[v] = nil
		for ; h.versions[v].op != nil; v = h.versions[v].prev {
			this := h.versions[v]
			overwriter[this.prev] = this.op
			precedes(h.versions[this.prev].op, this.op) // ww
		}
	}
	for tick := len(h.ops); tick < len(edges)-1; tick++ {
		edges[tick] = append(edges[tick], tick+1)
	}
	for id, o := range h.ops {
		edges[len(h.ops)+o.began] = append(edges[len(h.ops)+o.began], id)
		if o.outcome == succeeded {
			edges[id] = append(edges[id], len(h.ops)+o.ended)
		}
		for _, v := range o.seen {
			next, ok := overwriter[v]
			if !ok {
				fail("serial", "%v has read an append that is lost or aborted, of %v", o, h.versions[v].op)
			}
			precedes(h.versions[v].op, o) // wr
			precedes(o, next)             // rw
		}
	}
	return edges
}

// findCycle returns the nodes of a cycle, or nil.
func findCycle(edges [][]int) []int {
	var path []int
	onPath, finished := make([]bool, len(edges)), make([]bool, len(edges))
	var visit func(node int) bool
	visit = func(node int) bool {
		if finished[node] {
			return false
		}
		if onPath[node] {
			path = path[slices.Index(path, node):]
			return true
		}
		onPath[node], path = true, append(path, node)
		if slices.ContainsFunc(edges[node], visit) {
			return true
		}
		finished[node], path = true, path[:len(path)-1]
		return false
	}
	for node := range edges {
		if visit(node) {
			return path
		}
	}
	return nil
}
