package bulkload

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pegasus/engine/format/bulkload/bulkloadtest"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// Files that a real Apache Pegasus has loaded give the same records here. They win against earlier
// records and lose against writes since the load began, even if they are written twice.
func TestRecordedBulkLoad(t *testing.T) {
	t.Parallel()
	root, folder := nodetest.WithFolder(t)
	bulkloadtest.Unpack(t, root)
	proxy := fixture.NewMetaProxy(t)
	c := nodetest.NewCluster(t, 2, folder, nodetest.WithMetaProxy(proxy))
	proxy.SetMeta(c.Meta)
	c.Table(1, bulkloadtest.Partitions, nil)
	client := c.Dial()
	client.Put(1, 4, "pre0", "s", "before")
	l := fixture.NewLoading(t, c.Meta, 1, bulkloadtest.Partitions, bulkloadtest.Folder)
	l.Everywhere(proto.LoadFetch, proto.LoadReady)
	if got, _ := client.Get(1, 4, "pre0", "s"); got != "before" {
		t.Errorf("pre0 is %q before anything was written", got)
	}
	l.Order.Since = time.Now().UnixMicro()
	var changed string
	for round := range 2 {
		l.Everywhere(proto.LoadWrite, proto.LoadDone)
		for _, r := range bulkloadtest.Records(t) {
			got, ok := client.Get(1, 4, r.HashKey, r.SortKey)
			want := r.Value
			if r.HashKey == changed && r.SortKey == "" {
				want = "since"
			}
			if r.Visible && (!ok || got != want) {
				t.Fatalf("round %d: record %q, %q is %.40q, %v; want %.40q", round, r.HashKey, r.SortKey, got, ok, want)
			}
			if !r.Visible && r.Expire > 0 && ok {
				t.Errorf("round %d: record %q, %q has expired and is there", round, r.HashKey, r.SortKey)
			}
			if changed == "" && r.Visible && r.SortKey == "" {
				changed = r.HashKey
				client.Put(1, 4, changed, "", "since")
			}
		}
		l.Everywhere(proto.LoadHold, proto.LoadHeld)
	}
	l.Everywhere(proto.LoadForget, proto.LoadGone)
	if left, _ := filepath.Glob(filepath.Join(c.Dir, "loading", "*")); len(left) > 0 {
		t.Errorf("left: %q", left)
	}
	c.Quiet()
}

// A server that dies leaves any of its files half written. It begins them again.
func TestBulkLoadAfterACrashWhileFetching(t *testing.T) {
	t.Parallel()
	root, folder := nodetest.WithFolder(t)
	bulkloadtest.Unpack(t, root)
	c := nodetest.NewCluster(t, 1, folder)
	c.Table(1, bulkloadtest.Partitions, nil)
	l := fixture.NewLoading(t, c.Meta, 1, bulkloadtest.Partitions, bulkloadtest.Folder)
	for part, name := range []string{"files.json.tmp", "files.json", "1.sst.part", "1.sst"} {
		dir := filepath.Join(c.Dir, "loading", fmt.Sprintf("1.%d", part), fmt.Sprint(l.Order.Load))
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), []byte(`[{"na`), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	l.Everywhere(proto.LoadFetch, proto.LoadReady)
}

// Files that are damaged, missing or of another kind are refused, for the reason that Apache
// Pegasus gives, before anything is written.
func TestDamagedBulkLoad(t *testing.T) {
	t.Parallel()
	root, folder := nodetest.WithFolder(t)
	c := nodetest.NewCluster(t, 1, folder)
	c.Table(1, 1, nil)
	at := filepath.Join(root, bulkloadtest.Folder, "0")
	for i, tc := range []struct {
		name string
		harm func() error
		want proto.ErrCode
	}{
		{"damaged", func() error { return os.WriteFile(filepath.Join(at, "1.sst"), make([]byte, 1780), 0o644) }, proto.ErrCorruption},
		{"missing", func() error { return os.Remove(filepath.Join(at, "1.sst")) }, proto.ErrCorruption},
		{"no list", func() error { return os.Remove(filepath.Join(at, "bulk_load_metadata")) }, proto.ErrCorruption},
	} {
		bulkloadtest.Unpack(t, root)
		if err := tc.harm(); err != nil {
			t.Fatal(err)
		}
		l := fixture.NewLoading(t, c.Meta, 1, 1, bulkloadtest.Folder)
		l.Order.Load += int64(i)
		s := l.Until(proto.GPID{App: 1}, c.Node.ID(), proto.LoadWrite, proto.LoadFailed)
		if s.Err != tc.want || s.Reason == "" {
			t.Errorf("%s: %v, %s; want %v", tc.name, s.Err, s.Reason, tc.want)
		}
		t.Log(s.Reason)
	}
}
