package keystore

import (
	"bytes"
	"slices"
	"sync"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Elements are stored in name order without ranks, so a large key is sampled by rejection. A trial
// descends the trie of the names to a leaf of at most leafSize elements. If it gets there with
// probability q, it is accepted with probability len(leaf) / (headroom * size * q). Every element
// is then equally likely, except in leaves that the descent reaches headroom times too rarely.
//
// Descents learn the sizes of subtrees and follow them, which removes such leaves. The trie is kept
// for a few seconds as a hint: its nodes cover all possible names, and leaves are always read anew.
const (
	leafSize = 128
	headroom = 16
	// A trial is rejected without a read if its leaf would have to have outgrown these.
	leafGrowth, leafSlack = 1.5, 4
	// maxTrials is the number of rejections after which a draw gives up.
	maxTrials = 32 * headroom
	// evenShare is the part of the descents that ignores learned sizes, which may be wrong.
	evenShare = 0.25
)

// nameNode is the range of names from lower up to the next sibling.
type nameNode struct {
	lower    []byte
	children []nameNode // nil: a leaf, or not visited
	size     float64    // estimated number of elements, at least 1; 0: not visited
}

// nameTree is the explored part of the trie of one key.
type nameTree struct {
	id      treeID
	root    nameNode
	size    int64  // of the key when the tree was started
	started uint32 // Env.NowEpoch
	bytes   int
}

type treeID struct {
	partition proto.GPID
	key       string
	ofKeys    bool // the trie of the partition's keys; see RandomKey
}

// Limits of the cache of trees.
const (
	maxTrees      = 256
	maxTreesBytes = 64 << 20
	maxTreeBytes  = 4 << 20
	treeSeconds   = 10
	nameNodeBytes = 64
)

// trees holds the trees that are not in use, least recently used first.
var trees struct {
	sync.Mutex
	list  []*nameTree
	bytes int
}

// takeTree returns a tree for exclusive use, a new one if the key may have changed much.
func takeTree(id treeID, size int64, now uint32) *nameTree {
	trees.Lock()
	defer trees.Unlock()
	if i := slices.IndexFunc(trees.list, func(t *nameTree) bool { return t.id == id }); i >= 0 {
		t := trees.list[i]
		trees.list, trees.bytes = slices.Delete(trees.list, i, i+1), trees.bytes-t.bytes
		if now-t.started < treeSeconds && max(size-t.size, t.size-size) <= size/16 {
			return t
		}
	}
	return &nameTree{id: id, size: size, started: now}
}

func (t *nameTree) release() {
	if t.bytes > maxTreeBytes {
		return
	}
	trees.Lock()
	defer trees.Unlock()
	trees.list, trees.bytes = append(trees.list, t), trees.bytes+t.bytes
	for len(trees.list) > maxTrees || trees.bytes > maxTreesBytes {
		trees.bytes -= trees.list[0].bytes
		trees.list = slices.Delete(trees.list, 0, 1)
	}
}

// treeSampler draws from one key.
type treeSampler struct {
	*Key
	tree     *nameTree
	elements int64
}

// sampleByTree is Sample for a key that is much larger than n. It returns nil if a draw gives up.
func (k *Key) sampleByTree(size, n int64, repeats bool) (names [][]byte) {
	s := treeSampler{Key: k, elements: size}
	s.tree = takeTree(treeID{partition: k.w.Env.GPID, key: string(k.name)}, size, k.w.Env.NowEpoch)
	defer s.tree.release()
	drawn := map[string]bool{}
	for trials := 0; int64(len(names)) < n; trials++ {
		if trials == maxTrials {
			s.tree.root, s.tree.bytes = nameNode{}, 0
			return nil
		}
		k.w.Charge(CostRow)
		if name, ok := s.descend(&s.tree.root, nil, 1); ok && (repeats || !drawn[string(name)]) {
			drawn[string(name)] = true
			names, trials = append(names, k.w.retain(name)), 0
		}
	}
	return names
}

// descend continues a trial that has reached a node with probability q. A nil upper is no bound.
func (s *treeSampler) descend(n *nameNode, upper []byte, q float64) (name []byte, ok bool) {
	random := s.w.generator()
	if n.children == nil {
		needed := random.Float64() * headroom * float64(s.elements) * q
		if n.size > 0 && needed >= min(leafGrowth*n.size+leafSlack, leafSize) {
			return nil, false
		}
		names := s.namesIn(n.lower, upper, leafSize+1)
		if len(names) <= leafSize {
			n.size = float64(max(len(names), 1))
			if needed >= float64(len(names)) {
				return nil, false
			}
			return names[random.IntN(len(names))], true
		}
		n.children = s.tree.split(n.lower, names[0], s.lastBelow(upper), func(from []byte) []byte {
			return s.namesIn(from, nil, 1)[0]
		})
	}
	i, p := n.choose(random.Float64())
	if i+1 < len(n.children) {
		upper = n.children[i+1].lower
	}
	name, ok = s.descend(&n.children[i], upper, q*p)
	n.learnSize()
	return name, ok
}

// learnSize estimates the size of an inner node after a descent through it.
func (n *nameNode) learnSize() {
	sum, _, visited := n.visitedChildren()
	n.size = sum * float64(len(n.children)) / float64(visited)
}

func (n *nameNode) visitedChildren() (sum, largest float64, count int) {
	for i := range n.children {
		if size := n.children[i].size; size > 0 {
			sum, largest, count = sum+size, max(largest, size), count+1
		}
	}
	return sum, largest, count
}

// choose maps u in [0, 1) to a child, and returns the probability of that choice. A child that was
// not visited counts as large as the largest.
func (n *nameNode) choose(u float64) (child int, p float64) {
	sum, largest, visited := n.visitedChildren()
	largest = max(largest, 1)
	sum += largest * float64(len(n.children)-visited)
	for child = range n.children {
		size := n.children[child].size
		if size == 0 {
			size = largest
		}
		p = evenShare/float64(len(n.children)) + (1-evenShare)*size/sum
		if u -= p; u < 0 {
			break
		}
	}
	return child, p
}

// split divides a range by the first byte in which its first and last names differ. next returns
// the first name from a bound on.
func (t *nameTree) split(lower, first, last []byte, next func(from []byte) []byte) []nameNode {
	at := 0
	for at < len(first) && first[at] == last[at] {
		at++
	}
	children := []nameNode{{lower: lower}}
	for name := first; len(name) == at || name[at] < last[at]; {
		from := append(bytes.Clone(first[:at]), 0)
		if len(name) > at {
			from[at] = name[at] + 1
		}
		name = next(from) // at the latest, last
		from[at] = name[at]
		children = append(children, nameNode{lower: from})
	}
	t.bytes += len(children) * (nameNodeBytes + at)
	return children
}

// namesIn returns up to most names from lower on and below upper.
func (s *treeSampler) namesIn(lower, upper []byte, most int) (names [][]byte) {
	s.walkElements(lower, part{keysOnly: true, expect: most}, func(name []byte, _ engine.Value) bool {
		if upper != nil && bytes.Compare(name, upper) >= 0 {
			return false
		}
		names = append(names, name)
		return len(names) < most
	})
	return names
}

func (s *treeSampler) lastBelow(upper []byte) (last []byte) {
	s.walkElements(upper, part{keysOnly: true, reverse: true, expect: 2}, func(name []byte, _ engine.Value) bool {
		last = name
		return upper != nil && bytes.Equal(name, upper)
	})
	return last
}
