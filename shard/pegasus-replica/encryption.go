package main

import (
	"cmp"
	"errors"
	"fmt"

	"pegasus/conf"
	"pegasus/conf/providers"
	"pegasus/engine/encryption"
	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/disk"
	"pegasus/shard/internal/storage/datadir"
)

// masters returns the master keys that the configuration names.
func masters(e *conf.Encryption) (m encryption.Masters, err error) {
	if m.Key, err = keyFrom("encryption.master_key", e.MasterKey, conf.MasterKeyVariable); err != nil {
		return m, err
	}
	if m.Old, err = keyFrom("encryption.old_master_key", e.OldMasterKey, conf.OldMasterKeyVariable); err != nil {
		return m, err
	}
	if urls := e.KMSAddresses(); len(urls) > 0 {
		m.KMS = &encryption.KMS{URLs: urls, Name: e.KMSKey, User: e.KMSUser}
		if e.MasterKey == "" {
			m.Key = nil // a key in the environment is meant for a server without a KMS
		}
		if e.KMSPrincipal != "" {
			if m.KMS.Do, err = encryption.Kerberos(e.KMSPrincipal, e.KMSKeytab); err != nil {
				return m, fmt.Errorf("encryption.kms_principal: %w", err)
			}
		}
	}
	return m, nil
}

// checkKeys returns the key errors that a start would, as far as the directories are readable and
// no KMS has to be asked.
func checkKeys(c *conf.Replica) error {
	m, err := masters(&c.Encryption)
	if err != nil {
		return err
	}
	if _, err := keyFrom("encryption.backup_key", c.Encryption.BackupKey, ""); err != nil {
		return err
	}
	var dirs []datadir.Spec
	for _, d := range c.Dirs() {
		dirs = append(dirs, datadir.Spec{Tag: d.Tag, Path: d.Path})
	}
	if err := datadir.NewSet(dirs).CheckKey(cmp.Or(c.Log.Dir, dirs[0].Path), m); errors.Is(err, encryption.ErrLocked) {
		return err
	}
	return nil
}

// keyFrom reads a key from a file or an environment variable; nil if neither is set.
func keyFrom(setting, path, variable string) (*encryption.Key, error) {
	text, err := conf.Secret(path, variable)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	if path == "" && text == "" {
		return nil, nil
	}
	key, err := encryption.ParseKey(text)
	switch {
	case err != nil && path == "":
		return nil, fmt.Errorf("%s in the environment: %w", variable, err)
	case err != nil:
		return nil, fmt.Errorf("%s: %s: %w", setting, path, err)
	}
	return &key, nil
}

// dataKey finds the server key for a tool, in the given directories or above them. It is nil if the
// files are not encrypted.
func (t *tool) dataKey(dirs ...string) (*encryption.Key, error) {
	e := conf.DefaultReplica().Encryption
	if t.config != "" {
		c, err := conf.LoadReplica(t.config)
		if err != nil {
			return nil, err
		}
		e = c.Encryption
	}
	m, err := masters(&e)
	if err != nil {
		return nil, err
	}
	var found []string
	for _, dir := range dirs {
		found = append(found, encryption.DirsAbove(dir)...)
	}
	v, err := encryption.Unlock(found, "", m, false)
	if err != nil && m.None() {
		err = fmt.Errorf("%w. Name the server's configuration with --config, or give the key in the environment as %s", err, conf.MasterKeyVariable)
	}
	if err != nil || v == nil {
		return nil, err
	}
	return &v.Key, nil
}

// readable returns a file system that decrypts the files below a directory.
func (t *tool) readable(dir string) (disk.FS, error) {
	key, err := t.dataKey(dir)
	return encryption.Files(disk.OS(), key, false), err
}

// dataConfig adds the flag --config, for the configuration that names the keys.
func (t *tool) dataConfig() {
	t.flags.StringVar(&t.config, "config", "", "configuration `file` of the server, which names the keys of encrypted data")
}

// openBackups opens the backup providers, with the backup key if there is one.
func openBackups(c *conf.Replica, clock *timesource.Source) (objstore.Backups, error) {
	key, err := keyFrom("encryption.backup_key", c.Encryption.BackupKey, "")
	if err != nil {
		return objstore.Backups{}, err
	}
	b, err := providers.Open(c.Backup, clock)
	if err == nil {
		b.Providers.Wrap(func(s objstore.Store) objstore.Store { return backup.Sealed(s, key) })
	}
	return b, err
}
