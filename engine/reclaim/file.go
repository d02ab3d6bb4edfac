package reclaim

import (
	"bytes"
	"math"
	"slices"
	"sort"
)

// File describes a table file.
type File struct {
	First, Last []byte // keys
	Bytes       uint64 // on disk
	RawBytes    uint64 // of keys and values
	Entries     uint64
	Codec       string
	Summary     // zero in a file that was ingested or written by another program
}

// Summary is collected while a file is written.
type Summary struct {
	// Deletions counts RocksDB's tombstones and those that are records.
	Deletions uint64
	// TypicalBytes is the size of the record that holds the median byte.
	TypicalBytes uint32
	// Samples stand for equal shares of the file's bytes, and ascend by Expire.
	Samples []Sample
	// Keys are the lowest hashes of the file's keys, ascending: all of them, or SketchKeys. Files
	// that share a key sample it alike, so these show which records newer files replace.
	Keys []uint32
}

// SketchKeys bounds Summary.Keys.
const SketchKeys = 128

// Sample describes a record.
type Sample struct {
	Expire    uint32 // when a compaction may drop it, in seconds since engine.EpochOffset
	Partition uint16 // the low bits of its partition hash
}

// Special values of Sample.Expire.
const (
	Tombstone = 0 // of RocksDB
	Never     = math.MaxUint32
)

// sketchLimit returns the hash up to which Keys is complete.
func (f *File) sketchLimit() uint32 {
	if len(f.Keys) < SketchKeys {
		return math.MaxUint32
	}
	return f.Keys[len(f.Keys)-1]
}

func (f *File) summarized() bool { return len(f.Samples) > 0 }

func (f *File) meanBytes() float64 { return float64(f.RawBytes) / float64(max(f.Entries, 1)) }

// Run is a level, or one file of level 0. Its files ascend and do not overlap.
type Run []File

// overlapping returns the files that overlap the key range of f.
func (r Run) overlapping(f *File) Run {
	r = r[r.find(f.First):]
	return r[:sort.Search(len(r), func(i int) bool { return bytes.Compare(r[i].First, f.Last) > 0 })]
}

// find returns the index of the first file that does not end before a key.
func (r Run) find(key []byte) int {
	return sort.Search(len(r), func(i int) bool { return bytes.Compare(r[i].Last, key) >= 0 })
}

const (
	// minSketch is the number of sampled keys below which an estimate is too noisy.
	minSketch = 16
	// In a file whose typical record is this much larger than the mean, sampled keys miss the
	// records that matter.
	maxSkew = 8
)

// replacedShare estimates the share of f that newer runs delete or overwrite. If samples cannot
// tell, it assumes that every newer record replaces one; with thorough, that deletions hit large
// ones.
func replacedShare(f *File, own Run, newer []Run, thorough bool) float64 {
	deletedBytes := f.meanBytes()
	sampled := f.summarized() && float64(f.TypicalBytes) <= maxSkew*deletedBytes
	if thorough {
		deletedBytes = max(deletedBytes, float64(f.TypicalBytes))
	}
	var above []*File
	var bound float64
	limit := f.sketchLimit()
	for _, run := range newer {
		files := run.overlapping(f)
		for i := range files {
			n := &files[i]
			above, limit, sampled = append(above, n), min(limit, n.sketchLimit()), sampled && n.summarized()
			bound += (float64(n.RawBytes) + float64(n.Deletions)*deletedBytes) / float64(len(own.overlapping(n)))
		}
	}
	known := f.Keys[:sort.Search(len(f.Keys), func(i int) bool { return f.Keys[i] > limit })]
	if !sampled || len(known) == 0 || len(known) < min(minSketch, len(f.Keys)) {
		return min(1, bound/float64(max(f.RawBytes, 1)))
	}
	replaced := 0
	for _, key := range known {
		if slices.ContainsFunc(above, func(n *File) bool { _, found := slices.BinarySearch(n.Keys, key); return found }) {
			replaced++
		}
	}
	return float64(replaced) / float64(len(known))
}
