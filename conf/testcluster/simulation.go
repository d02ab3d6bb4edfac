package testcluster

import (
	"sync"
	"testing"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
)

// servers controls the servers of a cluster: processes of onebox, or a Simulation.
type servers interface {
	Start(names ...string) error
	Kill(names ...string) error
	Pause(names ...string) error
	Resume(name string) error
	RestartProcess(name string) error
	WipeData(name string) error
	Redis() ([]string, error)
	Client() (*clientlib.Client, error)
}

// Simulation is a cluster within the process of its test. It is an interface so that only the tests
// that use one link the servers.
type Simulation interface {
	servers
	Dir() string
	Nodes() []*onebox.Node
	// Log returns the log of a server.
	Log(name string) []byte
	// Complete adds the network to a client's options.
	Complete(*clientlib.Options)
	// Cut drops the packets from one server to another until Mend.
	Cut(from, to string)
	Mend()
	// Shell runs one pegasus-shell, and Script several. Both return the output and the exit code.
	Shell(args []string, stdin string) (string, int)
	Script(text string) (string, int)
}

var simulators sync.Map // by test

// Simulate makes Start call start for the clusters of a test. Their servers have no configuration
// files, log files, signals, clock shifts, holds or TLS.
func Simulate(t testing.TB, start func(onebox.Options) Simulation) {
	simulators.Store(t, start)
	t.Cleanup(func() { simulators.Delete(t) })
}

// IsSimulated reports whether a test has called Simulate.
func IsSimulated(t testing.TB) bool {
	_, found := simulators.Load(t)
	return found
}

func startSimulation(t testing.TB, o onebox.Options) *Cluster {
	start, _ := simulators.Load(t)
	s := start.(func(onebox.Options) Simulation)(o)
	c := &Cluster{Cluster: &onebox.Cluster{Dir: s.Dir(), Nodes: s.Nodes()}, t: t, servers: s, simulation: s}
	c.audit = &failoverAudit{nodes: c.Nodes, log: func(n *onebox.Node) ([]byte, error) { return s.Log(n.Name), nil }}
	t.Cleanup(c.rejectUnplannedFailovers)
	return c
}

// Start starts servers that are not running.
func (c *Cluster) Start(names ...string) error { return c.servers.Start(names...) }

// Resume ends the pause of a server.
func (c *Cluster) Resume(name string) error { return c.servers.Resume(name) }

// WipeData erases the data of a server that is not running.
func (c *Cluster) WipeData(name string) error { return c.servers.WipeData(name) }

// Redis returns the Redis ports of the replica servers.
func (c *Cluster) Redis() ([]string, error) { return c.servers.Redis() }

// Client returns a client with the servers' credentials, which the caller closes.
func (c *Cluster) Client() (*clientlib.Client, error) { return c.servers.Client() }

// Locate adds the meta servers to a client's options, and the network if it is simulated.
func (c *Cluster) Locate(o clientlib.Options) clientlib.Options {
	o.Metas = c.Metas()
	if c.simulation != nil {
		c.simulation.Complete(&o)
	}
	return o
}
