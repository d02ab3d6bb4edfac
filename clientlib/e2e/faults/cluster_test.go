// Package faults breaks real clusters while clients work on them, and checks what the clients saw: every history must be
// linearizable per key, every acknowledged write must be there at the end, and what the fault leaves able to serve must
// serve. It knows the daemons from outside only: processes, signals, networks, and the client protocol.
//
// `go test` runs the scenarios every change must survive; `make faults SECONDS=n` runs all of them, and then breaks one
// cluster in random ways for n seconds.
package faults

import (
	"log/slog"
	"os"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

const (
	table      = "faults"
	partitions = 6
	replicas   = 3

	look = 20 * time.Millisecond
)

// world is a cluster under test.
type world struct {
	*testcluster.Cluster
	t      *testing.T
	client *clientlib.Client
	// localTables have the setting replica.local_reads.
	localTables []string
}

// long skips a scenario that plain `go test` has no time for: together they take minutes.
func long(t *testing.T) {
	t.Helper()
	if os.Getenv(envSeconds) == "" {
		t.Skip("takes long: make faults runs it")
	}
}

// simulate runs a scenario on a simulated cluster, except in `make faults`.
func simulate(t *testing.T, latency time.Duration, scenario func(*testing.T)) {
	if os.Getenv(envSeconds) == "" && !secured() {
		simulated.RunWithLatency(t, latency, scenario)
		return
	}
	t.Parallel()
	scenario(t)
}

func open(t *testing.T, o onebox.Options) *world {
	t.Helper()
	o.Tables = []onebox.Table{{Name: table, Partitions: partitions, Replicas: replicas}}
	return start(t, o)
}

// start is open for those who make their tables themselves.
func start(t *testing.T, o onebox.Options) *world {
	t.Helper()
	o.Shards = 2
	if secured() {
		o.Secure, o.Encrypted = true, true
	}
	return newWorld(t, testcluster.Start(t, o))
}

// newWorld connects a client that reads from all members, in tables with local reads.
func newWorld(t *testing.T, c *testcluster.Cluster) *world {
	t.Helper()
	o := clientlib.Options{Timeout: testcluster.Timeout, Logger: slog.New(slog.DiscardHandler), ReadFrom: clientlib.ReadFromAll}
	c.AsAdministrator(&o)
	return &world{Cluster: c, t: t, client: c.ConnectWith(o)}
}

// options has a client find the cluster, and come in.
func (w *world) options(o clientlib.Options) clientlib.Options {
	w.AsAdministrator(&o)
	return w.Locate(o)
}

// primaries returns the name of the node that leads each partition, as the meta leader has it.
func (w *world) primaries() (names []string) {
	w.t.Helper()
	for _, members := range w.Members(table) {
		names = append(names, members[0].Name)
	}
	return names
}

// leads returns the partitions that a node leads.
func (w *world) leads(node string) (parts []int) {
	w.t.Helper()
	for p, n := range w.primaries() {
		if n == node {
			parts = append(parts, p)
		}
	}
	return parts
}

// busiest returns the replica server that leads the most partitions.
func (w *world) busiest() string {
	w.t.Helper()
	count := map[string]int{}
	best := ""
	for _, n := range w.primaries() {
		if count[n]++; count[n] > count[best] {
			best = n
		}
	}
	return best
}

func everything() []int {
	all := make([]int, partitions)
	for p := range all {
		all[p] = p
	}
	return all
}
