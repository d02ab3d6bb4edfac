package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/engine"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// A checkpoint that an operator requests is kept in the replica's directory as checkpoint.<decree>,
// mostly as hard links, for copying or for a manual rollback.
const checkpointPrefix = "checkpoint."

// KeepCheckpoint makes checkpoint.<decree> of the replica's store, unless it is there.
func (r Replica) KeepCheckpoint(store engine.Store) (proto.Decree, error) {
	tmp := filepath.Join(r.Path, checkpointPrefix+"tmp")
	if err := os.RemoveAll(tmp); err != nil {
		return 0, err
	}
	decree, err := store.Checkpoint(tmp, true)
	if err != nil {
		return 0, err
	}
	name := filepath.Join(r.Path, fmt.Sprint(checkpointPrefix, decree))
	if _, err := os.Stat(name); err == nil {
		return decree, os.RemoveAll(tmp)
	}
	return decree, errors.Join(os.Rename(tmp, name), disk.OS().SyncDir(r.Path))
}

// DropCheckpoints removes the oldest kept checkpoints that are beyond the least number and older
// than the reserve. The age of a checkpoint counts from the first call that sees it.
func (r Replica) DropCheckpoints(least int, reserve time.Duration, now clustertime.Time) error {
	entries, err := os.ReadDir(r.Path)
	if err != nil {
		return err
	}
	var decrees []int64
	for _, e := range entries {
		if text, ok := strings.CutPrefix(e.Name(), checkpointPrefix); ok && e.IsDir() {
			if d, err := strconv.ParseInt(text, 10, 64); err == nil {
				decrees = append(decrees, d)
			}
		}
	}
	slices.Sort(decrees)
	var errs []error
	for i, decree := range decrees {
		name := filepath.Join(r.Path, fmt.Sprint(checkpointPrefix, decree))
		if (ages{}).expired(name, reserve, now) && i < len(decrees)-least {
			errs = append(errs, os.RemoveAll(name))
		}
	}
	return errors.Join(errs...)
}
