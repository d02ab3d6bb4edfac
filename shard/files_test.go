package shard

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
	"pegasus/shard/nodetest/fixture"
)

// A server that may not open as many files as its stores have says so, and changes nothing: with a
// higher limit it serves them.
func TestStartWithTooFewFiles(t *testing.T) {
	if dir := os.Getenv("SHARD_FEW_FILES"); dir != "" {
		limit := unix.Rlimit{Cur: 250, Max: 250}
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
			t.Fatal(err)
		}
		_, err := Start(NodeOptions(t, dir, 1, "127.0.0.1:1")) // no meta is called before the stores are open
		if !errors.Is(err, recovery.ErrTooFewFiles) || !strings.Contains(err.Error(), "is 250") || !strings.Contains(err.Error(), "LimitNOFILE") {
			t.Fatalf("the start ended with %v", err)
		}
		fmt.Println("refused as it should be")
		return
	}
	c := newCluster(t, 1)
	c.Table(1, 2, nil)
	c.Dial().Put(1, 2, "a", "", "1")
	c.Stop()
	stores, err := filepath.Glob(filepath.Join(c.Dir, datadir.ReplicasDir, "*", "rdb"))
	if err != nil || len(stores) != 2 {
		t.Fatalf("stores %q, %v", stores, err)
	}
	for i := range 200 { // RocksDB removes what is not its own
		if err := os.WriteFile(filepath.Join(stores[i%2], fmt.Sprintf("%06d.sst", 900_000+i)), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestStartWithTooFewFiles$")
	cmd.Env = append(os.Environ(), "SHARD_FEW_FILES="+c.Dir)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "refused as it should be") {
		t.Fatalf("%v\n%s", err, out)
	}
	c.Start()
	c.Served(1, 2)
	if v, _ := c.Dial().Get(1, 2, "a", ""); v != "1" {
		t.Errorf("got %q", v)
	}
}

// Replicas of dropped tables need no files: where there are too few of them they stay closed, the
// server starts, and the table can be recalled.
func TestDroppedTablesNeedNoFiles(t *testing.T) {
	if dir := os.Getenv("SHARD_DROPPED"); dir != "" {
		limit := unix.Rlimit{Cur: 250, Max: 250}
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
			t.Fatal(err)
		}
		n, err := Start(NodeOptions(t, dir, 1, "127.0.0.1:1"))
		if err != nil {
			t.Fatal(err)
		}
		for g, open := range map[proto.GPID]bool{{App: 1}: true, {App: 2}: false} {
			if onPartition(n, g, func(p *partition) bool { return p != nil }) != open {
				t.Errorf("%v: open is not %v", g, open)
			}
			if _, there := n.disks.Find(g); !there {
				t.Errorf("%v is not known", g)
			}
		}
		if err := n.Stop(fixture.Within(t)); err != nil {
			t.Error(err)
		}
		fmt.Println("started as it should")
		return
	}
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	c.Table(2, 1, nil)
	c.Dial().Put(2, 1, "a", "", "1")
	dropped := proto.GPID{App: 2}
	c.Meta.SetStatus(2, proto.AppDropped)
	testenv.Eventually(t, "it is closed", func() bool { return onPartition(c.Node, dropped, func(p *partition) bool { return p == nil }) })
	at, _ := c.Node.disks.Find(dropped)
	c.Stop()
	for i := range 200 { // RocksDB removes what is not its own
		if err := os.WriteFile(filepath.Join(at.Store(), fmt.Sprintf("%06d.sst", 900_000+i)), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestDroppedTablesNeedNoFiles$")
	cmd.Env = append(os.Environ(), "SHARD_DROPPED="+c.Dir)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "started as it should") {
		t.Fatalf("%v\n%s", err, out)
	}
	c.Meta.SetStatus(2, proto.AppAvailable)
	c.Start()
	c.Served(2, 1)
	if v, _ := c.Dial().Get(2, 1, "a", ""); v != "1" {
		t.Errorf("got %q", v)
	}
}
