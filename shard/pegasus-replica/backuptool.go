package main

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"

	"pegasus/conf"
	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
)

const verifyUsage = "verify_backup [--config=FILE --provider=NAME] ROOT/BACKUP_ID"

// backupReport is the output of verify_backup.
type backupReport struct {
	Backup   string          `json:"backup"`
	Bytes    int64           `json:"bytes"` // that were read
	Sound    bool            `json:"sound"`
	Problems []backupProblem `json:"problems"`
}

type backupProblem struct {
	Table     string `json:"table"`
	TableID   int32  `json:"table_id"`
	Partition int32  `json:"partition"` // -1: not specific to a partition
	File      string `json:"file"`
	Problem   string `json:"problem"`
}

// verifyBackup reads a whole backup and reports its problems. It needs no cluster.
func verifyBackup(t *tool, args []string) error {
	name, store, at, err := t.backup(args, verifyUsage)
	if err != nil {
		return err
	}
	r := backupReport{Backup: name, Problems: []backupProblem{}}
	problems, err := verifyBlocks(store, at, func(done, _ int64) { r.Bytes = done })
	if errors.Is(err, objstore.ErrNotFound) {
		return toolError{exitNotFound, err}
	}
	if err != nil {
		return err
	}
	for _, p := range problems {
		r.Problems = append(r.Problems, backupProblem{p.Table.Name, p.Table.ID, p.Partition, p.File, p.Err.Error()})
	}
	r.Sound = len(problems) == 0
	text := fmt.Sprintf("%s: ok, %d bytes read", r.Backup, r.Bytes)
	if !r.Sound {
		text = fmt.Sprintf("%s: %d problems, %d bytes read", r.Backup, len(problems), r.Bytes)
		for _, p := range problems {
			text += "\n" + p.String()
		}
	}
	if err := t.object(r, text); err != nil {
		return err
	}
	if !r.Sound {
		return errors.New("the backup is damaged or incomplete")
	}
	return nil
}

// backup parses the arguments of a backup tool, and opens the provider of the named backup.
func (t *tool) backup(args []string, usage string) (name string, store objstore.Store, at backup.Place, err error) {
	config := t.flags.String("config", "", "configuration file of a server that has the provider")
	provider := t.flags.String("provider", "", "provider in that file; without it, the backup is a folder of this machine")
	rest, err := t.parse(args, 1, 1, usage)
	if err != nil {
		return "", nil, at, err
	}
	if (*config == "") != (*provider == "") {
		return "", nil, at, usageError("--config and --provider belong together; usage: %s", usage)
	}
	if at, err = placeOfBackup(rest[0]); err == nil {
		store, err = providerOf(*config, *provider, &at)
	}
	return rest[0], store, at, err
}

// placeOfBackup parses the path of a backup's folder, which ends in its ID.
func placeOfBackup(name string) (backup.Place, error) {
	name = filepath.Clean(name)
	id, err := strconv.ParseInt(path.Base(name), 10, 64)
	if err != nil || id <= 0 {
		return backup.Place{}, usageError("%s: want the folder of a backup, whose name is its ID, such as onebox/1700000000123", name)
	}
	return backup.Place{Root: path.Dir(name), ID: id}, nil
}

// providerOf opens the provider of a backup. Without a configuration that is the backup's parent
// folder, and at is adjusted to it.
func providerOf(config, name string, at *backup.Place) (objstore.Store, error) {
	if config == "" {
		root, err := filepath.Abs(at.Root)
		if err != nil {
			return nil, err
		}
		if info, err := os.Stat(root); err != nil || !info.IsDir() {
			return nil, toolError{exitNotFound, fmt.Errorf("there is no folder %s", root)}
		}
		at.Root = ""
		store, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: root})
		return backup.Sealed(store, nil), err // reports an encrypted backup as such
	}
	c, err := conf.LoadReplica(config)
	if err != nil {
		return nil, err
	}
	b, err := openBackups(c, nil)
	if err != nil {
		return nil, err
	}
	return b.Providers.Get(name)
}
