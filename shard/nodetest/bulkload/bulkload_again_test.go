package bulkload

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"pegasus/engine/format/backup"
	"pegasus/engine/format/bulkload"
	"pegasus/engine/format/bulkload/bulkloadtest"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// The remains of an attempted bulk load, in memory or on disk, neither mislead nor hinder the next
// attempt.

var firstLoaded = proto.GPID{App: 1}

// loadingAlone is a server with a table of one partition, and the provider with its files.
func loadingAlone(t *testing.T) (*fixture.Loading, *nodetest.Cluster, objstore.Store) {
	root, folder := nodetest.WithFolder(t)
	bulkloadtest.Unpack(t, root)
	store, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: root})
	if err != nil {
		t.Fatal(err)
	}
	c := nodetest.NewCluster(t, 1, folder)
	c.Table(1, 1, nil)
	return fixture.NewLoading(t, c.Meta, 1, 1, bulkloadtest.Folder), c, store
}

// leave puts a file among those of bulk loads.
func leave(t *testing.T, c *nodetest.Cluster, name, content string) string {
	t.Helper()
	name = filepath.Join(c.Dir, "loading", name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(content), 0o644)); err != nil {
		t.Fatal(err)
	}
	return name
}

// Files that were not read to their end, because of a pause or of a fault, do not count as read.
func TestBulkLoadLooksAgain(t *testing.T) {
	t.Parallel()
	l, c, store := loadingAlone(t)
	info, err := store.Write(t.Context(), bulkload.FileName(bulkloadtest.Folder, 0, "1.sst"), bytes.NewReader(make([]byte, 99)), 99)
	if err == nil {
		err = bulkload.WritePartition(t.Context(), store, bulkloadtest.Folder, 0, []backup.File{{Name: "1.sst", Size: 99, MD5: info.MD5}})
	}
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if s := l.Until(firstLoaded, c.Node.ID(), proto.LoadFetch, proto.LoadFailed); s.Err != proto.ErrIngestionFailed {
			t.Errorf("%v: %s", s.Err, s.Reason)
		}
		l.Everywhere(proto.LoadHold, proto.LoadHeld)
	}
}

// A server that has noted all files as there may have lost or spoiled some since.
func TestBulkLoadFetchesAgain(t *testing.T) {
	t.Parallel()
	l, c, _ := loadingAlone(t)
	for _, spoiled := range []string{"", "no table file"} {
		l.Order.Load++
		dir := fmt.Sprintf("1.0/%d/", l.Order.Load)
		leave(t, c, dir+"files.json", `[{"name":"1.sst","size":1780}]`)
		if spoiled != "" {
			leave(t, c, dir+"1.sst", spoiled)
		}
		if s := l.Until(firstLoaded, c.Node.ID(), proto.LoadFetch, proto.LoadReady); s.Total != 1780+1229 {
			t.Errorf("%d bytes are there", s.Total)
		}
	}
}

// A load without disk space reports that and waits. It reclaims the space of abandoned loads.
func TestBulkLoadWithoutRoom(t *testing.T) {
	t.Parallel()
	l, c, store := loadingAlone(t)
	list := func(f backup.File) {
		if err := bulkload.WritePartition(t.Context(), store, bulkloadtest.Folder, 0, []backup.File{f}); err != nil {
			t.Fatal(err)
		}
	}
	list(backup.File{Name: "1.sst", Size: 1 << 58})
	dropped, own := leave(t, c, "9.0/7/1.sst", "x"), leave(t, c, fmt.Sprintf("1.1/%d/1.sst", l.Order.Load), "x")
	l.Until(firstLoaded, c.Node.ID(), proto.LoadFetch, proto.LoadWaiting)
	testenv.Eventually(t, "the load to tell unasked that it lacks room", func() bool {
		return fixture.Get(c.Meta, func() proto.ErrCode { return c.Meta.Loads[fixture.LoadAt{Part: firstLoaded, Node: c.Node.ID()}].Err }) == proto.ErrDiskInsufficient
	})
	if _, err := os.Stat(dropped); err == nil {
		t.Error("the files of a load that was given up are kept")
	}
	if _, err := os.Stat(own); err != nil {
		t.Errorf("files of the same load: %v", err)
	}
	list(backup.File{Name: "1.sst", Size: 1780})
	l.Everywhere(proto.LoadFetch, proto.LoadReady)
}

// A server waits for a replica that it does not have yet.
func TestBulkLoadBeforeTheReplica(t *testing.T) {
	t.Parallel()
	_, c, _ := loadingAlone(t)
	l, g := fixture.NewLoading(t, c.Meta, 2, 1, bulkloadtest.Folder), proto.GPID{App: 2}
	testenv.Eventually(t, "the load to wait", func() bool { return l.Until(g, c.Node.ID(), proto.LoadFetch, proto.LoadWaiting).Reason != "" })
	c.Table(2, 1, nil)
	l.Everywhere(proto.LoadFetch, proto.LoadReady)
}

// Files that cannot be removed do not keep the load from ending, and others from beginning.
func TestBulkLoadEndsOnABadDisk(t *testing.T) {
	t.Parallel()
	l, c, _ := loadingAlone(t)
	leave(t, c, "", "a file in place of the folder")
	l.Everywhere(proto.LoadForget, proto.LoadGone)
}
