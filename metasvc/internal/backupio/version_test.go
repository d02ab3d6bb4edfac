package backupio

import (
	"strings"
	"testing"
	"time"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// An operator might delete a backup that is reported as corrupt.
func TestClusterBackupOfANewerReleaseIsRefusedAndNotCalledCorrupt(t *testing.T) {
	store, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	newer, at := state.New(), backup.Place{Root: "r", ID: 1}
	raise := &state.RaiseVersion{To: clusterversion.Stamp{Version: clusterversion.Latest + 1, Release: "9.0.0"}}
	newer.Apply(&state.Command{Body: raise}, new(state.Delta))
	if err := writeWhole(t.Context(), store, at.MetaState(), EncodeBackup("c", newer, time.Unix(1, 0))); err != nil {
		t.Fatal(err)
	}
	_, err = (&Worker{Ctx: t.Context()}).readClusterState(store, at)
	if code := FaultOf(err); code != proto.ErrInvalidParameters || !strings.Contains(err.Error(), "needs release 9.0.0") {
		t.Errorf("%v: %v", code, err)
	}
}
