package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// The log detects a loss for the replicas that it lists. Before it forgets one, two notes in the
// store's directory take over:
//
//   - The flushed decree, because RocksDB takes a truncated MANIFEST for a torn one, and opens the
//     store at an earlier flush.
//   - That there is a salvage file. This note has the content of the store's CURRENT file, so it
//     ends when the store is opened, which precedes every intended removal of the salvage file.
//
// Both go away with their store. A full disk does not keep a replica from closing without them.

func inStore(dir datadir.Replica, name string) string { return filepath.Join(dir.Store(), name) }

// flushAndNote flushes a store whose records may be in no log afterwards.
func flushAndNote(store engine.Store, dir datadir.Replica) (proto.Decree, error) {
	d, err := store.Flush()
	if err == nil {
		dir.WriteNote(datadir.FlushedFile, fmt.Appendf(nil, "%d\n", d))
	}
	return d, err
}

// checkFlushed returns an error if a store has opened below its noted decree.
func checkFlushed(dir datadir.Replica, opened proto.Decree) error {
	text, err := os.ReadFile(inStore(dir, datadir.FlushedFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	noted, err := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64)
	if err != nil || opened >= proto.Decree(noted) {
		return nil
	}
	return damagedLog{fmt.Errorf("%s ends at decree %d, but was flushed up to %d: its MANIFEST has lost records", dir.Store(), opened, noted)}
}

// saveAndNote writes the salvage file of a replica that will not serve before its store is
// reopened.
func saveAndNote(dir datadir.Replica, tail *mutlog.Reader, damage string) error {
	if err := mutlog.Save(dir.Files(), dir.Salvage(), tail, damage); err != nil {
		return err
	}
	if current, err := os.ReadFile(inStore(dir, "CURRENT")); err == nil {
		dir.WriteNote(datadir.SalvagedFile, current)
	}
	return nil
}

// checkSalvaged returns an error if a noted salvage file is missing. Call it before opening the
// store.
func checkSalvaged(dir datadir.Replica) error {
	noted, _ := os.ReadFile(inStore(dir, datadir.SalvagedFile))
	if len(noted) == 0 {
		return nil
	}
	current, _ := os.ReadFile(inStore(dir, "CURRENT")) // opening the store reports the error
	if _, err := os.Stat(dir.Salvage()); bytes.Equal(noted, current) && errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is missing: it had the last records of the replica's log", dir.Salvage())
	}
	return nil
}
