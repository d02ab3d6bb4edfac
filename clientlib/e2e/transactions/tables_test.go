package transactions

import (
	"strconv"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
)

func open(t *testing.T, w *fixture.World, name string) *clientlib.Table {
	t.Helper()
	table, err := w.Cluster.Connect().OpenTable(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// A home finds its participants by the name of its table, which may change or pass to another.
func TestTransactionsFollowTheirTable(t *testing.T) {
	simulated.Run(t, testTransactionsFollowTheirTable)
}

func testTransactionsFollowTheirTable(t *testing.T) {
	w := startCluster(t)
	home, other := keyIn("a", 0), keyIn("b", 5)
	increment := func(name string, want int) {
		t.Helper()
		table := open(t, w, name)
		commit(t, table.Txn().Then(clientlib.OpIncr(home, nil, 1), clientlib.OpIncr(other, nil, 1)))
		wantValue(t, table, home, strconv.Itoa(want))
		wantValue(t, table, other, strconv.Itoa(want))
	}
	increment("temp", 1)
	w.Succeeds(t, "pegasus-shell rename temp moved && pegasus-shell create temp -p 2")
	increment("moved", 2)
	increment("temp", 1)
	w.Succeeds(t, "pegasus-shell drop temp --yes && pegasus-shell rename moved temp")
	increment("temp", 3)
}

func TestDefaultTTLAppliesInEveryPartition(t *testing.T) {
	simulated.Run(t, testDefaultTTLAppliesInEveryPartition)
}

func testDefaultTTLAppliesInEveryPartition(t *testing.T) {
	w := startCluster(t)
	w.Succeeds(t, "pegasus-shell create expiring -p 8 -e default_ttl=3600")
	table := open(t, w, "expiring")
	x := table.Txn()
	for p := range partitions {
		x.Then(clientlib.OpSet(keyIn("set", p), nil, nil), clientlib.OpIncr(keyIn("incr", p), nil, 1))
	}
	commit(t, x)
	for p := range partitions {
		for _, key := range [][]byte{keyIn("set", p), keyIn("incr", p)} {
			if ttl, err := table.TTL(t.Context(), key, nil); err != nil || ttl <= 0 || ttl > 3600 {
				t.Errorf("%s has a TTL of %v, %v", key, ttl, err)
			}
		}
	}
}
