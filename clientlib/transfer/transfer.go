// Package transfer moves records between tables and files: Import writes files into a table, and
// Export writes a table into files. Both can resume after an interruption. File formats are the
// concern of package tabular and its subpackages.
//
// Import streams native records. A file with Redis keys, and any file for a table with a Redis
// layout, is sorted by key first (keyrows.go); a keyPlan then decides about each key as a whole.
package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"

	"pegasus/clientlib/tabular"
	"pegasus/netcore/disk/atomicfile"
)

// Progress holds the counters of a transfer. It may be read at any time.
type Progress struct {
	Checking       atomic.Bool  // files are being checked, and nothing is written yet
	Rows, AllRows  atomic.Int64 // AllRows is 0 while it is unknown
	Bytes, AllSize atomic.Int64 // of files
}

// loadCheckpoint reads the checkpoint of an interrupted transfer; found is false without a file.
func loadCheckpoint(name string, to any) (found bool, err error) {
	if name == "" {
		return false, nil
	}
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		err = json.Unmarshal(text, to)
	}
	if err != nil {
		return false, tabular.Formf("%s is not a file written by --resume: %v", name, err)
	}
	return true, nil
}

// saveCheckpoint replaces the checkpoint file atomically and durably.
func saveCheckpoint(name string, from any) error {
	if name == "" {
		return nil
	}
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteFile(name, append(text, '\n'), 0o600); err != nil {
		return fmt.Errorf("--resume %s: %w", name, err)
	}
	return nil
}

func removeCheckpoint(name string) error {
	if name == "" {
		return nil
	}
	if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// errOtherTransfer returns the error for a checkpoint that belongs to another transfer.
func errOtherTransfer(file, what string) error {
	return fmt.Errorf("%s belongs to another transfer (%s); delete it to start over", file, what)
}
