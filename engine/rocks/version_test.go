package rocks

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/linxGnu/grocksdb"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

func newShared(t *testing.T) *Shared {
	t.Helper()
	sh, err := NewShared(SharedOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sh.Close)
	sh.SetTime(time.Now().UnixMicro(), true)
	return sh
}

// TestForeignContent opens stores that someone else could have written.
func TestForeignContent(t *testing.T) {
	sh := newShared(t)
	for _, c := range []struct {
		key, value string
		want       error
	}{
		{keyDataVersion, "9", engine.ErrNotStore},
		{keyDataVersion, "4294967297", engine.ErrNotStore}, // 1 when cut to 32 bits
		{keyDataVersion, "one", engine.ErrCorruption},
		{keyDataVersion, "", engine.ErrCorruption},
		{keyFlushedDecree, "-1", engine.ErrCorruption},
		{keyFlushedDecree, "12a", engine.ErrCorruption},
		{keyFlushedDecree, "99999999999999999999", engine.ErrCorruption},
		{keyFlushedDecree, string(make([]byte, 1000)), engine.ErrCorruption},
	} {
		dir := filepath.Join(t.TempDir(), "store")
		s, err := Open(dir, Options{Shared: sh})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.metaPut(c.key, c.value), s.flush(), s.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(dir, Options{Shared: sh}); !errors.Is(err, c.want) {
			t.Errorf("%s is %.30q: %v, want %v", c.key, c.value, err, c.want)
		}
	}

	plain := filepath.Join(t.TempDir(), "plain")
	o := grocksdb.NewDefaultOptions()
	defer o.Destroy()
	o.SetCreateIfMissing(true)
	db, err := grocksdb.OpenDb(o, plain)
	if err != nil {
		t.Fatal(err)
	}
	db.Close()
	if _, err := Open(plain, Options{Shared: sh}); !errors.Is(err, engine.ErrNotStore) {
		t.Errorf("a database that is none of ours: %v", err)
	}
}

// TestOlderLayouts reads a store of another value layout, lets the filter run over it and cannot write to it.
func TestOlderLayouts(t *testing.T) {
	sh := newShared(t)
	for version, header := range map[engine.DataVersion][2]string{
		engine.DataV0: {"\x00\x00\x00\x01", "\x00\x00\x00\x00"},
		engine.DataV2: {"\x82\x00\x00\x00\x01" + "TIMETAG.", "\x82\x00\x00\x00\x00" + "TIMETAG."},
	} {
		dir := filepath.Join(t.TempDir(), "store")
		s, err := Open(dir, Options{Shared: sh})
		if err != nil {
			t.Fatal(err)
		}
		// Batches carry whole values, so these pass for ones of layout v1.
		var batch []byte
		batch = append(batch, 3, 0, 0, 0)
		for i, value := range []string{header[0] + "gone", header[1] + "stays", header[1][:3]} {
			batch = append(batch, 1, 3, 0, 0, byte('a'+i), byte(len(value)))
			batch = append(batch, value...)
		}
		if err := errors.Join(s.Apply(7, batch), s.metaPut(keyDataVersion, string('0'+rune(version))), s.flush(), s.Close()); err != nil {
			t.Fatal(err)
		}
		const ttl = 1 << 30
		if s, err = Open(dir, Options{Shared: sh, Table: engine.TableOptions{DefaultTTL: ttl}}); err != nil {
			t.Fatal(err)
		}
		if s.DataVersion() != version || s.AppliedDecree() != 7 {
			t.Fatalf("layout %d at decree %d, want %d at 7", s.DataVersion(), s.AppliedDecree(), version)
		}
		if err := s.Apply(8); !errors.Is(err, engine.ErrReadOnly) {
			t.Errorf("layout %d was written: %v", version, err)
		}
		if err := s.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
		var g engine.GetBatch
		for _, sort := range []string{"a", "b", "c"} {
			g.Add(engine.AppendKey(nil, nil, []byte(sort)))
		}
		s.MultiGet(&g, engine.TierAll)
		v, err := engine.ParseValue(version, g.Value(1))
		if g.Outcome(0) != engine.NotFound || err != nil || v.Expire <= ttl || !bytes.Equal(v.User, []byte("stays")) {
			t.Errorf("layout %d after the filter: outcome %d, %+v, %v", version, g.Outcome(0), v, err)
		}
		// Too short to be a value: kept as it is.
		if g.Outcome(2) != engine.Found || string(g.Value(2)) != header[1][:3] {
			t.Errorf("layout %d: short value is %q, outcome %d", version, g.Value(2), g.Outcome(2))
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestStoreInTurns opens a store again and again, finds all that was written before and adds to it.
// A store goes from the default build to the release build and back, so to show that both versions
// of RocksDB read what the other one wrote, run this test with one and the same
// PEGASUS_STORE_IN_TURNS=FOLDER by both in turn; each run is one turn then.
func TestStoreInTurns(t *testing.T) {
	sh := newShared(t)
	dir, turns := os.Getenv("PEGASUS_STORE_IN_TURNS"), 1
	if dir == "" {
		dir, turns = filepath.Join(t.TempDir(), "store"), 3
	}
	for range turns {
		turn := takeTurn(t, sh, dir)
		files, err := filepath.Glob(filepath.Join(dir, "*.sst"))
		if err != nil || len(files) < 2 {
			t.Fatalf("turn %d: table files %q, %v; both families have some", turn, files, err)
		}
		for _, f := range files {
			// The oldest supported RocksDB reads none above 5, that of Apache Pegasus no checksum but CRC-32C.
			if version, checksum := tableFormatOf(t, f); version != 5 || checksum != 1 {
				t.Errorf("turn %d: %s has format %d, checksum %d", turn, f, version, checksum)
			}
		}
	}
}

// takeTurn checks the records of the turns before, which the decree counts, and writes those of its
// own.
func takeTurn(t *testing.T, sh *Shared, dir string) proto.Decree {
	t.Helper()
	const records = 500
	s, err := Open(dir, Options{Shared: sh, Compression: "zstd", TargetFileBytes: 64 << 10, LevelBaseBytes: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()
	turn := s.AppliedDecree() + 1
	t.Logf("%s, turn %d", profile, turn)
	key := func(i int) []byte {
		return engine.AppendKey(nil, fmt.Append(nil, "hash", i%7), fmt.Append(nil, "sort", i))
	}
	value := func(turn proto.Decree, i int) []byte { return bytes.Repeat(fmt.Append(nil, turn, " ", i, " "), 100) }

	// A turn writes every record whose number it divides, so most are of older turns, and removes
	// one.
	var g engine.GetBatch
	for i := range records {
		g.Add(key(i))
	}
	s.MultiGet(&g, engine.TierAll)
	for i := range records {
		last := turn - 1
		for last > 0 && i%int(last) != 0 {
			last--
		}
		if last == 0 || i == int(last) {
			if g.Outcome(i) != engine.NotFound {
				t.Fatalf("turn %d: record %d has outcome %d, %v; want none", turn, i, g.Outcome(i), g.Err(i))
			}
			continue
		}
		if g.Outcome(i) != engine.Found {
			t.Fatalf("turn %d: record %d of turn %d has outcome %d, %v", turn, i, last, g.Outcome(i), g.Err(i))
		}
		if v, err := engine.ParseValue(s.DataVersion(), g.Value(i)); err != nil || !bytes.Equal(v.User, value(last, i)) {
			t.Fatalf("turn %d: record %d of turn %d is %.20q, %v", turn, i, last, v.User, err)
		}
	}

	var b engine.BatchBuilder
	for i := range records {
		if i%int(turn) == 0 && i != int(turn) {
			b.Put(key(i), 0, 0, value(turn, i))
		}
	}
	b.Delete(key(int(turn)))
	if err := s.Apply(turn, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	if turn%2 == 0 {
		if err := s.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	return turn
}

// tableFormatOf reads the footer of a table file, its last 53 bytes: the kind of checksum comes
// first, the format version before the magic number.
func tableFormatOf(t *testing.T, path string) (version uint32, checksum byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil || len(data) < 53 {
		t.Fatalf("%s has %d bytes, %v", path, len(data), err)
	}
	footer := data[len(data)-53:]
	return binary.LittleEndian.Uint32(footer[41:]), footer[0]
}
