package rocks_test

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
)

func ingestKey(name string) []byte { return engine.AppendKey(nil, []byte(name), nil) }

// loadFile writes a file in which each of some keys has one value.
func loadFile(t *testing.T, dir, value string, names ...string) string {
	t.Helper()
	path := filepath.Join(dir, value+".sst")
	w, err := rocks.NewSSTWriter(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		err = errors.Join(err, w.Put(ingestKey(name), append(engine.AppendValueHeader(nil, 0, 0), value...)))
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

// A store that is closed without a flush at any mutation, and is given the log again from its
// flushed decree, comes to the same records.
func TestIngestionIsReplayed(t *testing.T) {
	puts := func(value string, names ...string) []byte {
		var b engine.BatchBuilder
		for _, name := range names {
			b.Put(ingestKey(name), 0, 0, []byte(value))
		}
		return b.Bytes()
	}
	var ingestion, removal engine.BatchBuilder
	ingestion.Ingest(7)
	removal.Delete(ingestKey("e"))
	log := [][]byte{1: puts("before", "a", "b"), puts("before", "c"), ingestion.Bytes(), puts("after", "c"), removal.Bytes()}
	want := map[string]string{}
	for name, value := range map[string]string{"a": "before", "b": "first", "c": "after", "d": "second"} {
		want[string(ingestKey(name))] = value
	}
	for _, encrypt := range []bool{false, true} {
		for crash := range proto.Decree(len(log)) {
			o, dir := keyed(t, 1, encrypt), t.TempDir()
			files := []string{loadFile(t, dir, "first", "b", "c", "d"), loadFile(t, dir, "second", "d", "e")}
			o.LoadFiles = func(int64) ([]string, error) { return files, nil }
			for life, last := range []proto.Decree{crash, proto.Decree(len(log) - 1), 0} {
				s, err := rocks.Open(filepath.Join(dir, "store"), o)
				if err != nil {
					t.Fatal(err)
				}
				for d := s.AppliedDecree() + 1; d <= last && err == nil; d++ {
					err = s.Apply(d, log[d])
				}
				if life == 1 && err == nil { // from now on the files are not needed
					_, err = s.Flush()
					err = errors.Join(err, os.Remove(files[0]), os.Remove(files[1]))
				}
				if got := content(t, s); life > 0 && (!maps.Equal(got, want) || s.Ingested() != 7) {
					t.Errorf("closed at %d, life %d: load %d, %q", crash, life, s.Ingested(), got)
				}
				if err = errors.Join(err, s.Close()); err != nil {
					t.Fatalf("closed at %d, life %d: %v", crash, life, err)
				}
			}
		}
	}
}

func TestIngestionWithoutItsFiles(t *testing.T) {
	o := keyed(t, 1, false)
	o.LoadFiles = func(int64) ([]string, error) { return nil, fs.ErrNotExist }
	s, err := rocks.Open(filepath.Join(t.TempDir(), "store"), o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var b engine.BatchBuilder
	b.Ingest(7)
	for _, batches := range [][][]byte{{b.Bytes()}, {b.Bytes(), b.Bytes()}} {
		if err := s.Apply(1, batches...); !errors.Is(err, engine.ErrIngestion) || s.AppliedDecree() != 0 {
			t.Errorf("%d at once: %v, at decree %d", len(batches), err, s.AppliedDecree())
		}
	}
}

// A file of a store can be read, but not ingested.
func TestTryIngest(t *testing.T) {
	o, dir := keyed(t, 1, false), t.TempDir()
	good := loadFile(t, dir, "v", "a")
	if err := rocks.TryIngest([]string{good}, o.Shared); err != nil {
		t.Error(err)
	}
	left := listing(t, dir)
	if !slices.Equal(tables(t, dir), []string{good}) {
		t.Errorf("left: %s", left)
	}
	other := filepath.Join(t.TempDir(), "store")
	put(t, other, o, 0, 3)
	for _, file := range tables(t, other) {
		if rocks.TryIngest([]string{file}, o.Shared) == nil {
			t.Errorf("%s was taken", file)
		}
	}
}

// The second of two goroutines that wait for an ingestion must not ingest the files over later
// records.
func TestIngestionAwaitedTwice(t *testing.T) {
	o, dir := keyed(t, 1, false), t.TempDir()
	file, taken := loadFile(t, dir, "loaded", "a"), 0
	o.LoadFiles = func(int64) ([]string, error) {
		taken++
		return []string{file}, nil
	}
	s, err := rocks.Open(filepath.Join(dir, "store"), o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var ingestion, later engine.BatchBuilder
	ingestion.Ingest(7)
	later.Put(ingestKey("a"), 0, 0, []byte("later"))
	if err := s.TryApply(1, ingestion.Bytes()); !errors.Is(err, engine.ErrStalled) {
		t.Fatal(err)
	}
	beside := make(chan error)
	go func() { beside <- s.AwaitWrites() }()
	err = errors.Join(s.Apply(1, ingestion.Bytes()), s.Apply(2, later.Bytes()), <-beside)
	if got := content(t, s)[string(ingestKey("a"))]; err != nil || got != "later" || taken != 1 {
		t.Errorf("the record is %q, and the files were taken %d times: %v", got, taken, err)
	}
}
