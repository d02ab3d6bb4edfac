package backup

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"

	"pegasus/engine/objstore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// maxMetadata bounds a metadata file that is read: backup_metadata takes some 90 bytes for each
// file of a partition.
const maxMetadata = 64 << 20

// tableJSON is app_metadata.
type tableJSON struct {
	Status             string            `json:"status"`
	AppType            string            `json:"app_type"`
	AppName            string            `json:"app_name"`
	AppID              int32             `json:"app_id"`
	PartitionCount     int32             `json:"partition_count"`
	Envs               map[string]string `json:"envs"`
	IsStateful         Flag              `json:"is_stateful"`
	MaxReplicaCount    int32             `json:"max_replica_count"`
	ExpireSecond       int64             `json:"expire_second"`
	CreateSecond       int64             `json:"create_second"`
	DropSecond         int64             `json:"drop_second"`
	Duplicating        Flag              `json:"duplicating"`
	InitPartitionCount int32             `json:"init_partition_count"`
	IsBulkLoading      Flag              `json:"is_bulk_loading"`
	AtomicIdempotent   Flag              `json:"atomic_idempotent"`
}

const availableStatus = "app_status::AS_AVAILABLE"

// WriteTable writes a table's description, the first part of its backup. Duplication and bulk load
// states are omitted, since a restored table could not continue them. The envs go into a separate
// file, because Apache Pegasus expects none here.
func WriteTable(ctx context.Context, s objstore.Store, t Table, app *proto.AppInfo) error {
	if err := WriteJSON(ctx, s, path.Join(t.Dir(), envsFile), app.Envs); err != nil {
		return err
	}
	return WriteJSON(ctx, s, path.Join(t.Dir(), tableFile), &tableJSON{
		Status: availableStatus, AppType: app.AppType, AppName: app.AppName, AppID: app.AppID,
		PartitionCount: app.PartitionCount, Envs: map[string]string{}, IsStateful: Flag(app.IsStateful),
		MaxReplicaCount: app.MaxReplicaCount, CreateSecond: app.CreateSecond, InitPartitionCount: app.InitPartitionCount,
		AtomicIdempotent: Flag(app.AtomicIdempotent != nil && *app.AtomicIdempotent),
	})
}

// ReadTable reads a table's description. AppName is its name at the time of the backup, which may
// differ from t.Name. Envs are empty in backups of Apache Pegasus.
func ReadTable(ctx context.Context, s objstore.Store, t Table) (proto.AppInfo, error) {
	if err := checkVersion(ctx, s, t); err != nil {
		return proto.AppInfo{}, err
	}
	name := path.Join(t.Dir(), tableFile)
	var m tableJSON
	if err := ReadJSON(ctx, s, name, &m); err != nil {
		return proto.AppInfo{}, err
	}
	if m.AppID != t.ID || m.PartitionCount < 1 {
		return proto.AppInfo{}, fmt.Errorf("%s: %w: it describes table %d with %d partitions", name, objstore.ErrCorrupt, m.AppID, m.PartitionCount)
	}
	if envs, err := readFile(ctx, s, path.Join(t.Dir(), envsFile)); err == nil {
		if err := json.Unmarshal(envs, &m.Envs); err != nil {
			return proto.AppInfo{}, fmt.Errorf("%s of %v: %w: %w", envsFile, t, objstore.ErrCorrupt, err)
		}
	} else if !errors.Is(err, objstore.ErrNotFound) {
		return proto.AppInfo{}, err
	}
	app := proto.AppInfo{
		Status: proto.AppAvailable, AppType: m.AppType, AppName: m.AppName, AppID: m.AppID, PartitionCount: m.PartitionCount,
		Envs: m.Envs, IsStateful: bool(m.IsStateful), MaxReplicaCount: m.MaxReplicaCount, CreateSecond: m.CreateSecond,
		InitPartitionCount: m.InitPartitionCount,
	}
	if m.AtomicIdempotent {
		idempotent := true
		app.AtomicIdempotent = &idempotent
	}
	return app, nil
}

// WriteVersion records the cluster version that a table's records need. It replaces an earlier one.
func WriteVersion(ctx context.Context, s objstore.Store, t Table, v proto.ClusterVersion) error {
	stamp := clusterversion.StampOf(v)
	return WriteJSON(ctx, s, path.Join(t.Dir(), versionFile), &stamp)
}

// checkVersion refuses the backup of a table whose records need a newer release.
func checkVersion(ctx context.Context, s objstore.Store, t Table) error {
	var stamp clusterversion.Stamp
	if err := ReadJSON(ctx, s, path.Join(t.Dir(), versionFile), &stamp); err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	return stamp.Check("the backup of table " + t.String())
}

// sizeJSON is app_backup_status.
type sizeJSON struct {
	Total int64 `json:"total_checkpoint_size"`
}

// WriteSize writes the total size of a table's partitions. Apache Pegasus writes it only for policy
// backups.
func WriteSize(ctx context.Context, s objstore.Store, t Table, total int64) error {
	return WriteJSON(ctx, s, path.Join(t.Dir(), sizeFile), &sizeJSON{Total: total})
}

// ReadSize reads the size that WriteSize wrote.
func ReadSize(ctx context.Context, s objstore.Store, t Table) (int64, error) {
	var m sizeJSON
	err := ReadJSON(ctx, s, path.Join(t.Dir(), sizeFile), &m)
	return m.Total, err
}

// Info is the content of backup_info, which describes a whole backup.
type Info struct {
	Start int64 // unix milliseconds
	End   int64 // unix milliseconds; 0: unknown, as in every one-time backup of a single table
	Apps  map[int32]string
	// Policy selects the form that policies write, which has an end and room for several tables.
	Policy bool
	// Order replaces the ID in the order of backups if an earlier one has a higher ID, from a clock
	// that was ahead; otherwise it is 0 and not written.
	Order int64
}

// onceJSON is backup_info of a one-time backup.
type onceJSON struct {
	BackupID int64  `json:"backup_id"`
	Start    int64  `json:"start_time_ms"`
	End      int64  `json:"end_time_ms"`
	AppID    int32  `json:"app_id"`
	AppName  string `json:"app_name"`
	Order    int64  `json:"order,omitempty"`
}

// policyJSON is backup_info of a policy, and of a one-time backup of several tables.
type policyJSON struct {
	BackupID int64   `json:"backup_id"`
	Start    int64   `json:"start_time_ms"`
	End      int64   `json:"end_time_ms"`
	AppIDs   []int32 `json:"app_ids"`
	AppNames names   `json:"app_names"`
	Status   int32   `json:"info_status"`
	Order    int64   `json:"order,omitempty"`
}

const infoAlive = 1

// WriteInfo completes a backup.
func WriteInfo(ctx context.Context, s objstore.Store, b Place, i *Info) error {
	name := path.Join(b.Dir(), infoFile)
	ids := slices.Sorted(maps.Keys(i.Apps))
	if !i.Policy && len(ids) == 1 {
		return WriteJSON(ctx, s, name, &onceJSON{BackupID: b.ID, Start: i.Start, AppID: ids[0], AppName: i.Apps[ids[0]], Order: i.Order})
	}
	return WriteJSON(ctx, s, name, &policyJSON{
		BackupID: b.ID, Start: i.Start, End: i.End, AppIDs: ids, AppNames: i.Apps, Status: infoAlive, Order: i.Order,
	})
}

// ReadInfo reads backup_info, as written here or by Apache Pegasus. ErrNotFound means that the
// backup is incomplete.
func ReadInfo(ctx context.Context, s objstore.Store, b Place) (*Info, error) {
	name := path.Join(b.Dir(), infoFile)
	text, err := readFile(ctx, s, name)
	if err != nil {
		return nil, err
	}
	var once onceJSON
	if decode(text, &once) == nil && once.AppID != 0 {
		return &Info{Start: once.Start, End: once.End, Apps: map[int32]string{once.AppID: once.AppName}, Order: once.Order}, nil
	}
	var all policyJSON
	if err := decode(text, &all); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return &Info{Start: all.Start, End: all.End, Apps: all.AppNames, Policy: true, Order: all.Order}, nil
}

// WriteJSON writes a metadata file as Apache Pegasus does.
func WriteJSON(ctx context.Context, s objstore.Store, name string, v any) error {
	text, err := encode(v)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return writeFile(ctx, s, name, text)
}

// ReadJSON reads a metadata file into the struct that into points to. Keys may be missing or
// unknown, but not both.
func ReadJSON(ctx context.Context, s objstore.Store, name string, into any) error {
	text, err := readFile(ctx, s, name)
	if err != nil {
		return err
	}
	if err := decode(text, into); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Put writes a file. It may be repeated with the same content even at a provider that refuses to
// overwrite files.
func Put(ctx context.Context, s objstore.Store, name string, content []byte) error {
	size := int64(len(content))
	_, err := s.Write(ctx, name, bytes.NewReader(content), size)
	if !objstore.IsRefusal(err) {
		return err
	}
	readErr := File{Size: size}.read(ctx, s, name, &comparison{with: bytes.NewReader(content), size: size})
	if errors.Is(readErr, objstore.ErrNotFound) || errors.Is(readErr, objstore.ErrCorrupt) || objstore.IsRefusal(readErr) {
		return err
	}
	return readErr
}

func writeFile(ctx context.Context, s objstore.Store, name string, text []byte) error {
	if err := Put(ctx, s, name, text); err != nil {
		return fmt.Errorf("writing %s: %w", name, err)
	}
	return nil
}

func readFile(ctx context.Context, s objstore.Store, name string) ([]byte, error) {
	from, info, err := s.Read(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	text, err := io.ReadAll(io.LimitReader(from, maxMetadata))
	_ = from.Close() // it was only read
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	sum := md5.Sum(text)
	if int64(len(text)) != info.Size || info.MD5 != "" && info.MD5 != hex.EncodeToString(sum[:]) {
		return nil, fmt.Errorf("%s: %w: size or checksum is wrong", name, objstore.ErrCorrupt)
	}
	return text, nil
}
