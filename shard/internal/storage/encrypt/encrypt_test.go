package encrypt

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// The closed store of a dropped table cannot be rewritten, so it counts among the kept files.
func TestDroppedTableDoesNotBlockEncryption(t *testing.T) {
	dir := t.TempDir()
	for table, size := range map[int32]int{1: 100, 2: 30} {
		g := proto.GPID{App: table}
		r := datadir.Replica{Path: filepath.Join(dir, datadir.ReplicasDir, g.String()+".pegasus")}
		record := datadir.NewRecord(g, &proto.AppInfo{AppName: "t", AppType: "pegasus", PartitionCount: 1})
		record.Dropped = table == 2
		store := filepath.Join(r.Path, "rdb")
		err := errors.Join(os.MkdirAll(store, 0o700), r.WriteRecord(record), os.WriteFile(filepath.Join(store, "1.sst"), make([]byte, size), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	if left, err := datadir.NewSet([]datadir.Spec{{Path: dir}}).CountPlain(dir); err != nil || left != (datadir.Plain{Stores: 100, Others: 30}) {
		t.Errorf("%+v, %v", left, err)
	}
}

func TestEncryptionBacksOffWithoutProgress(t *testing.T) {
	stuck := datadir.Plain{Logs: 1}
	wait := nextPause(datadir.Plain{}, stuck, 0)
	for _, want := range []time.Duration{10, 20, 40, 80, 160, 320, 600, 600} {
		if wait != want*time.Second {
			t.Fatalf("%v, want %d s", wait, want)
		}
		wait = nextPause(stuck, stuck, wait)
	}
	if got := nextPause(datadir.Plain{Logs: 2}, stuck, wait); got != pauseBusy {
		t.Errorf("after progress: %v", got)
	}
}
