//go:build system

package shard

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// A replica that finds its disk full and the reserve gone when the server starts after a crash
// waits for space: nothing is moved aside, and all that was acknowledged is there once it has some.
// The other disk serves meanwhile.
func TestStartOnAFullDisk(t *testing.T) {
	small := t.TempDir()
	if err := unix.Mount("tmpfs", small, "tmpfs", 0, "size=32m"); err != nil {
		t.Skipf("needs the right to mount a tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(small, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	c := newCluster(t, 1, TwoDisks(t))
	c.Table(1, 2, nil)
	client := c.Dial()
	onSmall := ""
	for _, key := range []string{"a", "b", "c", "d"} {
		client.Put(1, 2, key, "", key)
		if onPartition(c.Node, partOfKey(key), func(p *partition) string { return p.dir.Tag }) == "two" {
			onSmall = key
		}
	}
	c.Quiet()
	// The directories are now as a crash would leave them.
	first := filepath.Join(t.TempDir(), "one")
	for from, to := range map[string]string{c.Opts.DataDirs[0].Path: first, c.Opts.DataDirs[1].Path: small} {
		if out, err := exec.Command("cp", "-a", "--sparse=always", fixture.CopyDir(t, from)+"/.", to).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	c.Stop()
	if err := os.RemoveAll(filepath.Join(small, datadir.ReserveFile)); err != nil {
		t.Fatal(err)
	}
	// RocksDB deletes its old info log at the start, which can free enough space to open the store.
	// With a second link to each file it frees none.
	if out, err := exec.Command("cp", "-al", filepath.Join(small, datadir.ReplicasDir), filepath.Join(small, "links")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	ballast := filepath.Join(small, "ballast")
	f, err := os.Create(ballast)
	if err != nil {
		t.Fatal(err)
	}
	for err == nil {
		_, err = f.Write(make([]byte, 4096))
	}
	f.Close()
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}

	fresh := NodeOptions(t, first, 1, c.Opts.Metas...)
	c.Opts.Listen, c.Opts.ShardPort = fresh.Listen, fresh.ShardPort
	c.Opts.DataDirs, c.Opts.LogDir = []datadir.Spec{{Tag: "one", Path: first}, {Tag: "two", Path: small}}, first
	c.Start()
	waiting := func(p *partition) bool {
		return p != nil && p.life.State() == driver.Opening && p.life.Doing() == driver.Recover
	}
	if onSmall == "" || !onPartition(c.Node, partOfKey(onSmall), waiting) {
		t.Fatalf("the replica of %q does not wait for space", onSmall)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	c.Served(1, 2)
	client = c.Dial()
	for _, key := range []string{"a", "b", "c", "d"} {
		if v, _ := client.Get(1, 2, key, ""); v != key {
			t.Errorf("%s: got %q", key, v)
		}
	}
	if aside, err := filepath.Glob(filepath.Join(small, datadir.ReplicasDir, "*.err")); len(aside) > 0 || err != nil {
		t.Errorf("moved aside: %q, %v", aside, err)
	}
}

func partOfKey(key string) proto.GPID {
	part, _ := fixture.PartOf(1, 2, key)
	return part
}
