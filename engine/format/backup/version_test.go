package backup_test

import (
	"errors"
	"strings"
	"testing"

	"pegasus/engine/encryption"
	"pegasus/engine/format/backup"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestBackupOfNewerReleaseIsRefused(t *testing.T) {
	s, table := newMemory(), backup.Table{Place: backup.Place{Root: "r", ID: 1}, Name: "t", ID: 2}
	if err := backup.WriteTable(t.Context(), s, table, &proto.AppInfo{AppID: 2, PartitionCount: 1}); err != nil {
		t.Fatal(err)
	}
	s.files["r/1/t_2/meta/cluster_version"] = []byte(`{"version":99,"release":"9.0.0"}`)
	_, err := backup.ReadTable(t.Context(), s, table)
	if !errors.Is(err, clusterversion.ErrProgramTooOld) || !strings.Contains(err.Error(), "release 9.0.0") {
		t.Error(err)
	}
}

// Replica servers write the version, and meta servers read it without the backup key.
func TestVersionIsNotEncrypted(t *testing.T) {
	s, key, table := newMemory(), encryption.NewKey(), backup.Table{Place: backup.Place{Root: "r", ID: 1}, Name: "t", ID: 2}
	err := errors.Join(
		backup.WriteTable(t.Context(), s, table, &proto.AppInfo{AppID: 2, PartitionCount: 1}),
		backup.WriteVersion(t.Context(), backup.Sealed(s, &key), table, clusterversion.Transactions),
	)
	if _, read := backup.ReadTable(t.Context(), s, table); err != nil || read != nil {
		t.Error(err, read)
	}
}
