package admin

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"pegasus/netcore/proto"
)

// BackupOptions holds the optional settings of a backup.
type BackupOptions struct {
	Path        string // directory at the provider, above the cluster's directory
	Incremental *bool  // nil: as the provider is configured
}

// Backup starts a backup of the named tables or, if none are named, of all tables and the cluster
// state.
func (a Admin) Backup(ctx context.Context, provider string, tables []string, o BackupOptions) (Job, proto.BackupView, error) {
	args := []string{provider, "*"}
	if len(tables) > 0 {
		args[1] = strings.Join(tables, ",")
	}
	if strings.Count(args[1], ",") >= len(tables) { // a name has a comma
		for _, name := range tables {
			args = append(args, "table="+name)
		}
	}
	if o.Path != "" {
		args = append(args, "path="+o.Path)
	}
	if o.Incremental != nil {
		args = append(args, "incremental="+map[bool]string{true: "yes", false: "no"}[*o.Incremental])
	}
	answer, err := a.leaderCommand(ctx, "backup", args...)
	if err != nil || len(answer.Backups) == 0 {
		return Job{}, proto.BackupView{}, err
	}
	return answer.Job, answer.Backups[0], nil
}

// Backups returns the cluster's backups, newest first.
func (a Admin) Backups(ctx context.Context) ([]proto.BackupView, error) {
	return a.backups(ctx)
}

// BackupsAt returns the backups stored at a provider, including those of other clusters. root is
// their directory; empty means this cluster's.
func (a Admin) BackupsAt(ctx context.Context, provider, root string) ([]proto.BackupView, error) {
	if root == "" {
		return a.backups(ctx, provider)
	}
	return a.backups(ctx, provider, root)
}

func (a Admin) backups(ctx context.Context, args ...string) ([]proto.BackupView, error) {
	answer, err := a.leaderQuery(ctx, "backup.list", args...)
	if err != nil {
		return nil, err
	}
	return answer.Backups, nil
}

// BackedUpCluster returns the cluster state that a whole-cluster backup holds besides its tables.
func (a Admin) BackedUpCluster(ctx context.Context, b *proto.BackupView) (*proto.BackedUpCluster, error) {
	answer, err := a.leaderQuery(ctx, "backup.cluster", b.Provider, b.Root, strconv.FormatInt(b.ID, 10))
	if err != nil {
		return nil, err
	}
	return answer.Cluster, nil
}

// RemoveBackup deletes a backup at its provider.
func (a Admin) RemoveBackup(ctx context.Context, id int64) error {
	_, err := a.leaderCommand(ctx, "backup.remove", strconv.FormatInt(id, 10))
	return err
}

// BackupStatus returns the one-time backups of a table; id 0: all of them.
func (a Admin) BackupStatus(ctx context.Context, table int32, id int64) (*proto.QueryBackupStatusResponse, error) {
	req := proto.QueryBackupStatusRequest{AppID: table}
	if id != 0 {
		req.BackupID = &id
	}
	return meta[proto.QueryBackupStatusResponse](ctx, a, proto.CodeCMQueryBackupStatus, &req)
}

// Restore creates a table from a backup and returns its ID. The data is restored asynchronously.
func (a Admin) Restore(ctx context.Context, r *proto.RestoreRequest) (int32, error) {
	resp, err := meta[proto.CreateAppResponse](ctx, a, proto.CodeCMStartRestore, r)
	return resp.AppID, err
}

// CheckRestore makes the checks of Restore without starting it. With a meta leader before release
// 1.7.0, the error wraps errors.ErrUnsupported.
func (a Admin) CheckRestore(ctx context.Context, r *proto.RestoreCheckRequest) (proto.RestoreCheck, error) {
	text, err := json.Marshal(r)
	if err != nil {
		return proto.RestoreCheck{}, err
	}
	answer, err := a.leaderQuery(ctx, "restore.check", string(text))
	if isUnknownCommand(err) {
		err = failure{errors.ErrUnsupported, "the meta leader runs a release before 1.7.0, which cannot check a restore"}
	}
	if err != nil {
		return proto.RestoreCheck{}, err
	}
	return answer.Check, nil
}

// RestoreUsers adds the users and grants of a whole-cluster backup that the cluster lacks.
func (a Admin) RestoreUsers(ctx context.Context, b *proto.BackupView) error {
	_, err := a.leaderCommand(ctx, "restore.users", b.Provider, b.Root, strconv.FormatInt(b.ID, 10))
	return err
}

// RestoreStatus returns the restore progress of each partition of a table.
func (a Admin) RestoreStatus(ctx context.Context, table int32) (*proto.QueryRestoreResponse, error) {
	return meta[proto.QueryRestoreResponse](ctx, a, proto.CodeCMQueryRestoreStatus, &proto.QueryRestoreRequest{RestoreAppID: table})
}

// AddBackupPolicy adds a backup policy.
func (a Admin) AddBackupPolicy(ctx context.Context, r *proto.AddBackupPolicyRequest) error {
	_, err := meta[proto.AddBackupPolicyResponse](ctx, a, proto.CodeCMAddBackupPolicy, r)
	return err
}

// ModifyBackupPolicy changes a backup policy. The hint may be non-empty even on success.
func (a Admin) ModifyBackupPolicy(ctx context.Context, r *proto.ModifyBackupPolicyRequest) (hint string, err error) {
	resp, err := meta[proto.ModifyBackupPolicyResponse](ctx, a, proto.CodeCMModifyBackupPolicy, r)
	return resp.HintMessage, err
}

// RemoveBackupPolicy removes a backup policy; its backups stay.
func (a Admin) RemoveBackupPolicy(ctx context.Context, name string) error {
	_, err := a.leaderCommand(ctx, "backup.policy.remove", name)
	return err
}

// BackupPolicies returns the named policies, or all if none are named. backups limits the number of
// backups listed per policy.
func (a Admin) BackupPolicies(ctx context.Context, backups int32, names ...string) (*proto.QueryBackupPolicyResponse, error) {
	more := true
	return meta[proto.QueryBackupPolicyResponse](ctx, a, proto.CodeCMQueryBackupPolicy,
		&proto.QueryBackupPolicyRequest{PolicyNames: names, BackupInfoCount: backups, WantMore: &more})
}

// SetOption sets an option of the meta servers, identified by the name of its remote command.
func (a Admin) SetOption(ctx context.Context, name, value string) error {
	_, err := a.leaderCommand(ctx, name, value)
	return err
}
