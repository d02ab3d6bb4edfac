// Package serial checks a history of list appends and reads for strict serializability. The final
// lists give the order of the writes, so the check is a search for a cycle of dependencies.
package serial

import "slices"

// Op is an operation. V identifies a state of a list, among those of all lists.
type Op[V comparable] struct {
	// Began and Ended are ticks of a counter. Ended is 0 unless the operation has succeeded.
	Began, Ended int
	Seen         []V
	// After has the indexes of further operations that must precede this one.
	After []int
}

// Version is a state of a list.
type Version[V comparable] struct {
	ID     V
	Writer int // the index of an operation, or Initial
}

// Initial is the writer of an empty list.
const Initial = -1

// Check takes the states through which each final list has gone, oldest first. It calls lost for
// each read of another state. It returns nil, or a cycle of operations of which each must precede
// the next.
func Check[V comparable](ops []Op[V], lists [][]Version[V], lost func(reader int, seen V)) []int {
	cycle := findCycle(dependencies(ops, lists, lost))
	return slices.DeleteFunc(cycle, func(node int) bool { return node >= len(ops) })
}

// dependencies returns the successors of each node. The nodes are the operations and then the ticks
// of the clock, whose chain gives the order in real time with a linear number of edges.
func dependencies[V comparable](ops []Op[V], lists [][]Version[V], lost func(int, V)) [][]int {
	clock := 0
	for _, o := range ops {
		clock = max(clock, o.Began, o.Ended)
	}
	edges := make([][]int, len(ops)+clock+1)
	precedes := func(a, b int) {
		if a >= 0 && b >= 0 && a != b {
			edges[a] = append(edges[a], b)
		}
	}
	type writers struct{ this, next int }
	known := map[V]writers{}
	for _, list := range lists {
		next := -1
		for _, v := range slices.Backward(list) {
			precedes(v.Writer, next) // ww
			known[v.ID], next = writers{v.Writer, next}, v.Writer
		}
	}
	for tick := len(ops); tick < len(edges)-1; tick++ {
		precedes(tick, tick+1)
	}
	for id, o := range ops {
		precedes(len(ops)+o.Began, id)
		if o.Ended != 0 {
			precedes(id, len(ops)+o.Ended)
		}
		for _, earlier := range o.After {
			precedes(earlier, id)
		}
		for _, v := range o.Seen {
			if w, ok := known[v]; ok {
				precedes(w.this, id) // wr
				precedes(id, w.next) // rw
			} else {
				lost(id, v)
			}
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
