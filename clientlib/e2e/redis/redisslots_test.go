package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// Clients of Redis find the keys of a table of slots wherever its records go: keys of every type,
// with exact expiries, and a large key whose earlier contents are being reclaimed.
func TestSlotsGoWithTheRecords(t *testing.T) {
	t.Parallel()
	options := onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}}}
	here, there := newWorldOf(t, options), newWorldOf(t, options)
	socket := redistest.Start(t)
	redis := dialSide(t, socket)
	for _, line := range []string{"MSET a 1 b 2 {t}c 3", "RPUSH list x y", "HSET hash f v", "ZADD {t}z 1 m", "SADD set m n", "PFADD seen a b c", "PFCOUNT seen"} {
		redis.Do(line)
	}
	fillStream(redis, "events", 250)
	const exact, keyCount, large = 1000*farAway + 123, 10, 20_000
	redis.must("PEXPIREAT", "list", exact)
	redis.must("PEXPIREAT", "events", exact)
	redis.must("SADD", "large", "first")
	redis.must("SAVE")
	dial := func(w *world) side {
		t.Helper()
		ports, err := w.cluster.Redis()
		if err != nil {
			t.Fatal(err)
		}
		return dialSide(t, ports[0])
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
			return port.ask(add...)[0] == ':' && port.ask("DEL", "large")[0] == ':' && port.ask("SADD", "large", member)[0] == ':'
		})
		redis.must("DEL", "large")
		redis.must("SADD", "large", member)
	}
	reclaimed := func(w *world, when string) {
		t.Helper()
		testenv.Eventually(t, "the space "+when, func() bool { return w.countRecords(t, "temp") < 600 })
	}
	found := func(w *world, when string) {
		t.Helper()
		port := dial(w)
		// The Redis port may still route to the table that had the name before.
		testenv.Eventually(t, "the keys "+when, func() bool {
			return port.Do("SMEMBERS large") == redis.Do("SMEMBERS large") && port.Do("DBSIZE") == fmt.Sprintf(":%d\r\n", keyCount)
		})
		if keys := same(t, redis, port, 0); keys != keyCount {
			t.Errorf("%s: %d keys", when, keys)
		}
		for _, line := range []string{"PEXPIRETIME list", "PEXPIRETIME events", "PFCOUNT seen", "XPENDING events workers", "XINFO GROUPS events"} {
			if got, want := port.Do(line), redis.Do(line); got != want {
				t.Errorf("%s: %s: got %q, want %q", when, line, got, want)
			}
		}
		if envs := w.script(t, when, "pegasus-shell -t temp get_app_envs"); !strings.Contains(envs, "slots") {
			t.Errorf("%s: %s", when, envs)
		}
	}

	here.script(t, "an import", "pegasus-shell drop temp --yes\npegasus-shell create temp -p 8 -r 1 -e redis.layout=slots\n"+
		"pegasus-shell -t temp redis_import "+filepath.Join(filepath.Dir(socket), "dump.rdb"))
	found(here, "after an import")
	replaceLarge("restored")
	here.script(t, "a restore", "pegasus-shell backup temp local --wait\npegasus-shell drop temp --yes\npegasus-shell restore -a temp -b local --wait")
	found(here, "after a restore")
	reclaimed(here, "after a restore")
	here.script(t, "a merge", "pegasus-shell merge temp --to 2 --yes")
	found(here, "after a merge")
	replaceLarge("split")
	here.script(t, "a split", "pegasus-shell split temp --to 4 --wait")
	found(here, "after a split")
	reclaimed(here, "after a split")
	replaceLarge("exported")
	export := filepath.Join(t.TempDir(), "temp.csv")
	here.script(t, "an export", "pegasus-shell -t temp export "+export+"\npegasus-shell drop temp --yes\n"+
		"pegasus-shell create temp -p 4 -r 1 -e redis.layout=slots\npegasus-shell -t temp import "+export)
	found(here, "after an export")

	here.script(t, "here", "pegasus-shell add_cluster there 2 "+there.cluster.Metas()[0]+" --own_id 1")
	there.script(t, "there", "pegasus-shell add_cluster here 1 "+here.cluster.Metas()[0]+" --own_id 2")
	if out, err := here.Try(t, "pegasus-shell add_dup temp there --wait -r 1"); err == nil || !strings.Contains(out, "has another redis.layout") {
		t.Errorf("into an ordinary table: %v: %s", err, out)
	}
	there.script(t, "making room", "pegasus-shell drop temp --yes")
	found(there, "in the other cluster")
	replaceLarge("duplicated")
	found(there, "after a duplicated deletion")
	reclaimed(there, "in the other cluster")
}
