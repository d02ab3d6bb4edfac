package localread

import (
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// dirtyBuckets makes a false positive rare for the few dozen keys that a window usually has.
const dirtyBuckets = 512

// DirtyKeys remembers the last decree that has written each group of hash keys. Nothing needs to be
// removed: a key is clean once that decree is committed. The zero value is ready.
type DirtyKeys struct {
	all     proto.Decree
	buckets *[dirtyBuckets]proto.Decree
}

// bucketOf mixes the hash, because the keys of a partition share its low bits.
func bucketOf(hash uint64) uint64 { return hash * 0x9e3779b97f4a7c15 >> 32 % dirtyBuckets }

// Mark records a write. Decrees must not fall.
func (k *DirtyKeys) Mark(hash uint64, d proto.Decree) {
	if k.buckets == nil {
		k.buckets = new([dirtyBuckets]proto.Decree)
	}
	k.buckets[bucketOf(hash)] = d
}

// MarkAll records a mutation that may write any key.
func (k *DirtyKeys) MarkAll(d proto.Decree) { k.all = d }

// WrittenAfter reports whether a mutation after a decree may have written a hash key.
func (k *DirtyKeys) WrittenAfter(hash uint64, d proto.Decree) bool {
	return k.all > d || k.buckets != nil && k.buckets[bucketOf(hash)] > d
}

// Locks are the hash keys whose reads an intent blocks. The zero value blocks none.
type Locks struct {
	Hashes []uint64
	All    bool
}

// Intents follows the committed intents of a secondary by their slots. The zero value is ready, and
// blocks all keys until Load.
type Intents struct {
	// slots also has the slots that were emptied, so that Load cannot bring back their old content.
	slots  map[uint32]Locks
	counts map[uint64]int
	all    int
	loaded bool
}

// Set records a committed change of a slot.
func (in *Intents) Set(slot uint32, locks Locks) {
	if in.slots == nil {
		in.slots, in.counts = map[uint32]Locks{}, map[uint64]int{}
	}
	in.count(in.slots[slot], -1)
	in.slots[slot] = locks
	in.count(locks, 1)
}

func (in *Intents) count(locks Locks, delta int) {
	if locks.All {
		in.all += delta
	}
	for _, hash := range locks.Hashes {
		in.counts[hash] += delta
		if in.counts[hash] == 0 {
			delete(in.counts, hash)
		}
	}
}

// Load adds the intents of the store. They may have been read at any time since the store had all
// changes that Set has not seen.
func (in *Intents) Load(stored map[uint32]Locks) {
	for slot, locks := range stored {
		if _, changed := in.slots[slot]; !changed && !plantedbug.Is(SkipIntentLoad) {
			in.Set(slot, locks)
		}
	}
	in.loaded = true
}

// Loaded reports whether Load has been called.
func (in *Intents) Loaded() bool { return in.loaded }

// Block reports whether an intent may lock a hash key.
func (in *Intents) Block(hash uint64) bool {
	locked := in.all > 0 || len(in.counts) > 0 && in.counts[hash] > 0
	return !in.loaded || locked && !plantedbug.Is(IgnoreIntents)
}
