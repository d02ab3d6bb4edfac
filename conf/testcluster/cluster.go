// Package testcluster is the harness of this project's tests on real clusters. It starts a cluster,
// connects clients, runs the shell and injects faults. Package onebox manages the processes.
//
// Every wait is bounded by Timeout. Leases and time limits are long unless the test calls
// ShortLeases, so that a starved machine causes no failover and sheds no request. A failover that
// no injected fault explains fails the test.
package testcluster

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// Timeout bounds every wait. Only a failing test uses it up.
const Timeout = testenv.Timeout

// Cluster is a running cluster that belongs to a test. Methods that return no error end that test
// when they fail.
type Cluster struct {
	*onebox.Cluster
	t       testing.TB
	network *onebox.Network
	audit   *failoverAudit

	servers    servers
	simulation Simulation // nil for a real cluster
}

// Start starts a cluster, creates the tables of o with all their members, and stops the cluster
// when the test ends. With -short it skips the test.
func Start(t testing.TB, o onebox.Options) *Cluster {
	t.Helper()
	if IsSimulated(t) {
		return startSimulation(t, o)
	}
	o.Steady = o.Steady || !shortLeases.has(t)
	if !defaultLimits.has(t) {
		o.Env = append(slices.Clip(o.Env), LongLimits)
	}
	// A test with its own directory may depend on the log's size, and releases before 1.3.0 refuse
	// segments that small.
	o.SmallLog = o.SmallLog || o.Dir == "" && o.Bin == ""
	c := &Cluster{Cluster: onebox.Start(t, o), t: t, network: o.Network}
	c.servers = c.Cluster
	c.audit = newFailoverAudit(c.Nodes)
	// This runs before the cleanup that stops the servers, which causes failovers of its own.
	t.Cleanup(c.rejectUnplannedFailovers)
	return c
}

// In returns the same cluster for use in a subtest.
func (c *Cluster) In(t testing.TB) *Cluster {
	sub := *c
	sub.t = t
	return &sub
}

// Must ends the test if err is not nil.
func (c *Cluster) Must(err error) {
	c.t.Helper()
	testenv.Must(c.t, err)
}

// Context returns a context that ends after Timeout, or with the test.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	t.Cleanup(cancel)
	return ctx
}

// Connect returns a client of the first administrator, which is closed when the test ends.
func (c *Cluster) Connect() *clientlib.Client {
	c.t.Helper()
	o := clientlib.Options{Timeout: Timeout, Logger: slog.New(slog.DiscardHandler)}
	c.AsAdministrator(&o)
	return c.ConnectWith(o)
}

// ConnectWith is Connect with only the given options and credentials.
func (c *Cluster) ConnectWith(o clientlib.Options) *clientlib.Client {
	c.t.Helper()
	client, err := clientlib.Dial(c.Locate(o))
	c.Must(err)
	c.t.Cleanup(func() { _ = client.Close() }) // the test may have closed it
	return client
}

// inspect polls check with a client that has the servers' current credentials, since tests change
// the security settings and the users of a running cluster.
func (c *Cluster) inspect(subject string, check func(context.Context, *clientlib.Client) error) {
	c.t.Helper()
	client, err := c.Client()
	c.Must(err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	var last error
	testenv.Succeeds(c.t, subject, func() error {
		// The error of a check that the deadline has cut short says less than the one before it.
		if err := check(ctx, client); err == nil || last == nil || ctx.Err() == nil {
			last = err
		}
		return last
	})
}

// Settle waits until every partition of every table serves, and has as many members as its table
// wants, or all replica servers.
func (c *Cluster) Settle() {
	c.t.Helper()
	servers := len(c.Replicas())
	c.inspect("the cluster to settle", func(ctx context.Context, client *clientlib.Client) error {
		tables, err := client.ListTables(ctx, proto.AppAvailable)
		for i := 0; err == nil && i < len(tables); i++ {
			err = client.WaitHealthy(ctx, tables[i].AppName, min(int(tables[i].MaxReplicaCount), servers))
		}
		return err
	})
}

// Members returns the servers of each partition of a table, the primary first. It waits until all
// partitions have a primary.
func (c *Cluster) Members(table string) (partitions [][]*onebox.Node) {
	c.t.Helper()
	c.inspect("the primaries of "+table, func(ctx context.Context, client *clientlib.Client) error {
		config, err := client.QueryConfig(ctx, table)
		if err != nil {
			return err
		}
		partitions = nil
		for _, p := range config.Partitions {
			if !p.Primary.IsValid() {
				return fmt.Errorf("partition %v has no primary", p.PID)
			}
			members := []*onebox.Node{c.At(p.Primary.String())}
			for _, address := range p.Secondaries {
				members = append(members, c.At(address.String()))
			}
			partitions = append(partitions, members)
		}
		return nil
	})
	return partitions
}

// Named returns the server with a name such as "replica2".
func (c *Cluster) Named(name string) *onebox.Node {
	c.t.Helper()
	n, err := c.Node(name)
	c.Must(err)
	return n
}

// At returns the server with an address.
func (c *Cluster) At(address string) *onebox.Node {
	c.t.Helper()
	i := slices.IndexFunc(c.Nodes, func(n *onebox.Node) bool { return n.Address == address })
	if i < 0 {
		c.t.Fatalf("no server has the address %s", address)
	}
	return c.Nodes[i]
}

// Names returns the names of the servers of one kind.
func (c *Cluster) Names(kind onebox.Kind) (names []string) {
	for _, n := range c.Nodes {
		if n.Kind == kind {
			names = append(names, n.Name)
		}
	}
	return names
}
