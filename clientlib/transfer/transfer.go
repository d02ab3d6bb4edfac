// Package transfer moves records between tables and files: Import writes those of files into a
// table, Export writes those of a table into files. Both can go on after an interruption. What the
// files look like is up to package tabular and its neighbours.
package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"pegasus/clientlib/tabular"
)

// Progress is how far a transfer is. It may be read at any time.
type Progress struct {
	Checking       atomic.Bool  // files are being checked, and nothing is written yet
	Rows, AllRows  atomic.Int64 // AllRows is 0 as long as nobody knows
	Bytes, AllSize atomic.Int64 // of files
}

// loadPlace reads what an interrupted transfer has noted; found is false without a file.
func loadPlace(name string, to any) (found bool, err error) {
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
		return false, tabular.Formf("%s is no file that --resume has written: %v", name, err)
	}
	return true, nil
}

// savePlace replaces the file, so that it is never half written.
func savePlace(name string, from any) error {
	if name == "" {
		return nil
	}
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	// Always the same name, so that what a killed process leaves does not pile up.
	next := filepath.Join(filepath.Dir(name), "."+filepath.Base(name)+".next")
	_ = os.Remove(next) // making it tells if it is still there
	f, err := os.OpenFile(next, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("--resume %s: %w", name, err)
	}
	_, err = f.Write(append(text, '\n'))
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

func forgetPlace(name string) error {
	if name == "" {
		return nil
	}
	if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// other says that a place belongs to something else.
func other(file, what string) error {
	return fmt.Errorf("%s is of another transfer (%s): delete it to begin anew", file, what)
}
