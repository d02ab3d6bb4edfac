package onebox

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pegasus/conf"
)

// Kind tells the two daemons apart.
type Kind int

// The kinds of nodes.
const (
	Meta Kind = iota
	Replica
)

// String is the stem of names: of the node, its file and its program.
func (k Kind) String() string {
	if k == Meta {
		return "meta"
	}
	return "replica"
}

// Node is one daemon of a cluster.
type Node struct {
	Kind    Kind
	Name    string // "meta1", "replica2"
	Dir     string
	Address string // advertised, from its configuration
}

// Config is the path of the node's configuration file.
func (n *Node) Config() string { return filepath.Join(n.Dir, n.Kind.String()+".toml") }

// Log is the path of the file that takes everything the daemon prints.
func (n *Node) Log() string { return filepath.Join(n.Dir, n.Kind.String()+".log") }

func (n *Node) pidFile() string { return filepath.Join(n.Dir, "pid") }

// The places of a onebox that is not asked to use free ports. Clients' test suites know the first two.
const (
	metaPort  = 34601
	repPort   = 34801
	raftPort  = 34611
	shardPort = 24810 // shard 0 of the first replica server; ten further on the second one's. Outgoing connections get none below 32768
	shardStep = 10
	// The debug ports.
	metaDebugPort    = 34621
	replicaDebugPort = 34901
	redisPort        = 6379
)

// layOut writes the configuration files of o, or checks that those in the folder are of the shape asked for. It
// returns the ports that it reserved.
func layOut(o *Options) (*reservation, error) {
	nodes, err := findNodes(o.Dir)
	if err == nil {
		metas := 0
		for _, n := range nodes {
			if n.Kind == Meta {
				metas++
			}
		}
		if metas != o.Metas || len(nodes)-metas != o.Replicas {
			return nil, fmt.Errorf("%w: %s has %d meta servers and %d replica servers; omit the numbers to start it, or wipe it to create another one",
				ErrExists, o.Dir, metas, len(nodes)-metas)
		}
		return nil, nil
	}
	if !os.IsNotExist(err) {
		return nil, err
	}
	held := &reservation{}
	p := plan{o: o, name: "onebox"}
	if err := o.secure(); err != nil {
		return nil, err
	}
	p.secured, p.encrypted = o.sections()
	for i := range o.Metas {
		m := metaPlan{host: o.Network.host(Meta, i), serve: metaPort + i, raft: raftPort + i, debug: metaDebugPort + i}
		if o.FreePorts && o.Network == nil {
			if m.serve, err = held.take(3); err != nil {
				held.release()
				return nil, err
			}
			m.raft, m.debug = m.serve+1, m.serve+2
		}
		p.metas = append(p.metas, m)
	}
	for i := range o.Replicas {
		r := replicaPlan{host: o.Network.host(Replica, i), serve: repPort + i, shards: shardPort + i*shardStep, debug: replicaDebugPort + i, redis: redisPort + i}
		if o.FreePorts && o.Network == nil {
			if r.serve, err = held.take(3 + o.Shards); err != nil {
				held.release()
				return nil, err
			}
			r.debug, r.redis, r.shards = r.serve+1, r.serve+2, r.serve+3
		}
		if o.NoShardPorts {
			r.shards = 0
		}
		p.replicas = append(p.replicas, r)
	}
	if err := p.write(); err != nil {
		held.release()
		return nil, err
	}
	if !p.storeGiven() {
		block, _ := conf.Caches(o.Replicas)
		fmt.Fprintf(o.Progress, "%d replica servers share this machine: each has a block cache of %v\n", o.Replicas, block)
	}
	return held, nil
}

// tellIgnored says which options have no effect, because the files of the nodes are there already.
func (c *Cluster) tellIgnored(asked *Options) error {
	for _, n := range c.Nodes {
		if n.Kind != Replica {
			continue
		}
		have, err := conf.LoadReplica(n.Config())
		if err != nil {
			return err
		}
		for _, k := range []struct {
			key         string
			asked, have any
			differs     bool
		}{
			{"node.shards", asked.Shards, have.Node.Shards, asked.Shards != 0 && asked.Shards != have.Node.Shards},
			{"log.sync", asked.Sync, have.Log.Sync, asked.Sync != "" && asked.Sync != have.Log.Sync},
			{"redis.listen", "a port", "none", (asked.Redis || asked.DevDatabases) && have.Redis.Listen == ""},
			{"redis.tables", "db0 to db15", have.Redis.Tables, asked.DevDatabases && !beginsWithDevDatabases(have.Redis.Tables)},
			{"debug.listen", "a port", "none", asked.Debug && have.Debug.Listen == ""},
		} {
			if k.differs {
				fmt.Fprintf(c.progress, "%-9s keeps %s = %v instead of %v because the cluster already exists; to change it, edit %s and restart the node\n",
					n.Name, k.key, k.have, k.asked, n.Config())
			}
		}
	}
	return nil
}

type plan struct {
	o        *Options
	name     string
	metas    []metaPlan
	replicas []replicaPlan
	// Sections of all servers, and those of replica servers.
	secured, encrypted string
}

type metaPlan struct {
	host               string
	serve, raft, debug int
}

type replicaPlan struct {
	host                        string
	serve, shards, debug, redis int
}

const loopback = "127.0.0.1"

func address(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

func (p *plan) write() error {
	if err := os.MkdirAll(filepath.Join(p.o.Dir, backupsDir), 0o755); err != nil {
		return err
	}
	for i := range p.metas {
		if err := writeNode(p.o.Dir, Meta, i, p.meta(i)); err != nil {
			return err
		}
	}
	for i := range p.replicas {
		if err := writeNode(p.o.Dir, Replica, i, p.replica(i)); err != nil {
			return err
		}
	}
	return nil
}

func writeNode(dir string, k Kind, i int, text string) error {
	n := Node{Kind: k, Dir: filepath.Join(dir, fmt.Sprintf("%v%d", k, i+1))}
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(n.Config(), []byte(text), 0o644)
}

func (p *plan) meta(i int) string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Meta server %d of a local cluster. Only settings that differ from the defaults are here; conf/pegasus-meta.toml in the
# sources, or in /usr/share/doc/pegasus, explains every key. Paths are relative to this file. Edit it and restart the node.

cluster_name = %q

[node]
listen = %q
data_dir = "data"

[failure_detection]
grace = %q

[console]
changes = "yes"
`, i+1, p.name, address(p.metas[i].host, p.metas[i].serve), p.metaGrace())
	return b.String() + p.peers() + p.secured + backups(p.o.MetaExtra) + p.debug(p.metas[i].debug) + extra(p.o.MetaExtra)
}

// peers is the list of the meta servers in the files of each of them.
func (p *plan) peers() string {
	var b strings.Builder
	for _, m := range p.metas {
		fmt.Fprintf(&b, "\n[[peers]]\naddress = %q\nraft = %q\n", address(m.host, m.serve), address(m.host, m.raft))
	}
	return b.String()
}

// metaList is the list of the meta servers in the files of replica servers.
func (p *plan) metaList() string {
	metas := make([]string, len(p.metas))
	for i, m := range p.metas {
		metas[i] = fmt.Sprintf("%q", address(m.host, m.serve))
	}
	return "[" + strings.Join(metas, ", ") + "]"
}

// backupsDir is the folder for backups, beside those of the nodes.
const backupsDir = "backups"

// backups has the provider "local", unless the extra settings say something of backups.
func backups(extra string) string {
	if strings.Contains(extra, "[backup") {
		return ""
	}
	return fmt.Sprintf("\n# The servers share a disk with their backups.\n[backup]\nupload_rate = \"30MiB\"\n\n[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", filepath.Join("..", backupsDir))
}

func (p *plan) replica(i int) string {
	r, segment := p.replicas[i], 32*conf.MiB
	if p.o.SmallLog {
		segment = 8 * conf.MiB
	}
	return fmt.Sprintf(`# Replica server %d of a local cluster. Only settings that differ from the defaults are here; conf/pegasus-replica.toml in
# the sources, or in /usr/share/doc/pegasus, explains every key. Paths are relative to this file. Edit it and restart the node.

cluster_name = %q
metas = %s

[node]
listen = %q
data_dirs = ["data"]
shards = %d
shard_port_base = %d
%s
[log]
sync = %q
segment_size = "%v"
max_total_size = "1GiB"
max_pending = "%v"
`, i+1, p.name, p.metaList(), address(r.host, r.serve), p.o.Shards, r.shards, p.zone(i), p.o.Sync, segment, segment/2) + p.replication() + p.store() + p.secured + p.encrypted + backups(p.o.ReplicaExtra) + p.redis(&r) + p.debug(r.debug) + extra(p.o.ReplicaExtra)
}

func (p *plan) zone(i int) string {
	if len(p.o.Zones) == 0 {
		return ""
	}
	return fmt.Sprintf("zone = %q\n", p.o.Zones[i%len(p.o.Zones)])
}

func (p *plan) metaGrace() string {
	if p.o.Steady {
		return "1m"
	}
	return "3s"
}

func (p *plan) replication() string {
	if !p.o.Steady {
		return ""
	}
	return "\n[replication]\nlease = \"50s\"\ngrace = \"1m\"\n"
}

func (p *plan) storeGiven() bool { return strings.Contains(p.o.ReplicaExtra, "[store]") }

// store is the table of that name, unless ReplicaExtra has one.
func (p *plan) store() string {
	if p.storeGiven() {
		return ""
	}
	block, row := conf.Caches(p.o.Replicas)
	return fmt.Sprintf(`
# Several servers share this machine: each cache is what one server would take, divided by their number.
[store]
block_cache = "%v"
row_cache = "%v"
write_buffer = "16MiB"
write_buffer_total = "128MiB"
max_background_jobs = 2
`, block, row)
}

func (p *plan) redis(r *replicaPlan) string {
	if !p.o.Redis && !p.o.SpreadDatabase {
		return ""
	}
	var tables []string
	for _, t := range p.o.tables(nil) {
		tables = append(tables, fmt.Sprintf("%q", t.Name))
	}
	comment := ""
	if p.o.SpreadDatabase {
		tables = tables[len(tables)-1:]
		if !p.o.FreePorts {
			comment = movable
		}
	}
	return fmt.Sprintf("\n[redis]\nlisten = %q%s\ntables = [%s]\nflush = \"yes\"\ngeo = [\"places=places_geo\"]\n",
		address(r.host, r.redis), comment, strings.Join(tables, ", "))
}

func (p *plan) debug(port int) string {
	if !p.o.Debug || p.o.Network != nil {
		return ""
	}
	return fmt.Sprintf("\n[debug]\nlisten = %q\n", address(loopback, port))
}

func extra(toml string) string {
	if toml == "" {
		return ""
	}
	return "\n" + toml + "\n"
}

// findNodes reads the nodes of a folder from their configuration files. An error that is os.ErrNotExist means that
// there is no cluster in it. With others there is no address of the nodes whose files have errors.
func findNodes(dir string) ([]*Node, error) {
	var nodes []*Node
	var bad []error
	for _, k := range []Kind{Meta, Replica} {
		for i := 1; ; i++ {
			n := &Node{Kind: k, Name: fmt.Sprintf("%v%d", k, i)}
			n.Dir = filepath.Join(dir, n.Name)
			var err error
			if n.Address, err = n.readAddress(); os.IsNotExist(err) {
				break
			} else if err != nil {
				bad = append(bad, err)
			}
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 {
		return nil, &os.PathError{Op: "find a cluster in", Path: dir, Err: os.ErrNotExist}
	}
	return nodes, errors.Join(bad...)
}

func (n *Node) readAddress() (string, error) {
	if n.Kind == Meta {
		c, err := conf.LoadMeta(n.Config())
		if err != nil {
			return "", err
		}
		return c.AdvertiseAddress(), nil
	}
	c, err := conf.LoadReplica(n.Config())
	if err != nil {
		return "", err
	}
	return c.AdvertiseAddress(), nil
}
