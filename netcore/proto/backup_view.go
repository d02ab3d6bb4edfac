package proto

// BackupView is a backup as the remote commands and pages of the meta servers show it, in JSON.
type BackupView struct {
	ID          int64    `json:"id"`     // start in unix milliseconds, and the name of its folder
	Status      string   `json:"status"` // "running", "complete", "failed", "removing", or "incomplete" if found unfinished
	Provider    string   `json:"provider"`
	Root        string   `json:"root"` // the parent of the backup's folder at the provider
	Policy      string   `json:"policy"`
	Tables      []string `json:"tables"`
	TableIDs    []int32  `json:"table_ids"`
	Cluster     bool     `json:"cluster"`     // with the state of the metas
	Incremental bool     `json:"incremental"` // shares files with others
	Bytes       int64    `json:"bytes"`       // of a running one: of the checkpoints made so far
	Sent        int64    `json:"sent"`        // bytes of those that are uploaded
	Ended       int64    `json:"ended"`       // unix milliseconds, 0 while it is running
	Reason      string   `json:"reason"`
	// AfterGap marks a backup that the cluster started by itself, after a gap in its table's
	// archive. It is not set for backups found at a provider.
	AfterGap bool `json:"after_gap,omitempty"`
	// ClusterUUID and Origin are set for backups found at a provider. The UUID is empty if no
	// cluster has claimed their folder.
	ClusterUUID string `json:"cluster_uuid,omitempty"`
	Origin      string `json:"origin,omitempty"`
}

// The values of BackupView.Origin: which cluster made a backup, seen from the one that lists it.
const (
	OriginOwn     = "this cluster"
	OriginEarlier = "earlier cluster" // it used the root first, or this cluster does not use the root
	OriginLater   = "later cluster"
)

// BackedUpCluster is the content of a cluster backup other than its tables, in JSON.
type BackedUpCluster struct {
	Options  map[string]string `json:"options"` // that were set by remote commands
	Policies []BackupPolicy    `json:"policies"`
	// Items are the users, the grants, and whatever a restore cannot bring back. Servers before
	// release 1.7.0 send none.
	Items []RestoreItem `json:"items"`
	// Problem says why a restore into this cluster would fail, or is empty.
	Problem string `json:"problem,omitempty"`
}

// RestoreItem is a part of a backed-up cluster, and what a restore into this cluster does with it.
// It never has a password hash.
type RestoreItem struct {
	Kind string `json:"kind"` // such as "user", "grant" or "duplication"
	Name string `json:"name"`
	// Exists says that this cluster has the item already.
	Exists bool `json:"exists,omitempty"`
	// Omitted says why the item is not restored, or is empty.
	Omitted string `json:"omitted,omitempty"`
}

// RestoreCheckRequest asks whether a restore could start, in JSON.
type RestoreCheckRequest struct {
	Restore RestoreRequest `json:"restore"`
	// Partitions and Replicas count those of the tables that are restored together with this one.
	Partitions int `json:"partitions"`
	Replicas   int `json:"replicas"`
	// WithCluster also checks the permission to restore users, options and backup policies.
	WithCluster bool `json:"with_cluster"`
}

// RestoreCheck answers a RestoreCheckRequest, in JSON.
type RestoreCheck struct {
	// Problem says why the restore would be refused, or is empty. NameTaken marks the problem that
	// a table has the new name, which is reported only for a usable backup.
	Problem   string `json:"problem"`
	NameTaken bool   `json:"name_taken"`
	// Earlier is the last moment before the requested one that the problem does not rule out, in
	// Unix microseconds, or 0.
	Earlier int64 `json:"earlier"`
	// Backup is the ID of the backup that the restore would read, and Created the creation of its
	// table in Unix seconds. They are 0 if the backup is not usable.
	Backup  int64 `json:"backup"`
	Created int64 `json:"created"`
	// Partitions and Replicas count those of the new table.
	Partitions int `json:"partitions"`
	Replicas   int `json:"replicas"`
}

// BackupPolicy is a backup policy as it was when the cluster was backed up.
type BackupPolicy struct {
	Name        string  `json:"name"`
	Provider    string  `json:"provider"`
	Tables      []int32 `json:"tables"`
	AllTables   bool    `json:"all_tables"`
	Interval    int64   `json:"interval"` // seconds
	Keep        int32   `json:"keep"`
	KeepSeconds int64   `json:"keep_seconds"`
	StartTime   string  `json:"start_time"`
	Incremental bool    `json:"incremental"`
	Disabled    bool    `json:"disabled"`
}
