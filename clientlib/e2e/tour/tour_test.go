// Package tour takes one real cluster through the main features. It is the only subject of the
// end-to-end tests that `make test` runs, so none of its verdicts depends on the machine's speed.
package tour

import (
	"fmt"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
)

const (
	keys  = 50
	shell = "pegasus-shell --timeout 90s "
)

// tour writes in rounds. Each increments a counter of every key, and appends to a Redis list.
type tour struct {
	*testcluster.Cluster
	t      *testing.T
	client *clientlib.Client
	redis  *redistest.Conn
	rounds int
}

func key(i int) []byte { return fmt.Append(nil, "key", i) }

func (r *tour) expect(command, want string) {
	r.t.Helper()
	if got := r.redis.Do(command); got != want+"\r\n" {
		r.t.Fatalf("%s: got %q, want %q", command, got, want)
	}
}

// open selects a table for both protocols.
func (r *tour) open(name string) *clientlib.Table {
	r.t.Helper()
	table, err := r.client.OpenTable(r.t.Context(), name)
	r.Must(err)
	r.expect("SELECT "+name, "+OK")
	return table
}

func (r *tour) writeRound() {
	r.t.Helper()
	r.rounds++
	table := r.open("temp")
	for i := range keys {
		if sum, err := table.Incr(r.t.Context(), key(i), []byte("n"), 1); err != nil || sum != int64(r.rounds) {
			r.t.Fatalf("incr of %s: got %d, %v, want %d", key(i), sum, err, r.rounds)
		}
		r.expect(fmt.Sprintf("RPUSH list%d %d", i, r.rounds), fmt.Sprint(":", r.rounds))
	}
}

// verify checks through both protocols and the shell that a table has the writes of so many rounds.
func (r *tour) verify(name string, rounds int) {
	r.t.Helper()
	table, want := r.open(name), fmt.Sprint(rounds)
	for i := range keys {
		if value, err := table.Get(r.t.Context(), key(i), []byte("n")); err != nil || string(value) != want {
			r.t.Fatalf("get of %s in %s: got %q, %v, want %s", key(i), name, value, err, want)
		}
		r.expect(fmt.Sprintf("HGET %s n", key(i)), "$1\r\n"+want)
		r.expect(fmt.Sprint("LLEN list", i), ":"+want)
	}
	r.Shell().Succeeds(r.t, shell+"-t "+name+" get key0 n", `"`+want+`"`)
}

// connectRedis connects to the Redis port of a server other than the excluded one.
func (r *tour) connectRedis(excluded *onebox.Node) {
	r.t.Helper()
	ports, err := r.Redis()
	r.Must(err)
	if excluded != nil && excluded.Address == r.Replicas()[0] {
		ports = ports[1:]
	}
	r.redis = redistest.Dial(r.t, ports[0])
}

func TestTour(t *testing.T) {
	testcluster.ShortLeases(t)
	c := testcluster.Start(t, onebox.Options{
		Shards: 2, Redis: true, Env: []string{testcluster.LongLimits},
		Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 3}},
	})
	c.PlanFailovers(c.Names(onebox.Replica)...) // a stall may cause more, which clients must not notice either
	r := &tour{Cluster: c, t: t, client: c.Connect()}
	r.connectRedis(nil)
	r.writeRound()
	r.verify("temp", 1)

	c.Shell().Succeeds(t, shell+"split temp --wait --yes", "4 partitions")
	r.writeRound()
	r.verify("temp", 2)

	c.Shell().Succeeds(t, shell+"backup temp local --wait")

	c.Settle()
	primary := c.Members("temp")[0][0]
	r.connectRedis(primary)
	c.Must(c.Kill(primary.Name))
	r.writeRound()
	r.verify("temp", 3)
	c.Must(c.Start(primary.Name))
	c.Settle()

	c.Shell().Succeeds(t, shell+"restore -a temp -b local -n restored --wait")
	r.verify("restored", 2)
	r.verify("temp", 3)
}
