package rocks_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/testenv"
)

var (
	coldSeed   = flag.Uint64("cold.seed", 0, "run TestColdPages with this seed; 0 draws one")
	coldRounds = flag.Int("cold.rounds", 20, "how many times TestColdPages forgets other pages")
)

// coldModel is a store with records in its memtable, at level 0 and on two levels of many files,
// together with its expected content.
type coldModel struct {
	t     *testing.T
	r     *rand.Rand
	s     *rocks.Store
	dir   string
	want  map[string]string
	keys  []string // of want, in order
	ended int      // reads that went as far as they were asked to
	waits int      // reads that would have had to wait
}

const userKeys, eachUser = 40, 200

func userKey(i int) []byte {
	return engine.AppendKey(nil, fmt.Appendf(nil, "user%03d", i/eachUser), fmt.Appendf(nil, "%05d", i%eachUser))
}

// put writes the records from one number to another again, or deletes them with a chance in
// percent.
func (m *coldModel) put(from, end, deleted int) {
	version := m.r.Uint32()
	applyRows(m.t, m.s, from, end, func(b *engine.BatchBuilder, i int) {
		k := userKey(i)
		if m.r.IntN(100) < deleted {
			b.Delete(k)
			delete(m.want, string(k))
			return
		}
		v := fmt.Sprint(i, version, bytes.Repeat([]byte("x"), m.r.IntN(70)))
		b.Put(k, 0, 0, []byte(v))
		m.want[string(k)] = v
	})
}

func newColdModel(t *testing.T, r *rand.Rand) *coldModel {
	// The block cache is too small to be of use.
	sh, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sh.Close)
	o := rocks.Options{Shared: sh, TargetFileBytes: 64 << 10, LevelBaseBytes: 64 << 20, Compression: "none", L0Compact: 2,
		Table: engine.TableOptions{NoFillCache: true}}
	m := &coldModel{t: t, r: r, dir: t.TempDir(), want: map[string]string{}}
	m.s = mustOpen(t, m.dir, o)
	t.Cleanup(func() { m.s.Close() })
	m.put(0, userKeys*eachUser, 0)
	if err := m.s.Compact(engine.CompactOptions{Level: 4}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		m.put(0, userKeys*eachUser, 50)
		flushesAll(t, m.s)
	}
	testenv.Eventually(t, "compaction", func() bool { st := m.s.Stats(); return st.FilesAtLevel0 == 0 && st.RunningCompacts == 0 })
	if err := m.s.Close(); err != nil {
		t.Fatal(err)
	}
	o.NoAutoCompact = true
	m.s = mustOpen(t, m.dir, o)
	m.put(1000, 3000, 30)
	flushesAll(t, m.s)
	m.put(2000, 5000, 30)
	m.keys = slices.Sorted(maps.Keys(m.want))
	return m
}

// forget evicts pages from the page cache. It keeps the tail of each file and warm percent of the
// other pages; the first pages are evicted more often.
func (m *coldModel) forget(warm int) {
	const page, end = 4 << 10, 12 << 10
	buf := make([]byte, page)
	for _, f := range tableFiles(m.t, m.dir) {
		fd := int(f.Fd())
		if err := errors.Join(unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED), unix.Fadvise(fd, 0, 0, unix.FADV_RANDOM)); err != nil {
			m.t.Fatal(err)
		}
		st, err := f.Stat()
		if err != nil {
			m.t.Fatal(err)
		}
		for at := int64(0); at < st.Size(); at += page {
			if m.r.IntN(100) < warm && (at > 0 || m.r.IntN(2) == 0) || at > st.Size()-end {
				if _, err := f.ReadAt(buf, at); err != nil && at+page <= st.Size() {
					m.t.Fatal(err)
				}
			}
		}
		f.Close()
	}
}

// bounds draws a range: all, a hash key, or from one record to another.
func (m *coldModel) bounds() (lower, upper []byte) {
	switch m.r.IntN(3) {
	case 0:
		h := fmt.Appendf(nil, "user%03d", m.r.IntN(userKeys+1))
		return engine.AppendKey(nil, h, nil), engine.AppendNextHashKey(nil, h)
	case 1:
		a, b := m.r.IntN(userKeys*eachUser), m.r.IntN(userKeys*eachUser)
		return userKey(min(a, b)), userKey(max(a, b) + 1)
	}
	return nil, nil
}

// scan checks the result of a non-blocking range read, as far as it gets.
func (m *coldModel) scan() {
	o := engine.IterOptions{Tier: engine.TierCache, NoFillCache: true, Reverse: m.r.IntN(2) == 0}
	o.Lower, o.Upper = m.bounds()
	from, _ := slices.BinarySearch(m.keys, string(o.Lower))
	end := len(m.keys)
	if len(o.Upper) > 0 {
		end, _ = slices.BinarySearch(m.keys, string(o.Upper))
	}
	expect := slices.Clone(m.keys[from:end])
	if o.Reverse {
		slices.Reverse(expect)
	}
	it, err := m.s.NewIterator(o)
	if err != nil {
		m.t.Fatal(err)
	}
	defer it.Close()
	var rows engine.Rows
	for n := 0; ; {
		more, outcome, err := it.Next(&rows, engine.SliceLimit{MaxRows: 1 + m.r.IntN(500)})
		if err != nil {
			m.t.Fatal(err)
		}
		rows.Each(func(k, raw []byte) bool {
			if n >= len(expect) || expect[n] != string(k) || m.want[string(k)] != string(raw[engine.ValueHeaderLen:]) {
				m.t.Fatalf("from %q to %q, reverse %v: record %d of %d is %q, %.20q", o.Lower, o.Upper, o.Reverse, n, len(expect), k,
					raw[engine.ValueHeaderLen:])
			}
			n++
			return true
		})
		switch {
		case outcome == engine.WouldBlock:
			m.waits++
			return
		case !more && n != len(expect):
			m.t.Fatalf("from %q to %q, reverse %v: ends after %d of %d records, and says nothing", o.Lower, o.Upper, o.Reverse, n, len(expect))
		case !more:
			m.ended++
			return
		}
	}
}

// get checks the results of non-blocking lookups.
func (m *coldModel) get() {
	var b engine.GetBatch
	for range 100 {
		b.Add(userKey(m.r.IntN(userKeys * eachUser)))
	}
	m.s.MultiGet(&b, engine.TierCache)
	for i := range b.Len() {
		want, there := m.want[string(b.Key(i))]
		switch b.Outcome(i) {
		case engine.Found:
			if got := string(b.Value(i)[engine.ValueHeaderLen:]); !there || got != want {
				m.t.Fatalf("%q is %.20q, want %.20q, %v", b.Key(i), got, want, there)
			}
		case engine.NotFound:
			if there {
				m.t.Fatalf("%q is not found", b.Key(i))
			}
		case engine.Failed:
			m.t.Fatal(b.Err(i))
		}
	}
}

// TestColdPages reads without blocking while pages are missing from the page cache. The results
// must be correct as far as they go.
func TestColdPages(t *testing.T) {
	seed := *coldSeed
	if seed == 0 {
		seed = testenv.Seed(t)
	}
	t.Logf("-cold.seed=%d", seed)
	r := rand.New(rand.NewPCG(seed, 7))
	m := newColdModel(t, r)
	for range *coldRounds {
		m.forget([]int{60, 90, 97, 99}[r.IntN(4)])
		for range 12 {
			m.scan()
		}
		m.get()
	}
	t.Logf("%d range reads ended, %d would have had to wait", m.ended, m.waits)
	if m.ended == 0 {
		t.Error("nothing was read")
	}
}

// TestRottenFirstBlock corrupts the first block of a file in the middle of a level. A range read
// reports the corruption when it gets there, and a compaction drops no later records.
func TestRottenFirstBlock(t *testing.T) {
	dir := t.TempDir()
	sh, err := rocks.NewShared(rocks.SharedOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer sh.Close()
	o := rocks.Options{Shared: sh, TargetFileBytes: 64 << 10, LevelBaseBytes: 1 << 20, Compression: "none", NoAutoCompact: true}
	s := mustOpen(t, dir, o)
	const rows = 4000
	applyRows(t, s, 0, rows, func(b *engine.BatchBuilder, i int) { b.Put(queueKey(i), 0, 0, make([]byte, 200)) })
	if err := errors.Join(s.Compact(engine.CompactOptions{}), s.Close()); err != nil {
		t.Fatal(err)
	}
	files := tables(t, dir)
	f, err := os.OpenFile(files[len(files)/2], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte("rot"), 1000)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, dir, o)
	defer s.Close()
	scan := func() (n int, err error) {
		it, err := s.NewIterator(engine.IterOptions{Tier: engine.TierAll, NoFillCache: true})
		if err != nil {
			t.Fatal(err)
		}
		defer it.Close()
		var r engine.Rows
		for more := true; more; n += r.Len() {
			if more, _, err = it.Next(&r, engine.SliceLimit{MaxRows: 1000}); err != nil {
				return n, err
			}
		}
		return n, nil
	}
	if n, err := scan(); n == 0 || n == rows || !errors.Is(err, engine.ErrCorruption) {
		t.Errorf("a range read over %s ends after %d of %d records with %v", filepath.Base(files[len(files)/2]), n, rows, err)
	}
	if err := s.Compact(engine.CompactOptions{}); !errors.Is(err, engine.ErrCorruption) {
		t.Errorf("the compaction ended with %v", err)
	}
	var b engine.GetBatch
	b.Add(queueKey(rows - 1))
	s.MultiGet(&b, engine.TierAll)
	if b.Outcome(0) != engine.Found {
		t.Errorf("the last record has outcome %d, %v after the compaction", b.Outcome(0), b.Err(0))
	}
}
