package assess

import (
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// Cluster is everything that an assessment is based on.
type Cluster struct {
	Leaderless bool // the meta group has no leader; only Metas is known then
	Metas      []Meta
	Servers    []Server
	Tables     []Table
	Jobs       []Job // active ones
	Policies   []Policy
	Identity   []proto.IdentityProblem
	// Reported are problems that need no further judgement.
	Reported []proto.Problem
}

// Meta is a member of the meta group.
type Meta struct {
	Address     string
	Fault       string // why it takes no part in the group; empty if it does
	Unreachable bool
	Problems    []proto.Problem
	Settings    map[string]string // on which servers must agree, by key
}

// Server is a replica server.
type Server struct {
	Address string
	Alive   bool
	Removed bool          // decommissioned and stopped, and not expected back
	Silent  time.Duration // since its last heartbeat; 0 if unknown
	Mode    string        // "draining", "drained" or "leaving"; empty while in service
	Fault   string        // why it is unresponsive although alive
	Disks   []proto.DiskStatus
	// Problems are those of its last status report.
	Problems []proto.Problem
	// Outdated is set if the server has sent no status report since it last connected.
	Outdated bool
	// Roles has its current role in each partition that Problems name, by their subject.
	Roles map[string]Role
	// Settings are those on which servers must agree, by key.
	Settings map[string]string
}

// Role is the part of a server in the current configuration of a partition.
type Role struct {
	Role   problem.Role
	Ballot proto.Ballot
}

// The values of proto.DiskStatus.Status other than 0.
const (
	DiskFull   = 1
	DiskFailed = 2
)

// Condition is a way in which a partition is impaired.
type Condition int

// A partition has at most one of the first five conditions. The last two can accompany
// UnderReplicated.
const (
	Dead Condition = iota
	Starting
	Unreadable
	Unwritable
	UnderReplicated
	Blocked // a member's disk is full
	NotAnswering
	conditions
)

// Group is the partitions of a table that share a condition.
type Group struct {
	Count   int
	Example string // describes one of them; may be empty
}

// Table is an available table.
type Table struct {
	ID           int32
	Name         string
	Partitions   int
	Groups       [conditions]Group
	Silent       map[string]bool // addresses of the primaries of the group NotAnswering
	Duplications []Duplication   // that are not paused
}

// Duplication sums up the partitions of a duplication.
type Duplication struct {
	ID      int32
	Remote  string
	Trouble string        // of one partition that has any
	Sent    int64         // records that the partitions with trouble have sent
	Lag     time.Duration // of the worst partition that has finished its first copy
}

// Job is an active job.
type Job struct {
	proto.Job
	Left       int64 // units of its current step
	ByOperator bool  // an operator has paused it
}

// Policy is an enabled backup policy.
type Policy struct {
	Name    string
	Failure string // why its latest backup failed
	Blocked string // why a backup that is due does not begin
	Missing string // its tables that no longer exist
}
