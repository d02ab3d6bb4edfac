package bulkload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
)

func newShared(t *testing.T) *rocks.Shared {
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 8 << 20, MemtableBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(shared.Close)
	return shared
}

func key(h, s string) []byte { return engine.AppendKey(nil, []byte(h), []byte(s)) }

func value(user string) []byte {
	return append(engine.AppendValueHeader(nil, 0, engine.Timetag(1_700_000_000_000_000, 1, false)), user...)
}

// file writes a table file with what fill puts into it.
func file(t *testing.T, fill func(w *rocks.SSTWriter) error) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "1.sst")
	w, err := rocks.NewSSTWriter(path)
	if err == nil {
		err = errors.Join(fill(w), w.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLookRefuses(t *testing.T) {
	shared := newShared(t)
	for name, c := range map[string]struct {
		key, value []byte
		deletes    bool
		want       string
	}{
		"right":             {key: key("a", "b"), value: value("v")},
		"no hash key":       {key: []byte{0, 9, 'a'}, value: value("v"), want: "invalid record key"},
		"short key":         {key: []byte{0}, value: value("v"), want: "invalid record key"},
		"reserved hash key": {key: engine.TransactionKey(1), value: value("v"), want: "reserved for transactions"},
		"no header":         {key: key("a", "b"), value: []byte("v"), want: "data version 1"},
		"data version 0":    {key: key("a", "b"), value: []byte("\x00\x00\x00\x00a value as of old"), want: "data version 1"},
		"large":             {key: key("a", "b"), value: value(strings.Repeat("v", 2000)), want: "a record can have 1000"},
		"deletes something": {key: key("a", "b"), value: value("v"), deletes: true, want: "1 deletions"},
	} {
		path := file(t, func(w *rocks.SSTWriter) error {
			if c.deletes {
				return errors.Join(w.Put(c.key, c.value), w.Delete(key("b", "")))
			}
			return w.Put(c.key, c.value)
		})
		l := validator{order: 1, most: 1000}
		_, err := l.validateFile(context.Background(), path, shared)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || codeOf(err) != proto.ErrIngestionFailed || !isPermanent(err)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestFilesWithFutureTimestampsAreNotIngested(t *testing.T) {
	shared := newShared(t)
	m := &member{server: &Server{o: Options{Shared: shared, Logger: zap.NewNop()}}}
	for ahead, want := range map[time.Duration]bool{0: true, time.Hour: false} {
		header := engine.AppendValueHeader(nil, 0, engine.Timetag(time.Now().Add(ahead).UnixMicro(), 0, false))
		path := file(t, func(w *rocks.SSTWriter) error {
			return errors.Join(w.Put(key("a", ""), header), w.Put(key("b", ""), value("v")))
		})
		l := validator{order: 1}
		s, err := l.validateFile(t.Context(), path, shared)
		if got := m.ingestible(&validatedFiles{sources: []source{s}}); got != want || err != nil {
			t.Errorf("%v ahead: ingestible %v, %v", ahead, got, err)
		}
	}
}

// Whatever files overlap, each key comes once, in order, with the record of the file that is listed
// last.
func TestMerge(t *testing.T) {
	shared := newShared(t)
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		want := map[string]string{}
		var sources []source
		for i := range 1 + rng.IntN(6) {
			has := map[string]string{}
			for range rng.IntN(300) {
				has[string(key(fmt.Sprintf("%03d", 40*rng.IntN(5)+rng.IntN(60)), "s"))] = fmt.Sprintf("%d from file %d", rng.IntN(100), i)
			}
			if len(has) == 0 {
				has[string(key("999", "s"))] = "alone"
			}
			path := file(t, func(w *rocks.SSTWriter) (err error) {
				for _, k := range slices.Sorted(maps.Keys(has)) {
					err = errors.Join(err, w.Put([]byte(k), value(has[k])))
				}
				return err
			})
			l := validator{order: 1}
			s, err := l.validateFile(context.Background(), path, shared)
			if err != nil {
				t.Fatal(err)
			}
			sources = append(sources, s)
			maps.Copy(want, has)
		}
		got, last := map[string]string{}, []byte(nil)
		m := merge(sources, shared)
		for {
			more, err := m.Next()
			if err != nil {
				t.Fatal(err)
			}
			if !more {
				break
			}
			if bytes.Compare(m.Key, last) <= 0 {
				t.Fatalf("seed %d: %q after %q", seed, m.Key, last)
			}
			last = bytes.Clone(m.Key)
			got[string(m.Key)] = string(m.Value[engine.ValueHeaderLen:])
		}
		m.Close()
		if !maps.Equal(got, want) {
			t.Fatalf("seed %d: %d records, want %d", seed, len(got), len(want))
		}
	}
}
