package archive

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// segment describes a segment of table 2, which reaches the time of decree until.
type segment struct {
	part               int32
	begins             proto.Decree // the first decree of its chain
	first, last, until proto.Decree
	partitions         int32
}

func archiveOf(t *testing.T, appID int32, s objstore.Store, segments ...segment) objstore.Store {
	t.Helper()
	for _, seg := range segments {
		var b Builder
		b.Begin(seg.first, at(seg.first-1).UnixMicro())
		for d := seg.first; d <= seg.last; d++ {
			b.Add(mutation(d))
		}
		b.Partitions = seg.partitions
		p := Partition{"r", proto.GPID{App: appID, Part: seg.part}}
		if _, err := b.Write(ctx, s, p, Chain{FromCreation, seg.begins}, at(seg.until).UnixMicro()); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func newMemory() *memory { return &memory{files: map[string][]byte{}} }

func TestBranchesFollowSplits(t *testing.T) {
	// Partition 0 of 1 is split at decrees 10 and 20, and its child at its own decree 25.
	all := []segment{
		{0, 1, 1, 10, 10, 2}, {0, 1, 11, 20, 20, 4}, {0, 1, 21, 40, 40, 4},
		{1, 11, 11, 25, 25, 4}, {1, 11, 26, 25, 40, 4}, {2, 21, 21, 40, 40, 4}, {3, 26, 26, 30, 35, 4},
	}
	changed := func(i int, to ...segment) []segment { return slices.Replace(slices.Clone(all), i, i+1, to...) }
	for _, c := range []struct {
		name     string
		segments []segment
		until    proto.Decree
		want     string
		err      error
	}{
		{"before the first split", all, 10, "0/1[]", nil},
		{"after the first split", all, 11, "0/1[10] 1/2[]", nil},
		{"during the second split", all, 22, "0/1[10 20] 1/2[] 2/4[]", nil},
		{"after both", all, 35, "0/1[10 20] 1/2[25] 2/4[] 3/4[]", nil},
		{"a grandchild lags", all, 38, "", ErrNotYet},
		{"a grandchild has no segment yet", changed(6), 30, "", ErrNotYet},
		{"a child has lost its first writes", changed(5, segment{2, 23, 23, 40, 40, 4}), 30, "", ErrInterrupted},
		{"a split is missing", changed(0, segment{0, 1, 1, 10, 10, 0}), 30, "", ErrInterrupted},
	} {
		first := Branch{Partition: Partition{"r", proto.GPID{App: 2}}, From: Base{5, at(5)}, Partitions: 1}
		branches, err := Branches(ctx, archiveOf(t, 2, newMemory(), c.segments...), first, at(c.until))
		var got []string
		for _, b := range branches {
			got = append(got, fmt.Sprintf("%d/%d%v", b.GPID.Part, b.Partitions, b.Splits))
		}
		if !errors.Is(err, c.err) || fmt.Sprint(got) != "["+c.want+"]" {
			t.Errorf("%s: %v, %v; want %s, %v", c.name, got, err, c.want, c.err)
		}
	}
}

func TestParentOwnsAllKeysUpToTheSplitDecree(t *testing.T) {
	b := Branch{Partitions: 2, Splits: []proto.Decree{10, 20}}
	for d, want := range map[proto.Decree]int32{10: 2, 11: 4, 20: 4, 21: 8} {
		if got := b.PartitionsAt(d); got != want {
			t.Errorf("decree %d: %d partitions, want %d", d, got, want)
		}
	}
}

// replacedTwice archives tables 1, 2 and 3, each of which replaced the one before.
func replacedTwice(t *testing.T) objstore.Store {
	s := newMemory()
	for id := int32(1); id <= 3; id++ {
		archiveOf(t, id, s, segment{0, 1, 1, 10, 10, 0}, segment{0, 1, 11, 600, 600, 0}, segment{0, 1, 601, 1000, 1000, 0})
		r := Replacement{Original: TableID{ID: id - 1}, Copy: TableID{ID: id}, At: at(proto.Decree(10 * id)).UnixMicro(), App: proto.AppInfo{PartitionCount: 1}}
		if id > 1 {
			if err := errors.Join(r.Record(ctx, s, "r"), r.Record(ctx, s, "r")); err != nil {
				t.Fatal(err)
			}
		}
	}
	return s
}

func TestMomentSelectsTheTableInService(t *testing.T) {
	s := replacedTwice(t)
	for _, c := range []struct {
		id           int32
		since, until time.Time
		want         int32
		copied       bool
	}{
		{1, at(5), at(20), 1, false}, {1, at(5), at(20).Add(time.Microsecond), 2, true}, {1, at(5), at(31), 3, true},
		{1, at(25), at(31), 1, false}, // recalled, and backed up again
		{3, at(31), at(32), 3, true},
	} {
		got, origin, err := Successor(ctx, s, "r", TableID{ID: c.id}, c.since, c.until)
		if err != nil || got.ID != c.want || (origin != nil) != c.copied {
			t.Errorf("%+v: table %d, %+v, %v", c, got.ID, origin, err)
		}
	}
}

func TestCopyIsPrunedOnlyAfterTheBackupsOfItsPredecessors(t *testing.T) {
	s := replacedTwice(t)
	backupOf := func(id int32, d proto.Decree) backup.Backup {
		return backup.Backup{Place: backup.Place{ID: at(d).UnixMilli()}, Tables: []backup.Table{{ID: id}}}
	}
	restorable := func(id int32) bool {
		_, err := (&Replacement{Copy: TableID{ID: id}, App: proto.AppInfo{PartitionCount: 1}}).CheckCopy(ctx, s, "r", at(700), at(1000))
		return err == nil
	}
	prune := func(removed int32, left ...backup.Backup) {
		if err := PruneAfterRemoval(ctx, s, "r", removed, left, at(1000), func(int64) bool { return false }); err != nil {
			t.Fatal(err)
		}
	}
	prune(3, backupOf(1, 5), backupOf(3, 620))
	prune(1, backupOf(1, 5), backupOf(3, 620))
	if !restorable(2) || !restorable(3) {
		t.Fatal("the moments after the backup of table 1 are lost")
	}
	prune(1, backupOf(3, 620))
	if restorable(2) || restorable(3) {
		t.Error("segments that no backup needs are kept")
	}
	if err := Check(ctx, s, Partition{"r", proto.GPID{App: 3}}, Base{620, at(620)}, at(900)); err != nil {
		t.Error(err)
	}
}
