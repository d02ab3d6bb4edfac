package rocks

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/linxGnu/grocksdb"

	"pegasus/engine"
)

// A full compaction leaves no file as an earlier release has written it, in both families, so that
// Apache Pegasus reads the next backup.
func TestCompactionRewritesOldFiles(t *testing.T) {
	dir := t.TempDir()
	o := Options{Shared: newShared(t), TargetFileBytes: 64 << 10, LevelBaseBytes: 64 << 10}
	s, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	const records = 3000
	writeOldFiles(t, dir, records)
	if n := otherChecksums(t, dir); n < 3 {
		t.Fatalf("%d files have another checksum: too few for this test", n)
	}
	if s, err = Open(dir, o); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Compact(engine.CompactOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Checkpoint(dir+".copy", false); err != nil {
		t.Fatal(err)
	}
	if n := otherChecksums(t, dir+".copy"); n != 0 {
		t.Errorf("%d files still have another checksum", n)
	}
	it, err := s.NewIterator(engine.IterOptions{Tier: engine.TierAll})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	var rows engine.Rows
	if _, _, err := it.Next(&rows, engine.SliceLimit{MaxRows: 2 * records}); err != nil || rows.Len() != records {
		t.Errorf("%d of %d records, %v", rows.Len(), records, err)
	}
}

// writeOldFiles adds records to a closed store, in files with the checksum that RocksDB chooses, on
// several levels.
func writeOldFiles(t *testing.T, dir string, records int) {
	t.Helper()
	opts := grocksdb.NewDefaultOptions()
	defer opts.Destroy()
	opts.SetTargetFileSizeBase(64 << 10)
	opts.SetCompression(grocksdb.NoCompression)
	opts.SetLevelCompactionDynamicLevelBytes(false) // as released; RocksDB 9.10 defaults to true
	db, families, err := grocksdb.OpenDbColumnFamilies(opts, dir, []string{DataFamily, metaCF}, []*grocksdb.Options{opts, opts})
	if err != nil {
		t.Fatal(err)
	}
	wo, fo := grocksdb.NewDefaultWriteOptions(), grocksdb.NewDefaultFlushOptions()
	defer wo.Destroy()
	defer fo.Destroy()
	value := make([]byte, engine.ValueHeaderLen+200)
	for i := range records {
		if i == records/2 {
			if err := db.FlushCF(families[0], fo); err != nil {
				t.Fatal(err)
			}
			db.CompactRangeCF(families[0], grocksdb.Range{})
		}
		if err := db.PutCF(wo, families[0], engine.AppendKey(nil, []byte("hash"), fmt.Appendf(nil, "%06d", i)), value); err != nil {
			t.Fatal(err)
		}
	}
	err = db.PutCF(wo, families[1], []byte(keyFlushedDecree), []byte("7"))
	if err := errors.Join(err, db.FlushCF(families[0], fo), db.FlushCF(families[1], fo)); err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		f.Destroy()
	}
	db.Close()
}

func otherChecksums(t *testing.T, dir string) (n int) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no files in %s, %v", dir, err)
	}
	for _, f := range files {
		if _, checksum := tableFormatOf(t, f); checksum != tableChecksum {
			n++
		}
	}
	return n
}
