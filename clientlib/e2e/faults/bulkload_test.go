package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine"
	"pegasus/engine/format/backup"
	"pegasus/engine/format/bulkload"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// loadable generates bulk load files for a table, with key i mapped to value(i).
func (w *world) loadable(tb *clientlib.Table, folder string, records int) {
	w.t.Helper()
	store, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: filepath.Join(w.Dir, "backups")})
	w.Must(err)
	parts := make([]map[string]string, tb.Partitions())
	for i := range records {
		key := engine.AppendKey(nil, loadedKey(i), nil)
		p := proto.RawKeyHash(key) % uint64(len(parts))
		if parts[p] == nil {
			parts[p] = map[string]string{}
		}
		parts[p][string(key)] = loadedValue(i)
	}
	for p, has := range parts {
		name := filepath.Join(w.t.TempDir(), "1.sst")
		sst, err := rocks.NewSSTWriter(name)
		w.Must(err)
		for _, k := range slices.Sorted(maps.Keys(has)) {
			w.Must(sst.Put([]byte(k), append(engine.AppendValueHeader(nil, 0, engine.Timetag(1_700_000_000_000_000, 1, false)), has[k]...)))
		}
		w.Must(sst.Close())
		f, err := os.Open(name)
		w.Must(err)
		size, err := f.Seek(0, 2)
		w.Must(err)
		info, err := store.Write(w.t.Context(), bulkload.FileName(folder, int32(p), "1.sst"), f, size)
		w.Must(errors.Join(err, f.Close()))
		w.Must(bulkload.WritePartition(w.t.Context(), store, folder, int32(p), []backup.File{{Name: "1.sst", Size: info.Size, MD5: info.MD5}}))
	}
	w.Must(bulkload.WriteInfo(w.t.Context(), store, folder, bulkload.Info{AppID: tb.ID(), AppName: tb.Name(), PartitionCount: int32(len(parts))}))
}

func loadedKey(i int) []byte   { return fmt.Appendf(nil, "key%07d", i) }
func loadedValue(i int) string { return fmt.Sprint("loaded ", i, strings.Repeat(".", 80)) }

// changes records a client's writes to loaded keys: a value, or "" for a delete.
type changes struct {
	mu   sync.Mutex
	made map[int]map[string]bool // possible values; exactly one if the write was acknowledged
}

// change sets and removes keys that have been loaded, until ctx ends. No key is touched twice.
func (c *changes) change(ctx context.Context, tb *clientlib.Table, records int) {
	for i := 0; ctx.Err() == nil; i = (i + 97) % records {
		if c.made[i] != nil {
			return
		}
		if got, err := tb.Get(ctx, loadedKey(i), nil); err != nil || got == nil {
			hold(time.Millisecond) // its partition has not been loaded yet
			continue
		}
		value, err := "", error(nil)
		if i%2 == 0 {
			value = fmt.Sprint("changed ", i)
			err = tb.Set(ctx, loadedKey(i), nil, []byte(value))
		} else {
			err = tb.Del(ctx, loadedKey(i), nil)
		}
		c.mu.Lock()
		c.made[i] = map[string]bool{value: true}
		if err != nil {
			c.made[i][loadedValue(i)] = true
		}
		c.mu.Unlock()
	}
}

// Servers are killed at every step of a bulk load, including the writing of records. In the end all
// records are present, as are the clients' changes to records that they had seen.
func TestBulkLoadThroughKills(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	const records = 100_000
	w := open(t, onebox.Options{})
	tb, err := w.client.OpenTable(t.Context(), table)
	w.Must(err)
	w.loadable(tb, "loads/"+table, records)
	a := admin.New(w.client)
	w.Must(a.StartBulkLoad(t.Context(), &proto.StartBulkLoadRequest{AppName: table, FileProviderType: "local", RemoteRootPath: "loads"}))

	rng := testenv.Rand(t)
	killed := map[string]int{}
	c, ctx, end := changes{made: map[int]map[string]bool{}}, context.Context(nil), func() {}
	var changing sync.WaitGroup
	defer func() { end(); changing.Wait() }()
	status := func() (s proto.BulkLoadStatus) {
		w.Must(testenv.Poll(testcluster.Timeout, func() error {
			resp, err := a.BulkLoadStatus(t.Context(), table)
			if err == nil {
				s = resp.AppStatus
			}
			return err
		}))
		return s
	}
	began := time.Now()
	for s := status(); s != proto.BulkLoadSucceed; s = status() {
		if s == proto.BulkLoadFailed || s == proto.BulkLoadCanceled || time.Since(began) > 10*testcluster.Timeout {
			jobs, err := a.Jobs(t.Context())
			t.Fatalf("the load is %v after %v; jobs: %+v, %v", s, time.Since(began), jobs, err)
		}
		if s == proto.BulkLoadIngesting && ctx == nil {
			ctx, end = context.WithCancel(t.Context())
			changing.Go(func() { c.change(ctx, tb, records) })
		}
		if killed[s.String()] >= 4 {
			hold(look)
			continue
		}
		victim := w.Nodes[rng.IntN(len(w.Nodes))].Name
		hold(time.Duration(rng.IntN(300)) * time.Millisecond)
		w.Must(w.Kill(victim))
		killed[s.String()]++
		hold(time.Duration(rng.IntN(1000)) * time.Millisecond)
		w.Must(w.Start(victim))
	}
	end()
	changing.Wait()
	t.Logf("loaded in %v; servers killed: %v; %d records changed meanwhile", time.Since(began), killed, len(c.made))
	w.Settle()

	left := map[string]int{}
	for i := range records {
		left[string(loadedKey(i))] = i
	}
	scanners, err := tb.GetUnorderedScanners(t.Context(), 1, &clientlib.ScannerOptions{})
	w.Must(err)
	for _, s := range scanners {
		for {
			done, hashKey, _, value, err := s.Next(t.Context())
			w.Must(err)
			if done {
				break
			}
			i, known := left[string(hashKey)]
			if !known {
				t.Fatalf("%q is there and was not loaded, or is there twice", hashKey)
			}
			delete(left, string(hashKey))
			if made := c.made[i]; made == nil && string(value) != loadedValue(i) || made != nil && !made[string(value)] {
				t.Errorf("%q is %.40q, want %.40q or one of %v", hashKey, value, loadedValue(i), made)
			}
		}
	}
	missing := 0
	for _, i := range left {
		if !c.made[i][""] {
			missing++
		}
	}
	if missing > 0 {
		t.Errorf("%d of %d records are missing", missing, records)
	}
}
