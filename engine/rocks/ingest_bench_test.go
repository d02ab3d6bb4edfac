package rocks

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/linxGnu/grocksdb"
)

// The least that a bulk load could cost: records that are in memory and sorted are written into one
// file, which one store ingests. Nothing is parsed, sorted, sent or checked.
func BenchmarkWriteAndIngest(b *testing.B) {
	const records, valueSize = 1_000_000, 112
	rnd := rand.New(rand.NewPCG(1, 1))
	keys, values := make([][]byte, records), make([]byte, records*valueSize)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "\x00\x0cuser%08xfield%d", i/10, i%10)
	}
	for i := range values {
		values[i] = "0123456789abcdef"[rnd.IntN(16)]
	}
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	options, ingest := grocksdb.NewDefaultOptions(), grocksdb.NewDefaultIngestExternalFileOptions()
	defer options.Destroy()
	defer ingest.Destroy()
	options.SetCreateIfMissing(true)
	ingest.SetMoveFiles(true)
	for b.Loop() {
		dir := b.TempDir()
		file := filepath.Join(dir, "1.sst")
		w, err := NewSSTWriter(file)
		check(err)
		for i, key := range keys {
			check(w.Put(key, values[i*valueSize:][:valueSize]))
		}
		check(w.Close())
		db, err := grocksdb.OpenDb(options, filepath.Join(dir, "store"))
		check(err)
		check(db.IngestExternalFile([]string{file}, ingest))
		db.Close()
	}
	b.ReportMetric(float64(records)*float64(b.N)/b.Elapsed().Seconds(), "records/s")
}
