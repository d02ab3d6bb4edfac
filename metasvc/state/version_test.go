package state

import (
	"errors"
	"strings"
	"testing"

	"pegasus/netcore/clusterversion"
)

func TestEveryCommandHasAVersion(t *testing.T) {
	if last := clusterversion.Describe(clusterversion.Latest).LastCommand; int(last) != len(bodies)-1 {
		t.Errorf("the table of cluster versions ends at command %d, the journal at %d", last, len(bodies)-1)
	}
	if err := errors.Join(CheckEnabled(&ReserveTables{}, clusterversion.Baseline), CheckEnabled(&RaiseVersion{}, clusterversion.Baseline)); err != nil {
		t.Error(err)
	}
	if err := CheckEnabled(&ReserveTables{}, clusterversion.Baseline-1); err == nil || !strings.Contains(err.Error(), "finalize_upgrade") {
		t.Errorf("a command of the next version: %v", err)
	}
}

func TestVersionFormat(t *testing.T) {
	s, raise := New(), Command{Body: &RaiseVersion{To: clusterversion.StampOf(clusterversion.HistoryChecksums)}}
	s.ApplyAt(1, &raise, new(Delta))
	s.ApplyAt(2, &Command{Body: &RaiseVersion{}}, new(Delta)) // has no effect
	checkGolden(t, "version_v2.txt", []string{"RaiseVersion", "snapshot"}, [][]byte{AppendCommand(nil, &raise), s.AppendSnapshot(nil)})
	if back, err := ReadSnapshot(s.AppendBackup(nil)); err != nil || back.ClusterVersion() != clusterversion.HistoryChecksums {
		t.Errorf("the backup is read as %+v, %v", back, err)
	}
}

func TestNewerStateIsRefused(t *testing.T) {
	s, raise := New(), Command{Body: &RaiseVersion{To: clusterversion.Stamp{Version: clusterversion.Latest + 1, Release: "9.0.0"}}}
	s.Apply(&raise, new(Delta))
	_, command := ParseCommand(AppendCommand(nil, &raise))
	_, snapshot := ReadSnapshot(s.AppendSnapshot(nil))
	for _, err := range []error{command, snapshot} {
		if !errors.Is(err, clusterversion.ErrProgramTooOld) || !strings.Contains(err.Error(), "release 9.0.0") {
			t.Error(err)
		}
	}
}
