package redis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// slotClient is a minimal Redis Cluster client for a table with the slot layout.
type slotClient struct {
	t     *testing.T
	conns map[string]*redistest.Conn
}

// owners returns the owner of each slot, according to one server.
func (c *slotClient) owners(address string) (owners [keystore.Slots]string) {
	for line := range strings.Lines(c.conns[address].Do("cluster nodes")) {
		words := strings.Fields(line)
		for _, run := range words[min(8, len(words)):] {
			var from, to int
			if _, err := fmt.Sscanf(run, "%d-%d", &from, &to); err != nil {
				c.t.Fatalf("%q: %v", line, err)
			}
			for slot := from; slot <= to; slot++ {
				owners[slot], _, _ = strings.Cut(words[1], "@")
			}
		}
	}
	if slot := slices.Index(owners[:], ""); slot >= 0 {
		c.t.Fatalf("nobody is named for slot %d", slot)
	}
	return owners
}

// follow sends a command and follows its MOVED redirect. It retries while the target is dead,
// and repeats a GET that timed out during a failover.
func (c *slotClient) follow(address, line string) string {
	for at, end := address, time.Now().Add(time.Minute); time.Now().Before(end); {
		reply := c.conns[at].Do(line)
		if strings.HasPrefix(line, "get ") && strings.HasPrefix(reply, "-CLUSTERDOWN ") {
			continue
		}
		if !strings.HasPrefix(reply, "-MOVED ") {
			return reply
		}
		if at = strings.Fields(reply)[2]; c.conns[at] == nil {
			at = address
			time.Sleep(10 * time.Millisecond)
		}
	}
	c.t.Fatalf("%s is sent from server to server", line)
	return ""
}

func TestRedisTableOfSlots(t *testing.T) { simulated.Run(t, testRedisTableOfSlots) }

func testRedisTableOfSlots(t *testing.T) {
	testcluster.ShortLeases(t)
	const keys = 60
	cluster := testcluster.Start(t, onebox.Options{Metas: 1, Redis: true, Tables: []onebox.Table{
		{Name: "s", Partitions: 1, Replicas: 3}, {Name: "r", Partitions: 1, Replicas: 3},
	}})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client, err := cluster.Client()
	must(err)
	defer client.Close()
	must(client.DropTable(ctx, "s")) // cluster clients reach only database 0, so its table is replaced
	_, err = client.CreateTable(ctx, clientlib.TableSpec{Name: "s", Partitions: 4, Replicas: 3, Envs: map[string]string{"redis.layout": "slot"}})
	if err == nil || !strings.Contains(err.Error(), "redis.layout=slots") {
		t.Fatalf("a layout that there is not: %v", err)
	}
	_, err = client.CreateTable(ctx, clientlib.TableSpec{Name: "s", Partitions: 4, Replicas: 3, Envs: map[string]string{"redis.layout": "slots"}})
	must(err)
	must(client.WaitHealthy(ctx, "s", 3))
	a := admin.New(client)
	if a.DelEnvs(ctx, "s", "redis.layout") == nil || a.SetEnvs(ctx, "r", map[string]string{"redis.layout": "slots"}) == nil {
		t.Error("the layout of a table was changed")
	}
	must(a.ClearEnvs(ctx, "s", ""))

	ports, err := cluster.Redis()
	must(err)
	c := &slotClient{t, map[string]*redistest.Conn{}}
	for _, port := range ports {
		c.conns[port] = redistest.Dial(t, port)
		testenv.Eventually(t, port+" knows the table", func() bool {
			return c.conns[port].Do("select s") == "+OK\r\n" && !strings.Contains(c.conns[port].Do("get k0"), "ERR ")
		})
	}
	owners := c.owners(ports[0])
	for i := range keys {
		key := "k" + strconv.Itoa(i)
		slot := keystore.Slot([]byte(key))
		for port, conn := range c.conns {
			want := fmt.Sprintf("-MOVED %d %s\r\n", slot, owners[slot])
			if port == owners[slot] {
				want = "+OK\r\n"
			}
			if got := conn.Do("set " + key + " v" + key); got != want {
				t.Fatalf("%s answers %q for %s, want %q", port, got, key, want)
			}
		}
	}
	table, err := client.OpenTable(ctx, "s")
	must(err)
	if got, err := table.Get(ctx, keystore.Layout{BySlot: true}.HashKey([]byte("k7")), []byte("\x00{\x00\x02k7")); err != nil || string(got) != "vk7" {
		t.Errorf("a client of Pegasus reads %q, %v", got, err)
	}
	// These two have one slot and no tag.
	for _, step := range [][2]string{{"rpush a x", ":1"}, {"rename a b18009", "+OK"}, {"get b18009", "-WRONGTYPE"}, {"del b18009", ":1"}, {"rename k1 k2", "-CROSSSLOT"}} {
		if got := c.follow(ports[0], step[0]); !strings.HasPrefix(got, step[1]) {
			t.Errorf("%s: %q, want %q", step[0], got, step[1])
		}
	}

	whole := func(when, address string) {
		t.Helper()
		for i := range keys {
			if got := c.follow(address, "get k"+strconv.Itoa(i)); !strings.HasSuffix(got, "\nvk"+strconv.Itoa(i)+"\r\n") {
				t.Fatalf("%s: k%d is %q", when, i, got)
			}
		}
	}
	// Each server reports its share of the keys.
	seen, size := map[string]int{}, 0
	for _, conn := range c.conns {
		n, err := strconv.Atoi(strings.Trim(conn.Do("dbsize"), ":\r\n"))
		must(err)
		size += n
		for cursor := ""; cursor != "0"; {
			words := strings.Fields(conn.Do("scan 0" + cursor + " count 7"))
			cursor = words[2]
			for i := 5; i < len(words); i += 2 {
				seen[words[i]]++
			}
		}
	}
	if size != keys || len(seen) != keys || slices.Max(slices.Collect(maps.Values(seen))) != 1 {
		t.Errorf("the servers count %d keys, and their scans bring %v", size, seen)
	}

	must(a.Split(ctx, "s", 8))
	for {
		config, err := client.QueryConfig(ctx, "s")
		must(err)
		if len(config.Partitions) == 8 && !slices.ContainsFunc(config.Partitions, func(p proto.PartitionConfiguration) bool { return p.Ballot < 0 }) {
			break
		}
		whole("while it is split", ports[1])
	}
	whole("after the split", ports[2])

	must(client.WaitHealthy(ctx, "s", 3)) // the victim must not be the last member of a group
	dead := slices.Index(ports, owners[0])
	must(cluster.Kill("replica" + strconv.Itoa(dead+1)))
	delete(c.conns, ports[dead])
	whole("after a server died", ports[(dead+1)%3])
}
