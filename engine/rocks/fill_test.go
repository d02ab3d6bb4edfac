package rocks_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"pegasus/engine"
)

// putRandom overwrites one of keys records with bytes that do not compress.
func putRandom(s engine.Store, r *rand.ChaCha8, keys uint64, size int) error {
	value := make([]byte, size)
	_, _ = r.Read(value) // it never fails
	var b engine.BatchBuilder
	b.Put(slotKey(int64(r.Uint64()%keys)), 0, 0, value)
	return s.Apply(s.AppliedDecree()+1, b.Bytes())
}

func flushesAll(t *testing.T, s engine.Store) {
	t.Helper()
	if err := checkedFlush(s); err != nil {
		t.Fatal(err)
	}
}

// checkedFlush flushes s and verifies that the applied decree has become durable.
func checkedFlush(s engine.Store) error {
	want := s.AppliedDecree()
	d, err := s.Flush()
	if err == nil && (d != want || s.FlushedDecree() != want) {
		return fmt.Errorf("flushed %d, then %d, want %d", d, s.FlushedDecree(), want)
	}
	return err
}
