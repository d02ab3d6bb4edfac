package metasvc

import (
	"strings"
	"testing"
	"time"

	"pegasus/engine/format/archive"
	"pegasus/engine/format/backup"
	backupctl "pegasus/metasvc/core/backup"
	"pegasus/metasvc/internal/backupio"
	"pegasus/netcore/proto"
)

// A point-in-time restore uses an older backup if the newest has lost a file, and a gap in the
// archive is explained.
func TestFindAnyMoment(t *testing.T) {
	t.Parallel()
	b, now := localBackups(t), time.Now().Truncate(time.Second)
	store := storeOf(t, b)
	app := proto.AppInfo{AppID: 1, AppName: "t", PartitionCount: 1}
	var made []backup.Partition
	for i, ago := range []time.Duration{3 * time.Hour, 2 * time.Hour} {
		at := now.Add(-ago)
		table := backup.Table{Place: backup.Place{Root: b.Root, ID: at.UnixMilli()}, Name: "t", ID: 1}
		p := backup.Partition{Table: table, Folder: backup.FolderOf("n", 1), Checkpoint: backup.Checkpoint{
			Decree: proto.Decree(10 * (i + 1)), Time: at.UnixMilli(), Total: 1, Files: []backup.File{{Name: "CURRENT", Size: 1, MD5: strings.Repeat("0", 32)}},
		}}
		if err := backup.WriteTable(t.Context(), store, table, &app); err != nil {
			t.Fatal(err)
		}
		if _, err := store.Write(t.Context(), p.Path(p.Files[0]), strings.NewReader("x"), 1); err != nil {
			t.Fatal(err)
		}
		if err := p.Finish(t.Context(), store); err != nil {
			t.Fatal(err)
		}
		if err := backup.WriteInfo(t.Context(), store, table.Place, &backup.Info{Start: table.Place.ID, Apps: map[int32]string{1: "t"}}); err != nil {
			t.Fatal(err)
		}
		made = append(made, p)
	}
	part := archive.Partition{Root: b.Root, GPID: proto.GPID{App: 1}}
	var s archive.Builder
	s.Begin(1, 0)
	for d := proto.Decree(1); d <= 30; d++ {
		s.Add(&archive.Mutation{Decree: d, Timestamp: now.Add(-4*time.Hour + time.Duration(d)*6*time.Minute).UnixMicro()})
	}
	if _, err := s.Write(t.Context(), store, part, archive.Chain{Begun: now.Add(-4 * time.Hour).UnixMicro(), First: 1}, 0); err != nil {
		t.Fatal(err)
	}

	e := backupio.Worker{Ctx: t.Context(), Backups: &b, Now: func() time.Time { return now }}
	find := func(ago time.Duration, dropped int64) (int64, error) {
		r, err := e.Find(&backupctl.FindTable{Dropped: dropped, Request: proto.RestoreRequest{
			ClusterName: b.Root, AppName: "t", AppID: 1, BackupProviderName: "local_service", More: &proto.RestoreMore{Time: now.Add(-ago).UnixMicro()},
		}})
		return r.Backup, err
	}
	if id, err := find(90*time.Minute, 0); err != nil || id != made[1].Table.Place.ID {
		t.Errorf("both are whole: backup %d, %v", id, err)
	}
	for dropped, want := range map[int64]string{0: "while the table is in service it is continued", now.Unix(): "the table was dropped at "} {
		if _, err := find(time.Minute, dropped); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "yet") {
			t.Errorf("behind the end of the archive: %v, want %q", err, want)
		}
	}
	lose := func(p backup.Partition) {
		if err := store.Remove(t.Context(), p.Path(p.Files[0])); err != nil {
			t.Fatal(err)
		}
	}
	lose(made[1])
	if id, err := find(90*time.Minute, 0); err != nil || id != made[0].Table.Place.ID {
		t.Errorf("the newest has lost a file: backup %d, %v", id, err)
	}
	lose(made[0])
	if _, err := find(90*time.Minute, 0); err == nil || !strings.Contains(err.Error(), "CURRENT") || !strings.Contains(err.Error(), "no older one") {
		t.Errorf("both have lost a file: %v", err)
	}
}
