package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/format/archive"
	format "pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// intent encodes an intent that locks and writes those of 40 keys that are in all the ranges.
func intent(id byte, ranges ...txn.Range) []byte {
	var locks, effects []byte
	for i := range 40 {
		key := engine.AppendKey(nil, fmt.Append(nil, i), nil)
		hash := proto.RawKeyHash(key)
		if !slices.ContainsFunc(ranges, func(r txn.Range) bool { return !r.Contains(hash) }) {
			locks = append(binary.BigEndian.AppendUint64(locks, hash), 1)
			effects = append(append(append(effects, 0, byte(len(key))), key...), 1, id, 0, 0)
		}
	}
	return slices.Concat([]byte{'I'}, bytes.Repeat([]byte{id}, 16), []byte{0, byte(len(locks) / 9)}, locks, effects)
}

var decision = slices.Concat([]byte{'D'}, bytes.Repeat([]byte{'d'}, 16), []byte{1, 1, 2})

func fillSlots(first uint32, contents ...[]byte) []byte {
	var b engine.BatchBuilder
	b.PutTransaction(0, txn.Directory(3).Content, nil)
	for i, content := range contents {
		b.PutTransaction(first+uint32(i), content, nil)
	}
	return b.Bytes()
}

// flaky is a provider whose reads fail at intervals, so that attempts end at different places.
type flaky struct {
	objstore.Store
	left atomic.Int32
}

var errFlaky = errors.New("the provider is unreachable")

func (f *flaky) Read(ctx context.Context, name string) (io.ReadCloser, objstore.Info, error) {
	if f.left.Add(-1) < 0 {
		return nil, objstore.Info{}, errFlaky
	}
	return f.Store.Read(ctx, name)
}

// slotBackup is the backup and archive of a table with two partitions and open transactions.
type slotBackup struct {
	t     *testing.T
	store objstore.Store
	table format.Table
	rocks rocks.Options
}

var (
	even, odd    = txn.Range{Index: 0, Count: 2}, txn.Range{Index: 1, Count: 2}
	lower, upper = txn.Range{Index: 0, Count: 4}, txn.Range{Index: 2, Count: 4}
)

func decreeTime(d proto.Decree) time.Time { return time.Unix(1_800_000_000+int64(d), 0) }

// newSlotBackup saves decree 1. Intent a has the keys of partition 1 too, as after a split.
// Partition 0 then prepares c and splits at decree 2, and each half resolves another intent.
func newSlotBackup(t *testing.T) *slotBackup {
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 8 << 20, MemtableBytes: 32 << 20})
	must(t, err)
	t.Cleanup(shared.Close)
	s := &slotBackup{t: t, table: format.Table{Place: format.Place{Root: "r", ID: 1}, Name: "t", ID: 2}, rocks: rocks.Options{Shared: shared}}
	s.store, err = objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: t.TempDir()})
	must(t, err)
	first := [][]byte{fillSlots(1, intent('a'), decision), fillSlots(1, intent('b', odd))}
	s.checkpoint(0, first[0])
	s.checkpoint(1, first[1])

	var deletion, tombstone engine.BatchBuilder
	deletion.Delete(engine.TransactionKey(1))
	tombstone.Tombstone(engine.TransactionKey(3), engine.Timetag(decreeTime(3).UnixMicro(), 0, true))
	s.segment(0, 1, 1, 4, 2, first[0], fillSlots(3, intent('c', even)))
	s.segment(0, 1, 3, 4, 9, deletion.Bytes())
	s.segment(2, 3, 3, 4, 9, tombstone.Bytes())
	s.segment(1, 1, 1, 0, 9, first[1], fillSlots(2, intent('e', odd)))
	return s
}

func (s *slotBackup) checkpoint(index int32, batch []byte) {
	t := s.t
	store, err := rocks.Open(t.TempDir(), s.rocks)
	must(t, err)
	defer store.Close()
	must(t, store.Apply(1, batch))
	dir := filepath.Join(t.TempDir(), "checkpoint")
	_, err = store.Checkpoint(dir, true)
	must(t, err)
	p := format.Partition{Table: s.table, Index: index, Folder: "chkpt", Checkpoint: format.Checkpoint{Decree: 1, Time: decreeTime(1).UnixMilli()}}
	files, err := os.ReadDir(dir)
	must(t, err)
	for _, f := range files {
		content, err := os.ReadFile(filepath.Join(dir, f.Name()))
		must(t, err)
		info, err := s.store.Write(t.Context(), p.Path(format.File{Name: f.Name()}), bytes.NewReader(content), int64(len(content)))
		must(t, err)
		p.Files = append(p.Files, format.File{Name: f.Name(), Size: info.Size, MD5: info.MD5})
	}
	must(t, p.Finish(t.Context(), s.store))
}

func (s *slotBackup) segment(part int32, chain, first proto.Decree, partitions int32, until proto.Decree, batches ...[]byte) {
	var b archive.Builder
	b.Begin(first, decreeTime(first-1).UnixMicro())
	for i, batch := range batches {
		d := first + proto.Decree(i)
		b.Add(&archive.Mutation{Ballot: 1, Decree: d, Timestamp: decreeTime(d).UnixMicro(), Batch: batch})
	}
	b.Partitions = partitions
	p := archive.Partition{Root: "r", GPID: proto.GPID{App: s.table.ID, Part: part}}
	_, err := b.Write(s.t.Context(), s.store, p, archive.Chain{Begun: archive.FromCreation, First: chain}, decreeTime(until).UnixMicro())
	must(s.t, err)
}

// restore returns the intents and decisions of a restored partition.
func (s *slotBackup) restore(target txn.Range, until time.Time, version proto.ClusterVersion) (contents [][]byte, err error) {
	t, provider := s.t, &flaky{Store: s.store}
	dirs := datadir.NewSet([]datadir.Spec{{Tag: "a", Path: t.TempDir()}})
	server := New(Options{Provider: func(string) (objstore.Store, error) { return provider, nil }, Dirs: dirs, Logger: zap.NewNop()})
	defer server.Close()
	dir := t.TempDir()
	r := &restore{
		Restore: Restore{
			GPID: proto.GPID{App: 3, Part: target.Index}, Partitions: target.Count, Source: &Source{Table: s.table, Partitions: 2, Until: until},
			Dir: datadir.Replica{Path: filepath.Join(dir, "replica")}, Store: s.rocks, Version: func() proto.ClusterVersion { return version },
		},
		server: server, files: filepath.Join(dir, "staging", "fetched"), made: datadir.Replica{Path: filepath.Join(dir, "staging", "replica")}, index: -1,
	}
	err = errFlaky
	for reads := int32(0); errors.Is(err, errFlaky); reads++ {
		provider.left.Store(reads)
		err = r.attempt(t.Context())
	}
	if err != nil {
		return nil, err
	}
	store, err := rocks.OpenReadOnly(r.Dir.Store(), s.rocks, readFiles)
	must(t, err)
	defer store.Close()
	slots, err := readSlots(store)
	must(t, err)
	delete(slots, 0)
	for _, content := range slots {
		contents = append(contents, content)
	}
	return contents, nil
}

func TestRestoreKeepsOpenTransactions(t *testing.T) {
	s := newSlotBackup(t)
	type source struct {
		txn.Range
		open string // the IDs of the intents, and d for the decision
	}
	for name, c := range map[string]struct {
		until   time.Time
		sources []source
	}{
		"backup":           {time.Time{}, []source{{even, "ad"}, {odd, "b"}}},
		"before the split": {decreeTime(2), []source{{even, "ad"}, {odd, "b"}}},
		"at the split":     {decreeTime(3), []source{{lower, "adc"}, {upper, "adc"}, {odd, "be"}}},
		"after the split":  {decreeTime(4), []source{{lower, "dc"}, {upper, "ad"}, {odd, "be"}}},
	} {
		for _, target := range []txn.Range{{Index: 0, Count: 1}, even, odd, {Index: 1, Count: 3}, lower, upper, {Index: 3, Count: 4}} {
			var want [][]byte
			for _, from := range c.sources {
				for _, id := range []byte(from.open) {
					switch {
					case !overlap(from.Index, from.Count, target.Index, target.Count):
					case id == 'd':
						want = append(want, decision)
					case id == 'a' && from.Range == target && target == even: // unchanged; the primary filters it
						want = append(want, intent(id))
					default:
						want = append(want, intent(id, from.Range, target))
					}
				}
			}
			got, err := s.restore(target, c.until, clusterversion.Latest)
			slices.SortFunc(got, bytes.Compare)
			slices.SortFunc(want, bytes.Compare)
			if err != nil || !slices.EqualFunc(got, want, bytes.Equal) {
				t.Errorf("%s, into %v: %v\n got %q\nwant %q", name, target, err, got, want)
			}
		}
	}
}

func TestUnfinalizedClusterRestoresNoTransactions(t *testing.T) {
	s := newSlotBackup(t)
	for _, until := range []time.Time{{}, decreeTime(4)} {
		if _, err := s.restore(odd, until, clusterversion.Transactions-1); restoreErrCode(err) != proto.ErrInvalidParameters {
			t.Errorf("until %v: %v", until, err)
		}
	}
}
