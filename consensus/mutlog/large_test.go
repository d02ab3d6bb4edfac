package mutlog

import (
	"errors"
	"slices"
	"testing"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

func withLarge() Options {
	o := small()
	o.MaxLarge = 600 << 10 // more than the whole log
	return o
}

func TestLargeRecordsAreReadAndReplayedAmongOthers(t *testing.T) {
	fsys, o := disk.NewMem(1), withLarge()
	l, _, _ := mustOpen(t, fsys, "/log", o)
	var want []Record
	for i, size := range []int{10, 300<<10 + 3, 7, o.MaxRecord + 1, 20 << 10, 100} {
		r := rec(gpid(0), proto.Decree(i+1), 1, size)
		if i >= 3 {
			r.Checksum = proto.HistoryChecksum{Ballot: 1, Sum: uint64(i)}
		}
		want = append(want, r)
		mustAppend(t, l, r, rec(gpid(1), r.Decree, 1, 30))
		if i%2 == 1 {
			mustDrain(t, l)
		}
	}
	if got := readAll(t, l, gpid(0), 1, 6); !slices.EqualFunc(got, want, sameRecord) {
		t.Errorf("%d records are read, or they differ", len(got))
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, rep, got := mustOpen(t, fsys, "/log", o)
	wantSpoiled(t, rep)
	if !slices.EqualFunc(got[gpid(0)], want, sameRecord) || got.decrees(gpid(1)) != "1..6" {
		t.Errorf("replayed %s and %s, or they differ", got.decrees(gpid(0)), got.decrees(gpid(1)))
	}
	if l.UsedBytes() < 300<<10 {
		t.Errorf("the log counts %d bytes", l.UsedBytes())
	}
	l.FlushedUpTo(gpid(0), 6)
	l.FlushedUpTo(gpid(1), 6)
	mustDrain(t, l)
	for _, name := range mustList(t, fsys, "/log") {
		if b, err := disk.ReadFile(fsys, "/log/"+name); err != nil || int64(len(b)) > o.SegmentSize {
			t.Errorf("%s is kept with %d bytes (%v)", name, len(b), err)
		}
	}
}

func TestTornLargeRecordIsDroppedWhole(t *testing.T) {
	for _, kept := range []int{4 << 10, 100 << 10, 296 << 10} {
		fsys, o := disk.NewMem(1), withLarge()
		l, _, _ := mustOpen(t, fsys, "/log", o)
		fill(t, l, 1, 2, 100, 0)
		mustAppend(t, l, rec(gpid(0), 3, 1, 300<<10))
		mustDrain(t, l)
		name := "/log/" + segmentName(l.active.seq)
		b, err := disk.ReadFile(fsys, name)
		if err = errors.Join(err, l.Close(), replaceFile(fsys, name, b[:kept])); err != nil {
			t.Fatal(err)
		}
		_, rep, got := mustOpen(t, fsys, "/log", o)
		wantSpoiled(t, rep)
		if got.decrees(gpid(0)) != "1..2" {
			t.Errorf("with %d bytes of the segment, decrees %s are replayed", kept, got.decrees(gpid(0)))
		}
	}
}

func TestLargeRecordsWaitForFlushesAndOthersDoNot(t *testing.T) {
	o := withLarge()
	l, _, _ := mustOpen(t, disk.NewMem(1), "/log", o)
	if err := l.Check(gpid(0), o.MaxLarge+1); !errors.Is(err, ErrTooLarge) {
		t.Errorf("above MaxLarge: %v", err)
	}
	for d := range proto.Decree(3) {
		mustAppend(t, l, rec(gpid(0), d+1, 1, 400<<10))
		mustDrain(t, l)
	}
	if large, ordinary := l.Check(gpid(0), 400<<10), l.Check(gpid(0), 100); !errors.Is(large, ErrBusy) || ordinary != nil {
		t.Errorf("before a flush, a large record gets %v and an ordinary one %v", large, ordinary)
	}
	l.FlushedUpTo(gpid(0), 3)
	if l.Check(gpid(0), 400<<10) != nil {
		t.Errorf("after a flush: %v", l.Check(gpid(0), 400<<10))
	}
}
