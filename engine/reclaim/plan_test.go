package reclaim

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

const (
	mib      = 1 << 20
	testNow  = 1000
	lastName = "ZSTD"
	upName   = "LZ4"
)

func testKey(id int) []byte { return fmt.Appendf(nil, "%09d", id) }

// records describes a file of the last level with every step-th key from first to before end. A
// record has 1,000 bytes, and 250 on disk.
func records(first, end, step int) File {
	f := File{First: testKey(first), Last: testKey(end - 1), Codec: lastName, Summary: Summary{TypicalBytes: 1000}}
	for id := first; id < end; id += step {
		hash := uint64(id+1) * 0x9e3779b97f4a7c15
		f.Keys = append(f.Keys, uint32((hash^hash>>29)*0xbf58476d1ce4e5b9>>32))
		f.Entries++
	}
	slices.Sort(f.Keys)
	f.Keys = f.Keys[:min(len(f.Keys), SketchKeys)]
	f.RawBytes, f.Bytes = 1000*f.Entries, 250*f.Entries
	for i := range 64 {
		f.Samples = append(f.Samples, Sample{Expire: Never, Partition: uint16(i)})
	}
	return f
}

func (f File) upper() File {
	f.Codec, f.Bytes = upName, 400*f.Entries
	return f
}

func (f File) expiring(samples int, at uint32) File {
	f.Samples = slices.Clone(f.Samples)
	for i := range samples {
		f.Samples[i].Expire = at
	}
	return f
}

func (f File) deletions() File {
	f = f.upper().expiring(64, Tombstone)
	f.Deletions, f.RawBytes, f.Bytes, f.TypicalBytes = f.Entries, 20*f.Entries, 10*f.Entries, 20
	return f
}

func surveyOf(levels ...Run) *Survey {
	return &Survey{Levels: levels, UpperCodec: upName, LastCodec: lastName, PartitionVersion: -1, Now: testNow, Room: math.MaxUint32}
}

func describeStep(s *Step) string {
	if s == nil {
		return "nothing"
	}
	return fmt.Sprintf("%v %q %q", s.Reason, s.First, s.Last)
}

func TestPlan(t *testing.T) {
	const n = 10_000
	a, b, c := records(0, n, 1), records(n, 2*n, 1), records(2*n, 3*n, 1)
	const all, middle = ` "" ""`, ` "000009999\x00" "000019999"`
	set := func(f File, change func(*File)) File { change(&f); return f }
	// Ten large records have most of the bytes.
	skewed := set(a, func(f *File) { f.TypicalBytes = mib })
	for _, test := range []struct {
		name          string
		change        func(*Survey)
		busy, settled string
	}{
		{"compacted", func(*Survey) {}, "nothing", "nothing"},
		{"one file expired", func(s *Survey) { s.Levels[0][1] = b.expiring(64, testNow) }, "expired" + middle, "expired" + middle},
		{"a tenth expired", func(s *Survey) { s.Levels[0] = Run{a.expiring(6, 1), b.expiring(6, 1)} }, "nothing", "expired" + all},
		{"expires later", func(s *Survey) { s.Levels[0][1] = b.expiring(64, testNow+1) }, "nothing", "nothing"},
		{"half expired, and the rest is about to", func(s *Survey) {
			s.Levels[0][1] = b.expiring(64, testNow+horizon).expiring(32, testNow)
		}, "nothing", "nothing"},
		{"half expired, and the rest expires later", func(s *Survey) {
			s.Levels[0][1] = b.expiring(64, testNow+horizon+1).expiring(32, testNow)
		}, "expired" + middle, "expired" + middle},
		{"most expired, and the rest is about to", func(s *Survey) {
			s.Levels[0][1] = b.expiring(64, testNow+1).expiring(40, testNow)
		}, "expired" + middle, "expired" + middle},
		{"overwritten records that are about to expire", func(s *Survey) {
			s.Levels[0][1], s.Level0 = b.expiring(64, testNow+1), []File{records(n, 2*n, 2).upper()}
		}, "replaced" + middle, "replaced" + middle},
		{"time not confirmed", func(s *Survey) { s.Levels[0][1], s.Now = b.expiring(64, 1), 0 }, "nothing", "nothing"},
		{"best range first", func(s *Survey) { s.Levels[0] = Run{a.expiring(20, 1), b, c.expiring(40, 1)} },
			`expired "000019999\x00" ""`, `expired "000019999\x00" ""`},
		{"one file deleted", func(s *Survey) { s.Level0 = []File{b.deletions()} }, "replaced" + middle, "replaced" + middle},
		{"deletions of other keys", func(s *Survey) {
			s.Levels, s.Level0 = []Run{{records(0, 8*n, 2)}}, []File{records(1, 8*n, 4).deletions()}
		}, "nothing", "nothing"},
		{"tombstones that a snapshot holds", func(s *Survey) { s.Levels[0][1] = b.expiring(64, Tombstone) }, "nothing", "nothing"},
		{"a quarter overwritten", func(s *Survey) { s.Levels = []Run{{records(0, 3*n, 4).upper()}, {a, b, c}} }, "replaced" + all, "replaced" + all},
		{"new keys", func(s *Survey) {
			s.Levels, s.Level0 = []Run{{records(0, 2*n, 2)}}, []File{records(1, 2*n, 2).upper()}
		}, "nothing", "compression" + all},
		{"only level 0", func(s *Survey) { s.Levels, s.Level0 = nil, []File{a.upper()} }, "nothing", "compression" + all},
		{"a few large records deleted", func(s *Survey) {
			s.Levels, s.Level0 = []Run{{skewed}}, []File{records(0, n, n/5).deletions()}
		}, "nothing", "replaced" + all},
		{"split", func(s *Survey) { s.PartitionVersion, s.PartitionIndex = 1, 1 }, "split" + all, "split" + all},
		{"not yet a partition", func(s *Survey) { s.PartitionVersion, s.PartitionIndex = 1, 3 }, "nothing", "nothing"},
		{"another codec", func(s *Survey) { s.Levels[0][1] = b.upper() }, "compression" + middle, "compression" + middle},
		{"no summary", func(s *Survey) { s.Levels[0][1].Summary = Summary{} }, "compression" + middle, "compression" + middle},
		{"dead data before conversions", func(s *Survey) { s.Levels[0] = Run{a.upper(), b.expiring(64, 1), c} }, "expired" + middle, "expired" + middle},
		{"too small", func(s *Survey) { s.Levels[0] = Run{records(0, 1000, 1).expiring(64, 1)} }, "nothing", "nothing"},
		{"no room for the output", func(s *Survey) { s.Levels[0][1], s.Room = b.expiring(32, 1), mib }, "nothing", "nothing"},
		{"no room and no output", func(s *Survey) { s.Levels[0][1], s.Room = b.expiring(64, 1), 0 }, "expired" + middle, "expired" + middle},
		{"no room for a weaker codec", func(s *Survey) { s.LastCodec, s.Room = "NoCompression", 5*mib }, "nothing", "nothing"},
		{"steps are bounded", func(s *Survey) {
			for i := range s.Levels[0] {
				s.Levels[0][i] = set(s.Levels[0][i].expiring(64, 1), func(f *File) { f.Bytes = maxStepBytes / 2 })
			}
		}, `expired "" "000019999"`, `expired "" "000019999"`},
		{"a large memtable", func(s *Survey) { s.Unflushed = File{RawBytes: 4 * mib, Entries: 40} }, "nothing", "memtable" + all},
		{"a memtable of small records", func(s *Survey) { s.Unflushed = File{RawBytes: 50 * n, Entries: n} }, "nothing", "memtable" + all},
		{"a memtable with one hot key", func(s *Survey) { s.Unflushed = File{RawBytes: 2000, Entries: 100 * n} }, "nothing", "nothing"},
		{"a small memtable", func(s *Survey) { s.Unflushed = File{RawBytes: 100_000, Entries: 100} }, "nothing", "nothing"},
	} {
		for settled, want := range map[bool]string{false: test.busy, true: test.settled} {
			s := surveyOf(Run{a, b, c})
			s.Settled, s.MayFlush = settled, settled
			test.change(s)
			if got := describeStep(s.Plan().Step); got != want {
				t.Errorf("%s, settled %v: %s, want %s", test.name, settled, got, want)
			}
		}
	}
}

func TestPlanEstimatesWasteAndTheNextExpiry(t *testing.T) {
	old := records(0, 20_000, 1)
	s := surveyOf(Run{records(0, 20_000, 2)}, Run{old.expiring(32, testNow+7).expiring(16, testNow)})
	// Half is overwritten, and a quarter of the rest has expired.
	p := s.Plan()
	if share := float64(p.Waste) / float64(old.Bytes); math.Abs(share-0.625) > 0.1 || p.NextExpiry != testNow+7 {
		t.Errorf("%.2f of the old file is waste, and the next expiry is %d", share, p.NextExpiry)
	}
}

// A steady stream of records with one lifetime is flushed every ten seconds, for four hours.
func TestShortLivedRecordsAreRarelyCopied(t *testing.T) {
	const flushEvery, flushed, lasts = 10, 1000, 4 * 3600
	for _, test := range []struct {
		life                 int
		mostCopies, mostSize float64 // for each record, and relative to the live records
	}{{60, 1, 2.5}, {120, 1, 2.5}, {3600, 6, 1.25}} {
		var stored []uint32 // the expiry of each flush
		copied, peak := 0, 0
		for now := uint32(testNow); now < testNow+lasts; now += flushEvery {
			stored = append(stored, now+uint32(test.life))
			peak = max(peak, len(stored))
			f := records(0, flushed, 1)
			f.Bytes *= uint64(len(stored))
			for i := range f.Samples {
				f.Samples[i].Expire = stored[(2*i+1)*len(stored)/(2*len(f.Samples))]
			}
			s := surveyOf(Run{f})
			s.Now = now
			if s.Plan().Step != nil {
				stored = slices.DeleteFunc(stored, func(expiry uint32) bool { return expiry <= now })
				copied += len(stored)
			}
		}
		copies, size := float64(copied)*flushEvery/lasts, float64(peak*flushEvery)/float64(test.life)
		if copies > test.mostCopies || size > test.mostSize {
			t.Errorf("a lifetime of %d s: %.1f copies of each record, and %.2f times the live size", test.life, copies, size)
		}
	}
}
