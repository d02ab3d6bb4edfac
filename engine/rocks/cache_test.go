package rocks_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/testenv"
)

// forgetFiles has the kernel drop what it keeps in memory of a store's files.
func forgetFiles(t testing.TB, dir string) {
	t.Helper()
	for _, f := range tableFiles(t, dir) {
		for ended := time.Now().Add(10 * time.Second); ; {
			// Pages that are just being read would stay, so they are waited for.
			_, err := io.Copy(io.Discard, f)
			if err = errors.Join(err, unix.Fsync(int(f.Fd())), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)); err != nil {
				t.Fatal(err)
			}
			if _, err := f.Seek(0, io.SeekStart); err != nil {
				t.Fatal(err)
			}
			if !inMemory(t, f) {
				break
			}
			if time.Now().After(ended) {
				t.Fatalf("the kernel keeps %s in memory", f.Name())
			}
		}
		f.Close()
	}
}

// inMemory tells whether a read of the file would find a part of it in memory without waiting.
func inMemory(t testing.TB, f *os.File) bool {
	t.Helper()
	st, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if st.Size() == 0 {
		return false
	}
	m, err := unix.Mmap(int(f.Fd()), 0, int(st.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(m)
	pages := make([]byte, (len(m)+os.Getpagesize()-1)/os.Getpagesize())
	if _, _, e := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&m[0])), uintptr(len(m)), uintptr(unsafe.Pointer(&pages[0]))); e != 0 {
		t.Fatal("mincore: ", e)
	}
	return slices.ContainsFunc(pages, func(p byte) bool { return p&1 != 0 }) && readsAtOnce(f)
}

// readsAtOnce tells whether the file system can say that a read would wait.
func readsAtOnce(f *os.File) bool {
	_, err := unix.Preadv2(int(f.Fd()), [][]byte{make([]byte, 1)}, 0, unix.RWF_NOWAIT)
	return !errors.Is(err, errors.ErrUnsupported) // EOPNOTSUPP, or ENOSYS from an emulator
}

func tableFiles(t testing.TB, dir string) (files []*os.File) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no table files in %s: %v", dir, err)
	}
	for _, name := range names {
		f, err := os.Open(name)
		if errors.Is(err, fs.ErrNotExist) { // of the small family, which compacts itself
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	return files
}

// coldStore returns a store of several files, of which neither the kernel nor a block cache of its
// own has anything.
func coldStore(t *testing.T, o rocks.Options) (s *rocks.Store, dir string) {
	t.Helper()
	dir = filledStore(t)
	sh, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	o.Shared = sh
	o.NoAutoCompact = true
	s = mustOpen(t, dir, o)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		sh.Close()
	})
	forgetFiles(t, dir)
	return s, dir
}

// eventually tries something that storage can spoil by being quicker than the reader.
func eventually(t testing.TB, what string, try func() bool) {
	t.Helper()
	testenv.Eventually(t, what, try)
}

// TestFilesInMemory: what the block cache has no room for is read all the same, if the kernel has
// it.
func TestFilesInMemory(t *testing.T) {
	dir := filledStore(t)
	sh, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer sh.Close()
	s := mustOpen(t, dir, rocks.Options{Shared: sh, NoAutoCompact: true})
	defer s.Close()
	for _, f := range tableFiles(t, dir) {
		if !readsAtOnce(f) {
			t.Skip("no reads without waiting in ", dir)
		}
		if _, err := io.Copy(io.Discard, f); err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	want := slotContent(300)
	var b engine.GetBatch
	for key := range want {
		b.Add([]byte(key))
	}
	s.MultiGet(&b, engine.TierCache)
	for i := range b.Len() {
		if b.Outcome(i) != engine.Found || string(b.Value(i)[engine.ValueHeaderLen:]) != want[string(b.Key(i))] {
			t.Fatalf("key %q: outcome %d, %v", b.Key(i), b.Outcome(i), b.Err(i))
		}
	}
	it, err := s.NewIterator(engine.IterOptions{Tier: engine.TierCache})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	var rows engine.Rows
	if more, o, err := it.Next(&rows, engine.SliceLimit{MaxRows: len(want) + 1}); more || o != engine.Found || err != nil || rows.Len() != len(want) {
		t.Fatalf("%d rows of %d, more %v, outcome %d, %v", rows.Len(), len(want), more, o, err)
	}
}

// TestCacheTierGet covers one key and a batch, which take different ways through RocksDB.
func TestCacheTierGet(t *testing.T) {
	want := slotContent(300)
	for _, size := range []int{1, 2, 100} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			s, dir := coldStore(t, rocks.Options{})
			var b engine.GetBatch
			fill := func() {
				b.Reset()
				for i := range size {
					b.Add(slotKey(int64(i + 1)))
				}
			}
			count := func(tier engine.Tier) (found, blocked int) {
				t.Helper()
				s.MultiGet(&b, tier)
				for i := range b.Len() {
					user, stored := want[string(b.Key(i))]
					switch b.Outcome(i) {
					case engine.Found:
						found++
						if got := string(b.Value(i)[engine.ValueHeaderLen:]); !stored || got != user {
							t.Fatalf("key %q: %.20q, want %.20q, stored %v", b.Key(i), got, user, stored)
						}
					case engine.NotFound:
						if stored {
							t.Fatalf("key %q is stored and not found, tier %d", b.Key(i), tier)
						}
					case engine.WouldBlock:
						blocked++
					case engine.Failed:
						t.Fatal(b.Err(i))
					}
				}
				return found, blocked
			}
			s.SetTableOptions(engine.TableOptions{NoFillCache: true})
			eventually(t, "a cold store says that it would block", func() bool {
				forgetFiles(t, dir)
				fill()
				_, blocked := count(engine.TierCache)
				return blocked > 0
			})
			s.SetTableOptions(engine.TableOptions{})
			fill()
			found, blocked := count(engine.TierAll)
			if found == 0 || blocked != 0 {
				t.Fatalf("all tiers: %d found, %d would block", found, blocked)
			}
			fill()
			if again, blocked := count(engine.TierCache); again != found || blocked != 0 {
				t.Fatalf("warm: %d found, %d would block; want %d, 0", again, blocked, found)
			}
			// What is in the memtable needs no storage, and hides what is there.
			if err := s.Apply(s.AppliedDecree()+1, slotBatch(1)); err != nil {
				t.Fatal(err)
			}
			b.Reset()
			b.Add(slotKey(1))
			if s.MultiGet(&b, engine.TierCache); b.Outcome(0) != engine.Found {
				t.Fatalf("outcome %d for a key in the memtable", b.Outcome(0))
			}
		})
	}
}

func TestCacheTierScan(t *testing.T) {
	s, dir := coldStore(t, rocks.Options{BlockBytes: 512})
	scan := func(tier engine.Tier, noFill bool) (rows int, o engine.Outcome) {
		t.Helper()
		it, err := s.NewIterator(engine.IterOptions{Tier: tier, NoFillCache: noFill})
		if err != nil {
			t.Fatal(err)
		}
		defer it.Close()
		var r engine.Rows
		for {
			more, o, err := it.Next(&r, engine.SliceLimit{MaxRows: 7})
			if err != nil {
				t.Fatal(err)
			}
			rows += r.Len()
			if o == engine.WouldBlock {
				if r.Len() != 0 {
					t.Fatalf("%d rows beside WouldBlock", r.Len())
				}
				// The iterator is spent and says so again.
				if _, o, _ := it.Next(&r, engine.SliceLimit{MaxRows: 7}); o != engine.WouldBlock {
					t.Fatalf("a spent iterator answers %d", o)
				}
			}
			if !more || o != engine.Found {
				return rows, o
			}
		}
	}
	blocks := func() bool {
		forgetFiles(t, dir)
		_, o := scan(engine.TierCache, true)
		return o == engine.WouldBlock
	}
	eventually(t, "a cold store says that it would block", blocks)
	all, _ := scan(engine.TierAll, true)
	eventually(t, "after a scan that does not fill the cache it would block", blocks)
	scan(engine.TierAll, false)
	forgetFiles(t, dir)
	if rows, o := scan(engine.TierCache, false); o != engine.Found || rows != all {
		t.Fatalf("warm: %d rows of %d, outcome %d", rows, all, o)
	}
	if s.Stats().FilesAtLevel0 != 3 || s.Stats().LiveBytes == 0 {
		t.Fatalf("stats %+v", s.Stats())
	}
}

// TestPrefixFilter proves that a range read of an absent hash key is answered by the filters, which are in memory, while
// without them it needs a data block, which is not.
func TestPrefixFilter(t *testing.T) {
	hash := func(i int) []byte { return []byte{'k', byte(i)} }
	for _, noPrefix := range []bool{false, true} {
		t.Run(fmt.Sprint("noPrefix=", noPrefix), func(t *testing.T) {
			dir := t.TempDir()
			o := rocks.Options{NoPrefixFilter: noPrefix}
			s := mustOpen(t, dir, o)
			var b engine.BatchBuilder
			for i := 0; i <= 200; i += 2 {
				b.Put(engine.AppendKey(nil, hash(i), []byte("s")), 0, 0, make([]byte, 100))
			}
			if err := s.Apply(1, b.Bytes()); err != nil {
				t.Fatal(err)
			}
			if _, err := s.Flush(); err != nil {
				t.Fatal(err)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			sh, err := rocks.NewShared(rocks.SharedOptions{})
			if err != nil {
				t.Fatal(err)
			}
			defer sh.Close()
			o.Shared = sh
			s = mustOpen(t, dir, o)
			defer s.Close()
			answered := func() (n int) {
				for i := 1; i < 200; i += 2 {
					forgetFiles(t, dir) // what did not wait has the kernel fetch it
					it, err := s.NewIterator(engine.IterOptions{Lower: engine.AppendKey(nil, hash(i), nil),
						Upper: engine.AppendNextHashKey(nil, hash(i)), Tier: engine.TierCache, NoFillCache: true})
					if err != nil {
						t.Fatal(err)
					}
					var rows engine.Rows
					if more, out, err := it.Next(&rows, engine.SliceLimit{MaxRows: 1}); more || rows.Len() > 0 || err != nil {
						t.Fatal(more, rows.Len(), err)
					} else if out == engine.Found {
						n++
					}
					it.Close()
				}
				return n
			}
			if noPrefix {
				eventually(t, "most absent hash keys would block", func() bool { return answered() < 50 })
			} else if n := answered(); n < 90 { // one in a hundred may be a false positive
				t.Fatalf("%d of 100 absent hash keys answered from memory", n)
			}
		})
	}
}
