package rocks_test

import (
	"bytes"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/linxGnu/grocksdb"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/testenv"
)

// iteratorSteps returns the records that RocksDB's iterators pass while f runs, plus their seeks.
func iteratorSteps(f func()) (n int) {
	const keysSkipped, deletionsSkipped, memtableSeeks = 10, 11, 20 // as in rocksdb/c.h
	runtime.LockOSThread()                                          // the counters are those of a thread
	defer runtime.UnlockOSThread()
	counters := grocksdb.NewPerfContext()
	defer counters.Destroy()
	counters.Reset()
	f()
	for _, id := range []int{keysSkipped, deletionsSkipped, memtableSeeks} {
		n += int(counters.Metric(id))
	}
	return n
}

// unsweptStore keeps its deleted records.
func unsweptStore(t *testing.T, o rocks.Options) *rocks.Store {
	o.NoAutoCompact = true
	s := mustOpen(t, t.TempDir(), o)
	t.Cleanup(func() { s.Close() })
	return s
}

func bury(b *engine.BatchBuilder, key []byte) {
	b.Tombstone(key, engine.Timetag(time.Now().UnixMicro(), 1, true))
}

func queueRange(reverse bool) engine.IterOptions {
	return engine.IterOptions{Lower: engine.AppendKey(nil, []byte("queue"), nil), Upper: engine.AppendNextHashKey(nil, []byte("queue")),
		Reverse: reverse, Tier: engine.TierAll, SkipTombstones: true}
}

// drain closes an iterator after reading its keys. It is incomplete if the iterator would block.
func drain(t testing.TB, it engine.Iterator, sliceRows int) (keys []string, complete bool) {
	defer it.Close()
	var rows engine.Rows
	for more := true; more; {
		var o engine.Outcome
		var err error
		if more, o, err = it.Next(&rows, engine.SliceLimit{MaxRows: sliceRows}); o != engine.Found {
			if err != nil {
				t.Error(err)
			}
			return keys, false
		}
		for c := rows.Cursor(); c.Next(); {
			keys = append(keys, string(c.Key))
		}
	}
	return keys, true
}

func mustIterate(t testing.TB, r engine.Reader, o engine.IterOptions) engine.Iterator {
	t.Helper()
	it, err := r.NewIterator(o)
	if err != nil {
		t.Fatal(err)
	}
	return it
}

func liveKeys(t testing.TB, r engine.Reader, o engine.IterOptions) []string {
	t.Helper()
	keys, _ := drain(t, mustIterate(t, r, o), 100)
	return keys
}

// deadRangesModel compares a store with the set of its live keys.
type deadRangesModel struct {
	*testing.T
	random *rand.Rand
	store  *rocks.Store
	keys   [][]byte // in order
	expiry []uint32 // 0 for a deleted key
	now    uint32
	later  []func() // reads of earlier states
}

func (m *deadRangesModel) write() {
	var b engine.BatchBuilder
	for range 1 + m.random.IntN(4) {
		from, n, kind := m.random.IntN(len(m.keys)), 1, m.random.IntN(4)
		if m.random.IntN(3) == 0 && (kind > 0 || m.random.IntN(4) == 0) {
			n += m.random.IntN(200)
		}
		for i := from; i < min(from+n, len(m.keys)); i++ {
			m.expiry[i] = 0
			switch {
			case kind == 0 || kind == 1 && n == 1:
				m.expiry[i] = m.now + []uint32{1, 3, 1e6}[(from+n)%3]
				b.Put(m.keys[i], m.expiry[i], 0, make([]byte, m.random.IntN(20)))
			case kind == 2:
				bury(&b, m.keys[i])
			default:
				b.Delete(m.keys[i])
			}
		}
	}
	if err := engineApply(m.store, &b); err != nil {
		m.Fatal(err)
	}
}

// prepareRead returns a read of the present state, which may run later.
func (m *deadRangesModel) prepareRead() func() {
	r := m.random
	o := engine.IterOptions{Reverse: r.IntN(2) == 0, Tier: engine.Tier(r.IntN(2)), NoFillCache: r.IntN(4) == 0, SkipTombstones: true}
	m.now += uint32(r.IntN(4) / 3)
	o.KeepFirstExpired = r.IntN(3) == 0
	o.Now = []uint32{m.now, m.now, m.now, m.now - 1, m.now - 10, m.now + 10, 0}[r.IntN(7)]
	switch r.IntN(4) {
	case 0:
		o.Lower, o.Upper = m.keys[r.IntN(len(m.keys)/2)], m.keys[len(m.keys)/2+r.IntN(len(m.keys)/2)]
	case 1, 2:
		o.Lower = m.keys[r.IntN(len(m.keys))]
		hashKey, _, _ := engine.SplitKey(o.Lower)
		o.Upper = engine.AppendNextHashKey(nil, hashKey)
	}
	var want []string
	expired := map[string]bool{}
	for i, key := range m.keys {
		if m.expiry[i] != 0 && m.expiry[i] <= o.Now {
			expired[string(key)] = true
		} else if m.expiry[i] != 0 && bytes.Compare(key, o.Lower) >= 0 && (o.Upper == nil || bytes.Compare(key, o.Upper) < 0) {
			want = append(want, string(key))
		}
	}
	if o.Reverse {
		slices.Reverse(want)
	}
	check := func(it engine.Iterator) {
		got, complete := drain(m, it, 1+r.IntN(20))
		got = slices.DeleteFunc(got, func(key string) bool { return expired[key] })
		if !complete && o.Tier == engine.TierCache {
			want = want[:min(len(got), len(want))]
		}
		if !slices.Equal(got, want) {
			m.Errorf("%+v:\ngot  %q\nwant %q", o, got, want)
		}
	}
	if r.IntN(3) > 0 {
		it := mustIterate(m, m.store, o)
		return func() { check(it) }
	}
	snapshot, err := m.store.Snapshot()
	if err != nil {
		m.Fatal(err)
	}
	return func() {
		check(mustIterate(m, snapshot, o))
		snapshot.Close()
	}
}

func (m *deadRangesModel) finishReads() {
	for _, read := range m.later {
		read()
	}
	m.later = nil
}

func TestReadsThatSkipDeadRangesSeeTheirSnapshot(t *testing.T) {
	// Long keys overflow the log of changes.
	for seed, padding := range []int{0, 0, 400} {
		if testing.Short() && seed == 0 {
			continue // slow; make test-system runs it
		}
		m := deadRangesModel{T: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), store: unsweptStore(t, rocks.Options{})}
		for _, hashKey := range []string{"a", "b", "\xff"} {
			for i := range 200 {
				key := engine.AppendKey(nil, []byte(hashKey), fmt.Appendf(nil, "%0*d", 3+padding, i))
				m.keys = append(m.keys, key, append(bytes.Clone(key), 0))
			}
		}
		m.expiry, m.now = make([]uint32, len(m.keys)), 1<<31 // beyond the time of compactions
		for step := 1; step <= 3000 && !t.Failed(); step++ {
			var err error
			switch n := m.random.IntN(100); {
			case step%2500 == 0:
				err = m.store.Compact(engine.CompactOptions{})
			case step%700 == 0:
				_, err = m.store.Flush()
			case n < 45:
				m.write()
			case n < 90:
				m.prepareRead()()
			case n < 95:
				m.later = append(m.later, m.prepareRead())
			default:
				m.finishReads()
			}
			if err != nil {
				t.Error(err)
			}
		}
		m.finishReads()
	}
}

// RocksDB counts the versions of a key against the steps after which it pauses.
func TestReadsPassKeysWithManyVersions(t *testing.T) {
	s := unsweptStore(t, rocks.Options{})
	keys := [][]byte{queueKey(0), append(queueKey(0), 0), append(queueKey(0), 0, 0), queueKey(1)}
	var snapshots []engine.Snapshot
	for version := range 200 {
		applyRows(t, s, 0, len(keys), func(b *engine.BatchBuilder, i int) {
			if version>>i&1 == 0 {
				b.Delete(keys[i])
			} else {
				b.Put(keys[i], 0, 0, nil)
			}
		})
		snapshot, err := s.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		defer snapshot.Close()
		snapshots = append(snapshots, snapshot)
		if version == 100 {
			if _, err := s.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for version, snapshot := range snapshots {
		for _, reverse := range []bool{false, true} {
			if got := liveKeys(t, snapshot, queueRange(reverse)); len(got) != bits.OnesCount(uint(version%16)) {
				t.Fatalf("version %d, reverse %v: got %q", version, reverse, got)
			}
		}
	}
}

// Each write moves one of a fixed number of records to another key.
func TestConcurrentReadsOfDeadRangesSeeWholeWrites(t *testing.T) {
	const keys, records, reads = 3000, 5, 3000
	s := unsweptStore(t, rocks.Options{})
	applyRows(t, s, 0, keys, func(b *engine.BatchBuilder, i int) { bury(b, queueKey(i)) })
	applyRows(t, s, 0, records, func(b *engine.BatchBuilder, i int) { b.Put(queueKey(i), 0, 0, nil) })
	var readers sync.WaitGroup
	var done atomic.Int64
	for _, reverse := range []bool{false, true} {
		readers.Go(func() {
			for done.Add(1) < reads {
				if got := liveKeys(t, s, queueRange(reverse)); len(got) != records {
					t.Errorf("got %q, want %d records", got, records)
					done.Store(reads)
				}
				runtime.Gosched()
			}
		})
	}
	defer readers.Wait()
	places := []int{0, 1, 2, 3, 4}
	var b engine.BatchBuilder
	for n := 0; done.Load() < reads && n < 100*reads; n++ {
		i := n % records
		if n%2 == 0 {
			b.Delete(queueKey(places[i]))
		} else {
			bury(&b, queueKey(places[i]))
		}
		places[i] = rand.IntN(keys/records)*records + i
		b.Put(queueKey(places[i]), 0, 0, nil)
		if err := engineApply(s, &b); err != nil {
			t.Fatal(err)
		}
	}
}

// maxSkipSteps is the cost of a read that skips a few dead ranges.
const maxSkipSteps = 200

func TestReadSkipsDeadRangeThatChangedAfterItsSnapshot(t *testing.T) {
	const keys = 5000
	for _, reverse := range []bool{false, true} {
		s := unsweptStore(t, rocks.Options{})
		applyRows(t, s, 0, keys, func(b *engine.BatchBuilder, i int) { b.Delete(queueKey(i)) })
		applyRows(t, s, 0, 1, func(b *engine.BatchBuilder, _ int) { b.Put(queueKey(keys/2), 0, 0, nil) })
		first, second := mustIterate(t, s, queueRange(reverse)), mustIterate(t, s, queueRange(reverse))
		applyRows(t, s, 0, 1, func(b *engine.BatchBuilder, _ int) { b.Put(queueKey(keys/4), 0, 0, nil) })
		if steps := iteratorSteps(func() { drain(t, first, 100) }); steps < keys-1 {
			t.Errorf("the first read took only %d steps", steps)
		}
		applyRows(t, s, 0, 1, func(b *engine.BatchBuilder, _ int) { b.Delete(queueKey(keys / 2)) })
		var got []string
		if steps := iteratorSteps(func() { got, _ = drain(t, second, 100) }); steps > maxSkipSteps {
			t.Errorf("the second read took %d steps", steps)
		}
		if want := []string{string(queueKey(keys / 2))}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestIngestedRecordsAppearInDeadRanges(t *testing.T) {
	file := loadFile(t, t.TempDir(), "value", "0500")
	s := unsweptStore(t, rocks.Options{LoadFiles: func(int64) ([]string, error) { return []string{file}, nil }})
	applyRows(t, s, 0, 1000, func(b *engine.BatchBuilder, i int) { b.Delete(ingestKey(fmt.Sprintf("%04d", i))) })
	all := engine.IterOptions{Upper: []byte{0xff}, Tier: engine.TierAll, SkipTombstones: true}
	before := mustIterate(t, s, all)
	liveKeys(t, s, all)
	applyRows(t, s, 0, 1, func(b *engine.BatchBuilder, _ int) { b.Ingest(1) })
	if got, _ := drain(t, before, 100); len(got) != 0 {
		t.Errorf("an earlier iterator got %q", got)
	}
	if got := liveKeys(t, s, all); len(got) != 1 {
		t.Errorf("got %q, want the ingested record", got)
	}
}

func TestExpiredRecordsAreSkippedOnlyIfTheyCannotReturn(t *testing.T) {
	const keys, expiry = 5000, 1000
	s := unsweptStore(t, rocks.Options{})
	applyRows(t, s, 0, keys, func(b *engine.BatchBuilder, i int) { b.Put(queueKey(i), expiry, 0, nil) })
	o := queueRange(false)
	o.Now = expiry + 10
	liveKeys(t, s, o)
	var got []string
	if steps := iteratorSteps(func() { got = liveKeys(t, s, o) }); steps > maxSkipSteps || len(got) > 0 {
		t.Errorf("a read took %d steps for %d records", steps, len(got))
	}
	earlier := o
	earlier.Now = expiry - 1
	if got := liveKeys(t, s, earlier); len(got) != keys {
		t.Errorf("a read with an earlier time got %d of %d records", len(got), keys)
	}
	rules := &engine.Rules{Operations: []engine.Operation{
		{Op: engine.RuleTTLFromNow, Value: 1000, Rules: []engine.Rule{{Kind: engine.RuleHashKey, Pattern: []byte("queue")}}},
	}}
	s.SetTableOptions(engine.TableOptions{PartitionVersion: -1, Rules: rules})
	if err := s.Compact(engine.CompactOptions{}); err != nil {
		t.Fatal(err)
	}
	if got, want := len(liveKeys(t, s, o)), countRows(t, s, "queue", false); got != want || want == 0 {
		t.Errorf("got %d of %d revived records", got, want)
	}
}

// Records that are put into a dead range in order cut off more empty ranges than the store keeps.
func TestGrowingKeyEvictsNoDeadRangeOfBusyKey(t *testing.T) {
	s := unsweptStore(t, rocks.Options{})
	growing := func(i int) []byte { return engine.AppendKey(nil, []byte("a"), fmt.Appendf(nil, "%0500d", i)) }
	applyRows(t, s, 0, 5000, func(b *engine.BatchBuilder, i int) { b.Delete(queueKey(i)) })
	applyRows(t, s, 0, 100, func(b *engine.BatchBuilder, i int) { b.Delete(growing(i)) })
	liveKeys(t, s, queueRange(false))
	liveKeys(t, s, engine.IterOptions{Upper: engine.AppendNextHashKey(nil, []byte("a")), Tier: engine.TierAll, SkipTombstones: true})
	applyRows(t, s, 100, 10_000, func(b *engine.BatchBuilder, i int) { b.Put(growing(i), 0, 0, nil) })
	if steps := iteratorSteps(func() { liveKeys(t, s, queueRange(false)) }); steps > maxSkipSteps {
		t.Errorf("a read took %d steps", steps)
	}
}

func TestLongRunOfTombstonesIsReadInSlices(t *testing.T) {
	const keys = 150_000
	dir := t.TempDir()
	s := mustOpen(t, dir, rocks.Options{})
	applyRows(t, s, 0, keys, func(b *engine.BatchBuilder, i int) { bury(b, queueKey(i)) })
	applyRows(t, s, keys, keys+1, func(b *engine.BatchBuilder, i int) { b.Put(queueKey(i), 0, 0, nil) })
	if _, err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	s.Close()
	s = mustOpen(t, dir, rocks.Options{})
	defer s.Close()
	onLoop := queueRange(false)
	onLoop.Tier = engine.TierCache
	if steps := iteratorSteps(func() { liveKeys(t, s, onLoop) }); steps > 5000 {
		t.Errorf("a read that must not block took %d steps", steps)
	}
	it := mustIterate(t, s, queueRange(false))
	var rows engine.Rows
	if more, o, err := it.Next(&rows, engine.SliceLimit{MaxRows: 1}); !more || o != engine.Found || rows.Len() != 0 {
		t.Errorf("the first slice has %d rows: %v, %v, %v", rows.Len(), more, o, err)
	}
	if got, _ := drain(t, it, 1); len(got) != 1 {
		t.Errorf("got %q, want one record", got)
	}
	if steps := iteratorSteps(func() { liveKeys(t, s, queueRange(true)) }); steps > maxSkipSteps {
		t.Errorf("a later read took %d steps", steps)
	}
}

// Reads would find the ranges themselves, so each attempt has a hash key of its own.
func TestTombstonesAreSurveyedBeforeTheFirstRead(t *testing.T) {
	const keys = 20_000
	s, attempt := unsweptStore(t, rocks.Options{}), 0
	write := func() (o engine.IterOptions) {
		attempt++
		hashKey := fmt.Append(nil, attempt)
		applyRows(t, s, 0, keys, func(b *engine.BatchBuilder, i int) { bury(b, engine.AppendKey(nil, hashKey, queueKey(i))) })
		return engine.IterOptions{Lower: engine.AppendKey(nil, hashKey, nil), Upper: engine.AppendNextHashKey(nil, hashKey),
			Tier: engine.TierAll, SkipTombstones: true}
	}
	previous := write()
	testenv.Eventually(t, "a first read skips most tombstones", func() bool {
		steps := iteratorSteps(func() { liveKeys(t, s, previous) })
		previous = write()
		return steps < keys/2
	})
}
