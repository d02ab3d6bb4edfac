package keystore

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math"
	"slices"

	"pegasus/engine"
	"pegasus/netcore/resp"
)

func (in *inspection) checkSet() {
	n := int64(0)
	in.each(in.k.generationElements(), func(raw []byte, v engine.Value) {
		if len(v.User) > 0 {
			in.discard(raw, "a member has a value")
			return
		}
		n++
		in.checkExpiry(raw, v)
	})
	in.setCount(n)
	if n == 0 {
		in.found("the key is empty")
	}
}

func (in *inspection) checkHash() {
	k := in.k.Hash()
	if !k.extended {
		if in.conflict && k.expire != 0 { // a native client's field outlives the head on purpose
			in.each(k.homeElements(), func(raw []byte, v engine.Value) {
				if !isOwnExpiry(v.Expire, k.expire) {
					in.checkExpiry(raw, v)
				}
			})
		}
		return
	}
	if k.converting {
		return
	}
	n := in.checkDeadlines()
	k.walkElements(nil, part{passing: true}, func(name []byte, v engine.Value) bool {
		k.w.keySize = 0
		if _, listed := k.listedDeadline(name, v.Expire); !listed {
			n++
			if isOwnExpiry(v.Expire, k.expire) && in.found("the expiry of a field is not indexed") {
				k.listDeadline(name, millisOf(v.Expire))
			}
		}
		return true
	})
	in.setCount(n)
}

// checkDeadlines examines the markDeadline records of a hash, and returns how many count as fields.
func (in *inspection) checkDeadlines() (n int64) {
	k := in.k
	all := startingWith(k.raw([]byte(markDeadline)))
	in.each(all, func(raw []byte, _ engine.Value) {
		rest := raw[len(all.lower):]
		if len(rest) < 4 {
			in.discard(raw, "an indexed expiry belongs to no field")
			return
		}
		second := binary.BigEndian.Uint32(rest)
		if second > k.w.Env.NowEpoch {
			if v, exist := k.storedField(rest[4:]); !exist || v.Expire != second {
				in.discard(raw, "an indexed expiry belongs to no field")
				return
			}
		}
		n++
		if k.soonest == 0 || second < k.soonest {
			in.found("the head misses the expiry of a field")
			k.soonest = second
		}
	})
	return n
}

var positionSeed = maphash.MakeSeed()

// checkSorted compares the members with the index of scores by a sum of hashes, so that a
// well-formed key needs no lookups.
func (in *inspection) checkSorted() {
	k := in.k.Sorted()
	var n int64
	var difference uint64
	var position []byte
	in.each(k.generationElements(), func(raw []byte, v engine.Value) {
		score, ok := resp.ParseFloat(v.User)
		if !ok || math.IsNaN(score) {
			in.discard(raw, "a member has no score")
			return
		}
		position = append(append(position[:0], sortable(score)...), k.elementOf(raw)...)
		n, difference = n+1, difference+maphash.Bytes(positionSeed, position)
		in.checkExpiry(raw, v)
	})
	scores, bounds := startingWith(k.raw([]byte(markScore))), k.scoreRange()
	leaves, ranked := k.rankLeaves()
	leaf, bounded := 0, true
	in.each(scores, func(raw []byte, v engine.Value) {
		position := k.positionOf(raw)
		difference -= maphash.Bytes(positionSeed, position)
		for leaf+1 < len(leaves) && bytes.Compare(leaves[leaf+1].lower, position) <= 0 {
			leaf++
		}
		if len(leaves) > 0 {
			leaves[leaf].count--
		}
		bounded = bounded && bounds.contains(raw)
		in.checkExpiry(raw, v)
	})
	ranked = ranked && !slices.ContainsFunc(leaves, func(l rankLeaf) bool { return l.count != 0 })
	if difference != 0 && in.found("the index of scores differs from the members") {
		in.rebuildScores(scores)
	}
	if !bounded {
		in.found("the head has wrong bounds of the scores")
	}
	if !ranked {
		in.found("the index of ranks is wrong")
	}
	in.setCount(n)
	if n == 0 {
		in.found("the key is empty")
	}
	if in.fix && (difference != 0 || !ranked) {
		k.forgetRanks()
		k.w.removeRange(startingWith(k.raw([]byte(markRanks))))
	}
	if len(in.problems) > 0 {
		k.low, k.high = nil, nil
	}
}

// isIndexOfMember reports whether the position of a markScore record has its member's score.
func (in *inspection) isIndexOfMember(position []byte) bool {
	if len(position) < 8 {
		return false
	}
	v, exist := in.k.w.get(in.k.element(position[8:]))
	score, ok := resp.ParseFloat(v.User)
	return exist && ok && bytes.Equal(sortable(score), position[:8])
}

func (in *inspection) rebuildScores(scores keyRange) {
	k := in.k.Sorted()
	in.walk(part{lower: scores.lower, upper: scores.upper}, func(raw []byte, _ engine.Value) bool {
		if !in.isIndexOfMember(k.positionOf(raw)) && in.mayWrite() {
			k.w.remove(bytes.Clone(raw))
		}
		return !in.unfinished
	})
	members := k.generationElements()
	in.walk(part{lower: members.lower, upper: members.upper}, func(raw []byte, v engine.Value) bool {
		score, _ := resp.ParseFloat(v.User)
		place := k.place(score, k.elementOf(raw))
		if _, exist := k.w.get(place); !exist && in.mayWrite() {
			in.put(place, nil)
		}
		return !in.unfinished
	})
}

type rankLeaf struct {
	lower []byte
	count int64
}

// rankLeaves returns the leaves of the rank index, if there is one. ok is false if its nodes
// disagree with each other.
func (k Sorted) rankLeaves() (leaves []rankLeaf, ok bool) {
	if k.rankCounts == nil {
		return nil, true
	}
	x := k.ranks()
	for g := 0; x != nil && g < len(x.root.ids); g++ {
		group := x.group(g)
		if group == nil {
			return nil, false
		}
		for leaf, count := range group.counts {
			leaves = append(leaves, rankLeaf{x.lowerBound(g, leaf), count})
		}
	}
	return leaves, x != nil && slices.IsSortedFunc(leaves, func(a, b rankLeaf) int { return bytes.Compare(a.lower, b.lower) })
}
