package duplication

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// The former cluster reaps keys and takes writes that it cannot send, and the application then goes
// on in the other cluster. When the former cluster returns, both end with the same whole keys.
func TestRedisKeysSurviveASwitchOver(t *testing.T) { simulated.Run(t, testRedisKeysSurviveASwitchOver) }

func testRedisKeysSurviveASwitchOver(t *testing.T) {
	testcluster.ShortLeases(t)
	options := onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}}}
	former, active := fixture.Start(t, options), fixture.Start(t, options)
	former.Script(t, "one way", "pegasus-shell add_cluster there 2 "+active.Cluster.Metas()[0]+" --own_id 1\npegasus-shell add_dup temp there --wait")
	active.Script(t, "the way back", "pegasus-shell add_cluster here 1 "+former.Cluster.Metas()[0]+" --own_id 2\npegasus-shell add_dup temp here --wait")
	// expect waits until each line of "COMMAND => REPLY" holds, and runs no line again that has.
	expect := func(w *fixture.World, lines ...string) fixture.Redis {
		t.Helper()
		ports, err := w.Cluster.Redis()
		w.Cluster.Must(err)
		port := fixture.DialRedis(t, ports[0])
		for _, line := range lines {
			command, want, _ := strings.Cut(line, " => ")
			testenv.Eventually(t, line, func() bool { return strings.Join(strings.Fields(port.Do(command)), " ") == want })
		}
		return port
	}
	port := expect(former, "SADD small a => :1", "RPUSH list a b c => :3", "ZADD scores 1 a => :1")
	members, fields := []any{"SADD", "large"}, []any{"HSET", "hash"}
	for i := range 2000 {
		members, fields = append(members, i), append(fields, i, i)
	}
	port.Must(members...)
	port.Must(fields...)
	port.Must("XADD", "stream", "1-1", "f", "v")
	const readable = "MGET a b c d => *4 $-1 $-1 $-1 $-1" // keys of both partitions
	expect(active, "SCARD large => :2000", "HLEN hash => :2000", "XLEN stream => :1", "LLEN list => :3", "SCARD small => :1", "ZCARD scores => :1")

	active.Cluster.Must(active.Cluster.Kill("replica1"))
	expect(former, "PEXPIRE large 1 => :1", "PEXPIRE hash 1 => :1", "PEXPIRE stream 1 => :1", "SADD small b => :1", "RPOP list => $1 c", "ZADD scores 2 a => :0")
	testenv.Eventually(t, "the reaper", func() bool { return former.CountRecords(t, "temp") < 20 })
	former.Cluster.Must(former.Cluster.Kill("replica1"))
	active.Cluster.Must(active.Cluster.Start("replica1"))
	expect(active, readable, "EXPIRE large 86400 => :1", "HSET hash f v => :1", "XADD stream 2-1 f v => $3 2-1", "SADD small c => :1", "RPUSH list d => :4", "ZADD scores 3 a => :0")
	former.Cluster.Must(former.Cluster.Start("replica1"))

	for _, w := range []*fixture.World{active, former} {
		expect(w, "SCARD small => :3", "LRANGE list 0 -1 => *3 $1 a $1 b $1 d", "LLEN list => :3", "ZRANGE scores 0 -1 WITHSCORES => *2 $1 a $1 3",
			"SCARD large => :2000", "SISMEMBER large 1999 => :1", "HLEN hash => :2001", "HGET hash 0 => $1 0", "XLEN stream => :2",
			"XRANGE stream - 1-1 => *1 *2 $3 1-1 *2 $1 f $1 v")
		w.AwaitSuccess(t, "pegasus-shell check_keys temp --wait")
	}
	former.AwaitSuccess(t, "pegasus-shell verify_duplication temp there --settle 1s")
}

// A split leaves each record in both halves, and only its owner deletes it.
func TestDuplicationAfterASplitRevivesNothing(t *testing.T) {
	simulated.Run(t, testDuplicationAfterASplitRevivesNothing)
}

func testDuplicationAfterASplitRevivesNothing(t *testing.T) {
	here, there := pair(t, 1)
	table, want := fixture.OpenTemp(t, here, testcluster.Timeout), map[string]string{}
	for i := range 40 {
		here.Cluster.Must(table.Set(t.Context(), fmt.Append(nil, i), nil, []byte("v")))
	}
	here.Script(t, "a split", "pegasus-shell split temp --to 8 --wait")
	for i := range 40 {
		if i%4 == 0 {
			want[fmt.Sprint(i, "/")] = "v"
		} else {
			here.Cluster.Must(table.Del(t.Context(), fmt.Append(nil, i), nil))
		}
	}
	here.Script(t, "a duplication", "pegasus-shell add_dup temp there --wait")
	if got := fixture.Contents(t, there, "temp"); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
