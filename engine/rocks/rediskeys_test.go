package rocks

import (
	"errors"
	"path/filepath"
	"strconv"
	"testing"

	"pegasus/engine"
)

// headOrNot returns a record at the place of a head.
func headOrNot(head bool) (key, user []byte) {
	return engine.AppendKey(nil, []byte("the last hash key"), []byte("\x00h")), []byte(map[bool]string{true: "hash", false: "104"}[head])
}

func openForSearch(t *testing.T, dir string, o Options) *Store {
	t.Helper()
	shared, err := NewShared(SharedOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(shared.Close)
	o.Shared = shared
	s, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// An earlier release leaves the note about Redis keys at an earlier decree, or writes none.
func TestStoreOfAnEarlierReleaseIsSearchedForRedisKeys(t *testing.T) {
	for _, head := range []bool{false, true} {
		dir := filepath.Join(t.TempDir(), "store")
		s := openForSearch(t, dir, Options{})
		var b engine.BatchBuilder
		for i := range 30 { // several slices
			b.Put(engine.AppendKey(nil, []byte(strconv.Itoa(i)), nil), 0, 0, make([]byte, searchSliceBytes/10))
		}
		key, user := headOrNot(head)
		b.Put(key, 0, 0, user)
		err := s.Apply(2, b.Bytes())
		_, flushErr := s.Flush()
		if err := errors.Join(err, flushErr, s.metaPut(keyRedis, "1"), s.flushMeta(), s.Close()); err != nil {
			t.Fatal(err)
		}
		searchTurn <- struct{}{}
		s = openForSearch(t, dir, Options{})
		if s.HasRedisKeys() || s.changeRedis(false, 0) {
			t.Error("before the search, only the compaction filter must assume Redis keys")
		}
		if err := s.Close(); err != nil { // it must not wait for its turn
			t.Error(err)
		}
		<-searchTurn
		s = openForSearch(t, dir, Options{})
		s.redis.running.Wait()
		note, _, err := s.metaGet(keyRedis)
		if want := map[bool]string{true: redisFound, false: "2"}[head]; s.HasRedisKeys() != head || note != want || err != nil {
			t.Errorf("head %v: HasRedisKeys %v, note %q, error %v", head, s.HasRedisKeys(), note, err)
		}
	}
}

func TestIngestedFilesAreSearchedForRedisKeys(t *testing.T) {
	for _, head := range []bool{false, true} {
		dir := t.TempDir()
		file := filepath.Join(dir, "load.sst")
		w, err := NewSSTWriter(file)
		if err != nil {
			t.Fatal(err)
		}
		key, user := headOrNot(head)
		s := openForSearch(t, filepath.Join(dir, "store"), Options{LoadFiles: func(int64) ([]string, error) { return []string{file}, nil }})
		var b engine.BatchBuilder
		b.Ingest(7)
		if err := errors.Join(w.Put(key, append(engine.AppendValueHeader(nil, 0, 0), user...)), w.Close(), s.Apply(1, b.Bytes())); err != nil {
			t.Fatal(err)
		}
		s.redis.running.Wait()
		if s.HasRedisKeys() != head {
			t.Errorf("head %v: HasRedisKeys %v", head, s.HasRedisKeys())
		}
	}
}
