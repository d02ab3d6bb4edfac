package proto

// TableIdentity tells apart tables that have had the same number.
type TableIdentity struct {
	AppID int32     `thrift:"1"`
	UUID  TableUUID `thrift:"2,opt"`
	// Created is AppInfo.CreateSecond. It identifies the replicas of releases that stored no UUID.
	Created int64 `thrift:"3,opt"`
}

// Conflicts reports whether two identities with the same number belong to different tables.
func (t TableIdentity) Conflicts(other TableIdentity) bool {
	if !t.UUID.IsZero() && !other.UUID.IsZero() {
		return t.UUID != other.UUID
	}
	return t.Created != 0 && other.Created != 0 && t.Created != other.Created
}

// BallotGap is the fewest ballots that the meta servers skip when replicas that they cannot reach
// may know higher ones than they do. It is far more than a partition uses between two meta
// snapshots.
const BallotGap Ballot = 1 << 20

// HelloRefusal says why a meta leader does not admit a replica server.
type HelloRefusal struct {
	Reason string `thrift:"1"` // with the remedy, for operators
	// Duplicate says that another process with the same node ID is running.
	Duplicate bool `thrift:"2,opt"`
	// Tables are the meta leader's tables whose numbers the server uses for other tables. The server
	// is admitted once it has quarantined those replicas.
	Tables []TableIdentity `thrift:"3,opt"`
}

// IdentityProblem is a server or replica that does not belong to the cluster as the meta servers
// know it. Each one needs an operator.
type IdentityProblem struct {
	Server string `json:"server"`
	Kind   string `json:"kind"` // one of the Problem constants
	Detail string `json:"detail"`
}

// The kinds of IdentityProblem.
const (
	ProblemForeignServer      = "foreign server"
	ProblemClonedServer       = "cloned server"
	ProblemIncompatibleServer = "server of an incompatible release"
	ProblemUnknownReplicas    = "unknown replicas"
	ProblemQuarantinedReplica = "quarantined replica"
)

// ClusterIdentity is the answer to the remote command meta.identity.
type ClusterIdentity struct {
	Cluster  ClusterUUID         `json:"cluster_uuid"`
	Tables   map[int32]TableUUID `json:"table_uuids"` // by number, including dropped tables
	Problems []IdentityProblem   `json:"problems"`
}
