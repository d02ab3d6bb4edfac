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

func marked(fsys *memDisk, sync SyncMode, boot string) Options {
	o := fresh()
	o.Sync, o.Marks = sync, &EndMarks{FS: fsys.Mem, Boot: boot}
	return o
}

// markedLast is the last decree of partitions 0 and 1 in the log of crashedLog.
const markedLast = 24

// crashedLog writes a log of three segments and a spare, and leaves it open.
func crashedLog(t *testing.T, sync SyncMode, change func(*Options)) (*memDisk, *Log) {
	fsys := newMem(1)
	o := marked(fsys, sync, "boot")
	if change != nil {
		change(&o)
	}
	l, _, _ := mustOpen(t, fsys, "/log", o)
	fill(t, l, 1, markedLast, 270, 0, 1)
	if len(l.segments) != 3 || l.spare == nil {
		t.Fatalf("%d segments, spare %v", len(l.segments), l.spare)
	}
	return fsys, l
}

// cutFile truncates a file, and then extends it to size with zeros, which are not encrypted.
func cutFile(t *testing.T, fsys *memDisk, name string, at, size int64) {
	t.Helper()
	header := int64(0)
	if fsys.once != nil && name != markName("/log") {
		header = 4096
		delete(fsys.once.was, name)
	}
	f, err := fsys.Mem.OpenRW(name)
	if err == nil {
		err = errors.Join(f.Truncate(header+at), f.Truncate(header+size), f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// wantLossReported checks that each partition is whole or distrusted, and that one is distrusted.
func wantLossReported(t *testing.T, fsys *memDisk, o Options, damage string) {
	t.Helper()
	_, rep, got := mustOpen(t, fsys, "/log", o)
	for n := range 2 {
		_, listed := rep.Partitions[gpid(n)]
		if distrusted := rep.Spoiled[gpid(n)] != "" || rep.Suspect && !listed; !distrusted && len(got[gpid(n)]) != markedLast {
			t.Fatalf("%s: partition %d has decrees %s, and the report is %+v", damage, n, got.decrees(gpid(n)), rep)
		}
	}
	if len(rep.Spoiled) == 0 && !rep.Suspect {
		t.Fatalf("%s: the report is %+v", damage, rep)
	}
}

func TestLostEndIsReported(t *testing.T) {
	for _, sync := range []SyncMode{SyncGroup, SyncOS} {
		_, l := crashedLog(t, sync, nil)
		name, size := l.path(segmentName(l.active.seq)), l.o.SegmentSize
		for at := int64(0); at < l.active.end-recordAlign; at += recordAlign { // includes every record boundary
			for _, length := range []int64{at, size} {
				fsys, _ := crashedLog(t, sync, nil)
				cutFile(t, fsys, name, at, length)
				wantLossReported(t, fsys, marked(fsys, sync, "boot"), fmt.Sprintf("%v, cut at %d, length %d", sync, at, length))
			}
		}
	}
}

func TestMissingFilesAreReported(t *testing.T) {
	for _, sync := range []SyncMode{SyncGroup, SyncOS} {
		for _, seqs := range [][]uint64{{1}, {2}, {3}, {3, 4}, {1, 2, 3, 4}} {
			for _, boot := range []string{"boot", "next boot"} {
				fsys, l := crashedLog(t, sync, nil)
				var err error
				for _, seq := range seqs {
					err = errors.Join(err, fsys.Remove(l.path(segmentName(seq))))
				}
				if len(seqs) == 4 {
					err = errors.Join(err, fsys.Remove("/log"))
				}
				if err != nil {
					t.Fatal(err)
				}
				wantLossReported(t, fsys, marked(fsys, sync, boot), fmt.Sprintf("%v, %s, without %v", sync, boot, seqs))
			}
		}
	}
}

func TestDamagedLastWriteSpoilsOnlyItsPartition(t *testing.T) {
	fsys, l := crashedLog(t, SyncGroup, nil)
	if err := fsys.FlipBit(l.path(segmentName(l.active.seq)), 8*(l.active.end-20)); err != nil {
		t.Fatal(err)
	}
	_, rep, _ := mustOpen(t, fsys, "/log", marked(fsys, SyncGroup, "boot"))
	wantSpoiled(t, rep, 1)
}

func TestShortSegmentIsReportedWithoutAMark(t *testing.T) {
	forbid := func(o *Options) { o.Marks.Allowed = func() bool { return false } }
	_, l := crashedLog(t, SyncGroup, forbid)
	name := l.path(segmentName(l.active.seq))
	for _, at := range []int64{0, segmentHeaderLen, int64(l.active.prevOffset), l.active.end - 20, l.active.end + recordHeaderLen} {
		fsys, _ := crashedLog(t, SyncGroup, forbid)
		if _, err := fsys.Mem.Stat(markName("/log")); err == nil {
			t.Fatal("a mark was written before it was allowed")
		}
		cutFile(t, fsys, name, at, at)
		if at < l.active.end {
			wantLossReported(t, fsys, marked(fsys, SyncGroup, "boot"), fmt.Sprint("cut at ", at))
			continue
		}
		_, rep, _ := mustOpen(t, fsys, "/log", marked(fsys, SyncGroup, "boot"))
		wantSpoiled(t, rep) // the cut took only unused space
	}
}

func TestDamagedMarkSpoilsNothing(t *testing.T) {
	for at := range int64(markLen) {
		fsys, _ := crashedLog(t, SyncGroup, nil)
		cutFile(t, fsys, markName("/log"), at, at%2*markLen)
		_, rep, got := mustOpen(t, fsys, "/log", marked(fsys, SyncGroup, "boot"))
		wantSpoiled(t, rep)
		if rep.Suspect || len(got[gpid(1)]) != markedLast {
			t.Fatalf("cut at %d: %+v", at, rep)
		}
	}
}

func TestLossIsReportedUntilItsPartitionsAreForgotten(t *testing.T) {
	fsys, l := crashedLog(t, SyncGroup, nil)
	if err := fsys.Remove(l.path(segmentName(l.active.seq))); err != nil {
		t.Fatal(err)
	}
	o := marked(fsys, SyncGroup, "boot")
	for run := range 4 {
		l, rep, _ := mustOpen(t, fsys, "/log", o)
		wantSpoiled(t, rep, 0, 1)
		if rep.Suspect != (run < 3) {
			t.Errorf("run %d: %+v", run, rep)
		}
		if run == 2 {
			l.Forget(gpid(7)) // one that the log does not list
		} else if run == 3 {
			l.Forget(gpid(0))
			l.Forget(gpid(1))
		}
		if err := errors.Join(l.Drain(nil), l.Close()); err != nil {
			t.Fatal(err)
		}
	}
	_, rep, _ := mustOpen(t, fsys, "/log", o)
	wantSpoiled(t, rep)
}

func TestClosedLogMattersOnlyWhileAStoreNeedsIt(t *testing.T) {
	for _, flushed := range []proto.Decree{markedLast - 1, markedLast} {
		fsys, l := crashedLog(t, SyncOS, nil)
		l.FlushedUpTo(gpid(0), markedLast)
		l.FlushedUpTo(gpid(1), flushed)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		fsys.PowerLoss(rand.New(rand.NewPCG(1, 1)))
		cutFile(t, fsys, l.path(segmentName(l.active.seq)), int64(l.active.prevOffset), l.o.SegmentSize)
		if _, rep, _ := mustOpen(t, fsys, "/log", marked(fsys, SyncOS, "next boot")); rep.Suspect != (flushed < markedLast) {
			t.Errorf("flushed up to %d: %+v", flushed, rep)
		}
	}
}

// A store that opens at an earlier flush is found out by the last table, so that must not be freed.
func TestLogRemembersFlushedPartitions(t *testing.T) {
	fsys, _ := crashedLog(t, SyncGroup, nil)
	o := marked(fsys, SyncGroup, "boot")
	o.Flushed = func(proto.GPID) proto.Decree { return markedLast }
	for _, resume := range []bool{false, true} {
		l, _, _ := mustOpen(t, fsys, "/log", o)
		if resume {
			l.Resume()
		}
		mustDrain(t, l)
		if len(l.segments) != 1 || (l.active != nil) != resume {
			t.Errorf("resume %v: %d segments, active %v", resume, len(l.segments), l.active)
		}
		_, rep, _ := mustOpen(t, fsys, "/log", marked(fsys, SyncGroup, "boot"))
		wantSpoiled(t, rep, 0, 1)
	}
}

func TestMarkCostsNoSyncAndFailsNoWrite(t *testing.T) {
	fsys, l := crashedLog(t, SyncGroup, nil)
	syncs := fsys.Count(disk.OpSync) + fsys.Count(disk.OpSyncDir)
	fill(t, l, 1, 5, 10, 2)
	if n := fsys.Count(disk.OpSync) + fsys.Count(disk.OpSyncDir) - syncs; n != 5 {
		t.Errorf("%d syncs for 5 writes", n)
	}
	fsys.Inject(disk.Fault{Op: disk.OpWrite, Glob: "*" + markSuffix, Times: 2})
	fill(t, l, 6, 8, 10, 2)
	if m, err := l.o.Marks.read("/log"); err != nil || m.written != l.active.end {
		t.Errorf("the mark is %+v, %v; the log ends at %d", m, err, l.active.end)
	}
}

func TestMarkOfAFormerLogIsCheckedAndRetired(t *testing.T) {
	fsys := newMem(1)
	if err := fsys.MkdirAll("/logs"); err != nil {
		t.Fatal(err)
	}
	o := marked(fsys, SyncGroup, "boot")
	l, _, _ := mustOpen(t, fsys, "/logs/a", o)
	fill(t, l, 1, 3, 10, 0)
	if err := errors.Join(fsys.Remove(l.path(segmentName(1))), fsys.Remove(l.path(segmentName(2))), fsys.Remove(l.dir)); err != nil {
		t.Fatal(err)
	}
	former, err := List(fsys, "/logs")
	if err != nil {
		t.Fatal(err)
	}
	_, foreign, rep, err := OpenAll(fsys, []string{"/logs/b"}, former, o, replayed{}.take)
	if err != nil || !rep.Suspect {
		t.Fatalf("%+v, %v", rep, err)
	}
	if err := foreign[0].Retire(); err != nil || !slices.Equal(mustList(t, fsys, "/logs"), []string{"b"}) {
		t.Errorf("%v is left: %v", mustList(t, fsys, "/logs"), err)
	}
}

// The machine fails if a recovery reports a loss.
func TestCrashesAndPowerLossesNeverLookLikeALostEnd(t *testing.T) {
	for seed := range uint64(160) {
		sync := SyncMode(seed % 2)
		m := newMachine(seed, sync)
		m.replace, m.o.Marks = sync == SyncGroup, &EndMarks{FS: m.disk.Mem, Boot: "0"}
		for run := range 8 {
			if err := m.open(); err != nil {
				t.Fatalf("seed %d, run %d: %v", seed, run, err)
			}
			if m.rng.IntN(2) == 0 {
				m.log.Resume()
			}
			for step := range m.rng.IntN(1 + 300*m.rng.IntN(2)) {
				if seed%4 == 2 && m.rng.IntN(60) == 0 {
					m.inject()
				}
				if err := m.step(); err != nil {
					t.Fatalf("seed %d, run %d, step %d: %v", seed, run, step, err)
				}
			}
			m.disk.ClearFaults()
			if m.rng.IntN(3) == 0 {
				continue
			}
			m.disk.PowerLoss(m.rng)
			m.o.Marks = &EndMarks{FS: m.disk.Mem, Boot: fmt.Sprint(run + 1)}
			for _, s := range m.stores {
				if sync == SyncOS {
					s.durable = s.flushed
				}
			}
		}
	}
}
