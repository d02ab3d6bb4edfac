package rocks

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/linxGnu/grocksdb"

	"pegasus/engine"
	"pegasus/engine/reclaim"
	"pegasus/netcore/testenv"
)

// reclaiming is a store whose reclaimer the test drives, with a clock of its own.
type reclaiming struct {
	*Store
	t        *testing.T
	now      time.Time
	profiles *profiles
}

const reclaimedRecords = 6000

func newReclaiming(t *testing.T, dir string, so SharedOptions, o Options) *reclaiming {
	t.Helper()
	shared, err := NewShared(so)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(shared.Close)
	shared.reclaimer = newReclaimer(1)
	o.Shared, o.Table.PartitionVersion = shared, -1
	s, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	r := &reclaiming{Store: s, t: t, now: time.Now(), profiles: newProfiles()}
	r.pass(0)
	return r
}

// pass lets time go by, and takes the steps that become due.
func (r *reclaiming) pass(d time.Duration) {
	for end := r.now.Add(d); !r.now.After(end); r.now = r.now.Add(reclaim.Tick) {
		r.o.Shared.SetTime(r.now.UnixMicro(), true)
		testenv.Eventually(r.t, "RocksDB is idle", r.idle)
		r.o.Shared.reclaimer.workers[0].turn(func() time.Time { return r.now })
	}
}

func (r *reclaiming) steps(reason reclaim.Reason) uint64 {
	return r.o.Shared.ReclaimStats().Steps[reason]
}

// fill writes the profiles, and leaves them to the reclaimer.
func (r *reclaiming) fill(expire uint32) {
	r.t.Helper()
	size := r.profiles.write(r.t, r.Store, 0, reclaimedRecords, expire)
	r.pass(2 * time.Minute)
	if share := float64(r.DiskBytes()) / float64(size); share < 0.1 || share > 0.3 {
		r.t.Fatalf("the files take %.2f of the data; %+v", share, r.o.Shared.ReclaimStats())
	}
}

func (r *reclaiming) apply(record func(b *engine.BatchBuilder, id int)) {
	r.t.Helper()
	var b engine.BatchBuilder
	for id := range reclaimedRecords {
		record(&b, id)
	}
	if err := r.Apply(r.AppliedDecree()+1, b.Bytes()); err != nil {
		r.t.Fatal(err)
	}
}

func (r *reclaiming) records() int {
	r.t.Helper()
	it, err := r.NewIterator(engine.IterOptions{Tier: engine.TierAll})
	if err != nil {
		r.t.Fatal(err)
	}
	defer it.Close()
	var rows engine.Rows
	if _, _, err := it.Next(&rows, engine.SliceLimit{MaxRows: 10 * reclaimedRecords}); err != nil {
		r.t.Fatal(err)
	}
	return rows.Len()
}

// codecs returns the codecs of all files.
func (r *reclaiming) codecs() []string {
	r.t.Helper()
	var v reclaim.Survey
	if err := r.surveyFiles(&v); err != nil {
		r.t.Fatal(err)
	}
	var names []string
	for _, f := range append(slices.Concat(v.Levels...), v.Level0...) {
		names = append(names, f.Codec)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func TestDeadDataIsReclaimedWithinMinutes(t *testing.T) {
	t.Parallel()
	deleteAll := func(r *reclaiming) { r.apply(func(b *engine.BatchBuilder, id int) { b.Delete(profileKey(id)) }) }
	for name, c := range map[string]struct {
		shared SharedOptions
		ttl    time.Duration
		kill   func(*reclaiming)
		reason reclaim.Reason
	}{
		"expired":   {ttl: time.Hour, kill: func(r *reclaiming) { r.now = r.now.Add(time.Hour) }, reason: reclaim.Expired},
		"deleted":   {kill: deleteAll, reason: reclaim.Replaced},
		"encrypted": {shared: SharedOptions{Key: bytes.Repeat([]byte{7}, 32), Encrypt: true}, kill: deleteAll, reason: reclaim.Replaced},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newReclaiming(t, t.TempDir(), c.shared, Options{})
			var expire uint32
			if c.ttl > 0 {
				expire = uint32(r.now.Add(c.ttl).Unix() - engine.EpochOffset)
			}
			r.fill(expire)
			filled, before := r.DiskBytes(), r.o.Shared.ReclaimStats()
			r.pass(10 * time.Minute)
			if r.o.Shared.ReclaimStats() != before || r.records() != reclaimedRecords {
				t.Fatalf("live data was worked on: %+v, then %+v", before, r.o.Shared.ReclaimStats())
			}
			c.kill(r)
			r.pass(2 * time.Minute)
			stats := r.o.Shared.ReclaimStats()
			if r.DiskBytes() != 0 || r.steps(c.reason) != 1 || stats.FreedBytes-before.FreedBytes < filled || stats.WasteBytes != 0 {
				t.Errorf("%d of %d bytes are left; %+v", r.DiskBytes(), filled, stats)
			}
		})
	}
}

func TestTombstonesOfDuplicationAreReclaimedAfterTheirLife(t *testing.T) {
	t.Parallel()
	r := newReclaiming(t, t.TempDir(), SharedOptions{}, Options{Compression: "none"})
	const keys = 3 * reclaimedRecords // enough tombstones for a step of their own
	r.profiles.write(t, r.Store, 0, reclaimedRecords, 0)
	r.pass(2 * time.Minute)
	filled := r.DiskBytes()
	r.apply(func(b *engine.BatchBuilder, id int) {
		for ; id < keys; id += reclaimedRecords {
			b.Tombstone(profileKey(id), engine.Timetag(r.now.UnixMicro(), 1, true))
		}
	})
	r.pass(2 * time.Minute)
	if r.DiskBytes() == 0 || r.DiskBytes() > filled/5 {
		t.Fatalf("%d of %d bytes are left under the tombstones", r.DiskBytes(), filled)
	}
	r.now = r.now.Add(engine.TombstoneLife - time.Hour)
	r.pass(time.Minute)
	if r.steps(reclaim.Expired) != 0 {
		t.Fatal("live tombstones were compacted")
	}
	r.now = r.now.Add(time.Hour)
	r.pass(time.Minute)
	if r.DiskBytes() != 0 {
		t.Errorf("%d bytes are left", r.DiskBytes())
	}
}

func TestOtherHalfIsReclaimedAfterASplit(t *testing.T) {
	t.Parallel()
	r := newReclaiming(t, t.TempDir(), SharedOptions{}, Options{})
	r.fill(0)
	own := 0
	for id := range reclaimedRecords {
		hash, _ := engine.KeyHash(profileKey(id))
		own += int(hash & 1)
	}
	r.SetTableOptions(engine.TableOptions{PartitionVersion: 1, PartitionIndex: 1})
	r.pass(15 * time.Minute)
	if r.records() != own || r.steps(reclaim.Split) != 1 {
		t.Errorf("%d records, want %d; %+v", r.records(), own, r.o.Shared.ReclaimStats())
	}
}

func TestOverwrittenStoreStaysNearItsCompactedSize(t *testing.T) {
	t.Parallel()
	r := newReclaiming(t, t.TempDir(), SharedOptions{}, Options{L0Compact: 20})
	r.fill(0)
	compacted, random := r.DiskBytes(), rand.New(rand.NewPCG(2, 2))
	const flushes = 12
	for flush := range flushes {
		r.apply(func(b *engine.BatchBuilder, id int) {
			if random.IntN(20) == 0 {
				b.Put(profileKey(id), 0, 0, r.profiles.value(id))
			}
		})
		if _, err := r.Flush(); err != nil {
			t.Fatal(err)
		}
		r.pass(10 * time.Second)
		if r.DiskBytes() > compacted*5/4 {
			t.Fatalf("after flush %d the files take %d bytes, and %d when compacted", flush, r.DiskBytes(), compacted)
		}
	}
	if n := r.steps(reclaim.Replaced); n > flushes/2 {
		t.Errorf("%d compactions for %d small flushes", n, flushes)
	}
}

func TestNothingIsReclaimedWhileCompactionsAreHeldBack(t *testing.T) {
	t.Parallel()
	for name, hold := range map[string]func(s *Store, on bool) error{
		"suspended": (*Store).SuspendCompactions,
		"bulk load": func(s *Store, on bool) error {
			return s.SetUsageScenario(map[bool]string{true: ScenarioBulkLoad, false: ScenarioNormal}[on])
		},
		"manual compaction": func(s *Store, on bool) error {
			map[bool]func(){true: s.compacting.RLock, false: s.compacting.RUnlock}[on]()
			return nil
		},
	} {
		r := newReclaiming(t, t.TempDir(), SharedOptions{}, Options{})
		r.profiles.write(t, r.Store, 0, reclaimedRecords/4, 0)
		for _, on := range []bool{true, false} {
			if err := hold(r.Store, on); err != nil {
				t.Fatal(err)
			}
			r.pass(5 * time.Minute)
			if (r.DiskBytes() == 0) != on {
				t.Errorf("%s %v: the files take %d bytes", name, on, r.DiskBytes())
			}
		}
	}
}

func TestFilesFollowTheCodec(t *testing.T) {
	t.Parallel()
	r := newReclaiming(t, t.TempDir(), SharedOptions{}, Options{})
	r.fill(0)
	opened := r.DiskBytes()
	for _, name := range []string{"none", "snappy", "lz4", ""} {
		if err := r.Tune(engine.Tuning{Compression: name}); err != nil {
			t.Fatal(err)
		}
		r.pass(time.Minute)
		if got := r.codecs(); !slices.Equal(got, []string{compressions[name].last.stored}) || r.records() != reclaimedRecords {
			t.Errorf("%q: %d records in files of %v", name, r.records(), got)
		}
	}
	if tuned := r.DiskBytes(); tuned > opened*21/20 || opened > tuned*21/20 {
		t.Errorf("zstd takes %d bytes when it is set by Open, and %d by Tune", opened, tuned)
	}
	if err := r.Tune(engine.Tuning{Compression: "gzip"}); err == nil {
		t.Error("an unknown codec was accepted")
	}
}

// A store with seven static levels and plain files is converted, and stays within the six levels
// that Apache Pegasus opens.
func TestOldStoreIsConverted(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	s, err := Open(dir, Options{Shared: newShared(t), Levels: libraryLevels})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	writeOldFiles(t, dir, reclaimedRecords)
	r := newReclaiming(t, dir, SharedOptions{}, Options{})
	r.pass(2 * time.Minute)
	if got := r.codecs(); !slices.Equal(got, []string{zstdCodec.stored}) || r.records() != reclaimedRecords {
		t.Errorf("%d records in files of %v", r.records(), got)
	}
	if err := errors.Join(r.Compact(engine.CompactOptions{Level: defaultLevels}), r.Close()); err != nil {
		t.Fatal(err)
	}
	opts := grocksdb.NewDefaultOptions()
	defer opts.Destroy()
	opts.SetNumLevels(6)
	db, err := grocksdb.OpenDbForReadOnly(opts, dir, false)
	if err != nil {
		t.Fatal(err)
	}
	db.Close()
}

func TestStoreKeepsALevelThatIsInUse(t *testing.T) {
	t.Parallel()
	o, dir := Options{Shared: newShared(t)}, t.TempDir()
	for _, o.Levels = range []int{libraryLevels, 0} {
		s, err := Open(dir, o)
		if err != nil {
			t.Fatal(err)
		}
		if o.Levels != 0 {
			newProfiles().write(t, s, 0, 10, 0)
			err = s.Compact(engine.CompactOptions{})
		}
		if levels := s.FilesByLevel(); s.Levels() != libraryLevels || !maps.Equal(levels, map[int]int{libraryLevels - 1: 1}) {
			t.Errorf("opened with %d levels: it has %d, and files by level %v", o.Levels, s.Levels(), levels)
		}
		if err := errors.Join(err, s.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
