package rocks

// #include "shim.h"
import "C"

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/linxGnu/grocksdb"

	"pegasus/engine"
)

// A store that was written before encryption was enabled has plaintext files. They stay readable,
// and new files are encrypted. The old files are rewritten by compactions, one file at a time,
// while the store serves.

// encryptedMagic starts every encrypted file, and no plaintext file of RocksDB.
const encryptedMagic = "encrypt"

// plainFiles are the table files of the store that are not encrypted.
func (s *Store) plainFiles() ([]grocksdb.LiveFileMetadata, error) {
	var plain []grocksdb.LiveFileMetadata
	for _, f := range s.db.GetLiveFilesMetaData() {
		switch yes, err := isPlain(filepath.Join(s.dir, f.Name)); {
		case errors.Is(err, fs.ErrNotExist): // a compaction has just replaced it
		case err != nil:
			return nil, fmt.Errorf("%w: %w", engine.ErrIO, err)
		case yes:
			plain = append(plain, f)
		}
	}
	return plain, nil
}

func isPlain(name string) (bool, error) {
	f, err := os.Open(name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	var head [len(encryptedMagic)]byte
	if _, err := io.ReadFull(f, head[:]); err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return false, err
	}
	return string(head[:]) != encryptedMagic, nil
}

// PlainBytes returns the total size of the unencrypted table files. It opens each file.
func (s *Store) PlainBytes() (int64, error) {
	if !s.gate.enter() {
		return 0, engine.ErrClosed
	}
	defer s.gate.leave()
	files, err := s.plainFiles()
	sum := int64(0)
	for i := range files {
		sum += files[i].Size
	}
	return sum, err
}

// EncryptSome rewrites one plaintext table file, if there is any, along with the files that overlap
// its key range. more reports whether others may be left. It requires SharedOptions.Encrypt. It
// blocks; AbortCompact and Close make it return ErrClosed.
func (s *Store) EncryptSome() (more bool, err error) {
	if !s.gate.enter() {
		return false, engine.ErrClosed
	}
	defer s.gate.leave()
	files, err := s.plainFiles()
	if err != nil || len(files) == 0 {
		return false, err
	}
	s.compacting.RLock()
	defer s.compacting.RUnlock()
	f := &files[0]
	if f.ColumnFamilyName != DataFamily {
		var st C.pg_status
		C.pg_compact_meta(s.c, &st)
		return true, statusErr(&st)
	}
	return true, s.compactRange(engine.KeyRange{First: f.SmallestKey, Last: f.LargestKey})
}
