package redis

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// Clients of Redis find the keys of a table of slots wherever its records go: keys of every type,
// with exact expiries, and a large key whose earlier contents are being reclaimed.
func TestSlotsGoWithTheRecords(t *testing.T) {
	t.Parallel()
	options := onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}}}
	here, there := fixture.Start(t, options), fixture.Start(t, options)
	socket := redistest.Start(t)
	redis := fixture.DialRedis(t, socket)
	for _, line := range []string{"MSET a 1 b 2 {t}c 3", "RPUSH list x y", "HSET hash f v", "ZADD {t}z 1 m", "SADD set m n", "PFADD seen a b c", "PFCOUNT seen"} {
		redis.Do(line)
	}
	fixture.FillStream(redis, "events", 250)
	const exact, keyCount, large = 1000*fixture.FarAway + 123, 10, 20_000
	redis.Must("PEXPIREAT", "list", exact)
	redis.Must("PEXPIREAT", "events", exact)
	redis.Must("SADD", "large", "first")
	redis.Must("SAVE")
	dial := func(w *fixture.World) fixture.Redis {
		t.Helper()
		ports, err := w.Cluster.Redis()
		if err != nil {
			t.Fatal(err)
		}
		return fixture.DialRedis(t, ports[0])
	}
	// replaceLarge leaves dead records for the next step to carry along. The Redis port may refuse
	// writes for a moment after the previous step.
	replaceLarge := func(member string) {
		t.Helper()
		port, add := dial(here), []any{"SADD", "large"}
		for i := range large {
			add = append(add, i)
		}
		testenv.Eventually(t, "the large key", func() bool {
			return port.Ask(add...)[0] == ':' && port.Ask("DEL", "large")[0] == ':' && port.Ask("SADD", "large", member)[0] == ':'
		})
		redis.Must("DEL", "large")
		redis.Must("SADD", "large", member)
	}
	reclaimed := func(w *fixture.World, when string) {
		t.Helper()
		testenv.Eventually(t, "the space "+when, func() bool { return w.CountRecords(t, "temp") < 600 })
	}
	found := func(w *fixture.World, when string) {
		t.Helper()
		port := dial(w)
		// The Redis port may still route to the table that had the name before.
		testenv.Eventually(t, "the keys "+when, func() bool {
			return port.Do("SMEMBERS large") == redis.Do("SMEMBERS large") && port.Do("DBSIZE") == fmt.Sprintf(":%d\r\n", keyCount)
		})
		if keys := fixture.CompareRedis(t, redis, port, 0); keys != keyCount {
			t.Errorf("%s: %d keys", when, keys)
		}
		for _, line := range []string{"PEXPIRETIME list", "PEXPIRETIME events", "PFCOUNT seen", "XPENDING events workers", "XINFO GROUPS events"} {
			if got, want := port.Do(line), redis.Do(line); got != want {
				t.Errorf("%s: %s: got %q, want %q", when, line, got, want)
			}
		}
		if envs := w.Script(t, when, "pegasus-shell -t temp get_app_envs"); !strings.Contains(envs, "slots") {
			t.Errorf("%s: %s", when, envs)
		}
	}

	here.Script(t, "an import", "pegasus-shell drop temp --yes\npegasus-shell create temp -p 8 -r 1 -e redis.layout=slots\n"+
		"pegasus-shell -t temp redis_import "+filepath.Join(filepath.Dir(socket), "dump.rdb"))
	found(here, "after an import")
	replaceLarge("restored")
	here.Script(t, "a restore", "pegasus-shell backup temp local --wait\npegasus-shell drop temp --yes\npegasus-shell restore -a temp -b local --wait")
	found(here, "after a restore")
	reclaimed(here, "after a restore")
	here.Script(t, "a merge", "pegasus-shell merge temp --to 2 --yes")
	found(here, "after a merge")
	replaceLarge("split")
	here.Script(t, "a split", "pegasus-shell split temp --to 4 --wait")
	found(here, "after a split")
	reclaimed(here, "after a split")
	replaceLarge("exported")
	export := filepath.Join(t.TempDir(), "temp.csv")
	here.Script(t, "an export", "pegasus-shell -t temp export "+export+"\npegasus-shell drop temp --yes\n"+
		"pegasus-shell create temp -p 4 -r 1 -e redis.layout=slots\npegasus-shell -t temp import "+export)
	found(here, "after an export")

	here.Script(t, "here", "pegasus-shell add_cluster there 2 "+there.Cluster.Metas()[0]+" --own_id 1")
	there.Script(t, "there", "pegasus-shell add_cluster here 1 "+here.Cluster.Metas()[0]+" --own_id 2")
	if out, err := here.Try(t, "pegasus-shell add_dup temp there --wait -r 1"); err == nil || !strings.Contains(out, "has another redis.layout") {
		t.Errorf("into an ordinary table: %v: %s", err, out)
	}
	there.Script(t, "making room", "pegasus-shell drop temp --yes")
	found(there, "in the other cluster")
	replaceLarge("duplicated")
	found(there, "after a duplicated deletion")
	reclaimed(there, "in the other cluster")
}
