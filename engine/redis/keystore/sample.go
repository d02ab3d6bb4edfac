package keystore

import (
	"bytes"
	"math/rand/v2"
	"slices"

	"pegasus/engine"
)

const (
	// A key is sampled by rank if it has at most fewElements, and rowsPerDraw more for each draw.
	fewElements = 2048
	rowsPerDraw = 256
)

// randomness is the source of random choices of an evaluation.
type randomness struct {
	seed, nextSeed uint64 // 0: not chosen
	source         *rand.Rand
}

func (r *randomness) reset() { *r = randomness{seed: r.nextSeed} }

func (r *randomness) generator() *rand.Rand {
	if r.source == nil {
		if r.seed == 0 {
			r.seed = rand.Uint64() | 1
		}
		r.source = rand.New(rand.NewPCG(r.seed, 0))
	}
	return r.source
}

// Seed returns the seed of the evaluation's random choices, or 0 if it has made none.
func (r *randomness) Seed() uint64 { return r.seed }

// UseSeed sets the seed of the next evaluation; 0: a random one.
func (r *randomness) UseSeed(seed uint64) { r.nextSeed = seed }

// retain copies a name from a keys-only walk, within the memory limit of the request.
func (w *Tx) retain(name []byte) []byte {
	if w.bytes += len(name) + rowGuess/2; w.bytes > w.ReadLimit() {
		w.Stop(ErrTooManyElements)
	}
	return bytes.Clone(name)
}

// Sample returns the names of n elements at random. Without repeats it returns all if there are not
// so many.
func (k *Key) Sample(n int64, repeats bool) (names [][]byte) {
	size := k.Size()
	if n > 0 && (size-fewElements)/rowsPerDraw >= n {
		names = k.sampleByTree(size, n, repeats)
	}
	for names == nil && n > 0 && size > 0 {
		names, size = k.namesAt(k.w.drawRanks(size, n, repeats), size)
	}
	k.w.shuffle(names)
	return names
}

func (r *randomness) shuffle(names [][]byte) {
	r.generator().Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
}

// drawRanks returns n random numbers below size in ascending order.
func (w *Tx) drawRanks(size, n int64, repeats bool) []int64 {
	if !repeats {
		n = min(n, size)
	}
	if n > int64(w.ReadLimit()/(rowGuess/2)) {
		w.Stop(ErrTooManyElements)
	}
	w.Charge(CostRow * int(n))
	random, ranks := w.generator(), make([]int64, 0, n)
	drawn := map[int64]bool{}
	for last := size - n; last < size; last++ {
		if repeats {
			ranks = append(ranks, random.Int64N(size))
			continue
		}
		rank := random.Int64N(last + 1) // Floyd's algorithm
		if drawn[rank] {
			rank = last
		}
		drawn[rank] = true
		ranks = append(ranks, rank)
	}
	slices.Sort(ranks)
	return ranks
}

// namesAt returns the names at ascending ranks. If the key has fewer elements than size, as a hash
// may whose fields expire, it returns nil and their number.
func (k *Key) namesAt(ranks []int64, size int64) (names [][]byte, passed int64) {
	p := part{keysOnly: true, reverse: len(ranks) == 1 && ranks[0] > size/2}
	if p.reverse {
		ranks[0] = size - 1 - ranks[0]
	}
	p.expect = int(ranks[len(ranks)-1] + 1)
	k.walkElements(nil, p, func(name []byte, _ engine.Value) bool {
		if ranks[0] == passed {
			name = k.w.retain(name) // its repeats share the copy
		}
		for len(ranks) > 0 && ranks[0] == passed {
			names, ranks = append(names, name), ranks[1:]
		}
		passed++
		return len(ranks) > 0
	})
	if len(ranks) > 0 {
		return nil, passed
	}
	return names, size
}
