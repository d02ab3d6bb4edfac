package keystore

import (
	"bytes"

	"pegasus/engine"
)

// The number of keys in a partition is unknown, so a key cannot be drawn by rejection as an element
// is (sampletree.go). A draw descends the trie of the raw keys several times instead, and chooses
// among the leaves that it has reached, with the weight size / probability of the descent. That is
// uniform as far as the descents have found the large subtrees, which the cached trie remembers.
const (
	keyLeafSize = 32
	// A draw makes at least minDescents, and more while it has spent less than descentBudget.
	minDescents, maxDescents = 8, 32
	descentBudget            = 1500
	// maxKeyDraws is the number of draws that may find no live key before the next one is taken.
	maxKeyDraws = 4
)

var lastRawKey = []byte{0xff, 0xff}

// keyLeaf is a leaf of the trie with its upper bound.
type keyLeaf struct {
	*nameNode
	upper []byte
}

// RandomKey returns a key of the partition at random. It sees buffered and in-flight writes. Its
// cost does not depend on the number of keys, unless most records belong to none.
func (w *Tx) RandomKey() (name []byte, ok bool) {
	id := treeID{partition: w.Env.GPID, ofKeys: true}
	if w.CrossTag { // the store has the whole table
		id.partition.Part = -1
	}
	tree := takeTree(id, 0, w.Env.NowEpoch)
	defer tree.release()
	var leaf keyLeaf
	for range maxKeyDraws {
		leaf = w.drawLeaf(tree)
		some := w.keysIn(leaf.lower, leaf.upper, keyLeafSize+1)
		if float64(len(some)) != leaf.size { // the partition has changed
			leaf.size = 0
			if len(some) == 0 {
				tree.root, tree.bytes = nameNode{}, 0
			}
			if len(some) == 0 || len(some) > keyLeafSize {
				continue
			}
		}
		for _, i := range w.generator().Perm(len(some)) {
			if w.KindOf(some[i].name) != KindNone {
				return some[i].name, true
			}
		}
	}
	for _, r := range [...]keyRange{{leaf.lower, lastRawKey}, {nil, leaf.lower}} {
		w.eachKeyIn(r, keyLeafSize, func(k storedKey) bool {
			name, ok = k.name, w.KindOf(k.name) != KindNone
			return !ok
		})
		if ok {
			return name, true
		}
	}
	return nil, false
}

func (w *Tx) drawLeaf(tree *nameTree) (chosen keyLeaf) {
	total, start := 0.0, w.Spent
	for i := 0; i < minDescents || i < maxDescents && w.Spent-start < descentBudget; i++ {
		leaf, q := w.descendKeys(tree, keyLeaf{&tree.root, lastRawKey})
		if total += leaf.size / q; w.generator().Float64()*total <= leaf.size/q {
			chosen = leaf
		}
	}
	return chosen
}

// descendKeys returns a leaf below a node, and the probability of reaching it from there.
func (w *Tx) descendKeys(tree *nameTree, n keyLeaf) (leaf keyLeaf, q float64) {
	if n.children == nil {
		if n.size > 0 {
			return n, 1
		}
		some := w.keysIn(n.lower, n.upper, keyLeafSize+1)
		if len(some) <= keyLeafSize {
			n.size = float64(max(len(some), 1))
			return n, 1
		}
		n.children = tree.split(n.lower, some[0].position, w.lastKeyBelow(n.upper), func(from []byte) []byte {
			return w.keysIn(from, n.upper, 1)[0].position
		})
	}
	i, p := n.choose(w.generator().Float64())
	child := keyLeaf{&n.children[i], n.upper}
	if i+1 < len(n.children) {
		child.upper = n.children[i+1].lower
	}
	leaf, q = w.descendKeys(tree, child)
	n.learnSize()
	return leaf, q * p
}

// storedKey is a name that has live records. position is a prefix of the first one's raw key, and
// rises with the raw keys.
type storedKey struct{ name, position []byte }

// storedKeyOf returns the key of a record, aliasing it. ok is false if it belongs to no key of the
// partition.
func (w *Tx) storedKeyOf(raw []byte) (k storedKey, ok bool) {
	hash, sort, ok := engine.SplitKey(raw)
	prefix, tagged := cutKeyPrefix(raw)
	switch {
	case !ok || !w.Env.Owns(raw) || prefix == nil && len(hash)+len(sort) > 0:
		return k, false
	case tagged:
		return storedKey{NameOfRecord(hash, sort), prefix}, true
	}
	// The keys that have this one as their hash tag lie among its records.
	return storedKey{hash, raw[:len(raw)-len(sort)+min(len(sort), len(markTagged))]}, true
}

func (w *Tx) keysIn(lower, upper []byte, most int) (some []storedKey) {
	w.eachKeyIn(keyRange{lower, upper}, most, func(k storedKey) bool {
		some = append(some, k)
		return len(some) < most
	})
	return some
}

// eachKeyIn visits the keys of a range until visit returns false. It seeks past large keys.
func (w *Tx) eachKeyIn(r keyRange, expect int, visit func(storedKey) bool) {
	var last storedKey
	for again := true; again; {
		again = false
		same := 0
		w.eachOf(part{lower: r.lower, upper: r.upper, keysOnly: true, expect: expect}, func(raw []byte, _ engine.Value) bool {
			hash, _, _ := engine.SplitKey(raw)
			switch k, ok := w.storedKeyOf(raw); {
			case isDue(hash):
				r.lower, again = dueEnd, true
			case !ok:
			case last.position == nil || !bytes.Equal(k.name, last.name):
				last, same = storedKey{bytes.Clone(k.name), bytes.Clone(k.position)}, 0
				return visit(last)
			case same == skipAfter:
				r.lower, again = appendBehind(nil, raw), true
			default:
				same++
			}
			return !again
		})
	}
}

// lastKeyBelow returns the position of the last key below a raw key.
func (w *Tx) lastKeyBelow(upper []byte) (position []byte) {
	for again := true; again; {
		again = false
		w.eachOf(part{upper: upper, reverse: true, keysOnly: true, expect: 2}, func(raw []byte, _ engine.Value) bool {
			if hash, _, _ := engine.SplitKey(raw); isDue(hash) {
				upper, again = dueFrom(0), true
			} else if k, ok := w.storedKeyOf(raw); ok {
				position = bytes.Clone(k.position)
			}
			return !again && position == nil
		})
	}
	return position
}
