package conf

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"time"
)

// Meta is the configuration of a meta server. pegasus-meta.toml explains every key.
type Meta struct {
	ClusterName      string           `toml:"cluster_name" allow:"name"`
	Node             MetaNode         `toml:"node"`
	Peers            []Peer           `toml:"peers"`
	FailureDetection FailureDetection `toml:"failure_detection"`
	Cluster          Cluster          `toml:"cluster"`
	Backup           Backup           `toml:"backup"`
	Duplication      Duplication      `toml:"duplication"`
	Split            Split            `toml:"split"`
	Console          Console          `toml:"console"`
	Security         Security         `toml:"security"`
	Login            Login            `toml:"login"`
	Ranger           Ranger           `toml:"ranger"`
	Encryption       MetaEncryption   `toml:"encryption"`
	Logging          Logging          `toml:"logging"`
	Debug            Debug            `toml:"debug"`
}

// MetaEncryption is the section [encryption] of a meta server.
type MetaEncryption struct {
	BackupKey string `toml:"backup_key" allow:"path?"`
}

// MetaNode says where a meta server listens and keeps its journal.
type MetaNode struct {
	Listen     string `toml:"listen" allow:"listen"`
	Advertise  string `toml:"advertise" allow:"address?"`
	RaftListen string `toml:"raft_listen" allow:"listen?"`
	DataDir    string `toml:"data_dir" allow:"path"`
	Join       string `toml:"join" allow:"no|yes"`
}

// Peer is one member of the meta group: where it serves and where it takes part in Raft.
type Peer struct {
	Address string `toml:"address" allow:"address"`
	Raft    string `toml:"raft" allow:"address"`
}

// FailureDetection says when a replica server counts as dead.
type FailureDetection struct {
	Grace Duration `toml:"grace" allow:"100ms..10m"`
}

// Cluster holds the rules that the meta server keeps for all tables.
type Cluster struct {
	MinLiveNodes          int    `toml:"min_live_nodes" allow:"1..10000"`
	LivePercentage        int    `toml:"live_percentage" allow:"0..100"`
	MinReplicaCount       int    `toml:"min_replica_count" allow:"1..15"`
	MaxReplicaCount       int    `toml:"max_replica_count" allow:"1..15"`
	HoldSecondsForDropped int    `toml:"hold_seconds_for_dropped" allow:"0..315360000"`
	LevelOnStart          string `toml:"level_on_start" allow:"stopped|blind|freezed|steady|lively"`
	// MinWriteReplicas has the field's name: 0 means a majority of what a table wants.
	MinWriteReplicas int      `toml:"mutation_2pc_min_replica_count" allow:"0..15"`
	AssignDelay      Duration `toml:"replica_assign_delay" allow:"0s..24h"`
	AddsPerNode      int      `toml:"add_secondary_max_count_for_one_node" allow:"1..1000"`
	StaleDelay       Duration `toml:"stale_replica_delay" allow:"0s..720h"`
	DeletionDelay    Duration `toml:"deletion_delay" allow:"0s..720h"`
	BalancePeriod    Duration `toml:"balance_period" allow:"1s..1h"`
	ProbeInterval    Duration `toml:"probe_interval" allow:"0s..1h"`
	Probation        string   `toml:"probation" allow:"no|yes"`
	Recover          string   `toml:"recover_from_replica_server" allow:"no|yes"`
}

// Duplication names the clusters that tables are duplicated to.
type Duplication struct {
	ClusterID int                      `toml:"cluster_id" allow:"0..127"`
	Cluster   map[string]RemoteCluster `toml:"cluster" allow:"name"`
}

// RemoteCluster is another cluster.
type RemoteCluster struct {
	ID       int      `toml:"id" allow:"1..127"`
	Metas    []string `toml:"metas" allow:"address"`
	HoldBack Duration `toml:"hold_back" allow:"0s..1m"`
	Rate     Size     `toml:"rate" allow:"0B..1TiB"`
}

// Split says when tables get more partitions without an operator.
type Split struct {
	Auto          string `toml:"auto" allow:"no|yes"`
	PartitionSize Size   `toml:"partition_size" allow:"0B..16TiB"`
	PartitionLoad int    `toml:"partition_load" allow:"0..1000000000"`
	MaxPartitions int    `toml:"max_partitions" allow:"2..65536"`
}

// Console says what people may do in a browser.
type Console struct {
	Changes          string `toml:"changes" allow:"no|yes"`
	AnonymousRecords string `toml:"anonymous_records" allow:"no|loopback|yes"`
}

// ShowsAnonymousRecords reports whether the console shows records to clients without a login.
func (c *Meta) ShowsAnonymousRecords() bool {
	if c.Console.AnonymousRecords != "loopback" {
		return c.Console.AnonymousRecords == "yes"
	}
	host, _, _ := net.SplitHostPort(c.Node.Listen)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// DefaultMeta returns the configuration of an empty file: a group of one.
func DefaultMeta() *Meta {
	return &Meta{
		ClusterName: "pegasus",
		Node: MetaNode{
			Listen:  "127.0.0.1:34601",
			DataDir: "data",
			Join:    "no",
		},
		Peers:            []Peer{{Address: "127.0.0.1:34601", Raft: "127.0.0.1:34611"}},
		FailureDetection: FailureDetection{Grace: Duration(3 * time.Second)},
		Cluster: Cluster{
			MinLiveNodes:          1,
			LivePercentage:        65,
			MinReplicaCount:       1,
			MaxReplicaCount:       5,
			HoldSecondsForDropped: 604800,
			LevelOnStart:          "steady",
			Probation:             "yes",
			AssignDelay:           Duration(10 * time.Minute),
			AddsPerNode:           10,
			StaleDelay:            Duration(10 * time.Minute),
			DeletionDelay:         Duration(time.Hour),
			BalancePeriod:         Duration(10 * time.Second),
			ProbeInterval:         Duration(10 * time.Second),
			Recover:               "no",
		},
		Backup:  defaultBackup(),
		Split:   Split{Auto: "no", PartitionSize: 32 * GiB, PartitionLoad: 50_000, MaxPartitions: 1024},
		Console: Console{Changes: "no", AnonymousRecords: "loopback"},

		Security: defaultSecurity(),
		Login:    defaultLogin(),
		Ranger:   defaultRanger(),
		Logging:  defaultLogging(),
	}
}

// AdvertiseAddress is the address that others dial: node.advertise, or node.listen when that is empty.
func (c *Meta) AdvertiseAddress() string {
	if c.Node.Advertise != "" {
		return c.Node.Advertise
	}
	return c.Node.Listen
}

// Self returns the entry of Peers that is this server. A loaded configuration has exactly one.
func (c *Meta) Self() Peer {
	for _, p := range c.Peers {
		if p.Address == c.AdvertiseAddress() {
			return p
		}
	}
	return Peer{}
}

func (c *Meta) relations(report reporter) {
	c.Backup.check(report)
	c.Security.check(report)
	c.Login.check(&c.Security, report)
	c.Ranger.check(&c.Login, report)
	c.Debug.check(report)
	c.Duplication.check(c.ClusterName, report)
	advertised(c.Node.Listen, c.Node.Advertise, report)
	if n := len(c.Peers); n == 0 || n > 5 {
		report("peers", "%d members: want 1 to 5, each headed [[peers]]", n)
	}
	seen := map[string]bool{}
	for i, p := range c.Peers {
		for _, e := range []struct{ key, address string }{{"address", p.Address}, {"raft", p.Raft}} {
			switch key := peerKey(i, e.key); {
			case e.address == "":
				report(key, "missing: want an address")
			case anyHost(e.address):
				report(key, "%q: want an address that other machines can connect to", e.address)
			case seen[e.address]:
				report(key, "%q: duplicate", e.address)
			}
			seen[e.address] = true
		}
	}
	if len(c.Peers) > 0 && c.Self() == (Peer{}) {
		report("peers", "no entry has the address of this server, %q (node.advertise, or node.listen if that is empty)", c.AdvertiseAddress())
	}
	if c.Cluster.MinReplicaCount > c.Cluster.MaxReplicaCount {
		report("cluster.min_replica_count", "%d: want at most cluster.max_replica_count %d", c.Cluster.MinReplicaCount, c.Cluster.MaxReplicaCount)
	}
}

func peerKey(i int, key string) string { return indexed("peers", i, key) }

// indexed names a key of an element of an array of tables.
func indexed(list string, i int, key string) string { return fmt.Sprintf("%s[%d].%s", list, i, key) }

// check looks that every cluster has an ID of its own.
func (d *Duplication) check(own string, report reporter) {
	names := map[int]string{d.ClusterID: own}
	for _, name := range slices.Sorted(maps.Keys(d.Cluster)) {
		r, key := d.Cluster[name], "duplication.cluster."+name
		switch {
		case name == own:
			report(key, "this is the cluster itself")
		case r.ID == 0:
			report(key+".id", "missing: want its duplication.cluster_id")
		case names[r.ID] != "":
			report(key+".id", "%d: cluster %q has this ID", r.ID, names[r.ID])
		case len(r.Metas) == 0:
			report(key+".metas", "missing: want the addresses of its meta servers")
		}
		names[r.ID] = name
	}
}

func (c *Meta) resolve(folder string, report reporter) {
	place(folder, "node.data_dir", &c.Node.DataDir, report)
	c.Node.Advertise = c.AdvertiseAddress()
	onEveryInterface(&c.Node.Listen, &c.Node.RaftListen)
	if c.Node.RaftListen == "" {
		c.Node.RaftListen = c.Self().Raft
	}
	checkListeners(report, listener{"node.listen", c.Node.Listen}, listener{"node.raft_listen", c.Node.RaftListen}, listener{"debug.listen", c.Debug.Listen})
	c.Backup.resolve(folder, c.ClusterName, report)
	c.Security.resolve(folder, report)
	c.Login.resolve(folder, report)
	c.Ranger.resolve(folder, report)
	place(folder, "encryption.backup_key", &c.Encryption.BackupKey, report)
	place(folder, "logging.file", &c.Logging.File, report)
}
