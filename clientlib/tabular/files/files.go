// Package files opens record files of all supported formats. It detects the format by content
// rather than by name, and handles compression, character sets, and local and remote storage. It
// holds the library dependencies that package tabular must not have.
package files

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/parquet"
	"pegasus/netcore/textfile"
)

// Formats of files.
const (
	CSV     = "csv"
	TSV     = "tsv"
	JSON    = "jsonl"
	Parquet = "parquet"
)

// Formats lists them.
var Formats = []string{CSV, TSV, JSON, Parquet}

// Options describe the files, as far as the caller knows them.
type Options struct {
	Format  string // "": detect
	Charset string // "": UTF-8, or UTF-16 if detected; "binary" keeps all bytes unchanged
	Text    tabular.TextOptions
	Records tabular.RecordOptions
}

// Reader reads the records of a file, see tabular.Records. It must be closed.
type Reader struct {
	*tabular.Records
	// Format is the detected format of the file.
	Format   string
	encoding string // of the text, "" for UTF-8 and for bytes
	charset  string // the same, if a rejects file can be written in it
	name     string
	read     atomic.Int64
	close    []func() error
}

// Next implements tabular.Source. Its RowErrors name the file.
func (r *Reader) Next() (*tabular.Record, error) {
	rec, err := r.Records.Next()
	if err == nil || errors.Is(err, io.EOF) {
		return rec, err
	}
	var row *tabular.RowError
	if errors.As(err, &row) {
		row.File, row.Charset = r.name, r.charset
		return nil, row
	}
	return nil, fmt.Errorf("%s: %w", r.name, err)
}

// Refused returns an error for the row of the last record, for a caller that finds out later that
// the record is unacceptable. The error stays valid.
func (r *Reader) Refused(cause error) *tabular.RowError {
	e := r.Refuse(cause).Clone()
	e.File, e.Charset = r.name, r.charset
	return e
}

// Dialect describes how the file has been read so far.
func (r *Reader) Dialect() string {
	if r.encoding == "" {
		return r.Records.Dialect()
	}
	return r.Records.Dialect() + ", " + r.encoding
}

// BytesRead returns how many bytes of the stored file were read, before decompression.
func (r *Reader) BytesRead() int64 { return r.read.Load() }

// Close releases the reader's resources.
func (r *Reader) Close() (err error) {
	for i := len(r.close) - 1; i >= 0; i-- {
		err = errors.Join(err, r.close[i]())
	}
	r.close = nil
	return err
}

type countingReader struct {
	io.Reader
	n *atomic.Int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n.Add(int64(n))
	return n, err
}

// Open reads a file from in, which must be at its start. The reader closes in.
func Open(name string, in io.ReadCloser, o *Options) (*Reader, error) {
	r := &Reader{name: name, close: []func() error{in.Close}}
	if err := r.open(in, o); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", name, err), r.Close())
	}
	return r, nil
}

func (r *Reader) open(in io.Reader, o *Options) error {
	text, err := r.unpack(in)
	if err != nil {
		return err
	}
	begin, err := text.Peek(512)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if err := checkUnsupportedFormat(begin, o.Format != ""); err != nil {
		return err
	}
	records, options := o.Records, o.Text
	if records.Mapping == nil {
		records.Mapping = tabular.DefaultMapping()
	}
	records.Path = filepath.ToSlash(r.name)
	partitions := tabular.PartitionColumns(records.Path)
	options.Want = slices.DeleteFunc(records.Mapping.Want(), func(name string) bool {
		_, notNumber := strconv.Atoi(name)
		return notNumber != nil && tabular.ColumnIndex(partitions, name) >= 0
	})
	if r.Format = formatOf(r.name, begin, o.Format); r.Format == TSV && options.LikelyComma == 0 {
		options.LikelyComma = '\t'
	}
	if options.SkipLines > 0 && (r.Format == Parquet || r.Format == JSON) {
		return tabular.Formf("--skip_lines is for CSV and TSV, and this file is %s", r.Format)
	}
	var rows tabular.Rows
	if r.Format == Parquet {
		records.Bytes = true // Parquet strings are UTF-8, so other bytes are intentional
		rows, err = r.parquet(in, text, options.Want)
	} else {
		var from io.Reader
		if from, err = r.decode(text, begin, o.Charset, &records); err != nil {
			return err
		}
		if r.Format == JSON {
			rows, err = tabular.NewJSON(from)
		} else {
			rows, err = tabular.NewDelimited(from, &options)
		}
	}
	if err == nil {
		r.Records, err = tabular.NewRecords(rows, &records)
	}
	return err
}

const (
	gzipMagic = "\x1f\x8b"
	zstdMagic = "\x28\xb5\x2f\xfd"
)

// unpack decompresses the input, and detects the compression from the first bytes.
func (r *Reader) unpack(raw io.Reader) (*bufio.Reader, error) {
	source := &stickyErrorReader{Reader: &countingReader{raw, &r.read}}
	in := bufio.NewReaderSize(source, 64<<10)
	begin, err := in.Peek(512)
	if source.err != nil {
		return nil, err
	}
	var out io.Reader
	switch packed := PackedByName(r.name) != "" || strings.HasSuffix(r.name, ".bz2"); {
	case bytes.HasPrefix(begin, []byte(gzipMagic)):
		z, err := gzip.NewReader(in)
		if err != nil {
			return nil, tabular.Formf("this is not a complete gzip file: %v", err)
		}
		r.close = append(r.close, z.Close)
		out = z
	case bytes.HasPrefix(begin, []byte(zstdMagic)):
		z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(1<<30))
		if err != nil {
			return nil, err
		}
		r.close = append(r.close, func() error { z.Close(); return nil })
		out = z
	case bytes.HasPrefix(begin, []byte("BZh")) && !isText(begin):
		out = bzip2.NewReader(in)
	case packed && len(begin) < len(zstdMagic), len(begin) > 0 && (string(begin) == gzipMagic[:1] || strings.HasPrefix(zstdMagic, string(begin))):
		return nil, tabular.Formf("the file is truncated: it ends within the header of its compression")
	default:
		return in, nil
	}
	return bufio.NewReaderSize(&decompressingReader{out, source}, 64<<10), nil
}

// stickyErrorReader remembers the error of a reader, and repeats it.
type stickyErrorReader struct {
	io.Reader
	err error
}

func (w *stickyErrorReader) Read(b []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	n, err := w.Reader.Read(b)
	if err != io.EOF {
		w.err = err
	}
	return n, err
}

// decompressingReader reports a decompressor's errors as corruption of the file, unless its source
// has failed.
type decompressingReader struct {
	io.Reader
	source *stickyErrorReader
}

func (u *decompressingReader) Read(b []byte) (int, error) {
	n, err := u.Reader.Read(b)
	if err != nil && err != io.EOF && u.source.err == nil {
		err = tabular.Formf("it is damaged or cut off, and cannot be unpacked: %v", err)
	}
	return n, err
}

// isText reports whether a file begins with a line of text. Its first word may look like the magic
// number of a binary format, as ORCID does.
func isText(begin []byte) bool {
	line := begin
	end := bytes.IndexAny(begin, "\r\n")
	if end >= 0 {
		line = begin[:min(len(begin), end+16)]
	}
	return (end >= 0 || len(begin) >= 512) && !slices.ContainsFunc(line, func(c byte) bool {
		return c < ' ' && c != '\t' && c != '\n' && c != '\r' && c != 1
	})
}

// checkUnsupportedFormat returns an error with advice for a known but unsupported format. told is
// set if the caller gave the format, which overrides a magic number that could be text.
func checkUnsupportedFormat(begin []byte, told bool) error {
	for _, f := range []struct{ magic, what string }{
		{"PK\x03\x04", "a ZIP archive or an Excel workbook: unpack it, or save the sheet as CSV UTF-8"},
		{"\xd0\xcf\x11\xe0", "an old Excel workbook: save the sheet as CSV UTF-8"},
		{"\xfd7zXZ\x00", "packed with xz: unpack it, or use gzip or zstd"},
		{"\x04\x22\x4d\x18", "packed with lz4: unpack it, or use gzip or zstd"},
		{"ORC", "an ORC file: save it as Parquet"},
		{"Obj\x01", "an Avro file: save it as Parquet"},
		{"SQLite format 3\x00", "an SQLite database: export the table as CSV"},
	} {
		if bytes.HasPrefix(begin, []byte(f.magic)) && !isText(begin) && !(told && f.magic == "ORC") {
			return tabular.Formf("this is %s", f.what)
		}
	}
	return nil
}

// formatOf detects the format of a file. told is the format in the options, or "".
func formatOf(name string, begin []byte, told string) string {
	text, byName := textfile.Text(begin), ByName(name)
	start := bytes.TrimLeft(text, " \t\r\n")
	element := bytes.TrimLeft(bytes.TrimPrefix(start, []byte("[")), " \t\r\n")
	switch {
	case tabular.IsRejects(text): // regardless of the format of the original files
		return CSV
	case told != "":
		return told
	case (bytes.HasPrefix(begin, []byte("PAR1")) || byName == Parquet) && !isText(begin):
		return Parquet
	case byName != "" && byName != Parquet:
		return byName
	case len(start) > 0 && (len(element) == 0 || element[0] == '{' || element[0] == ']' && start[0] == '['):
		return JSON
	}
	return CSV
}

// ByName returns the format that a file name implies, or "".
func ByName(name string) string {
	name = strings.ToLower(name)
	for _, packed := range []string{".gz", ".gzip", ".zst", ".zstd", ".bz2"} {
		name = strings.TrimSuffix(name, packed)
	}
	switch filepath.Ext(name) {
	case ".csv", ".txt":
		return CSV
	case ".tsv", ".tab":
		return TSV
	case ".json", ".jsonl", ".ndjson", ".jl":
		return JSON
	case ".parquet", ".parq", ".pq":
		return Parquet
	}
	return ""
}

// parquet opens a Parquet file, which needs random access. An uncompressed local file is read in
// place, and any other from a temporary copy.
func (r *Reader) parquet(in, text io.Reader, want []string) (tabular.Rows, error) {
	if f, ok := in.(*os.File); ok {
		info, err := f.Stat()
		magic := make([]byte, 4)
		if err == nil && info.Mode().IsRegular() {
			if _, err := f.ReadAt(magic, 0); err == nil && string(magic) == "PAR1" {
				return parquet.Open(&countingReaderAt{f, &r.read}, info.Size(), want)
			}
		}
	}
	f, err := Scratch("")
	if err != nil {
		return nil, err
	}
	r.close = append(r.close, f.Close)
	size, err := io.Copy(f, text)
	if err != nil {
		return nil, err
	}
	return parquet.Open(f, size, want)
}

type countingReaderAt struct {
	io.ReaderAt
	n *atomic.Int64
}

func (c *countingReaderAt) ReadAt(b []byte, at int64) (int, error) {
	n, err := c.ReaderAt.ReadAt(b, at)
	c.n.Add(int64(n))
	return n, err
}

// Scratch creates an unlinked temporary file, which disappears with the process. folder may be ""
// for the default temporary directory.
func Scratch(folder string) (*os.File, error) {
	f, err := os.CreateTemp(folder, ".pegasus-*")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}
