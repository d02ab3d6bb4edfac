package mutlog

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

// readSeveral returns the records that Several reads for each partition.
func readSeveral(t *testing.T, l *Log, wanted ...Wanted) (replayed, *MultiReader) {
	t.Helper()
	s := l.ReadSeveral(wanted)
	got := replayed{}
	for s.Next() {
		_ = got.take(s.Record())
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return got, s
}

// One pass returns the same as a Reader for each partition, also after records were replaced.
func TestSeveralReadsWhatReadersDo(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for round := range 20 {
		o := small()
		o.IndexStride = int64(1 + rng.IntN(4000))
		l, _, _ := mustOpen(t, newMem(1), "/log", o)
		var last [5]proto.Decree
		var ballot [5]proto.Ballot
		for i := range 300 {
			n := rng.IntN(len(last))
			if rng.IntN(20) == 0 && last[n] > 0 {
				ballot[n]++
				last[n] -= proto.Decree(rng.IntN(min(int(last[n]), 6)))
			} else {
				last[n]++
			}
			mustAppend(t, l, rec(gpid(n), last[n], ballot[n]+1, rng.IntN(400)))
			if i%5 == 0 || rng.IntN(3) == 0 {
				mustDrain(t, l)
			}
		}
		mustDrain(t, l)
		var wanted []Wanted
		for n, last := range last {
			if n == 3 || last == 0 {
				continue
			}
			from := 1 + proto.Decree(rng.IntN(int(last)))
			wanted = append(wanted, Wanted{gpid(n), Range{from, from + proto.Decree(rng.IntN(int(last)))}})
		}
		got, s := readSeveral(t, l, wanted...)
		if len(s.Missed()) > 0 {
			t.Fatalf("round %d: missed %v", round, s.Missed())
		}
		for _, w := range wanted {
			want := readAll(t, l, w.GPID, w.First, w.Last)
			if len(got[w.GPID]) != len(want) {
				t.Fatalf("round %d: %v has %d records, want %d", round, w, len(got[w.GPID]), len(want))
			}
			for i, r := range want {
				if !sameRecord(r, got[w.GPID][i]) {
					t.Fatalf("round %d: %v: record %+v, want %+v", round, w, got[w.GPID][i], r)
				}
			}
		}
	}
}

// A resumed read returns the same as a Reader, also if records that were read before have been
// replaced.
func TestSeveralFollows(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for round := range 30 {
		o := small()
		o.IndexStride = int64(1 + rng.IntN(4000))
		l, _, _ := mustOpen(t, newMem(1), "/log", o)
		var last, seen [3]proto.Decree
		var ballot [3]proto.Ballot
		for i := range 400 {
			n := rng.IntN(len(last))
			if rng.IntN(15) == 0 && last[n] > 0 {
				ballot[n]++
				last[n] -= proto.Decree(rng.IntN(min(int(last[n]), 6)))
				seen[n] = min(seen[n], last[n]-1+proto.Decree(rng.IntN(2))) // the reader may or may not know of the replacement
			} else {
				last[n]++
			}
			mustAppend(t, l, rec(gpid(n), last[n], ballot[n]+1, rng.IntN(400)))
			if rng.IntN(3) == 0 || i%5 == 0 {
				mustDrain(t, l)
			} else {
				continue
			}
			var wanted []Wanted
			for n := range last {
				if rng.IntN(2) == 0 && last[n] > seen[n] {
					wanted = append(wanted, Wanted{gpid(n), Range{seen[n] + 1, min(last[n], seen[n]+1+proto.Decree(rng.IntN(8)))}})
				}
			}
			got, s := readSeveral(t, l, wanted...)
			for _, w := range wanted {
				if want := readAll(t, l, w.GPID, w.First, w.Last); !slices.EqualFunc(want, got[w.GPID], sameRecord) || len(s.Missed()) > 0 {
					t.Fatalf("round %d, step %d: %v has %d records, want %d, missed %v", round, i, w, len(got[w.GPID]), len(want), s.Missed())
				}
				seen[w.GPID.Part] = w.Last
			}
		}
	}
}

// A corrupt or missing record affects only its own partition.
func TestSeveralMisses(t *testing.T) {
	fsys := newMem(1)
	l, _, _ := mustOpen(t, fsys, "/log", small())
	fill(t, l, 1, 60, 300, 0, 1)
	second := l.parts[gpid(0)].index.marks
	at := second[len(second)-1].at
	if err := fsys.FlipBit(l.path(segmentName(at.seq)), 8*(at.off+recordHeaderLen+7)); err != nil {
		t.Fatal(err)
	}
	all := Range{1, 60}
	got, s := readSeveral(t, l, Wanted{gpid(0), all}, Wanted{gpid(1), all}, Wanted{gpid(2), all})
	if fmt.Sprint(s.Missed()) != fmt.Sprint([]proto.GPID{gpid(2), gpid(0)}) {
		t.Errorf("missed %v", s.Missed())
	}
	if want := fmt.Sprintf("1..%d", second[len(second)-1].decree-1); got.decrees(gpid(0)) != want || got.decrees(gpid(1)) != "1..60" {
		t.Errorf("%s and %s, want %s and all", got.decrees(gpid(0)), got.decrees(gpid(1)), want)
	}
	if l.First(gpid(1)) != 1 || l.First(gpid(2)) != 0 {
		t.Error("first decrees", l.First(gpid(1)), l.First(gpid(2)))
	}
}

// Pinned records survive a restart although the stores have flushed them, and are freed once the
// pin advances.
func TestKeptOverRestart(t *testing.T) {
	fsys, o := newMem(1), small()
	o.Flushed = func(proto.GPID) proto.Decree { return 100 }
	l, _, _ := mustOpen(t, fsys, "/log", o)
	fill(t, l, 1, 100, 300, 0, 1)
	o.Kept = func(g proto.GPID) proto.Decree {
		if g == gpid(0) {
			return 40
		}
		return 0
	}
	l, _, _ = mustOpen(t, fsys, "/log", o)
	if got := readAll(t, l, gpid(0), 40, 100); len(got) != 61 {
		t.Fatalf("%d records", len(got))
	}
	pin := l.TakeKept(gpid(0), 1<<40)
	if pin == nil || pin.Next() != 40 || l.TakeKept(gpid(0), 1) != nil || l.TakeKept(gpid(1), 1) != nil {
		t.Fatalf("pin %+v", pin)
	}
	fill(t, l, 101, 140, 300, 1)
	l.FlushedUpTo(gpid(1), 140)
	held := l.Stats().Segments
	pin.Advance(101)
	fill(t, l, 141, 180, 300, 1)
	l.FlushedUpTo(gpid(1), 180)
	pin.Advance(101) // still nothing of its own is wanted, and nothing is held
	if now := l.Stats().Segments; now > 1 || held < 4 || pin.Lost() {
		t.Errorf("%d segments, %d while they were wanted, lost %v", now, held, pin.Lost())
	}
}
