//go:build cgo

// Package simulated runs an end-to-end test on package simcluster, where waiting takes no time.
// The test starts and breaks its cluster through package testcluster as usual.
package simulated

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/sim/simcluster"
)

// Run runs a test whose clusters are simulated. The test must not be parallel, and has no subtests.
func Run(t *testing.T, test func(*testing.T)) { RunWithLatency(t, 200*time.Microsecond, test) }

// Subtest is Run for a subtest.
func Subtest(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { Run(t, test) })
}

// RunWithLatency is Run on a slower network, which limits the cost of clients that never pause.
func RunWithLatency(t *testing.T, latency time.Duration, test func(*testing.T)) {
	testenv.Integration(t)
	leak := simcluster.Virtual(t, func(t *testing.T) {
		var all []*simcluster.Cluster
		testcluster.Simulate(t, func(o onebox.Options) testcluster.Simulation {
			if o.Tables == nil && !o.NoTables {
				o.Tables = onebox.DefaultTables
			}
			all = append(all, simcluster.Start(t, translate(t, o, latency), all...))
			return prepare(t, all[len(all)-1], o.Tables)
		})
		test(t)
	})
	testenv.Must(t, leak)
}

// cluster implements testcluster.Simulation.
type cluster struct {
	*simcluster.Cluster
	t       *testing.T
	servers map[string]*simcluster.Server
	resumes sync.Map // of the paused servers, by name
	mends   []func()
}

func prepare(t *testing.T, started *simcluster.Cluster, tables []onebox.Table) *cluster {
	c := &cluster{Cluster: started, t: t, servers: map[string]*simcluster.Server{}}
	for _, s := range slices.Concat(c.Metas, c.Replicas) {
		c.servers[s.Name] = s
	}
	var client clientlib.Options
	c.Complete(&client)
	testenv.ReplaceNetwork(t, client.Dial)
	for _, table := range tables {
		ctx, members := testcluster.Context(t), min(table.Replicas, len(c.Replicas))
		_, err := c.Cluster.Client.CreateTable(ctx, clientlib.TableSpec{Name: table.Name, Partitions: int32(table.Partitions), Replicas: int32(members)})
		testenv.Must(t, cmp.Or(err, c.Cluster.Client.WaitHealthy(ctx, table.Name, members)))
	}
	return c
}

func (c *cluster) Nodes() (nodes []*onebox.Node) {
	for _, s := range c.Metas {
		nodes = append(nodes, &onebox.Node{Kind: onebox.Meta, Name: s.Name, Dir: filepath.Join(c.Dir(), s.Name), Address: s.Address()})
	}
	for _, s := range c.Replicas {
		nodes = append(nodes, &onebox.Node{Kind: onebox.Replica, Name: s.Name, Dir: filepath.Join(c.Dir(), s.Name), Address: s.Address()})
	}
	return nodes
}

func (c *cluster) Log(name string) (log []byte) {
	for line := range strings.Lines(c.Logs(math.MaxInt)) {
		if strings.Contains(line, "s "+name+".") || strings.Contains(line, "s "+name+":") {
			log = append(log, line...)
		}
	}
	return log
}

func (c *cluster) Redis() (ports []string, _ error) {
	for _, s := range c.Replicas {
		ports = append(ports, s.RedisAddress())
	}
	return ports, nil
}

func (c *cluster) Client() (*clientlib.Client, error) { return c.NewClient(clientlib.Options{}) }

// each acts on several servers at one moment.
func (c *cluster) each(names []string, act func(*simcluster.Server) error) error {
	errs := make([]error, len(names))
	var all sync.WaitGroup
	for i, name := range names {
		all.Go(func() { errs[i] = act(c.servers[name]) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// Start waits until the replica servers among names have registered, if all meta servers run.
func (c *cluster) Start(names ...string) error {
	err := c.each(names, (*simcluster.Server).Start)
	if err != nil || slices.ContainsFunc(c.Metas, func(s *simcluster.Server) bool { return !s.Running() }) {
		return err
	}
	return c.awaitRegistration(names)
}

func (c *cluster) awaitRegistration(names []string) error {
	return simcluster.Await(testenv.Timeout, func(ctx context.Context) error {
		alive, err := c.Cluster.Client.ListNodes(ctx, proto.NodeAlive)
		for _, name := range names {
			s := c.servers[name]
			if s.Disk != nil && !slices.ContainsFunc(alive, func(n proto.NodeInfo) bool { return n.Node.String() == s.Address() }) {
				return cmp.Or(err, fmt.Errorf("%s has not registered", name))
			}
		}
		return nil
	})
}

func (c *cluster) Kill(names ...string) error { return c.each(names, (*simcluster.Server).Kill) }
func (c *cluster) WipeData(name string) error { return c.servers[name].Wipe() }

func (c *cluster) RestartProcess(name string) error {
	if s := c.servers[name]; s.Running() {
		if err := s.Stop(); err != nil {
			return err
		}
	}
	return c.Start(name)
}

func (c *cluster) Pause(names ...string) error {
	for _, name := range names {
		c.resumes.Store(name, c.servers[name].Pause())
	}
	return nil
}

func (c *cluster) Resume(name string) error {
	resume, paused := c.resumes.LoadAndDelete(name)
	if !paused {
		return fmt.Errorf("%s is not paused", name)
	}
	resume.(func())()
	return nil
}

func (c *cluster) Cut(from, to string) {
	c.mends = append(c.mends, c.Network.Cut(c.servers[from].IP, c.servers[to].IP))
}

func (c *cluster) Mend() {
	for _, mend := range c.mends {
		mend()
	}
	c.mends = nil
}
