package auth

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"pegasus/engine/encryption"
	"pegasus/netcore/access"
	"pegasus/netcore/disk/atomicfile"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// ACLCacheFile holds a checksum and the users and grants as the meta leader sent them. With
// encryption at rest the whole file is encrypted, because it contains the token key and the
// password hashes.
const ACLCacheFile = "access.book"

// ACLCache installs the users and grants that come from the meta servers. It stores them in every
// data directory, so that a starting server can authenticate clients before a meta server answers.
type ACLCache struct {
	Guard   *access.Guard // nil if authentication is off
	Dirs    *datadir.Set
	Encrypt bool
	Logger  *zap.Logger

	newest atomic.Pointer[[]byte] // content of the file
	mu     sync.Mutex             // serializes writes
}

// set replaces the content that the next write stores.
func (c *ACLCache) set(text []byte) {
	content := append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(text)), text...)
	c.newest.Store(&content)
}

// Apply installs the users and grants from the meta leader, and reports whether they have changed
// and need a Write. The first message of a leader applies even if the current revision is higher,
// which happens after the meta servers were restored from a backup. An empty first message stands
// for the default grant.
func (c *ACLCache) Apply(text []byte, first bool) (changed bool) {
	if c.Guard == nil || len(text) == 0 && !first {
		return false
	}
	b := new(access.Snapshot)
	if len(text) == 0 {
		b = access.Original()
		text = proto.Marshal(nil, b)
	} else if err := proto.Unmarshal(text, b); err != nil {
		c.Logger.Error("cannot read the users and grants that the metas sent", zap.Error(err))
		return false
	}
	if !c.Guard.Install(b) && !(first && c.Guard.RollBack(b)) {
		return false
	}
	c.set(text)
	return true
}

// Write writes the cache file into all available data directories.
func (c *ACLCache) Write() {
	c.mu.Lock()
	defer c.mu.Unlock()
	content := *c.newest.Load()
	if c.Encrypt {
		content = encryption.EncryptBytes(c.Dirs.Key(), content)
	}
	for _, dir := range c.Dirs.Present() {
		path := filepath.Join(dir, ACLCacheFile)
		if err := writeSecret(path, content); err != nil {
			c.Logger.Warn("cannot store the users and grants", zap.String("file", path), zap.Error(err))
		}
	}
}

// writeSecret replaces a file that only the server may read.
func writeSecret(path string, content []byte) error {
	return atomicfile.Replace(atomicfile.Local{Perm: 0o600}, path, path+".tmp", func(f *os.File) error {
		_, err := f.Write(content)
		return err
	})
}

// Restore installs the newest users and grants from the cache files. With encryption at rest it
// replaces unencrypted files at once, even if logins have been switched off since.
func (c *ACLCache) Restore() {
	var newest *access.Snapshot
	plain := false
	for _, d := range c.Dirs.All() {
		path := filepath.Join(d.Path, ACLCacheFile)
		switch b, encrypted, err := LoadACLCache(path, c.Dirs.Key()); {
		case err == nil:
			plain = plain || !encrypted
			if newest == nil || b.Revision >= newest.Revision {
				newest = b
			}
		case !errors.Is(err, fs.ErrNotExist) && c.Guard != nil:
			c.Logger.Warn("cannot read the users and grants of the last start; they come from the metas", zap.String("file", path), zap.Error(err))
		}
	}
	if newest != nil && c.Guard != nil {
		c.Guard.Install(newest)
	}
	if plain && c.Encrypt {
		c.set(proto.Marshal(nil, newest))
		c.Write()
	}
}

// LoadACLCache reads a cache file. key is nil without encryption at rest.
func LoadACLCache(path string, key *encryption.Key) (b *access.Snapshot, encrypted bool, err error) {
	content, err := os.ReadFile(path)
	if err == nil {
		content, encrypted, err = encryption.DecryptBytes(key, path, content)
	}
	if err != nil {
		return nil, false, err
	}
	if len(content) < 4 || binary.BigEndian.Uint32(content) != crc32.ChecksumIEEE(content[4:]) {
		return nil, false, errors.New("the file is damaged")
	}
	b = new(access.Snapshot)
	if err := proto.Unmarshal(content[4:], b); err != nil {
		return nil, false, fmt.Errorf("the file cannot be read: %w", err)
	}
	return b, encrypted, nil
}
