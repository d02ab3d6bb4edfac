package shard

import (
	"encoding/json"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"

	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// childEnv holds the orders of a process that runs a node until it is killed.
const childEnv = "PEGASUS_SHARD_TEST_CHILD"

type childOrders struct {
	Dir, Meta string
	Shards    int
	Port      int
}

// startChild runs a node in another process, and waits until it has said hello.
func startChild(t *testing.T, meta *fakeMeta, dir string, shards int) (addr string, kill func()) {
	t.Helper()
	o := childOrders{Dir: dir, Meta: meta.addr(), Shards: shards, Port: heldport.Take(t, shards+1)}
	orders, err := json.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}
	hellos := get(meta, func() int { return meta.hellos })
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), childEnv+"="+string(orders))
	child.Stderr = os.Stderr
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		child.Process.Kill()
		child.Wait()
	})
	t.Cleanup(kill)
	testenv.Eventually(t, "the child says hello", func() bool { return get(meta, func() int { return meta.hellos }) > hellos })
	return "127.0.0.1:" + strconv.Itoa(o.Port), kill
}
