package datadir

import (
	"errors"
	"io/fs"

	"pegasus/engine/encryption"
	"pegasus/netcore/disk"
)

// secrets hold the server key and the file system that uses it. Every directory has a copy of the
// key, so losing one directory does not affect the others.
type secrets struct {
	vault *encryption.Vault // nil: nothing is encrypted
	files disk.FS           // nil likewise
}

// Files is the file system for everything that may be encrypted.
func (s *Set) Files() disk.FS {
	if s.secrets.files == nil {
		return s.FS
	}
	return s.secrets.files
}

// Key is the key of the server, or nil if it has never encrypted.
func (s *Set) Key() *encryption.Key {
	if s.secrets.vault == nil {
		return nil
	}
	return &s.secrets.vault.Key
}

// unlock finds or generates the server key. It writes nothing, so a wrong master key changes
// nothing.
func (s *Set) unlock(h *directoryList, places []*place, o *Opening) (*encryption.Key, error) {
	var dirs []string
	for _, p := range places {
		if !p.away {
			dirs = append(dirs, p.path)
		}
	}
	vault, err := encryption.Unlock(dirs, h.key, o.Masters, o.Encrypt)
	if err != nil || vault == nil {
		return nil, err
	}
	h.key = vault.Key.ID()
	s.secrets = secrets{vault: vault, files: encryption.Files(s.FS, &vault.Key, o.Encrypt)}
	for _, d := range s.All() {
		d.files = s.secrets.files
	}
	return &vault.Key, nil
}

// CheckKey returns the error that Open would return about the key, as far as no KMS has to be
// asked. It writes and locks nothing, so the server may be running.
func (s *Set) CheckKey(logs string, m encryption.Masters) error {
	places := s.places(logs)
	h, err := checkOwnership(places)
	if err != nil {
		return err
	}
	var dirs []string
	for _, p := range places {
		if !p.away && (p.err == nil || errors.Is(p.err, fs.ErrNotExist)) {
			dirs = append(dirs, p.path)
		}
	}
	if len(dirs) == 0 {
		return nil // Open fails for that reason
	}
	return encryption.Check(dirs, h.key, m)
}

// keep writes the key file into a directory.
func (s *secrets) keep(path string) error {
	if s.vault == nil {
		return nil
	}
	return s.vault.Store(path)
}

// checkAndStore checks the key file of a directory that was unavailable, and brings it up to date.
func (s *secrets) checkAndStore(path string) error {
	if err := encryption.SameKey(path, s.vault); err != nil {
		return err
	}
	return s.keep(path)
}
