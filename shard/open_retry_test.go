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
	c := newCluster(t, 1, twoDisks(t))
	c.table(1, 2, nil)
	client := c.dial()
	onSmall := ""
	for _, key := range []string{"a", "b", "c", "d"} {
		client.put(1, 2, key, "", key)
		if onPartition(c.node, partOfKey(key), func(p *partition) string { return p.dir.Tag }) == "two" {
			onSmall = key
		}
	}
	c.quiet()
	// The directories are now as a crash would leave them.
	first := filepath.Join(t.TempDir(), "one")
	for from, to := range map[string]string{c.opts.DataDirs[0].Path: first, c.opts.DataDirs[1].Path: small} {
		if out, err := exec.Command("cp", "-a", "--sparse=always", copyDir(t, from)+"/.", to).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	c.stop()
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

	fresh := testOptions(t, first, 1, c.opts.Metas...)
	c.opts.Listen, c.opts.ShardPort = fresh.Listen, fresh.ShardPort
	c.opts.DataDirs, c.opts.LogDir = []datadir.Spec{{Tag: "one", Path: first}, {Tag: "two", Path: small}}, first
	c.start()
	waiting := func(p *partition) bool {
		return p != nil && p.life.State() == driver.Opening && p.life.Doing() == driver.Recover
	}
	if onSmall == "" || !onPartition(c.node, partOfKey(onSmall), waiting) {
		t.Fatalf("the replica of %q does not wait for space", onSmall)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	c.served(1, 2)
	client = c.dial()
	for _, key := range []string{"a", "b", "c", "d"} {
		if v, _ := client.get(1, 2, key, ""); v != key {
			t.Errorf("%s: got %q", key, v)
		}
	}
	if aside, err := filepath.Glob(filepath.Join(small, datadir.ReplicasDir, "*.err")); len(aside) > 0 || err != nil {
		t.Errorf("moved aside: %q, %v", aside, err)
	}
}

func partOfKey(key string) proto.GPID {
	part, _ := partOf(1, 2, key)
	return part
}
