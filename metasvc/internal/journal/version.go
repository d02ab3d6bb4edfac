package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/disk"
)

// versionFile repeats the cluster version of the state, so that a program that is too old refuses
// the directory before Raft writes to it.
const versionFile = "cluster_version.json"

// SetVersion records the cluster version in the directory. It does not wait. After a failure the
// state itself still stops an older program, and the next start writes the file again.
func (j *Journal) SetVersion(stamp clusterversion.Stamp) {
	if j.version.Swap(int32(stamp.Version)) >= int32(stamp.Version) || !j.begin() {
		return
	}
	go func() {
		defer j.workers.Done()
		text, err := json.Marshal(stamp)
		if err == nil {
			err = disk.WriteFile(disk.OS(), filepath.Join(j.dir, versionFile), append(text, '\n'))
		}
		if err == nil {
			err = j.noteSnapshot() // a snapshot may have come before the version
		}
		if err != nil {
			j.log.Warn("cannot store the cluster version", zap.Error(err))
		}
	}()
}

// checkVersion refuses a directory that needs a newer release.
func checkVersion(dir string) error {
	name := filepath.Join(dir, versionFile)
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var stamp clusterversion.Stamp
	if err == nil {
		err = json.Unmarshal(text, &stamp)
	}
	if err != nil {
		return fmt.Errorf("journal: %s: %w", name, err)
	}
	return stamp.Check(dir)
}
