package rocks_test

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
)

// versionBatch gives three records the same value.
func versionBatch(version int) []byte {
	var b engine.BatchBuilder
	for _, sort := range []string{"a", "b", "c"} {
		b.Put(engine.AppendKey(nil, []byte("h"), []byte(sort)), 0, 0, []byte(strconv.Itoa(version)))
	}
	return b.Bytes()
}

// wantVersion reads the records of versionBatch by lookup and in both directions.
func wantVersion(t *testing.T, r engine.Reader, version int) {
	t.Helper()
	var gets engine.GetBatch
	gets.Add(engine.AppendKey(nil, []byte("h"), []byte("b")))
	gets.Add(engine.AppendKey(nil, []byte("h"), []byte("absent")))
	r.MultiGet(&gets, engine.TierAll)
	if gets.Outcome(0) != engine.Found || gets.Outcome(1) != engine.NotFound {
		t.Fatalf("outcomes %v and %v", gets.Outcome(0), gets.Outcome(1))
	}
	got := []string{string(gets.Value(0)[engine.ValueHeaderLen:])}
	for _, reverse := range []bool{false, true} {
		it, err := r.NewIterator(engine.IterOptions{Reverse: reverse, Tier: engine.TierAll})
		if err != nil {
			t.Fatal(err)
		}
		var rows engine.Rows
		_, _, err = it.Next(&rows, engine.SliceLimit{MaxRows: 10})
		it.Close()
		if err != nil {
			t.Fatal(err)
		}
		for c := rows.Cursor(); c.Next(); {
			got = append(got, string(c.Value[engine.ValueHeaderLen:]))
		}
	}
	if !slices.Equal(got, slices.Repeat([]string{strconv.Itoa(version)}, 7)) {
		t.Errorf("values %v, want %d", got, version)
	}
}

func TestSnapshotOutlivesWritesAndCompactions(t *testing.T) {
	s := openWith(rocks.Options{Shared: shared})(t, t.TempDir()).(*rocks.Store)
	defer s.Close()
	var snapshots []engine.Snapshot
	for version := 1; version <= 9; version++ {
		if err := s.Apply(proto.Decree(version), versionBatch(version)); err != nil {
			t.Fatal(err)
		}
		if version%3 == 2 {
			snapshot, err := s.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			defer snapshot.Close()
			snapshots = append(snapshots, snapshot)
		}
	}
	for range 2 {
		for i, snapshot := range snapshots {
			wantVersion(t, snapshot, 3*i+2)
		}
		wantVersion(t, s, 9)
		if err := s.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDeferredWrite(t *testing.T) {
	s := openWith(rocks.Options{Shared: shared})(t, t.TempDir()).(*rocks.Store)
	defer s.Close()
	if err := s.Apply(1, versionBatch(1)); err != nil {
		t.Fatal(err)
	}
	s.Defer(2, versionBatch(2))
	if err := s.TryApply(2, versionBatch(2)); !errors.Is(err, engine.ErrStalled) {
		t.Fatalf("TryApply before the write: %v", err)
	}
	wantVersion(t, s, 1)
	if err := s.AwaitWrites(); err != nil {
		t.Fatal(err)
	}
	wantVersion(t, s, 2)
	if flushed, err := s.Flush(); flushed != 1 || s.AppliedDecree() != 1 {
		t.Errorf("before the second TryApply: applied %d, flushed %d (%v)", s.AppliedDecree(), flushed, err)
	}
	if err := s.TryApply(2, versionBatch(2)); err != nil {
		t.Fatal(err)
	}
	s.Defer(3, versionBatch(3))
	if err := s.Apply(3, versionBatch(3)); err != nil { // as when the replica closes meanwhile
		t.Fatal(err)
	}
	wantVersion(t, s, 3)
	if flushed, err := s.Flush(); flushed != 3 {
		t.Errorf("flushed %d (%v), want 3", flushed, err)
	}
}

// A value that does not fit into the batch costs a second call, and the store may change between
// the two.
func TestSmallBatchSeesAllOfAWriteOrNone(t *testing.T) {
	s := openWith(rocks.Options{Shared: shared})(t, t.TempDir()).(*rocks.Store)
	defer s.Close()
	if err := s.Apply(1, versionBatch(1)); err != nil {
		t.Fatal(err)
	}
	var written atomic.Bool
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		defer written.Store(true)
		for version := 2; version <= 20000; version++ {
			if err := s.Apply(proto.Decree(version), versionBatch(version)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for !written.Load() {
		var gets engine.GetBatch
		gets.SetValues(make([]byte, 0, engine.ValueHeaderLen+5)) // room for one value
		for _, sort := range []string{"a", "c"} {
			gets.Add(engine.AppendKey(nil, []byte("h"), []byte(sort)))
		}
		s.MultiGet(&gets, engine.TierAll)
		if a, c := gets.Value(0)[engine.ValueHeaderLen:], gets.Value(1)[engine.ValueHeaderLen:]; !bytes.Equal(a, c) {
			t.Fatalf("one batch has the versions %s and %s", a, c)
		}
	}
}

func TestSnapshotLooksUpManyKeys(t *testing.T) {
	s := openWith(rocks.Options{Shared: shared})(t, t.TempDir()).(*rocks.Store)
	defer s.Close()
	if err := s.Apply(1, versionBatch(1)); err != nil {
		t.Fatal(err)
	}
	snapshot, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Close()
	if err := s.Apply(2, versionBatch(2)); err != nil {
		t.Fatal(err)
	}
	var gets engine.GetBatch
	for i := range 100 {
		gets.Add(engine.AppendKey(nil, []byte("h"), []byte{"abc"[i%3]}))
	}
	snapshot.MultiGet(&gets, engine.TierAll)
	for i := range gets.Len() {
		if gets.Outcome(i) != engine.Found || string(gets.Value(i)[engine.ValueHeaderLen:]) != "1" {
			t.Fatalf("key %d: outcome %v, value %q", i, gets.Outcome(i), gets.Value(i))
		}
	}
}
