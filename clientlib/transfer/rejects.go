package transfer

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
)

const (
	rejectsBegin = "rejected_because"
	markUTF8     = "\ufeff"
)

// rejects writes invalid rows in the format of tabular.RowError.Rejected, so that they can be
// corrected and imported with the same options. A nil value keeps none.
type rejects struct {
	file    *os.File
	w       *bufio.Writer
	options *files.Options
	header  []byte // of the last section; nil before the first
	empty   bool
	charset string // of the file; "" for UTF-8
}

// openRejects opens the rejects file to append after size bytes, whose last section has the given
// header.
func (m *Import) openRejects(size int64, header []byte) (*rejects, error) {
	if m.Rejects == "" {
		return nil, nil
	}
	f, err := os.OpenFile(m.Rejects, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	buf := make([]byte, len(markUTF8+rejectsBegin))
	n, err := io.ReadFull(f, buf)
	begin := string(buf[:n])
	marked := strings.HasPrefix(markUTF8+rejectsBegin, begin) // a full disk can truncate it anywhere
	switch {
	case err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
	case !marked && !strings.HasPrefix(rejectsBegin, begin[:min(n, len(rejectsBegin))]):
		err = tabular.Formf("--rejects: %s exists and is not a rejects file", m.Rejects)
	default:
		if err = cutRejects(f, size); err == nil {
			_, err = f.Seek(size, io.SeekStart)
		}
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	r := &rejects{file: f, w: bufio.NewWriter(f), options: &m.Files, header: header, empty: size == 0}
	if !marked {
		r.charset = m.Files.Charset
	}
	return r, nil
}

// cutRejects removes the rows after a checkpoint, which will be rejected again.
func cutRejects(f *os.File, size int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() < size {
		return tabular.Formf("--rejects: %s lacks rows that it had when the import was interrupted: restore it, or delete the --resume file to start over", f.Name())
	}
	return f.Truncate(size)
}

// rejectedRow is a row as the file will have it. It does not refer to the reader's buffers.
type rejectedRow struct {
	Header, Text []byte
	Charset      string
	File         string
	Line         int64
}

func rejectedRowOf(e *tabular.RowError, names []string) rejectedRow {
	header, text := e.Rejected(names)
	return rejectedRow{header, text, e.Charset, e.File, e.Line}
}

func (r *rejects) add(row rejectedRow) error {
	header, text := row.Header, row.Text
	if !bytes.Equal(header, r.header) {
		r.header, text = header, append(bytes.Clone(header), text...)
	}
	if r.empty { // the first row decides the character set
		r.empty, r.charset = false, row.Charset
		if row.Charset == "" && r.options.NeedsMark() {
			text = append([]byte(markUTF8), text...)
		}
	}
	text, err := files.Encode(text, r.charset)
	if err != nil {
		return fmt.Errorf("--rejects: %s:%d: %w; import files with different character sets separately", row.File, row.Line, err)
	}
	_, err = r.w.Write(text)
	return err
}

// flush returns the size of the file, and syncs it if it is larger than before.
func (r *rejects) flush(before int64) (int64, error) {
	if r == nil {
		return 0, nil
	}
	if err := r.w.Flush(); err != nil {
		return 0, err
	}
	size, err := r.file.Seek(0, io.SeekCurrent)
	if err == nil && size > before {
		err = r.file.Sync()
	}
	return size, err
}

func (r *rejects) close() error {
	if r == nil {
		return nil
	}
	return errors.Join(r.w.Flush(), r.file.Close())
}
