package keystore

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"pegasus/engine"
)

// A large sorted set has a rank index: a tree of two levels with the number of members in each
// range of positions. A position is the sort key of a markScore record without the mark. The root
// divides the set into groups, and a group into leaves. Each level has about the cube root of the
// set's size in entries, and so has a leaf in members.
//
//	sort key        value
//	0 r b 0         the lower bound and the ID of each group
//	0 r b ID        the lower bound of each leaf of a group
//	0 r c ID        the count of each leaf of a group
//
// The counts of the groups are in the head, so a new member costs one more small record. A new
// index has a single leaf, which is correct at once, and the background divides it.
const (
	markRanks      = "\x00r"
	markRankBounds = markRanks + "b"
	markRankCounts = markRanks + "c"
	rootID         = 0

	// A sorted set gets an index above rankedCount members, and loses it at half as many.
	rankedCount = LargeCount
	minFanout   = 64
	// maxRankBound limits the length of a bound. Positions that are equal that far stay in one
	// leaf.
	maxRankBound = 512
	// rankStep is the number of members that one step of dividing passes.
	rankStep = 1000
)

// rankNode is the root or a group. Its first bound is empty and stands for its own lower bound.
type rankNode struct {
	bounds [][]byte
	counts []int64
	// The root has the ID of each group, and the groups that the command has read.
	ids    []uint64
	groups []*rankNode

	recounted, reshaped bool
}

// find returns the entry that contains a position.
func (n *rankNode) find(position []byte) int {
	return sort.Search(len(n.bounds)-1, func(i int) bool { return bytes.Compare(n.bounds[i+1], position) > 0 })
}

// findRank returns the entry that contains a rank, and the rank within that entry.
func (n *rankNode) findRank(rank int64) (i int, rest int64) {
	for ; i < len(n.counts)-1 && rank >= n.counts[i]; i++ {
		rank -= n.counts[i]
	}
	return i, rank
}

// divide splits an entry at a bound, below which it has count members.
func (n *rankNode) divide(i int, bound []byte, count int64) {
	n.bounds = slices.Insert(n.bounds, i+1, bound)
	n.counts = slices.Insert(n.counts, i+1, n.counts[i]-count)
	n.counts[i], n.reshaped = count, true
}

// join adds an entry to the one before it.
func (n *rankNode) join(i int) {
	n.counts[i-1] += n.counts[i]
	n.bounds, n.counts, n.reshaped = slices.Delete(n.bounds, i, i+1), slices.Delete(n.counts, i, i+1), true
}

func total(counts []int64) (sum int64) {
	for _, n := range counts {
		sum += n
	}
	return sum
}

// encodeCounts returns bytes that are valid until the next evaluation of w.
func (n *rankNode) encodeCounts(w *Tx) []byte {
	text := w.buffer(3 * len(n.counts))
	for _, count := range n.counts {
		text = binary.AppendUvarint(text, uint64(count))
	}
	return text
}

func (n *rankNode) encodeBounds() (text []byte) {
	for i, bound := range n.bounds {
		text = append(binary.AppendUvarint(text, uint64(len(bound))), bound...)
		if len(n.ids) > 0 {
			text = binary.AppendUvarint(text, n.ids[i])
		}
	}
	return text
}

// rankNodes holds the first nodes of an evaluation, whose memory the next one reuses. Moving one
// member needs the root and two groups.
type rankNodes struct {
	nodes [3]rankNode
	used  int
}

func (p *rankNodes) new(entries int) *rankNode {
	if p.used == len(p.nodes) {
		return &rankNode{bounds: make([][]byte, 0, entries), counts: make([]int64, 0, entries)}
	}
	n := &p.nodes[p.used]
	p.used++
	*n = rankNode{
		bounds: slices.Grow(n.bounds[:0], entries), counts: slices.Grow(n.counts[:0], entries), ids: n.ids[:0], groups: n.groups[:0],
	}
	return n
}

// parse returns nil unless the records are well formed and count so many members.
func (p *rankNodes) parse(bounds, counts []byte, root bool, members int64) *rankNode {
	n := p.new(len(counts))
	// Most numbers have one byte. Every write parses three nodes, so those need no call.
	allCounts, allBounds, at := n.counts[:len(counts)], n.bounds[:len(counts)], 0
	entries := 0
	for i := 0; i < len(counts); entries++ {
		count := uint64(counts[i])
		i++
		if count >= 0x80 {
			count, i = uvarintAt(counts, i-1)
		}
		if at >= len(bounds) || i > len(counts) {
			return nil
		}
		size := uint64(bounds[at])
		at++
		if size >= 0x80 {
			size, at = uvarintAt(bounds, at-1)
		}
		if at > len(bounds) || size > uint64(len(bounds)-at) {
			return nil
		}
		allCounts[entries], allBounds[entries] = int64(count), bounds[at:at+int(size)]
		members -= int64(count)
		at += int(size)
		if root {
			var id uint64
			id, at = uvarintAt(bounds, at)
			n.ids, n.groups = append(n.ids, id), append(n.groups, nil)
		}
	}
	if at != len(bounds) || entries == 0 || members != 0 {
		return nil
	}
	n.counts, n.bounds = allCounts[:entries], allBounds[:entries]
	return n
}

// uvarintAt returns the number at an offset and the offset after it, which is beyond the text if
// there is no number.
func uvarintAt(text []byte, at int) (n uint64, next int) {
	n, size := binary.Uvarint(text[at:])
	if size <= 0 {
		return 0, len(text) + 1
	}
	return n, at + size
}

// rankIndex holds the nodes that a command has read.
type rankIndex struct {
	k    Sorted
	root *rankNode
}

// ranks returns the rank index, or nil if there is none. Its first call must precede changes of the
// count.
func (k Sorted) ranks() *rankIndex {
	if k.rankCounts == nil {
		return nil
	}
	if k.index == nil {
		v, _ := k.w.get(k.rankRecord(markRankBounds, rootID))
		root := k.w.rankNodes.parse(v.User, k.rankCounts, true, k.count)
		if root == nil {
			k.forgetRanks()
			return nil
		}
		k.index = &rankIndex{k, root}
	}
	return k.index
}

// forgetRanks gives up the index. If it was inconsistent, the next write starts a new one.
func (k Sorted) forgetRanks() { k.index, k.rankCounts, k.undivided = nil, nil, nil }

func (k Sorted) rankRecord(mark string, id uint64) []byte {
	var room [binary.MaxVarintLen64]byte
	return k.raw([]byte(mark), binary.AppendUvarint(room[:0], id))
}

// group returns an entry of the root, or nil if the index is inconsistent.
func (x *rankIndex) group(g int) *rankNode {
	id := x.root.ids[g]
	if x.root.groups[g] == nil {
		bounds, _ := x.k.w.get(x.k.rankRecord(markRankBounds, id))
		counts, _ := x.k.w.get(x.k.rankRecord(markRankCounts, id))
		n := x.k.w.rankNodes.parse(bounds.User, counts.User, false, x.root.counts[g])
		if n == nil {
			x.k.forgetRanks()
			return nil
		}
		x.root.groups[g] = n
	}
	return x.root.groups[g]
}

// lowerBound returns the first position of a leaf of a group that has been read.
func (x *rankIndex) lowerBound(g, leaf int) []byte {
	if leaf == 0 {
		return x.root.bounds[g]
	}
	return x.root.groups[g].bounds[leaf]
}

// visitFrom visits the raw keys of the members from a position on. visit must not retain them.
func (k Sorted) visitFrom(position []byte, expect int64, visit func(raw []byte) bool) {
	_, upper := k.AllScores()
	p := part{lower: k.raw([]byte(markScore), position), upper: upper, keysOnly: true, expect: int(min(expect, maxRows))}
	k.w.eachOf(k.narrow(p), func(raw []byte, _ engine.Value) bool { return visit(raw) })
}

func (k Sorted) positionOf(place []byte) []byte { return k.sortKey(place)[len(markScore):] }

// countPlace records that a markScore record is added or removed.
func (k Sorted) countPlace(place []byte, delta int64) {
	x := k.ranks()
	if x == nil {
		return
	}
	position := k.positionOf(place)
	g := x.root.find(position)
	if group := x.group(g); group != nil {
		x.root.counts[g] += delta
		group.counts[group.find(position)] += delta
		group.recounted = true
	}
}

// rankOf returns the number of members below a raw key in or around the range of the scores. ok is
// false if there is no index.
func (k Sorted) rankOf(raw []byte) (rank int64, ok bool) {
	x, all := k.ranks(), k.scoreRange()
	switch {
	case x == nil:
		return 0, false
	case bytes.Compare(raw, all.lower) <= 0:
		return 0, true
	case bytes.Compare(raw, all.upper) >= 0:
		return k.count, true
	}
	position := k.positionOf(raw)
	g := x.root.find(position)
	group := x.group(g)
	if group == nil {
		return 0, false
	}
	leaf := group.find(position)
	return total(x.root.counts[:g]) + total(group.counts[:leaf]) +
		k.countRecords(k.raw([]byte(markScore), x.lowerBound(g, leaf)), raw, group.counts[leaf]), true
}

// placeAt returns the raw key of the member with a rank, or nil if there is none or no index.
func (k Sorted) placeAt(rank int64) (place []byte) {
	x := k.ranks()
	if x == nil || rank < 0 || rank >= k.count {
		return nil
	}
	g, rank := x.root.findRank(rank)
	group := x.group(g)
	if group == nil {
		return nil
	}
	leaf, rank := group.findRank(rank)
	k.visitFrom(x.lowerBound(g, leaf), rank+1, func(raw []byte) bool {
		if rank--; rank < 0 {
			place = bytes.Clone(raw)
		}
		return rank >= 0
	})
	return place
}

// updateRanks creates, balances or removes the index after a change of an extended sorted set.
func (k Sorted) updateRanks() {
	switch {
	case k.count <= rankedCount/2:
		k.removeRanks()
		return
	case k.rankCounts == nil && k.count > rankedCount:
		root := &rankNode{bounds: [][]byte{nil}, counts: []int64{k.count}, ids: []uint64{rootID + 1}, reshaped: true}
		group := &rankNode{bounds: [][]byte{nil}, counts: []int64{k.count}, reshaped: true, recounted: true}
		root.groups = []*rankNode{group}
		k.index, k.rankCounts = &rankIndex{k, root}, root.encodeCounts(k.w)
	}
	if k.index != nil {
		k.index.balance()
	}
}

func (k Sorted) removeRanks() {
	if k.rankCounts == nil {
		return
	}
	if x := k.ranks(); x != nil {
		for _, id := range x.root.ids {
			x.removeGroup(id)
		}
	}
	k.w.remove(k.rankRecord(markRankBounds, rootID))
	k.forgetRanks()
}

func (x *rankIndex) removeGroup(id uint64) {
	x.k.w.remove(x.k.rankRecord(markRankBounds, id))
	x.k.w.remove(x.k.rankRecord(markRankCounts, id))
}

// divideRanks does a step of the dividing that commands have left to the background.
func (k Sorted) divideRanks() {
	x := k.ranks()
	if x == nil {
		return
	}
	g := x.root.find(k.undivided)
	group := x.group(g)
	if group == nil {
		return
	}
	var next []byte
	if g+1 < len(x.root.bounds) {
		next = x.root.bounds[g+1]
	}
	k.undivided, group.recounted = next, true
	x.balance()
}

// balance restores the sizes of the changed groups and their leaves, and writes them.
func (x *rankIndex) balance() {
	k := x.k
	fanout := max(minFanout, int(math.Cbrt(float64(k.count))))
	budget := int64(rankStep + k.added)
	k.added = 0
	for g := 0; g < len(x.root.ids) && k.index != nil; g++ {
		group := x.root.groups[g]
		if group == nil || !group.recounted {
			continue
		}
		if x.joinGroups(g, fanout) {
			g = max(g-1, 0) - 1 // the joined group is next
			continue
		}
		for leaf := len(group.counts) - 1; leaf > 0; leaf-- {
			if a, b := group.counts[leaf-1], group.counts[leaf]; a+b <= int64(fanout) || a == 0 || b == 0 {
				group.join(leaf)
			}
		}
		for leaf := 0; leaf < min(len(group.counts), 2*fanout); leaf++ {
			if group.counts[leaf] >= 2*int64(fanout) {
				leaf += x.divideLeaf(g, leaf, int64(fanout), &budget)
			}
		}
		if len(group.counts) >= 2*fanout {
			x.divideGroup(g, fanout)
		}
	}
	if k.index != nil {
		x.store()
	}
}

// joinGroups joins a group with a neighbor if they are small, and reports whether it has.
func (x *rankIndex) joinGroups(g, fanout int) bool {
	root := x.root
	for _, right := range [...]int{g, g + 1} {
		if right == 0 || right == len(root.ids) || root.counts[g] > 0 && root.counts[right-1]+root.counts[right] > int64(fanout*fanout/4) {
			continue
		}
		a, b := x.group(right-1), x.group(right)
		if a == nil || b == nil {
			return false
		}
		a.bounds = append(append(a.bounds, root.bounds[right]), b.bounds[1:]...)
		a.counts, a.reshaped, a.recounted = append(a.counts, b.counts...), true, true
		x.removeGroup(root.ids[right])
		root.join(right)
		root.ids, root.groups = slices.Delete(root.ids, right, right+1), slices.Delete(root.groups, right, right+1)
		return true
	}
	return false
}

// divideGroup moves the leaves beyond the fanout to a new group.
func (x *rankIndex) divideGroup(g, fanout int) {
	left, id := x.root.groups[g], slices.Max(x.root.ids)+1
	right := &rankNode{bounds: left.bounds[fanout:], counts: left.counts[fanout:], reshaped: true, recounted: true}
	left.bounds, left.counts, left.reshaped = slices.Clip(left.bounds[:fanout]), slices.Clip(left.counts[:fanout]), true
	x.root.divide(g, right.bounds[0], total(left.counts))
	x.root.ids, x.root.groups = slices.Insert(x.root.ids, g+1, id), slices.Insert(x.root.groups, g+1, right)
	right.bounds[0] = nil
}

// divideLeaf cuts leaves off the start of an oversized one, and returns their number. It leaves the
// rest to the background once it has passed as many members as the budget has.
func (x *rankIndex) divideLeaf(g, leaf int, size int64, budget *int64) (cuts int) {
	k, group := x.k, x.root.groups[g]
	oversized := func() bool { return group.counts[leaf+cuts] >= 2*size }
	var last []byte
	passed, tried := int64(0), *budget > 0
	if tried {
		k.visitFrom(x.lowerBound(g, leaf), min(group.counts[leaf]-size, *budget)+1, func(raw []byte) bool {
			position := k.positionOf(raw)
			position = position[:min(len(position), maxRankBound)]
			if passed >= size && !bytes.Equal(position, last) {
				same := 0
				for same < len(last) && position[same] == last[same] {
					same++
				}
				group.divide(leaf+cuts, bytes.Clone(position[:same+1]), passed)
				cuts, passed = cuts+1, 0
			}
			last = append(last[:0], position...)
			passed++
			*budget--
			return oversized() && passed < group.counts[leaf+cuts] && (*budget > 0 || passed > 1 && passed <= size)
		})
	}
	// A leaf that could not be cut has no bounds that are short enough.
	from := x.lowerBound(g, leaf+cuts)
	if oversized() && (cuts > 0 || !tried) {
		if k.undivided == nil || bytes.Compare(from, k.undivided) < 0 {
			k.undivided = append([]byte{}, from...)
		}
		k.schedule(k.w.Now())
	}
	return cuts
}

func (x *rankIndex) store() {
	k := x.k
	for g, group := range x.root.groups {
		if group == nil {
			continue
		}
		id := x.root.ids[g]
		if group.reshaped {
			k.w.put(k.rankRecord(markRankBounds, id), group.encodeBounds(), k.expire)
		}
		if group.reshaped || group.recounted {
			k.w.put(k.rankRecord(markRankCounts, id), group.encodeCounts(k.w), k.expire)
		}
		group.reshaped, group.recounted = false, false
	}
	if x.root.reshaped {
		k.w.put(k.rankRecord(markRankBounds, rootID), x.root.encodeBounds(), k.expire)
	}
	k.rankCounts, x.root.reshaped = x.root.encodeCounts(k.w), false
}
