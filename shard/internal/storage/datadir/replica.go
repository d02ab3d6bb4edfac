package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// A replica lives in <data dir>/reps/<app>.<partition>.pegasus: replica.json describes it, and rdb/
// is its store. The names are those of Apache Pegasus, so that its operators recognize them.
const (
	ReplicasDir   = "reps"
	LogsDir       = "slog" // beside reps, one folder for each shard in it
	RecordFile    = "replica.json"
	SalvageFile   = "salvage.mutlog"
	ReceiptsFile  = "RECEIPTS" // in the store's directory, see package receiptstore
	FlushedFile   = "FLUSHED"  // likewise, see package recovery
	SalvagedFile  = "SALVAGED" // likewise
	replicaSuffix = ".pegasus"

	storeDir       = "rdb"
	checkpointsDir = "checkpoints"
	stagingDir     = "learn"
	replacedDir    = "replaced"

	formatVersion = 1 // of replica.json and node.json; a reader accepts older ones, too
)

// Replica is where the files of a replica are.
type Replica struct {
	Path string
	Tag  string // of the data directory

	files disk.FS
}

// Files returns the file system for the replica's files outside the store that contain records, and
// so may be encrypted.
func (r Replica) Files() disk.FS {
	if r.files == nil {
		return disk.OS()
	}
	return r.files
}

// Store is the directory of the store.
func (r Replica) Store() string { return filepath.Join(r.Path, storeDir) }

// Salvage is the file with log records that are not in the shard log any more.
func (r Replica) Salvage() string { return filepath.Join(r.Path, SalvageFile) }

// Checkpoints is where checkpoints for learners are made.
func (r Replica) Checkpoints() string { return filepath.Join(r.Path, checkpointsDir) }

// Staging is where a checkpoint of another server is copied to.
func (r Replica) Staging() string { return filepath.Join(r.Path, stagingDir) }

// Replaced is the store that an installed checkpoint has replaced. It is gone when that is done;
// after a crash in between it may be the only one.
func (r Replica) Replaced() string { return filepath.Join(r.Path, replacedDir) }

// Tidy repairs the directory after a crash. It removes the checkpoints of the previous process, and
// restores a store that was moved away for a replacement that never arrived. That store is merely
// outdated; it belonged to a learner.
func (r Replica) Tidy() error {
	if err := os.RemoveAll(r.Checkpoints()); err != nil {
		return err
	}
	if _, err := os.Stat(r.Store()); errors.Is(err, fs.ErrNotExist) {
		if err := os.Rename(r.Replaced(), r.Store()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.RemoveAll(r.Replaced())
}

// ReplaceStore replaces the present store by the one in Staging. It does nothing if an earlier
// attempt, which then ran out of space, has already done so.
func (r Replica) ReplaceStore() error {
	if _, err := os.Stat(r.Staging()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := os.RemoveAll(r.Replaced()); err != nil {
		return err
	}
	if err := os.Rename(r.Store(), r.Replaced()); err != nil {
		return err
	}
	if err := os.Rename(r.Staging(), r.Store()); err != nil {
		return errors.Join(err, os.Rename(r.Replaced(), r.Store()))
	}
	if err := disk.OS().SyncDir(r.Path); err != nil {
		return err
	}
	return os.RemoveAll(r.Replaced())
}

// ParseName reads the name of a replica's directory.
func ParseName(name string) (proto.GPID, bool) {
	id, ok := strings.CutSuffix(name, replicaSuffix)
	if !ok {
		return proto.GPID{}, false
	}
	return ParseGPID(id)
}

// ParseGPID reads "<app>.<partition>".
func ParseGPID(id string) (proto.GPID, bool) {
	app, part, ok := strings.Cut(id, ".")
	if !ok {
		return proto.GPID{}, false
	}
	a, err1 := strconv.ParseInt(app, 10, 32)
	i, err2 := strconv.ParseInt(part, 10, 32)
	if err1 != nil || err2 != nil || a < 1 || i < 0 {
		return proto.GPID{}, false
	}
	return proto.GPID{App: int32(a), Part: int32(i)}, true
}

// Record is the content of replica.json. Ballot is written before the replica acts on a
// configuration.
type Record struct {
	Format         int               `json:"format"`
	AppID          int32             `json:"app_id"`
	Partition      int32             `json:"partition"`
	Ballot         proto.Ballot      `json:"ballot"`
	AppName        string            `json:"app_name"`
	AppType        string            `json:"app_type"`
	PartitionCount int32             `json:"partition_count"`
	MaxReplicas    int32             `json:"max_replica_count"`
	Envs           map[string]string `json:"envs,omitempty"`

	// Table is the UUID of the table; zero until the metas have assigned one.
	Table proto.TableUUID `json:"table_uuid,omitzero"`

	InitPartitions   int32 `json:"init_partition_count,omitempty"`
	CreateSecond     int64 `json:"create_second,omitempty"`
	AtomicIdempotent bool  `json:"atomic_idempotent,omitempty"`
	Duplicating      bool  `json:"duplicating,omitempty"`
	// OwnPartitions is the partition count that applies to this replica while its table is being
	// split; -1: unknown, 0: PartitionCount.
	OwnPartitions int32 `json:"own_partition_count,omitempty"`
	// Moved is how often the replica moved to another data directory: of two directories of one
	// ballot the higher counts.
	Moved int `json:"moved,omitempty"`
	// Described is when meta described the table, in Unix milliseconds. The newest record of a
	// table wins.
	Described int64 `json:"described_ms,omitempty"`
	// Timestamp is a lower bound for the timestamps of later mutations, in microseconds. It is set
	// by a split, at shutdown and while timestamps are in the future, since the log may be gone.
	Timestamp int64 `json:"timestamp_us,omitempty"`
	// Dropped means that the table was dropped when the replica was closed. Reopening the replica
	// for a configuration rewrites the record.
	Dropped bool `json:"dropped,omitempty"`
	// LogLost is the path of a log that an operator has declared lost, or that has lost records of
	// unknown replicas: the replica may lack acknowledged writes.
	LogLost string `json:"log_lost,omitempty"`
	// Lineage lets the replica recognize a fork of its partition's history.
	Lineage proto.Lineage `json:"lineage,omitzero"`
}

// NewRecord describes a replica of a table.
func NewRecord(g proto.GPID, app *proto.AppInfo) Record {
	return Record{
		Format: formatVersion, AppID: g.App, Partition: g.Part,
		AppName: app.AppName, AppType: app.AppType, PartitionCount: app.PartitionCount, MaxReplicas: app.MaxReplicaCount,
		Envs: app.Envs, InitPartitions: app.InitPartitionCount, CreateSecond: app.CreateSecond,
		AtomicIdempotent: app.AtomicIdempotent != nil && *app.AtomicIdempotent,
		Duplicating:      app.Duplicating != nil && *app.Duplicating,
	}
}

// Partitions returns the partition count that applies to this replica; -1 if it is unknown.
func (r *Record) Partitions() int32 {
	if r.OwnPartitions != 0 {
		return r.OwnPartitions
	}
	return r.PartitionCount
}

// SameTable reports whether both records describe the table in the same way.
func (r *Record) SameTable(other *Record) bool {
	return r.Table == other.Table && r.AppName == other.AppName && r.AppType == other.AppType && r.PartitionCount == other.PartitionCount &&
		r.MaxReplicas == other.MaxReplicas && r.InitPartitions == other.InitPartitions && r.CreateSecond == other.CreateSecond &&
		r.AtomicIdempotent == other.AtomicIdempotent && r.Duplicating == other.Duplicating && r.OwnPartitions == other.OwnPartitions && maps.Equal(r.Envs, other.Envs)
}

// Of reports whether the record belongs to partition g.
func (r *Record) Of(g proto.GPID) bool { return r.AppID == g.App && r.Partition == g.Part }

// App returns the table description stored in the record. Meta's description replaces it once the
// server is connected.
func (r *Record) App() proto.AppInfo {
	a := proto.AppInfo{
		Status: proto.AppAvailable, AppID: r.AppID, AppName: r.AppName, AppType: r.AppType,
		PartitionCount: r.PartitionCount, MaxReplicaCount: r.MaxReplicas, Envs: r.Envs, IsStateful: true,
		InitPartitionCount: r.InitPartitions, CreateSecond: r.CreateSecond,
	}
	if r.Duplicating {
		a.Duplicating = &r.Duplicating
	}
	if r.AtomicIdempotent {
		a.AtomicIdempotent = &r.AtomicIdempotent
	}
	return a
}

// newer reports whether the record is of a later state of the replica than another one.
func (r *Record) newer(other *Record) bool {
	return r.Ballot > other.Ballot || r.Ballot == other.Ballot && r.Moved > other.Moved
}

// WriteRecord writes replica.json, durably.
func (r Replica) WriteRecord(record Record) error {
	b, err := json.MarshalIndent(record, "", "  ")
	if err != nil {
		return err
	}
	name, content := filepath.Join(r.Path, RecordFile), append(b, '\n')
	if err = disk.WriteFile(disk.OS(), name, content); NoSpace(err) {
		makeRoom(r.dataDir(), recordRoom+int64(len(content)))
		err = disk.WriteFile(disk.OS(), name, content)
	}
	return err
}

// MarkDropped notes that a closed replica is of a dropped table.
func (r Replica) MarkDropped() error {
	record, err := r.ReadRecord()
	if err != nil || record.Dropped {
		return err
	}
	record.Dropped = true
	return r.WriteRecord(record)
}

// RemoveUnregistered removes a replica that no configuration has ever named, or the remains of an
// incomplete one. If the record is unreadable it removes nothing.
func (r Replica) RemoveUnregistered() error {
	switch record, err := r.ReadRecord(); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case record.Ballot > 0:
		return fmt.Errorf("%s holds a replica of ballot %d", r.Path, record.Ballot)
	}
	return os.RemoveAll(r.Path)
}

// ReadRecord reads replica.json. The error is fs.ErrNotExist when there is none.
func (r Replica) ReadRecord() (record Record, err error) {
	name := filepath.Join(r.Path, RecordFile)
	b, err := os.ReadFile(name)
	if err != nil {
		return record, err
	}
	if err := json.Unmarshal(b, &record); err != nil {
		return record, fmt.Errorf("%s: %w", name, err)
	}
	if record.Format < 1 || record.Format > formatVersion {
		return record, fmt.Errorf("%s: format %d, this version reads up to %d", name, record.Format, formatVersion)
	}
	return record, nil
}
