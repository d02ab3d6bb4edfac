// Package onebox runs a whole cluster on one machine: metas and replica servers as separate processes on 127.0.0.1, each
// with a configuration file that a person can read and edit. The command pegasus-onebox and tests of the whole system
// stand on it.
//
// It knows the daemons from outside only: their command line, their signals, their ports and the client protocol. All
// state is the folder: nodes are its subfolders, addresses come from their files, so a second process (or a person)
// finds the cluster that a first one left, and an edited file counts at the next start.
//
//	DIR/meta1/meta.toml        configuration
//	DIR/meta1/meta.log         everything that the daemon printed
//	DIR/meta1/pid              its process and the time of its start, while it runs
//	DIR/meta1/data/            its journal
//	DIR/replica1/replica.toml  and so on
//	DIR/secure/                certificates, secrets and keys of a cluster that was started with Options.Secure or parts of it
package onebox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"pegasus/conf"
)

// Options describe a cluster. The zero value of a field means its default.
type Options struct {
	Dir      string // folder of the cluster, made when absent; needed
	Bin      string // folder of pegasus-meta and pegasus-replica; needed
	Metas    int    // 1 to 5, default 3
	Replicas int    // 1 to 9 or, with Network, to 250; default 3
	Shards   int    // event loops per replica server, 1 to 8 or, with FreePorts, to 64; default 1
	// Zones are given to the replica servers in turn, as their node.zone.
	Zones []string
	// NoShardPorts leaves node.shard_port_base at 0, so that all connections use the node port.
	NoShardPorts bool
	// FreePorts takes ports that nobody uses instead of 34601, 34801 and so on. They are kept until Release.
	FreePorts bool
	// Tables are made at the start, unless there are tables of these names, with whatever
	// partitions and settings. They have no more replicas than there are servers. Default: temp and
	// stat, as in the onebox of Apache Pegasus.
	Tables []Table
	// NoTables leaves the cluster without tables.
	NoTables bool
	// Sync is log.sync of the replica servers, default "group".
	Sync string
	// SmallLog makes log segments of 8 MiB instead of 32 MiB, so that servers fill less with zeros
	// when they start. It also lowers log.max_pending to 4 MiB; writes beyond that get ERR_BUSY.
	SmallLog bool
	// Steady raises leases and grace periods to about a minute, so that a busy machine causes no
	// failover. It is for tests that need none. It excludes [replication] in ReplicaExtra.
	Steady bool
	// Env has further environment variables for the daemons, as NAME=value. They are not stored.
	Env []string
	// DieWithParent kills the daemons when this process ends, however it ends.
	DieWithParent bool
	// Debug gives every daemon a debug port on 127.0.0.1. It cannot be had with Network.
	Debug bool
	// Redis gives every replica server a port for clients of Redis: 6379, 6380 and so on, or a free
	// one. The databases 0, 1 and so on are the tables that are made at the start. Tables named
	// places and places_geo, once they are made, are one of points and its index.
	Redis bool
	// DevDatabases gives the cluster the Redis databases of a development server, and implies Redis:
	// the tables db0 to db15, followed by Tables, whose default is then only DevTable.
	DevDatabases bool
	// RedisLayout is the layout of those databases, and implies DevDatabases: "single", the default,
	// or "spread" with SpreadPartitions partitions each. Existing databases keep their layout.
	RedisLayout string
	// SpreadDatabase gives a new cluster Redis ports and, in addition to Tables, the database 0:
	// the table db0 with the spread layout and local reads. Whenever Up finds a default Redis port
	// of that cluster taken, it chooses the next free one. Redis and DevDatabases take precedence.
	SpreadDatabase bool
	// MetaExtra and ReplicaExtra are TOML tables for the end of the nodes' files, other than those that are there already. A
	// table [store] takes the place of the one that would be there, which is for servers that share a small machine.
	MetaExtra, ReplicaExtra string
	// Secure makes a cluster that nobody reads along with, and that only those can use who log in:
	// it is TLS and Logins together.
	Secure bool
	// MinPasswordLength is login.min_password_length of a new cluster with logins.
	MinPasswordLength int
	// TLS has the servers require it, Logins too, with a secret of the servers and a first
	// administrator. Encrypted has replica servers keep their data encrypted. What they need of
	// certificates, secrets and keys is in the folder "secure".
	TLS, Logins, Encrypted bool
	// Network gives every node a network namespace of its own; see there.
	Network *Network
	// Progress gets a line per step; nil means none.
	Progress io.Writer
}

// Table is one table to make at the start.
type Table struct {
	Name       string
	Partitions int
	Replicas   int
}

// DefaultTables are what clients' test suites expect of a onebox.
var DefaultTables = []Table{{"temp", 8, 3}, {"stat", 4, 3}}

// ErrExists means that a folder holds a cluster of another shape than asked for.
var ErrExists = errors.New("onebox: the directory holds a different cluster")

// Timeout bounds waiting for a cluster to become healthy, or for one daemon to stop or come back. A daemon may wait for its port for a
// minute (loop.Listen).
const Timeout = 90 * time.Second

func (o *Options) ensureDefaults() error {
	if o.Dir == "" || o.Bin == "" {
		return errors.New("onebox: Dir and Bin are required")
	}
	var err error
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return err
	}
	if o.Bin, err = filepath.Abs(o.Bin); err != nil {
		return err
	}
	setDefault(&o.Metas, 3)
	setDefault(&o.Replicas, 3)
	setDefault(&o.Shards, 1)
	if o.Secure {
		o.TLS, o.Logins = true, true
	}
	mostShards := 8 // the fixed ports of two servers are shardStep apart
	if o.FreePorts && o.Network == nil {
		mostShards = 64
	}
	mostReplicas := 9
	if o.Network != nil {
		mostReplicas = 250 // the number of a server is the last byte of its address
	}
	for _, n := range []struct {
		what       string
		have, most int
	}{{"metas", o.Metas, 5}, {"replica servers", o.Replicas, mostReplicas}, {"event loops per replica server (shards)", o.Shards, mostShards}} {
		if n.have < 1 || n.have > n.most {
			return fmt.Errorf("onebox: %d %s: want 1 to %d", n.have, n.what, n.most)
		}
	}
	switch o.Sync {
	case "":
		o.Sync = "group"
	case "group", "os":
	default:
		return fmt.Errorf("onebox: sync %q: want group or os", o.Sync)
	}
	if err := CheckRedisLayout(o.RedisLayout); err != nil {
		return fmt.Errorf("onebox: %w", err)
	}
	o.Redis = o.Redis || o.DevDatabases
	if o.Tables == nil && !o.NoTables {
		if o.Tables = DefaultTables; o.DevDatabases {
			o.Tables = []Table{{DevTable, devPartitions, 3}}
		}
	}
	if o.Progress == nil {
		o.Progress = io.Discard
	}
	return nil
}

func setDefault(n *int, value int) {
	if *n == 0 {
		*n = value
	}
}

// Cluster is a set of daemons in a folder. Its methods may be called by one goroutine at a time.
type Cluster struct {
	Dir   string
	Nodes []*Node // metas first

	bin      string
	env      []string
	progress io.Writer
	spawn    spawner
	ports    *reservation
	network  *Network // nil: all nodes share that of this process
}

// Up starts the cluster of o, making its folder first if needed, and returns when all daemons serve and all tables can
// be written. What already runs is left alone. On an error the daemons that this call started are stopped again.
func Up(ctx context.Context, o Options) (*Cluster, error) {
	databases, exists := databasesIn(o.Dir)
	o.DevDatabases = o.DevDatabases || o.RedisLayout != "" || o.Tables == nil && !o.NoTables && slices.Equal(databases, append(DevDatabaseNames(), DevTable))
	o.SpreadDatabase = o.SpreadDatabase && !o.Redis && !o.DevDatabases && (!exists || slices.Equal(databases, DevDatabaseNames()[:1]))
	asked := o
	if err := o.ensureDefaults(); err != nil {
		return nil, err
	}
	if err := haveBinaries(o.Bin); err != nil {
		return nil, err
	}
	ports, err := layOut(&o)
	if err != nil {
		return nil, err
	}
	c, err := Open(o.Dir, o.Bin)
	if err != nil {
		ports.release()
		return nil, err
	}
	c.ports, c.progress, c.network = ports, o.Progress, o.Network
	c.env = o.Env
	if o.DieWithParent {
		c.spawn = newDyingSpawner()
	}
	if err := c.network.connect(c.Nodes); err != nil {
		c.Release()
		return nil, err
	}
	before := ports == nil
	if before && o.Logins && !c.Secured() {
		c.Release()
		return nil, fmt.Errorf("%w: %s has a cluster without logins; docs/operate/authentication.md says how to secure it, or wipe it to create another one", ErrExists, o.Dir)
	}
	if before {
		if err := c.tellIgnored(&asked); err != nil {
			c.Release()
			return nil, err
		}
	} else if err := c.portFree(c.Nodes[0]); err != nil {
		err = errors.Join(err, c.Wipe()) // so that another call may choose other ports
		c.Release()
		return nil, err
	}
	if err := c.up(ctx, &o, before); err != nil {
		c.Release()
		return nil, err
	}
	return c, nil
}

// up starts what does not run. before says that the cluster was there already.
func (c *Cluster) up(ctx context.Context, o *Options, before bool) (err error) {
	if err := c.moveRedisPorts(); err != nil {
		return err
	}
	var started []*Node
	defer func() {
		if err == nil {
			return
		}
		for _, n := range started {
			// The first error is the one to tell; a daemon that does not stop is killed.
			_ = c.stop(context.WithoutCancel(ctx), n)
		}
	}()
	for _, n := range c.Nodes {
		if n.PID() != 0 {
			continue
		}
		if err := c.start(n); err != nil {
			return err
		}
		started = append(started, n)
		fmt.Fprintf(c.progress, "started %-9s %s  pid %d\n", n.Name, n.Address, n.PID())
	}
	if err := c.waitServing(ctx, c.Nodes); err != nil {
		return err
	}
	if err := c.addAdministrator(ctx); err != nil {
		return err
	}
	return c.makeTables(ctx, o, before)
}

// Open finds the cluster in a folder without touching its processes.
func Open(dir, bin string) (*Cluster, error) {
	c, err := OpenToEnd(dir, bin)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// OpenToEnd is Open for those who only stop the cluster, or remove it. There is one beside an error
// of a configuration file, which says nothing of processes and data.
func OpenToEnd(dir, bin string) (*Cluster, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	nodes, err := findNodes(dir)
	if len(nodes) == 0 {
		return nil, err
	}
	return &Cluster{Dir: dir, Nodes: nodes, bin: bin, progress: io.Discard, spawn: plainSpawner{}}, err
}

// Metas returns the addresses of the meta servers, in the order of their names.
func (c *Cluster) Metas() []string { return c.addresses(Meta) }

// Replicas returns the addresses of the replica servers, in the order of their names.
func (c *Cluster) Replicas() []string { return c.addresses(Replica) }

// Redis returns where the replica servers take clients of Redis, those of them that do.
func (c *Cluster) Redis() (list []string, err error) {
	for _, n := range c.Nodes {
		if n.Kind != Replica {
			continue
		}
		have, err := conf.LoadReplica(n.Config())
		if err != nil {
			return nil, err
		}
		if have.Redis.Listen != "" {
			list = append(list, have.Redis.Listen)
		}
	}
	return list, nil
}

func (c *Cluster) addresses(k Kind) (list []string) {
	for _, n := range c.Nodes {
		if n.Kind == k {
			list = append(list, n.Address)
		}
	}
	return list
}

// Node returns the node with a name such as "replica2".
func (c *Cluster) Node(name string) (*Node, error) {
	for _, n := range c.Nodes {
		if n.Name == name {
			return n, nil
		}
	}
	return nil, fmt.Errorf("onebox: no node %q in %s", name, c.Dir)
}

// Restart stops a node in the orderly way if it runs, starts it, and returns when it serves. If no other node is down
// then, it also waits until all tables can be read again.
func (c *Cluster) Restart(name string) error {
	if err := c.RestartProcess(name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	return c.waitTables(ctx)
}

// RestartProcess is Restart without the wait for the tables. During a rolling upgrade they may never
// be complete, because the job already drains the next server.
func (c *Cluster) RestartProcess(name string) error {
	n, err := c.Node(name)
	if err != nil {
		return err
	}
	if err := haveBinaries(c.bin); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	if err := c.stop(ctx, n); err != nil {
		return err
	}
	if err := c.start(n); err != nil {
		return err
	}
	return c.waitServing(ctx, []*Node{n})
}

// Stop ends all daemons with SIGTERM, replica servers first, and returns when they are gone. A daemon that has not
// stopped in time is killed, and the error says so. Data stays.
func (c *Cluster) Stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	var errs []error
	for i := len(c.Nodes) - 1; i >= 0; i-- {
		errs = append(errs, c.stop(ctx, c.Nodes[i]))
	}
	return errors.Join(errs...)
}

// Release gives back what this process holds for the cluster. Daemons go on, unless they die with their parent.
func (c *Cluster) Release() {
	c.spawn.close()
	c.ports.release()
}

// Wipe removes the nodes, and the folder unless it has backups or files of others. Nothing in it
// may run.
func (c *Cluster) Wipe() error {
	for _, n := range c.Nodes {
		if n.PID() != 0 {
			return fmt.Errorf("onebox: %s is still running", n.Name)
		}
	}
	for _, n := range c.Nodes {
		if err := os.RemoveAll(n.Dir); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(filepath.Join(c.Dir, secureDir)); err != nil {
		return err
	}
	_ = os.Remove(filepath.Join(c.Dir, backupsDir)) // fails where there are backups: they stay
	if err := os.Remove(c.Dir); err != nil && !errors.Is(err, syscall.ENOTEMPTY) {
		return err
	}
	return nil
}
