package metasvc

import (
	"slices"
	"testing"
	"time"

	"pegasus/engine/format/backup"
	backupctl "pegasus/metasvc/core/backup"
	"pegasus/metasvc/internal/backupio"
	"pegasus/netcore/proto"
)

// The provider alone tells the order, also to a cluster that has no record of the backups.
func TestBackupAfterOneFromTheFutureIsTheNewest(t *testing.T) {
	t.Parallel()
	b, now := localBackups(t), time.Now()
	store := storeOf(t, b)
	ahead := now.AddDate(1, 0, 0).UnixMilli()
	var want []int64
	for _, info := range []backup.Info{
		{Start: now.UnixMilli() - 2}, {Start: ahead}, {Start: now.UnixMilli() - 1, Order: ahead + 1, Policy: true}, {Start: now.UnixMilli(), Order: ahead + 2},
	} {
		info.Apps, want = map[int32]string{1: "t"}, append(want, info.Start)
		table := backup.Table{Place: backup.Place{Root: b.Root, ID: info.Start}, Name: "t", ID: 1}
		if err := backup.WriteTable(t.Context(), store, table, &proto.AppInfo{AppID: 1, AppName: "t", PartitionCount: 1}); err != nil {
			t.Fatal(err)
		}
		if err := backup.WriteInfo(t.Context(), store, table.Place, &info); err != nil {
			t.Fatal(err)
		}
	}
	e := backupio.Worker{Ctx: t.Context(), Backups: &b, Now: time.Now}
	found, err := e.Find(&backupctl.FindTable{Request: proto.RestoreRequest{
		ClusterName: b.Root, AppName: "t", AppID: 1, BackupProviderName: "local_service", SkipBadPartition: true,
	}})
	if err != nil || found.Backup != now.UnixMilli() {
		t.Errorf("the newest backup is %d, %v; want %d", found.Backup, err, now.UnixMilli())
	}
	listed, err := e.Run(&backupctl.ListRemoteBackups{Request: backupctl.ListRemoteRequest{Provider: "local_service", Root: b.Root}})
	var have []int64
	for _, v := range listed.Found {
		have = append(have, v.ID)
	}
	if err != nil || !slices.Equal(have, want) {
		t.Errorf("listed %v, %v; want %v", have, err, want)
	}
}
