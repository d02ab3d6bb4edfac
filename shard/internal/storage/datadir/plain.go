package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"pegasus/engine/encryption"
	"pegasus/netcore/disk"
)

// Plain is the amount of a server's data that is not encrypted, in bytes.
type Plain struct {
	Stores int64 // open ones
	Logs   int64
	Others int64 // dropped tables, retained checkpoints, quarantined replicas and other inactive files
}

// Sum returns the total.
func (p Plain) Sum() int64 { return p.Stores + p.Logs + p.Others }

// CountPlain examines every data file in the data and log directories. It blocks. Files that are
// deleted meanwhile are skipped.
func (s *Set) CountPlain(logs string) (p Plain, err error) {
	var errs []error
	dropped := map[string]bool{} // by the directory of a replica
	isDropped := func(replica string) bool {
		if _, known := dropped[replica]; !known {
			record, err := Replica{Path: replica}.ReadRecord()
			dropped[replica] = err == nil && record.Dropped
		}
		return dropped[replica]
	}
	for _, d := range s.All() {
		if d.failed.Load() {
			continue
		}
		errs = append(errs, eachPlain(filepath.Join(d.Path, ReplicasDir), func(path string, size int64) {
			// reps/REPLICA/rdb/FILE belongs to a store in use, if REPLICA is a valid replica name.
			store := filepath.Dir(path)
			if _, ok := ParseName(filepath.Base(filepath.Dir(store))); ok && filepath.Base(store) == storeDir && !isDropped(filepath.Dir(store)) {
				p.Stores += size
			} else {
				p.Others += size
			}
		}))
	}
	errs = append(errs, eachPlain(filepath.Join(logs, LogsDir), func(_ string, size int64) { p.Logs += size }))
	return p, errors.Join(errs...)
}

// eachPlain calls found for each unencrypted file with records below a directory.
func eachPlain(dir string, found func(path string, size int64)) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && hasRecords(e.Name()) {
			var plain bool
			var info fs.FileInfo
			if plain, err = encryption.IsPlain(disk.OS(), path); plain && err == nil {
				if info, err = e.Info(); err == nil {
					found(path, info.Size())
				}
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// hasRecords reports whether a file is a table file, a log, a manifest, which contains keys, or a
// receipt snapshot, which contains replies.
func hasRecords(name string) bool {
	switch filepath.Ext(name) {
	case ".sst", ".log", ".mutlog":
		return true
	}
	return strings.HasPrefix(name, "MANIFEST-") || name == ReceiptsFile
}
