package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// The first port is used throughout the split. The others still have the routes from before it.
func TestWalksCoverATableThatIsSplit(t *testing.T) { alsoSpread(t, walkDuringASplit) }

func walkDuringASplit(t *testing.T, layout string) {
	const keys = 400
	cluster := startInLayout(t, layout, onebox.Options{
		Metas: 1, Shards: 2, Sync: "os", Redis: true, Tables: []onebox.Table{{Name: "r", Partitions: 4, Replicas: 3}},
	})
	ports, err := cluster.Redis()
	cluster.Must(err)
	var names []string
	for i := range keys {
		names = append(names, fmt.Sprint("k", i))
	}
	// do repeats a command that fails, which the time limits allow on a slow machine.
	do := func(conn *redistest.Conn, command string) (r resp.Reply) {
		testenv.Eventually(t, command[:min(len(command), 10)]+" succeeds", func() bool {
			r, err = resp.Decode([]byte(conn.Do(command)))
			return err == nil && !r.IsError()
		})
		return r
	}
	scan := func(conn *redistest.Conn) int {
		seen := map[string]bool{}
		for cursor, first := "0", true; first || cursor != "0"; first = false {
			r := do(conn, "scan "+cursor+" count 30")
			cursor = string(r.At(0).Text)
			for _, name := range r.At(1).Items {
				seen[string(name.Text)] = true
			}
		}
		return len(seen)
	}
	check := func(conn *redistest.Conn) {
		if got := [3]int{int(do(conn, "dbsize").Int()), do(conn, "keys *").Count(), scan(conn)}; got != [3]int{keys, keys, keys} {
			t.Fatalf("DBSIZE, KEYS and SCAN find %v of %d keys", got, keys)
		}
	}
	var conns []*redistest.Conn
	for _, port := range ports {
		conns = append(conns, redistest.Dial(t, port))
		do(conns[len(conns)-1], "mset "+strings.Join(names, " v ")+" v")
	}
	client := cluster.Connect()
	cluster.Must(admin.New(client).Split(t.Context(), "r", 8))
	testenv.Eventually(t, "the table is split", func() bool {
		check(conns[0])
		config, err := client.QueryConfig(t.Context(), "r")
		return err == nil && len(config.Partitions) == 8 && !slices.ContainsFunc(config.Partitions, func(p proto.PartitionConfiguration) bool { return p.Ballot < 0 })
	})
	check(conns[1])
	do(conns[2], "flushdb")
	if do(conns[0], "exists "+strings.Join(names, " ")).Int() != 0 {
		t.Error("keys have outlived FLUSHDB")
	}
}
