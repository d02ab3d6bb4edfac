package reclaim

import (
	"slices"
)

// Reason is the main cause of a step.
type Reason int

// The reasons.
const (
	Expired     Reason = iota // records, or the tombstones of a duplicated table
	Replaced                  // deleted or overwritten records
	Split                     // records of other partitions
	Compression               // files that are not yet compressed as the last level should be
	Memtable                  // the step is a flush
	Reasons                   // their number
)

func (r Reason) String() string {
	return [...]string{"expired", "replaced", "split", "compression", "memtable"}[r]
}

const (
	// A key range is compacted when that frees this share of it. The first keeps a store that is
	// being overwritten within 1.25 times its compacted size, and costs at most seven bytes written
	// for each byte freed.
	busyShare    = 1.0 / 8
	settledShare = 1.0 / 16
	// urgentShare applies on a full disk. The samples of a file show no smaller share.
	urgentShare = 1.0 / SketchKeys
	// horizon is the time, in seconds, within which records are about to expire. Copying them is
	// wasted, since a later step drops them, so as many expired bytes wait for that step.
	horizon = 120
	// MinBytes is the least gain that pays for the syncs of a step. Smaller stores are left alone.
	MinBytes = 256 << 10
	// maxStepBytes bounds the files of a step, unless one file and those above it are larger.
	maxStepBytes = 512 << 20
	// assumedGain is what the last level's codec saves until one of its files shows that.
	assumedGain = 1.0 / 3
	// minEntryBytes is the least that a record takes in a memtable.
	minEntryBytes = 32
)

// Survey describes a store.
type Survey struct {
	Level0 []File // newest first
	Levels []Run  // the other levels that have files, from the top
	// Unflushed describes the memtables, by RawBytes, Entries and Deletions.
	Unflushed File

	UpperCodec, LastCodec            string // as wanted
	PartitionVersion, PartitionIndex int32  // see engine.TableOptions
	// Now is in seconds since engine.EpochOffset, or 0 while compactions keep expired records.
	Now uint32
	// Room is how many bytes a step may write.
	Room uint64
	// Settled means that no flush or compaction is to be expected soon. MayFlush allows a flush.
	Settled, MayFlush bool
	// DiskFull makes much smaller gains worth a step.
	DiskFull bool
}

// Step is a flush, or a compaction of a key range down to the last level.
type Step struct {
	Reason      Reason
	First, Last []byte // inclusive; nil means unbounded
	// Yield is the share of its input that the step is expected to free. It ranks steps.
	Yield float64
	// Urgent means that the store's disk is full.
	Urgent bool
}

// Before reports whether a step is to be taken before another.
func (s *Step) Before(o *Step) bool {
	return s.Urgent && !o.Urgent || s.Urgent == o.Urgent && s.Yield > o.Yield
}

// Plan is the result of a survey.
type Plan struct {
	Step *Step // nil: nothing is due
	// Waste estimates the bytes that a full compaction would free.
	Waste uint64
	// NextExpiry is the Now at which the estimate grows next, or Never.
	NextExpiry uint32
}

// tally sums up files or parts of them, in bytes.
type tally struct {
	bytes    float64
	waste    [Memtable]float64
	expiring float64 // within the horizon
	outdated float64 // in files that lack a summary or have an unwanted codec
	output   float64 // what a compaction may write
}

func (t *tally) add(o *tally, share float64) {
	t.bytes += o.bytes * share
	t.expiring += o.expiring * share
	t.outdated += o.outdated * share
	t.output += o.output * share
	for r, n := range o.waste {
		t.waste[r] += n * share
	}
}

func (t *tally) dead() float64 { return t.waste[Expired] + t.waste[Replaced] + t.waste[Split] }

// Plan returns the step that is most worth taking.
func (s *Survey) Plan() Plan {
	cells, forced := s.cells()
	p := Plan{NextExpiry: Never}
	for i := range cells {
		p.Waste += uint64(cells[i].dead() + cells[i].waste[Compression])
	}
	s.eachFile(func(f *File) {
		if i := slices.IndexFunc(f.Samples, func(x Sample) bool { return x.Expire > s.Now }); i >= 0 {
			p.NextExpiry = min(p.NextExpiry, f.Samples[i].Expire)
		}
	})
	if s.MayFlush && s.worthFlushing() {
		p.Step = &Step{Reason: Memtable, Yield: 1}
		return p
	}
	share := busyShare
	if s.Settled {
		share = s.leastShare()
	}
	room := float64(s.Room) - forced
	if p.Step = s.bestStep(cells, room, func(t *tally) bool { return s.gain(t) >= max(share*t.bytes, 1) }, s.gain); p.Step != nil || s.DiskFull {
		return p
	}
	outdated := func(t *tally) float64 { return t.outdated }
	if p.Step = s.bestStep(cells, room, func(t *tally) bool { return t.outdated > 0 }, outdated); p.Step != nil {
		p.Step.Reason, p.Step.Yield = Compression, 0 // after all dead data of the server
	}
	return p
}

// leastShare returns the least share of dead data that is worth a step in a settled store.
func (s *Survey) leastShare() float64 {
	if s.DiskFull {
		return urgentShare
	}
	return settledShare
}

// gain returns the bytes for which a compaction is worth it. New records reach the last level
// anyway while writes go on, so only those that replace others count by their weaker codec.
func (s *Survey) gain(t *tally) float64 {
	dead := t.dead() - min(t.waste[Expired], t.expiring)
	if s.Settled {
		return dead + t.waste[Compression]
	}
	return dead + min(t.waste[Compression], t.waste[Replaced])
}

// bestStep returns the series of adjacent due cells with the highest benefit for its size.
func (s *Survey) bestStep(cells []tally, room float64, due func(*tally) bool, benefit func(*tally) float64) (best *Step) {
	for from, to := 0, 0; from < len(cells); from = max(to, from+1) {
		var sum tally
		for to = from; to < len(cells) && due(&cells[to]) && sum.output+cells[to].output <= room; to++ {
			if to > from && sum.bytes+cells[to].bytes > maxStepBytes {
				break
			}
			sum.add(&cells[to], 1)
		}
		if benefit(&sum) < MinBytes || best != nil && best.Yield >= benefit(&sum)/sum.bytes {
			continue
		}
		best = &Step{Reason: Reason(slices.Index(sum.waste[:], slices.Max(sum.waste[:]))), Yield: benefit(&sum) / sum.bytes}
		if from > 0 {
			best.First = append(slices.Clip(s.last()[from-1].Last), 0)
		}
		if to < len(cells) {
			best.Last = s.last()[to-1].Last
		}
	}
	return best
}

func (s *Survey) last() Run {
	if len(s.Levels) == 0 {
		return nil
	}
	return s.Levels[len(s.Levels)-1]
}

// runs returns all files, newest first.
func (s *Survey) runs() []Run {
	var runs []Run
	for i := range s.Level0 {
		runs = append(runs, s.Level0[i:i+1])
	}
	return append(runs, s.Levels...)
}

func (s *Survey) eachFile(visit func(*File)) {
	for _, run := range s.runs() {
		for i := range run {
			visit(&run[i])
		}
	}
}

// cells cuts the key space behind each file of the last level, and divides the other files among
// the pieces. forced is what any compaction writes besides: RocksDB first flushes, and merges all
// of level 0 into the next level.
func (s *Survey) cells() (cells []tally, forced float64) {
	runs, last, ratio := s.runs(), s.last(), s.lastRatio()
	cells = make([]tally, max(1, len(last)))
	forced = float64(s.Unflushed.RawBytes)
	for r, run := range runs {
		isLast := len(last) > 0 && r == len(runs)-1
		for i := range run {
			f := &run[i]
			t := s.judge(f, replacedShare(f, run, runs[:r], s.Settled), isLast, ratio)
			if r <= len(s.Level0) && (len(s.Level0) > 0 || s.Unflushed.Entries > 0) {
				forced += t.output
			}
			from, to := min(last.find(f.First), len(cells)-1), min(last.find(f.Last), len(cells)-1)
			if from == to {
				cells[from].add(&t, 1)
				continue
			}
			var below float64
			for _, l := range last[from : to+1] {
				below += float64(l.Bytes)
			}
			for c := from; c <= to; c++ {
				cells[c].add(&t, float64(last[c].Bytes)/below)
			}
		}
	}
	return cells, forced
}

// lastRatio returns the compressed share of raw bytes under the last level's codec, or 0 if
// unknown.
func (s *Survey) lastRatio() float64 {
	var stored, raw uint64
	for _, f := range s.last() {
		if f.Codec == s.LastCodec {
			stored, raw = stored+f.Bytes, raw+f.RawBytes
		}
	}
	return float64(stored) / float64(max(raw, 1))
}

// judge estimates what a compaction makes of a file, of which newer files replace a share.
func (s *Survey) judge(f *File, replaced float64, isLast bool, lastRatio float64) tally {
	t := tally{bytes: float64(f.Bytes)}
	t.waste[Replaced] = t.bytes * replaced
	each := (t.bytes - t.waste[Replaced]) / float64(max(len(f.Samples), 1))
	for _, x := range f.Samples {
		switch {
		case x.Expire == Tombstone:
			// In the last level a snapshot holds it, and RocksDB compacts the file when that ends.
			if !isLast {
				t.waste[Replaced] += each
			}
		case x.Expire <= s.Now:
			t.waste[Expired] += each
		case s.PartitionVersion >= s.PartitionIndex && int32(x.Partition)&s.PartitionVersion != s.PartitionIndex:
			t.waste[Split] += each
		case x.Expire-s.Now <= horizon:
			t.expiring += each
		}
	}
	live := max(t.bytes-t.dead(), 0)
	t.output = live
	switch {
	case !f.summarized() || f.Codec != s.LastCodec && (isLast || f.Codec != s.UpperCodec):
		t.outdated = t.bytes
		t.output = max(live, live/t.bytes*float64(f.RawBytes)) // the new codec may be weaker
	case f.Codec != s.LastCodec && lastRatio == 0:
		t.waste[Compression] = live * assumedGain
	case f.Codec != s.LastCodec:
		t.waste[Compression] = live * max(0, 1-lastRatio*float64(f.RawBytes)/t.bytes)
	}
	return t
}

// worthFlushing reports whether the memtables may add or replace enough for a compaction. Smaller
// flushes would only make RocksDB merge level 0 into the next level more often.
func (s *Survey) worthFlushing() bool {
	var all File
	var typical float64
	s.eachFile(func(f *File) {
		all.RawBytes, all.Entries = all.RawBytes+f.RawBytes, all.Entries+f.Entries
		typical += float64(f.TypicalBytes) * float64(f.RawBytes)
	})
	typical /= float64(max(all.RawBytes, 1))
	m := &s.Unflushed
	entries := min(m.Entries, m.RawBytes/minEntryBytes) // Entries also counts updates in place
	affected := max(float64(m.RawBytes), float64(entries)*all.meanBytes(), float64(min(m.Deletions, entries))*typical)
	return m.Entries > 0 && m.RawBytes <= s.Room && affected >= max(MinBytes, s.leastShare()*float64(all.RawBytes))
}
