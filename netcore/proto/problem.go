package proto

// Severity ranks a Problem.
type Severity string

// The severities, from worst to mildest. A cluster is healthy if it has only SeverityInfo problems.
const (
	SeverityCritical Severity = "critical" // requests fail, or data is lost or at risk
	SeverityWarning  Severity = "warning"  // redundancy or a feature is impaired
	SeverityInfo     Severity = "info"     // advisory
)

// Problem is an entry of the cluster's problem list. Severity and Remedy travel with the name, so
// that a reader can show problems that were introduced after its release.
type Problem struct {
	Name     string   `thrift:"1" json:"name"` // stable, such as "disk_full"
	Severity Severity `thrift:"2" json:"severity"`
	// Server, Table and Subject say what is affected. Each may be empty.
	Server  string `thrift:"3,opt" json:"server,omitempty"`
	Table   string `thrift:"4,opt" json:"table,omitempty"`
	Subject string `thrift:"5,opt" json:"subject,omitempty"` // a disk, partition, file, job, ...
	// AppID is the table's ID. Replica servers set it, and the meta leader adds Table.
	AppID  int32  `thrift:"6,opt" json:"app_id,omitempty"`
	Detail string `thrift:"7,opt" json:"detail"`
	Since  int64  `thrift:"8,opt" json:"since"` // first observed, in Unix seconds; 0 if unknown
	Remedy string `thrift:"9,opt" json:"remedy"`
	// Ballot is that of the configuration in which a primary has observed the problem; 0 if the
	// problem outlasts configurations, or the server's release does not say.
	Ballot Ballot `thrift:"10,opt" json:"-"`
}

// Health is the answer to the remote command meta.problems.
type Health struct {
	// State is one of the State constants.
	State string `json:"state"`
	// Problems are sorted by severity. Long runs of one name end with an entry that counts the rest.
	Problems []Problem `json:"problems"`
	// Counts has the number of problems by name, including those that Problems leaves out.
	Counts      map[string]int `json:"counts"`
	Tables      []TableHealth  `json:"tables"`
	Servers     int            `json:"servers"` // replica servers
	DeadServers int            `json:"dead_servers"`
}

// TableHealth counts the partitions of a table by condition.
type TableHealth struct {
	Name         string `json:"name"`
	State        string `json:"state"`
	Partitions   int    `json:"partitions"`
	FullyHealthy int    `json:"fully_healthy"` // with all members
	Unwritable   int    `json:"unwritable"`
	Unreadable   int    `json:"unreadable"`
}

// The states of a table or a cluster, from best to worst.
const (
	StateHealthy       = "healthy"
	StateDegraded      = "degraded"
	StateRejectsWrites = "rejects writes"
	StateUnavailable   = "unavailable"
)
