package encryption

import (
	"errors"
	"io"
	"sync"

	"pegasus/netcore/disk"
)

// Files returns a view of a file system that decrypts files transparently. server is the server
// key, or nil if no file is encrypted. With encrypt, new files are encrypted.
func Files(below disk.FS, server *Key, encrypt bool) disk.FS {
	if server == nil {
		return below
	}
	return &files{FS: below, server: *server, encrypt: encrypt}
}

type files struct {
	disk.FS
	server  Key
	encrypt bool
	scratch sync.Pool // of *[scratchLen]byte, for WriteAt
}

// Seals is for disk.Seals.
func (s *files) Seals() bool { return true }

// readFileKey reports whether a file is encrypted, and returns its key.
func (s *files) readFileKey(name string, f disk.File) (key Key, encrypted bool, err error) {
	head := make([]byte, headerLen)
	n, err := f.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return key, false, err
	}
	if head = head[:n]; !hasMark(head) {
		tail, err := readTail(f)
		if err != nil || plainFraming(head, tail) {
			return key, false, err
		}
	}
	return readHeader(&s.server, name, head)
}

func readTail(f disk.File) ([]byte, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	tail := make([]byte, tailLen)
	n, err := f.ReadAt(tail, max(0, size-tailLen))
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return tail[:n], err
}

// Open implements disk.FS.
func (s *files) Open(name string) (disk.File, error) { return s.open(name, s.FS.Open, false) }

// OpenRW implements disk.FS.
func (s *files) OpenRW(name string) (disk.File, error) { return s.open(name, s.FS.OpenRW, true) }

func (s *files) open(name string, open func(string) (disk.File, error), writable bool) (disk.File, error) {
	f, err := open(name)
	if err != nil || !isSecret(name) {
		return f, err
	}
	key, encrypted, err := s.readFileKey(name, f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if !encrypted && !writable {
		return f, nil
	}
	sealed := &file{File: f, fs: s}
	size, err := f.Size()
	if err == nil && size == 0 && writable && s.encrypt { // a crash left an empty file
		err = sealed.Renew()
	} else {
		sealed.end = size
		if encrypted {
			sealed.use(&key)
			sealed.end = max(0, size-headerLen)
		}
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return sealed, nil
}

// Create implements disk.FS.
func (s *files) Create(name string) (disk.File, error) {
	f, err := s.FS.Create(name)
	if err != nil || !s.encrypt || !isSecret(name) {
		return f, err
	}
	sealed := &file{File: f, fs: s}
	if err := sealed.Renew(); err != nil {
		return nil, errors.Join(err, f.Close(), s.FS.Remove(name))
	}
	return sealed, nil
}

// Stat implements disk.FS: the size is that of the content.
func (s *files) Stat(name string) (disk.Info, error) {
	info, err := s.FS.Stat(name)
	if err != nil || info.Dir || !isSecret(name) {
		return info, err
	}
	f, err := s.Open(name)
	if err != nil {
		return info, err
	}
	info.Size, err = f.Size()
	return info, errors.Join(err, f.Close())
}

// IsPlain reports whether a file is unencrypted although new files of that name are encrypted.
func IsPlain(fsys disk.FS, name string) (bool, error) {
	if !isSecret(name) {
		return false, nil
	}
	f, err := fsys.Open(name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	var head [len(magic)]byte
	if _, err := f.ReadAt(head[:], 0); err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return string(head[:]) != magic, nil
}
