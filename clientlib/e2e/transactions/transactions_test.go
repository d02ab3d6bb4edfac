package transactions

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

const partitions = 8

func startCluster(t *testing.T) *fixture.World {
	t.Helper()
	return startClusterWith(t, "")
}

func startClusterWith(t *testing.T, replicaConfig string) *fixture.World {
	t.Helper()
	return fixture.Start(t, onebox.Options{
		Metas: 1, Replicas: 3, Shards: 2, Redis: true, ReplicaExtra: replicaConfig,
		Tables: []onebox.Table{{Name: "temp", Partitions: partitions, Replicas: 3}},
	})
}

// keyIn returns a hash key with a prefix in a partition.
func keyIn(prefix string, partition int) []byte {
	for i := 0; ; i++ {
		if key := fmt.Append(nil, prefix, i); proto.KeyHash(key)%partitions == uint64(partition) {
			return key
		}
	}
}

func commit(t *testing.T, x *clientlib.Txn) *clientlib.TxnResult {
	t.Helper()
	r, err := x.Commit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func wantValue(t *testing.T, table *clientlib.Table, hashKey []byte, want string) {
	t.Helper()
	if got, err := table.Get(t.Context(), hashKey, nil); err != nil || string(got) != want {
		t.Errorf("%s is %.40q, %v; want %.40q", hashKey, got, err, want)
	}
}

func TestTransactions(t *testing.T) {
	t.Parallel()
	w := startCluster(t)
	table := fixture.OpenTemp(t, w, testcluster.Timeout)
	ports, err := w.Cluster.Redis()
	if err != nil {
		t.Fatal(err)
	}
	for name, other := range map[string]int{"one partition": 1, "two partitions": 6} {
		keys := func(prefix string) (a, b []byte) { return keyIn(prefix+name+"a", 1), keyIn(prefix+name+"b", other) }
		t.Run("branches in "+name, func(t *testing.T) { testBranches(t, table, keys) })
		t.Run("Redis keys in "+name, func(t *testing.T) { testRedisKeys(t, table, fixture.DialRedis(t, ports[0]), keys) })
	}
	t.Run("limits", func(t *testing.T) { testLimits(t, table) })
	t.Run("hidden records", func(t *testing.T) { testHiddenRecords(t, w, table, fixture.DialRedis(t, ports[0])) })
}

func TestContendedCountersAreExact(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		w := startCluster(t)
		table := fixture.OpenTemp(t, w, testcluster.Timeout)
		ports, err := w.Cluster.Redis()
		testenv.Must(t, err)
		testContention(t, w, table, fixture.DialRedis(t, ports[1]))
		testHiddenRecords(t, w, table, fixture.DialRedis(t, ports[0]))
	})
}

func testHiddenRecords(t *testing.T, w *fixture.World, table *clientlib.Table, redis fixture.Redis) {
	for key := range fixture.Contents(t, w, "temp") {
		if strings.Contains(key, "pegasus:transactions") {
			t.Errorf("a scan returns %q", key)
		}
	}
	const reserved = "\x00pegasus:transactions\x00"
	if err := table.Set(t.Context(), []byte(reserved), []byte{0, 0, 0, 0}, nil); !errors.Is(err, clientlib.ErrRefused) {
		t.Errorf("write under the reserved hash key: %v", err)
	}
	if reply := redis.Ask("HSET", reserved, "\x00\x00\x00\x01", "v"); !strings.Contains(reply, "reserved") {
		t.Errorf("Redis write under the reserved hash key: %s", reply)
	}
}

func testBranches(t *testing.T, table *clientlib.Table, keys func(string) (a, b []byte)) {
	a, b := keys("branches")
	commit(t, table.Txn().Then(clientlib.OpSet(a, nil, []byte("10")), clientlib.OpSetTTL(b, nil, []byte("0"), time.Hour)))
	for i, want := range []bool{true, false} {
		r := commit(t, table.Txn().If(clientlib.Compare(a, nil, clientlib.CheckTypeIntGreaterOrEqual, []byte("7"))).
			Then(clientlib.OpIncr(a, nil, -7), clientlib.OpIncr(b, nil, 7), clientlib.OpGet(b, nil)).
			Else(clientlib.OpGet(a, nil), clientlib.OpGet(a, []byte("absent")), clientlib.OpGet(b, nil)))
		if r.Succeeded != want || string(r.Results[2].Value) != "7" {
			t.Errorf("transfer %d: %+v", i, r)
		}
	}
	wantValue(t, table, a, "3")
	if ttl, err := table.TTL(t.Context(), b, nil); err != nil || ttl <= 0 {
		t.Errorf("the increment has left a TTL of %v, %v", ttl, err)
	}
	commit(t, table.Txn().Then(clientlib.OpSet(b, nil, []byte("text"))))
	_, err := table.Txn().Then(clientlib.OpDel(a, nil), clientlib.OpIncr(b, nil, 1)).Commit(t.Context())
	if !errors.Is(err, clientlib.ErrRefused) || !strings.Contains(err.Error(), string(b)) {
		t.Errorf("increment of a text: %v", err)
	}
	wantValue(t, table, a, "3")
	commit(t, table.Txn().If(clientlib.Compare(a, nil, clientlib.CheckTypeValueExist, nil)).Then(clientlib.OpDel(b, nil)))
	wantValue(t, table, b, "")
}

func testRedisKeys(t *testing.T, table *clientlib.Table, redis fixture.Redis, keys func(string) (a, b []byte)) {
	a, b := keys("redis")
	redis.Must("RPUSH", string(b), "element")
	_, err := table.Txn().Then(clientlib.OpSet(a, nil, []byte("v")), clientlib.OpSet(b, nil, []byte("v"))).Commit(t.Context())
	if !errors.Is(err, clientlib.ErrRefused) || !strings.Contains(err.Error(), string(b)) {
		t.Errorf("a string over a list: %v", err)
	}
	wantValue(t, table, a, "")

	// A hash with a distant expiry in milliseconds has a head that counts its fields.
	redis.Must("DEL", string(b))
	fields := []any{"HSET", string(b)}
	for i := range 2000 {
		fields = append(fields, i, "v")
	}
	redis.Must(fields...)
	redis.Must("PEXPIRE", string(b), 100_000_123)
	redis.Must("WATCH", string(b))
	commit(t, table.Txn().Then(clientlib.OpSet(a, nil, []byte("v")), clientlib.OpSet(b, []byte("new"), []byte("v"))))
	redis.Must("MULTI")
	redis.Must("HDEL", string(b), "new")
	redis.Ask("EXEC")
	if got := redis.Must("HLEN", string(b)); !strings.Contains(got, "2001") {
		t.Errorf("HLEN after a transaction has ended the watch: %s", got)
	}
}

func testLimits(t *testing.T, table *clientlib.Table) {
	const keys = 20_000
	value := bytes.Repeat([]byte("v"), 1200)
	write, read := table.Txn(), table.Txn()
	for i := range keys {
		key := fmt.Append(nil, "wide", i)
		write.If(clientlib.Compare(key, nil, clientlib.CheckTypeValueNotExist, nil)).Then(clientlib.OpSet(key, nil, value))
		read.Then(clientlib.OpGet(key, nil))
	}
	commit(t, write)
	for i, r := range commit(t, read).Results {
		if !bytes.Equal(r.Value, value) {
			t.Fatalf("record %d has %d bytes", i, len(r.Value))
		}
	}

	// One participant has nearly all of the bytes.
	large, read := bytes.Repeat([]byte("w"), 1<<20-100), table.Txn()
	for round := range 2 {
		write = table.Txn().Then(clientlib.OpSet(keyIn("home", 0), nil, nil))
		for i := range 20 {
			write.Then(clientlib.OpSet(keyIn("large", 1+round), fmt.Append(nil, i), large))
			read.Then(clientlib.OpGet(keyIn("large", 1+round), fmt.Append(nil, i)))
		}
		commit(t, write)
		if r, err := read.Commit(t.Context()); round == 0 && (err != nil || !bytes.Equal(r.Results[19].Value, large)) ||
			round == 1 && !errors.Is(err, clientlib.ErrTxnTooLarge) {
			t.Errorf("read of %d MiB: %v", 20*(round+1), err)
		}
	}
	tooLarge := table.Txn().Then(clientlib.OpSet([]byte("k"), nil, make([]byte, 20<<20)))
	if _, err := tooLarge.Commit(t.Context()); !errors.Is(err, clientlib.ErrWriteTooLarge) {
		t.Errorf("a record above the limit on writes: %v", err)
	}
}

// Each large transaction needs several times the memory for requests. Small transactions keep that
// memory in use, because an unused budget admits any size.
func TestSmallMemoryBudgetAllowsLargeTransactions(t *testing.T) {
	t.Parallel()
	w := startClusterWith(t, "[limits]\nmax_memory = \"80MiB\"\nmax_replies = \"64MiB\"\n")
	table := fixture.OpenTemp(t, w, testcluster.Timeout)
	var small sync.WaitGroup
	var stop atomic.Bool
	defer small.Wait()
	defer stop.Store(true)
	for c := range 2 * partitions {
		small.Go(func() {
			x := table.Txn().Then(clientlib.OpIncr(keyIn("small", c%partitions), nil, 1), clientlib.OpIncr([]byte("shared"), nil, 1))
			for !stop.Load() {
				// They may be shed while a large transaction has the memory.
				if _, err := x.Commit(t.Context()); err != nil && !errors.Is(err, clientlib.ErrRetriable) {
					t.Error(err)
					return
				}
			}
		})
	}
	testLimits(t, table)
}

func TestLowOutboundLimitRefusesLargeTransactions(t *testing.T) {
	t.Parallel()
	w := startClusterWith(t, "[limits]\nmax_outbound = \"8MiB\"\n[requests]\nmulti_get_max_iteration_size = \"1MiB\"\n")
	table := fixture.OpenTemp(t, w, testcluster.Timeout)
	marker, value := keyIn("marker", 0), make([]byte, 1_000_000)
	set := func(hashKey, sortKey []byte) clientlib.TxnOp { return clientlib.OpSet(hashKey, sortKey, value) }
	// each also increments the marker, and has four operations for each of the listed partitions.
	each := func(op func(hashKey, sortKey []byte) clientlib.TxnOp, parts ...int) *clientlib.Txn {
		x := table.Txn().Then(clientlib.OpIncr(marker, nil, 1))
		for i := range 4 * len(parts) {
			x.Then(op(keyIn("large", parts[i/4]), fmt.Append(nil, i)))
		}
		return x
	}
	commit(t, each(set, 0, 1))
	commit(t, each(set, 1, 0))
	if r := commit(t, each(clientlib.OpGet, 1)); !bytes.Equal(r.Results[4].Value, value) {
		t.Errorf("read %d bytes", len(r.Results[4].Value))
	}
	for name, x := range map[string]*clientlib.Txn{
		"writes of a participant": each(set, 1, 1),
		"reads of a participant":  each(clientlib.OpGet, 1, 1),
		"reply of one partition":  each(clientlib.OpGet, 0, 0),
		"reply of two partitions": each(clientlib.OpGet, 0, 1),
	} {
		_, err := x.Commit(t.Context())
		if !errors.Is(err, clientlib.ErrTxnTooLarge) || !strings.Contains(err.Error(), "limits.max_outbound") {
			t.Errorf("%s: %v", name, err)
		}
	}
	wantValue(t, table, marker, "3")
}

// The locks make a message to a participant larger than the client's request.
func TestLowFrameLimitRefusesWideTransactions(t *testing.T) {
	t.Parallel()
	w := startClusterWith(t, "[limits]\nmax_frame = \"1MiB\"\nmax_write = \"512KiB\"\n")
	table := fixture.OpenTemp(t, w, testcluster.Timeout)
	marker := keyIn("marker", 0)
	reading := func(keys int) *clientlib.Txn {
		x := table.Txn().Then(clientlib.OpIncr(marker, nil, 1))
		for i := range keys {
			x.Then(clientlib.OpGet(keyIn(fmt.Sprint(i, "-"), 1), nil))
		}
		return x
	}
	commit(t, reading(40_000))
	_, err := reading(60_000).Commit(t.Context())
	if !errors.Is(err, clientlib.ErrTxnTooLarge) || !strings.Contains(err.Error(), "limits.max_frame") {
		t.Errorf("locks above the frame limit: %v", err)
	}
	wantValue(t, table, marker, "1")
}

// Transactions, native increments and Redis pipelines change the same counters.
func testContention(t *testing.T, w *fixture.World, table *clientlib.Table, redis fixture.Redis) {
	const clients, rounds = 16, 100
	counters := [][]byte{keyIn("hot", 0), keyIn("hot", 3), keyIn("hot", 5)}
	var wg sync.WaitGroup
	for c := range clients {
		wg.Go(func() {
			for range rounds {
				x := table.Txn()
				for i := range counters {
					x.Then(clientlib.OpIncr(counters[(c+i)%len(counters)], nil, 1))
				}
				if _, err := x.Commit(t.Context()); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range rounds {
		redis.Must("INCR", string(counters[0]))
		if _, err := table.Incr(t.Context(), counters[1], nil, 1); err != nil {
			t.Fatal(err)
		}
	}
	wg.Wait()
	for i, key := range counters {
		wantValue(t, table, key, strconv.Itoa(clients*rounds+[]int{rounds, rounds, 0}[i]))
	}
	testenv.Eventually(t, "metrics of the lock waits", func() bool {
		for _, name := range w.Cluster.Names(onebox.Replica) {
			if strings.Contains(fixture.PageAt(w.Cluster.Named(name).Address, "/metrics"), `pegasus_table_lock_waits_total{table="temp"}`) {
				return true
			}
		}
		return false
	})
}
