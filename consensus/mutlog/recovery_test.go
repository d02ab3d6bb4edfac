package mutlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// flip corrupts the header of the first matching entry.
func flip(t *testing.T, fsys *memDisk, want func(e *Entry) bool) {
	t.Helper()
	done := false
	if err := Dump(fsys, "/log", func(e *Entry) error {
		if done || !want(e) {
			return nil
		}
		done = true
		return fsys.FlipBit("/log/"+segmentName(e.Segment), 8*(e.Offset+50))
	}); err != nil || !done {
		t.Fatalf("nothing to damage: %v", err)
	}
}

func mutation(g proto.GPID, d proto.Decree) func(e *Entry) bool {
	return func(e *Entry) bool { return e.Kind == EntryMutation && e.Record.GPID == g && e.Record.Decree == d }
}

// After a torn write each partition keeps the records before its first missing decree, whatever the
// ballots of the rest. The next process makes that permanent, also for a partition to which it
// writes nothing.
func TestTornWriteIsSettledByTheNextLife(t *testing.T) {
	fsys := newMem(1)
	l, _, _ := mustOpen(t, fsys, "/log", fresh())
	fill(t, l, 1, 4, 20, 0, 1)
	mustAppend(t, l, rec(gpid(0), 5, 1, 20), rec(gpid(0), 6, 2, 20), rec(gpid(1), 5, 1, 20))
	mustDrain(t, l)
	flip(t, fsys, mutation(gpid(0), 5))
	for life := range proto.Decree(3) {
		l, rep, got := mustOpen(t, fsys, "/log", fresh())
		wantSpoiled(t, rep)
		if d := got.decrees(gpid(0)); d != "1..4" || len(got[gpid(1)]) != int(5+life) {
			t.Fatalf("life %d: found %s and %s", life, d, got.decrees(gpid(1)))
		}
		fill(t, l, 6+life, 6+life, 20, 1)
	}
}

// A corrupt forget record still takes effect, because its partition's name suffices. It affects no
// other partition, and their losses are still reported after the log continues.
func TestRottenForget(t *testing.T) {
	fsys := newMem(1)
	l, _, _ := mustOpen(t, fsys, "/log", fresh())
	fill(t, l, 1, 5, 20, 0, 1, 2, 3)
	l.Forget(gpid(0))
	fill(t, l, 6, 6, 20, 3)
	l.Forget(gpid(1))
	fill(t, l, 1, 2, 20, 1)
	fill(t, l, 7, 7, 20, 3)
	flip(t, fsys, mutation(gpid(2), 5))
	for _, n := range []int{0, 1} {
		flip(t, fsys, func(e *Entry) bool { return e.Kind == EntryForget && e.Record.GPID == gpid(n) })
	}
	for life := range proto.Decree(3) {
		l, rep, got := mustOpen(t, fsys, "/log", fresh())
		wantSpoiled(t, rep, 2)
		for n, want := range []string{"none", "1..2", "1..4", fmt.Sprintf("1..%d", 7+life)} {
			if d := got.decrees(gpid(n)); d != want {
				t.Errorf("life %d, partition %d: found %s, want %s", life, n, d, want)
			}
		}
		if _, ok := rep.Partitions[gpid(0)]; ok {
			t.Error("a forgotten partition is listed")
		}
		fill(t, l, 8+life, 8+life, 20, 3)
	}
}

// A segment takes all that the log has of two partitions with it. Only the store of one of them has
// flushed that.
func TestAllOfAPartitionIsLost(t *testing.T) {
	fsys, o := newMem(1), small()
	o.Flushed = func(g proto.GPID) proto.Decree {
		if g == gpid(1) {
			return 5
		}
		return 0
	}
	l, _, _ := mustOpen(t, fsys, "/log", o)
	fill(t, l, 1, 1, 20, 2)
	fill(t, l, 1, 5, 20, 0, 1)
	for d := proto.Decree(1); len(l.segments) < 2; d++ {
		fill(t, l, d, d, 800, 3)
	}
	l.Forget(gpid(3))
	fill(t, l, 1, 1, 20, 4)
	if err := fsys.Remove("/log/" + segmentName(l.segments[0].seq)); err != nil {
		t.Fatal(err)
	}
	_, rep, _ := mustOpen(t, fsys, "/log", o)
	wantSpoiled(t, rep, 0, 2)
}

// A partition stays forgotten when the segment that said so is freed before those with its records:
// the tables do not list it.
func TestForgottenWithoutTheForgetRecord(t *testing.T) {
	fsys, o := newMem(1), small()
	o.TotalSize = 6 * o.SegmentSize
	flushed := map[proto.GPID]proto.Decree{}
	o.Flushed = func(g proto.GPID) proto.Decree { return flushed[g] }
	l, _, _ := mustOpen(t, fsys, "/log", o)
	fill(t, l, 1, 3, 20, 0, 1) // 1 is never flushed, and holds the segment
	said := uint64(0)
	for d := proto.Decree(1); len(l.segments) < 5; d++ {
		fill(t, l, d, d, 800, 2)
		if said == 0 && len(l.segments) == 2 {
			l.Forget(gpid(0))
			mustDrain(t, l)
			said = l.active.seq
		}
		flushed[gpid(2)] = d
	}
	l.FlushedUpTo(gpid(2), flushed[gpid(2)])
	mustDrain(t, l)
	if slices.ContainsFunc(l.segments, func(s *segment) bool { return s.seq == said }) {
		t.Fatal("the segment with the forget record is still there")
	}
	fill(t, l, flushed[gpid(2)]+1, flushed[gpid(2)]+20, 800, 2) // over the freed files
	_, rep, got := mustOpen(t, fsys, "/log", o)
	wantSpoiled(t, rep)
	if d := got.decrees(gpid(0)); d != "none" || len(got[gpid(1)]) != 3 {
		t.Errorf("the forgotten partition has %s, its neighbour %s", d, got.decrees(gpid(1)))
	}
}

// After a recovery, reading a partition skips the corrupt records of its neighbours.
func TestReadAcrossDamageOfANeighbour(t *testing.T) {
	fsys := newMem(1)
	l, _, _ := mustOpen(t, fsys, "/log", fresh())
	fill(t, l, 1, 10, 20, 0, 1)
	flip(t, fsys, mutation(gpid(1), 5))
	l, rep, _ := mustOpen(t, fsys, "/log", fresh())
	wantSpoiled(t, rep, 1)
	if n := len(readAll(t, l, gpid(0), 1, 10)); n != 10 {
		t.Errorf("read %d records of 10", n)
	}
	s := l.ReadSeveral([]Wanted{{gpid(0), Range{1, 10}}})
	n := 0
	for s.Next() {
		n++
	}
	if err := s.Close(); err != nil || n != 10 || len(s.Missed()) > 0 {
		t.Errorf("read %d records of 10, missed %v, %v", n, s.Missed(), err)
	}
}

// Records that a recovery has replayed are durable from then on, even if their writer died before a
// sync, or after a failed sync, which a second sync does not repair.
func TestReplayedIsDurable(t *testing.T) {
	for seed := range uint64(10) {
		fsys, o := newMem(seed), fresh()
		if seed%2 == 0 {
			o.Sync = SyncOS
		}
		l, _, _ := mustOpen(t, fsys, "/log", o)
		fill(t, l, 1, 3, 300, 0)
		for d := proto.Decree(4); d <= 12; d++ {
			mustAppend(t, l, rec(gpid(0), d, 1, 300))
		}
		w := l.NextWrite()
		fsys.Inject(disk.Fault{Op: disk.OpSync})
		if err := w.Do(); (err != nil) != (o.Sync == SyncGroup) {
			t.Fatal(err)
		}
		fsys.ClearFaults()
		_, _, got := mustOpen(t, fsys, "/log", o)
		if d := got.decrees(gpid(0)); d != "1..12" {
			t.Fatalf("seed %d: found %s", seed, d)
		}
		fsys.PowerLoss(rand.New(rand.NewPCG(seed, 0)))
		_, rep, got := mustOpen(t, fsys, "/log", o)
		wantSpoiled(t, rep)
		if d := got.decrees(gpid(0)); d != "1..12" {
			t.Errorf("seed %d: 1..12 were replayed, and %s after a power loss", seed, d)
		}
	}
}

// The log of a shard that no longer exists stays until the stores have all of it.
func TestForeignLogStaysUntilFlushed(t *testing.T) {
	fsys := newMem(1)
	l, _, _ := mustOpen(t, fsys, "/log/1", fresh())
	fill(t, l, 1, 5, 20, 0, 1)
	_, others, _, err := OpenAll(fsys, []string{"/log/0"}, []string{"/log/1"}, fresh(), replayed{}.take)
	if err != nil {
		t.Fatal(err)
	}
	f := others[0]
	f.Forget(gpid(1))
	f.FlushedUpTo(gpid(2), 9)
	f.FlushedUpTo(gpid(0), 4)
	if f.Done() || !f.Holds(gpid(0)) || f.Holds(gpid(1)) || f.Retire() == nil {
		t.Fatalf("decree 5 is in no store: done %v, holds %v", f.Done(), f.needs)
	}
	f.FlushedUpTo(gpid(0), 5)
	if !f.Done() || f.Retire() != nil {
		t.Fatalf("all is flushed: done %v", f.Done())
	}
	if names := mustList(t, fsys, "/log"); len(names) != 1 {
		t.Errorf("left: %v", names)
	}
}

// A record that does not follow is a bug of the caller, which the log does not write down.
func TestAppendOutOfOrder(t *testing.T) {
	for name, r := range map[string]Record{
		"a gap":              rec(gpid(0), 7, 2, 20),
		"again":              rec(gpid(0), 5, 1, 20),
		"under a lower one":  rec(gpid(0), 3, 0, 20),
		"without any decree": rec(gpid(1), 0, 1, 20),
	} {
		l, _, _ := mustOpen(t, newMem(1), "/log", fresh())
		fill(t, l, 1, 5, 20, 0)
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s: decree %d, ballot %d was taken after 5, 1", name, r.Decree, r.Ballot)
				}
			}()
			_ = l.Append(&r)
		}()
	}
}

// The log must continue where the store ends. A gap is a loss, unless the store cannot report its
// end.
func TestStoreAndLogMeet(t *testing.T) {
	for _, c := range []struct {
		flushed proto.Decree
		spoiled bool
		want    string
	}{{3, true, "none"}, {4, false, "5..8"}, {6, false, "7..8"}, {8, false, "none"}, {9, false, "none"}, {-1, false, "5..8"}} {
		fsys, o := newMem(1), small()
		l, _, _ := mustOpen(t, fsys, "/log", o)
		fill(t, l, 5, 8, 20, 0)
		o.Flushed = func(proto.GPID) proto.Decree { return c.flushed }
		_, rep, got := mustOpen(t, fsys, "/log", o)
		if d := got.decrees(gpid(0)); d != c.want || (rep.Spoiled[gpid(0)] != "") != c.spoiled {
			t.Errorf("flushed up to %d, the log has 5..8: found %s; %v", c.flushed, d, rep.Spoiled)
		}
		if r, ok := rep.Partitions[gpid(0)]; !ok || !c.spoiled && r != (Range{5, 8}) {
			t.Errorf("flushed up to %d: the log is said to have %v", c.flushed, r)
		}
	}
}

// Without a sync per write, power loss takes no more than the newest segment had.
func TestFinishedSegmentsAreSynced(t *testing.T) {
	for seed := range uint64(5) {
		fsys, o := newMem(seed), fresh()
		o.Sync = SyncOS
		l, _, _ := mustOpen(t, fsys, "/log", o)
		d := proto.Decree(0)
		for len(l.segments) < 3 {
			d++
			fill(t, l, d, d, 300, 0)
		}
		fsys.PowerLoss(rand.New(rand.NewPCG(seed, 0)))
		_, rep, got := mustOpen(t, fsys, "/log", o)
		wantSpoiled(t, rep)
		if n := len(got[gpid(0)]); n < int(d)-1 {
			t.Errorf("seed %d: %d records are left, and %d were in finished segments", seed, n, d-1)
		}
	}
}

// A pin gives up at its own cap, long before the log is full.
func TestPinGivesUpAtItsCap(t *testing.T) {
	o := small()
	l, _, _ := mustOpen(t, newMem(1), "/log", o)
	fill(t, l, 1, 1, 300, 0)
	pin, err := l.Pin("reader", gpid(0), 1, 2*o.SegmentSize)
	if err != nil {
		t.Fatal(err)
	}
	for d := proto.Decree(2); l.newestSeq() < 5; d++ {
		fill(t, l, d, d, 300, 0)
		l.FlushedUpTo(gpid(0), d)
	}
	if !pin.Lost() || len(l.segments) > 2 {
		t.Errorf("lost: %v; %d segments are held", pin.Lost(), len(l.segments))
	}
}

// Freed segments may reappear after a crash. A partition whose store cannot report its end starts
// after them, and can be read and replayed.
func TestPartitionBeginsBehindVoidSegments(t *testing.T) {
	for last := proto.Decree(60); last < 120; last += 5 {
		fsys, g := newMem(1), gpid(1)
		l, _, _ := mustOpen(t, fsys, "/log", small())
		write := func(from, to proto.Decree) {
			for d := from; d <= to; d++ {
				mustAppend(t, l, rec(g, d, 1, 500))
				mustDrain(t, l)
				if d == 50 { // which frees several segments at once
					l.FlushedUpTo(g, 45)
				}
			}
		}
		write(1, last)
		if l.Close() != nil {
			t.Fatal("not closed")
		}
		o := small()
		o.Flushed = func(proto.GPID) proto.Decree { return -1 }
		var rep Report
		var got replayed
		l, rep, got = mustOpen(t, fsys, "/log", o)
		first := rep.Partitions[g].First
		if want := fmt.Sprintf("%d..%d", first, last); first > 46 || got.decrees(g) != want {
			t.Errorf("up to %d: replayed %s, listed %v", last, got.decrees(g), rep.Partitions[g])
		}
		write(last+1, last+50) // the files are used again
		tail, spoiled, err := l.Tail(g)
		if err != nil || spoiled {
			t.Fatal(spoiled, err)
		}
		n := proto.Decree(0)
		for tail.Next() {
			n++
		}
		if err := errors.Join(tail.Err(), tail.Close()); err != nil || n != last+51-first {
			t.Errorf("up to %d: %d records from %d on, then %v", last, n, first, err)
		}
	}
}
