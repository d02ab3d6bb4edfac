package rdb

import (
	"bufio"
	"fmt"
	"hash"
	"io"

	"github.com/hdt3213/rdb/crc64jones"
)

// File is the destination of a FileWriter. It must be empty.
type File interface {
	io.Writer
	io.WriterAt
}

// FileWriter writes a snapshot in the oldest version that holds all its values.
type FileWriter struct {
	file    File
	out     *bufio.Writer
	sum     summingWriter // of the bytes after the header
	version Version
	db      int
	scratch []byte
}

// summingWriter passes bytes on, and computes their checksum.
type summingWriter struct {
	to   io.Writer
	crc  hash.Hash64
	size int64
}

func (s *summingWriter) Write(b []byte) (int, error) {
	s.crc.Write(b)
	s.size += int64(len(b))
	return s.to.Write(b)
}

// NewFileWriter starts a snapshot. The file is not one until Close has written its header.
func NewFileWriter(f File) (*FileWriter, error) {
	w := &FileWriter{file: f, sum: summingWriter{to: f, crc: crc64jones.New()}, version: Redis26, db: -1}
	w.out = bufio.NewWriterSize(&w.sum, 256<<10)
	_, err := f.Write(make([]byte, headerSize))
	return w, err
}

// Write adds a key. expires is in Unix milliseconds, or 0.
func (w *FileWriter) Write(db int, key []byte, expires int64, v *Value) error {
	b := w.scratch[:0]
	if db != w.db {
		b = appendLength(append(b, opSelect), uint64(db))
	}
	if expires != 0 {
		b = appendInt64(append(b, opExpireMS), expires)
	}
	w.scratch, w.db, w.version = appendText(append(b, v.of), key), db, max(w.version, v.Version)
	if _, err := w.out.Write(w.scratch); err != nil {
		return err
	}
	return v.write(w.out)
}

// Version returns the version that the keys so far need.
func (w *FileWriter) Version() Version { return w.version }

// Close completes the snapshot. It leaves the file open.
func (w *FileWriter) Close() error {
	_ = w.out.WriteByte(opEnd) // Flush returns the error
	if err := w.out.Flush(); err != nil {
		return err
	}
	// The checksum is linear, so the header's share is that of the header followed by zeros.
	header, share := fmt.Appendf(nil, "REDIS%04d", w.version), crc64jones.New()
	share.Write(header)
	zeros := make([]byte, 64<<10)
	for n := w.sum.size; n > 0; n -= int64(len(zeros)) {
		share.Write(zeros[:min(n, int64(len(zeros)))])
	}
	if _, err := w.file.Write(appendInt64(nil, int64(share.Sum64()^w.sum.crc.Sum64()))); err != nil {
		return err
	}
	_, err := w.file.WriteAt(header, 0)
	return err
}
