package console

import "pegasus/netcore/proto"

// The answers of /api/v1, in JSON. docs/reference/http-api.md explains them to those who use them; fields are only added.

// Head is what the overview, the map, a table and a node begin with; their own structs follow in the same object.
type Head struct {
	Etag string `json:"etag"` // names what follows, without News: see docs/reference/http-api.md
	Now  int64  `json:"now"`
	*News
}

// News are the events behind a number.
type News struct {
	Events    []Event `json:"events"`
	LastEvent int64   `json:"last_event"`
}

// Overview is GET /api/v1/overview: everything about the cluster that does not grow with the number of partitions.
type Overview struct {
	Cluster string   `json:"cluster"`
	Version string   `json:"version"`
	Leader  string   `json:"leader"`
	Metas   []string `json:"metas"`
	Level   string   `json:"level"` // in force
	// ClusterVersion selects the formats in use; finalize_upgrade raises it.
	ClusterVersion int32 `json:"cluster_version"`
	// WantedLevel is the level that is set; Level is lower while too few nodes live.
	WantedLevel string `json:"wanted_level"`
	// Changes tells whether the API changes anything on this meta; see docs/reference/http-api.md.
	Changes bool `json:"changes"`
	// Exposed says what the leader lacks to keep strangers out, "" if nothing.
	Exposed  string    `json:"exposed"`
	Revision int64     `json:"revision"`
	Nodes    []Node    `json:"nodes"`
	Tables   []Table   `json:"tables"`
	Concerns []Concern `json:"concerns"`
	// MoreConcerns is how many are left out of Concerns.
	MoreConcerns int         `json:"more_concerns"`
	Jobs         []proto.Job `json:"jobs"` // the newest first, at most 100; see docs/operate/jobs.md
	Hot          []Hot       `json:"hot"`
	// Problems is the cluster's problem list, the worst first.
	Problems []proto.Problem `json:"problems"`
}

// Metas is GET /api/v1/metas: the meta group as one of its members sees it, also while nobody
// leads.
type Metas struct {
	Cluster string `json:"cluster"`
	Self    string `json:"self"`   // who answers
	Leader  string `json:"leader"` // "" while it knows of none
	// Problem is why the one that answers takes no part in the group, "" if it does.
	Problem string `json:"problem"`
	Members []Meta `json:"members"`
}

// Meta is a member of the meta group.
type Meta struct {
	Address string `json:"address"`
	State   string `json:"state"` // "alive", "unreachable", "catching up", "empty data directory"; "" when not known
	Vote    bool   `json:"vote"`
	// Critical has the names of its critical problems, such as "disk_full".
	Critical string `json:"critical,omitempty"`
}

// Traffic is a load, per second.
type Traffic struct {
	Reads      int64 `json:"reads"`
	Writes     int64 `json:"writes"`
	ReadBytes  int64 `json:"read_bytes"`
	WriteBytes int64 `json:"write_bytes"`
}

// Add adds another load.
func (t *Traffic) Add(o Traffic) {
	t.Reads += o.Reads
	t.Writes += o.Writes
	t.ReadBytes += o.ReadBytes
	t.WriteBytes += o.WriteBytes
}

// Latency is in microseconds, of the last ten seconds. P50 is the mean of the replicas' medians by their traffic, P99 the worst
// of them. Replicas with less than one such request a second do not count; 0 when none is left.
type Latency struct {
	ReadP50  int64 `json:"read_p50"`
	ReadP99  int64 `json:"read_p99"`
	WriteP50 int64 `json:"write_p50"`
	WriteP99 int64 `json:"write_p99"`
}

// Node is a replica server.
type Node struct {
	ID        string  `json:"id"`
	Address   string  `json:"address"`
	Zone      string  `json:"zone"`
	Version   string  `json:"version"`
	Mode      string  `json:"mode"`
	Alive     bool    `json:"alive"`
	Connected bool    `json:"connected"`
	SilentMS  int64   `json:"silent_ms"` // whole seconds; 0 below two
	Shards    int32   `json:"shards"`
	Primaries int     `json:"primaries"`
	Replicas  int     `json:"replicas"`
	Learning  int     `json:"learning"`
	Failed    int     `json:"failed"`
	Bytes     int64   `json:"bytes"`
	Traffic   Traffic `json:"traffic"`
	Latency   Latency `json:"latency"`
	Queue     Queue   `json:"queue"`
	Disks     []Disk  `json:"disks"`
	// Met is false when the present leader has never heard of the node: then it has been silent for
	// longer than SilentMS.
	Met bool `json:"met"`
	// Measured is false while nothing is known of bytes, traffic, latency and disks.
	Measured bool `json:"measured"`
}

// Disk is a data directory.
type Disk struct {
	Tag         string `json:"tag"`
	Dir         string `json:"dir"`
	CapacityMB  int64  `json:"capacity_mb"`
	AvailableMB int64  `json:"available_mb"`
	Status      string `json:"status"` // "normal", "full", "failed"
	Replicas    int    `json:"replicas"`
	Bytes       int64  `json:"bytes"`
}

// Table is a table.
type Table struct {
	ID         int32             `json:"id"`
	Name       string            `json:"name"`
	Status     string            `json:"status"` // "available" or "dropped"
	Partitions int32             `json:"partitions"`
	Want       int32             `json:"replicas"`
	MinWrite   int32             `json:"min_write"`
	Health     map[string]int    `json:"health"`
	Bytes      int64             `json:"bytes"` // of the primaries
	Traffic    Traffic           `json:"traffic"`
	Latency    Latency           `json:"latency"`
	Queue      Queue             `json:"queue"`
	Envs       map[string]string `json:"envs"`
	Created    int64             `json:"created"`
	Dropped    int64             `json:"dropped"` // seconds, as the others; 0 unless it is
	Expires    int64             `json:"expires"` // of a dropped one
	// Measured is how many partitions bytes, traffic and latency are of: those whose primary has
	// told them.
	Measured int `json:"measured"`
}

// Concern is a partition that is not as it should be.
type Concern struct {
	GPID   string `json:"gpid"`
	Table  string `json:"table"`
	Health string `json:"health"`
	Doing  string `json:"doing"`
}

// Hot is a hash key that a partition is asked for often.
type Hot struct {
	Table   string `json:"table"`
	GPID    string `json:"gpid"`
	Node    string `json:"node"`
	HashKey string `json:"hash_key"` // as a Go string literal without the quotes, its first 64 bytes
	Write   bool   `json:"write"`
	PerSec  int64  `json:"per_sec"`
	Percent int32  `json:"percent"`
}

// Partitions is GET /api/v1/table?name=NAME.
type Partitions struct {
	Table      Table       `json:"table"`
	Partitions []Partition `json:"list"`
	// Duplications are the copies of the table in other clusters.
	Duplications []Duplication `json:"duplications"`
	// Queues are those of the table by node.
	Queues []TableQueue `json:"queues"`
	// SecondaryReads has the reads per second at secondaries by outcome; nil without local reads.
	SecondaryReads map[string]int64 `json:"secondary_reads,omitzero"`
}

// Duplication hands the writes of a table on to another cluster.
type Duplication struct {
	ID      int32  `json:"id"`
	Cluster string `json:"cluster"`
	Table   string `json:"table"` // its name there
	Status  string `json:"status"`
	LagMS   int64  `json:"lag_ms"`  // for how long the oldest write that is not there has waited; -1: not known
	Behind  int64  `json:"behind"`  // mutations that are not there; -1 while the first copy is made
	Trouble string `json:"trouble"` // why it makes no progress, of one partition
}

// Partition is one of a table.
type Partition struct {
	Index       int32    `json:"index"`
	Ballot      int64    `json:"ballot"`
	Primary     string   `json:"primary"` // addresses
	Secondaries []string `json:"secondaries"`
	Learners    []string `json:"learners"`
	Health      string   `json:"health"`
	Doing       string   `json:"doing"`
	Bytes       int64    `json:"bytes"`
	Traffic     Traffic  `json:"traffic"`
	Latency     Latency  `json:"latency"`
	Hot         []Hot    `json:"hot"`
	Measured    bool     `json:"measured"` // see Node
}

// NodeReplicas is GET /api/v1/node?address=HOST:PORT.
type NodeReplicas struct {
	Node     Node      `json:"node"`
	Replicas []Replica `json:"list"`
	// Queues are those of the node by table.
	Queues []TableQueue `json:"queues"`
}

// Replica is one on a node.
type Replica struct {
	GPID    string  `json:"gpid"`
	Table   string  `json:"table"`
	Role    string  `json:"role"` // by the register: "primary", "secondary", else what the node says
	Ballot  int64   `json:"ballot"`
	Disk    string  `json:"disk"`
	Failure string  `json:"failure"`
	Bytes   int64   `json:"bytes"`
	Traffic Traffic `json:"traffic"`
	Latency Latency `json:"latency"`
	// Measured: see Node.
	Measured bool `json:"measured"`
}

// Event is something that happened.
type Event struct {
	Seq  int64  `json:"seq"`
	At   int64  `json:"at"`   // unix milliseconds
	Kind string `json:"kind"` // "meta", "node", "table", "partition", "guardian", "job", "config", "access", "internal"
	Text string `json:"text"`
}

// Map is GET /api/v1/map: which node has which replicas.
type Map struct {
	Nodes  []string   `json:"nodes"` // addresses
	Tables []MapTable `json:"tables"`
	// Omitted is how many partitions of large clusters are left out.
	Omitted int `json:"omitted"`
}

// MapTable is a table of the map. The lists have an element for each of its first partitions.
type MapTable struct {
	ID   int32  `json:"id"`
	Name string `json:"name"`
	// Members are indices in Map.Nodes: the primary (-1 if there is none, or none with an address), the secondaries, the learners.
	Members [][]int `json:"members"`
	// Learners says from which member on they are learners.
	Learners []int `json:"learners"`
	// Health counts from 0, healthy, to 4, dead.
	Health []int `json:"health"`
}

// Backups is GET /api/v1/backups.
type Backups struct {
	Off      bool           `json:"off"` // there is no provider, or they are disabled
	Backups  []Backup       `json:"backups"`
	Policies []BackupPolicy `json:"policies"`
}

// Backup is a backup that the cluster knows, the newest first.
type Backup proto.BackupView

// BackupPolicy has tables backed up again and again. Times are unix milliseconds, 0 for none.
type BackupPolicy struct {
	Name      string   `json:"name"`
	Provider  string   `json:"provider"`
	Tables    []string `json:"tables"`
	AllTables bool     `json:"all_tables"`
	Disabled  bool     `json:"disabled"`
	Keep      int32    `json:"keep"`
	Next      int64    `json:"next"`
	LastGood  int64    `json:"last_success"`
	Failures  int64    `json:"failures"`
	Waiting   string   `json:"waiting"` // why a backup that is due does not begin
}
