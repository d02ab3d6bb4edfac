package backup

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"path"

	"pegasus/engine/encryption"
	"pegasus/engine/objstore"
	"pegasus/netcore/disk"
)

// Sealed wraps a provider so that the data of backups and archives is encrypted transparently. The
// metadata that meta servers read, such as tables and file lists, stays plaintext. With a nil key
// backups are plaintext, and an encrypted file is refused with an error that names it. Plaintext
// files are readable with any key, but a new encrypted backup does not reuse them.
func Sealed(s objstore.Store, key *encryption.Key) objstore.Store { return &encryptedStore{s, key} }

type encryptedStore struct {
	objstore.Store
	key *encryption.Key
}

// hasRecords reports whether a file holds data rather than metadata.
func hasRecords(name string) bool {
	switch path.Base(name) {
	case infoFile, path.Base(tableFile), path.Base(envsFile), path.Base(sizeFile), currentFile, checkpointFile, metaStateFile,
		ownerFile, path.Base(identityFile), path.Base(versionFile):
		return false
	}
	return true
}

// HasSize reports whether a file of stored bytes at the provider may have size bytes of content.
// Meta servers have no backup key, so they cannot know whether it is encrypted.
func HasSize(name string, stored, size int64) bool {
	return stored == size || hasRecords(name) && stored == size+encryption.HeaderLen
}

// Write implements objstore.Store. The checksum is that of the content.
func (s *encryptedStore) Write(ctx context.Context, name string, from io.ReadSeeker, size int64) (objstore.Info, error) {
	if s.key == nil || !hasRecords(name) {
		return s.Store.Write(ctx, name, from, size)
	}
	content := &checksumReader{from: from, sum: md5.New()}
	info, err := s.Store.Write(ctx, name, encryption.Encrypt(s.key, content), size+encryption.HeaderLen)
	if err != nil {
		return info, err
	}
	info.Size = size
	info.MD5, err = content.total(size)
	return info, err
}

// Read implements objstore.Store.
func (s *encryptedStore) Read(ctx context.Context, name string) (io.ReadCloser, objstore.Info, error) {
	from, info, err := s.Store.Read(ctx, name)
	if err != nil || !hasRecords(name) {
		return from, info, err
	}
	content, encrypted, err := encryption.Decrypt(s.key, name, from)
	if err != nil {
		if errors.Is(err, disk.ErrKey) {
			err = fmt.Errorf("%w; a backup needs the encryption.backup_key of the cluster that made it", err)
		} else if errors.Is(err, encryption.ErrCorruptHeader) {
			err = fmt.Errorf("%w: %w", objstore.ErrCorrupt, err)
		}
		return nil, info, errors.Join(err, from.Close())
	}
	if encrypted {
		info.Size, info.MD5 = info.Size-encryption.HeaderLen, ""
	}
	return &opened{content, from}, info, nil
}

type opened struct {
	io.Reader
	io.Closer
}

// Stat implements objstore.Store.
func (s *encryptedStore) Stat(ctx context.Context, name string) (objstore.Info, error) {
	if s.key == nil || !hasRecords(name) {
		return s.Store.Stat(ctx, name)
	}
	// The first bytes show whether the file is encrypted.
	from, info, err := s.Store.Read(ctx, name)
	if err != nil {
		return info, err
	}
	_, encrypted, err := encryption.Decrypt(s.key, name, from)
	if err = errors.Join(err, from.Close()); err == nil && !encrypted || errors.Is(err, disk.ErrKey) || errors.Is(err, encryption.ErrCorruptHeader) {
		return info, fmt.Errorf("%s: %w with the key of this server", name, objstore.ErrNotFound)
	}
	info.Size, info.MD5 = info.Size-encryption.HeaderLen, ""
	return info, err
}

// checksumReader computes the checksum of the bytes read, counting each byte once even if it is
// read again.
type checksumReader struct {
	from     io.ReadSeeker
	sum      hash.Hash
	at, done int64
}

func (s *checksumReader) Read(p []byte) (int, error) {
	n, err := s.from.Read(p)
	if fresh := s.at + int64(n) - s.done; s.at <= s.done && fresh > 0 {
		s.sum.Write(p[int64(n)-fresh : n])
		s.done += fresh
	}
	s.at += int64(n)
	return n, err
}

func (s *checksumReader) Seek(offset int64, whence int) (int64, error) {
	at, err := s.from.Seek(offset, whence)
	if err == nil {
		s.at = at
	}
	return at, err
}

// total returns the checksum of the whole content, reading any part that the provider skipped.
func (s *checksumReader) total(size int64) (string, error) {
	if s.done < size {
		if _, err := s.Seek(s.done, io.SeekStart); err != nil {
			return "", err
		}
		if _, err := io.Copy(io.Discard, io.LimitReader(s, size-s.done)); err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(s.sum.Sum(nil)), nil
}
