package integrity

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"slices"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	bucketBits = 10
	buckets    = 1 << bucketBits
	// maxDepth is the longest filter: each level uses bucketBits of the 64-bit key hash.
	maxDepth = 64/bucketBits - 1
	// maxEntries is the most records that a digest lists by key.
	maxEntries = 1024
	// narrowTo is the most buckets that one level of a filter admits.
	narrowTo = 16
)

// Record is the part of a stored record that all members must agree on.
type Record struct {
	Key, Value []byte
	Expire     uint32
	Timetag    uint64
}

// Builder computes a digest. The order of the records does not matter, and memory is constant.
type Builder struct {
	filter  []string
	name    func(key []byte) string
	sums    [buckets]uint64
	records int64
	entries []proto.DigestEntry

	hash    hash.Hash
	scratch [sha256.Size + 12]byte
}

// NewBuilder returns a builder for the keys that filter admits; an empty filter admits all. name
// makes a key printable.
func NewBuilder(filter []string, name func(key []byte) string) *Builder {
	return &Builder{filter: filter[:min(len(filter), maxDepth)], name: name, hash: sha256.New()}
}

// Add includes a record. Each key is added at most once.
func (b *Builder) Add(r Record) {
	key := sha256.Sum256(r.Key)
	keyHash := binary.LittleEndian.Uint64(key[:])
	for depth, admitted := range b.filter {
		if i := bucketOf(keyHash, depth); i/8 >= len(admitted) || admitted[i/8]&(1<<(i%8)) == 0 {
			return
		}
	}
	switch {
	case plantedbug.Is(IgnoreValue):
		r.Value = nil
	case plantedbug.Is(IgnoreExpiry):
		r.Expire = 0
	case plantedbug.Is(IgnoreKey):
		key, keyHash = [sha256.Size]byte{}, 0
	}
	head := binary.LittleEndian.AppendUint32(append(b.scratch[:0], key[:]...), r.Expire)
	b.hash.Reset()
	b.hash.Write(binary.LittleEndian.AppendUint64(head, r.Timetag))
	b.hash.Write(r.Value)
	sum := binary.LittleEndian.Uint64(b.hash.Sum(b.scratch[:0]))

	b.sums[bucketOf(keyHash, len(b.filter))] += sum
	if b.records++; len(b.filter) > 0 && b.records <= maxEntries {
		b.entries = append(b.entries, proto.DigestEntry{KeyHash: int64(keyHash), Sum: int64(sum), Name: b.name(r.Key)})
	}
}

// Digest returns the digest of the records added so far. The caller sets the fields that describe
// the snapshot.
func (b *Builder) Digest() proto.ContentDigest {
	d := proto.ContentDigest{Records: b.records, Buckets: make([]byte, 0, 8*buckets)}
	for _, sum := range &b.sums {
		d.Buckets = binary.LittleEndian.AppendUint64(d.Buckets, sum)
	}
	if b.records <= maxEntries {
		d.Entries = b.entries
	}
	return d
}

func bucketOf(keyHash uint64, depth int) int { return int(keyHash >> (depth * bucketBits) % buckets) }

// Narrow extends the filter of a digest so that it admits only some of the differing buckets, which
// is a 64th of the records or less. It reports false if the filter cannot be extended.
func Narrow(filter []string, differing []int) ([]string, bool) {
	if len(filter) >= maxDepth {
		return filter, false
	}
	admitted := make([]byte, buckets/8)
	for _, i := range differing[:min(len(differing), narrowTo)] {
		admitted[i/8] |= 1 << (i % 8)
	}
	return append(slices.Clip(filter), string(admitted)), true
}
