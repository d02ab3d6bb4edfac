package transfer

import (
	"encoding/csv"
	"errors"
	"io"
	"os"
	"strconv"
	"strings"

	"pegasus/clientlib/tabular"
)

// Columns that stand in front of those of the rows.
const (
	rejectReason = "rejected_because"
	rejectFile   = "rejected_file"
	rejectLine   = "rejected_line"
)

// rejects are rows that made no record: as they were, so that they can be mended and imported. nil
// keeps none.
type rejects struct {
	file  *os.File
	w     *csv.Writer
	names []string
	begun bool // the file has its header
}

// openRejects goes on behind size bytes.
func openRejects(name string, size int64) (*rejects, error) {
	if name == "" {
		return nil, nil
	}
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	begin := make([]byte, len(rejectReason))
	n, err := io.ReadFull(f, begin)
	switch {
	case err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
	case !strings.HasPrefix(rejectReason, string(begin[:n])): // a full disk cuts it anywhere
		err = tabular.Formf("--rejects: %s is there, and has something else than rejected rows", name)
	default:
		err = cutRejects(f, size)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	r := &rejects{file: f, begun: size > 0}
	if r.begun {
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return nil, errors.Join(err, f.Close())
		}
		if r.names, err = csv.NewReader(f).Read(); err != nil {
			return nil, errors.Join(err, f.Close())
		}
		r.names = r.names[min(3, len(r.names)):]
	}
	if _, err := f.Seek(size, io.SeekStart); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	r.w = csv.NewWriter(f)
	return r, nil
}

// cutRejects removes the rows behind a place, which will come again.
func cutRejects(f *os.File, size int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() < size {
		return tabular.Formf("--rejects: %s lacks rows that it had when the import was interrupted: put it back, or delete the file of --resume to begin anew", f.Name())
	}
	return f.Truncate(size)
}

func (r *rejects) add(e *tabular.RowError, names []string) error {
	if names == nil {
		for i := range e.Fields {
			names = append(names, strconv.Itoa(i))
		}
	}
	if !r.begun {
		r.begun, r.names = true, names
		if err := r.w.Write(append([]string{rejectReason, rejectFile, rejectLine}, names...)); err != nil {
			return err
		}
	}
	line := []string{strings.TrimSpace(e.Cause.Error()), e.File, strconv.FormatInt(e.Line, 10)}
	for i, n := range r.names { // another file may have its columns in another order
		field := ""
		for j := range e.Fields {
			if j < len(names) && names[j] == n || i == j && j >= len(names) {
				field = string(e.Fields[j])
				break
			}
		}
		line = append(line, field)
	}
	for j := len(r.names); j < len(e.Fields); j++ { // fields without a column
		line = append(line, string(e.Fields[j]))
	}
	return r.w.Write(line)
}

// flush returns the size of the file, which is on the disk if it is more than before.
func (r *rejects) flush(before int64) (int64, error) {
	if r == nil {
		return 0, nil
	}
	if r.w.Flush(); r.w.Error() != nil {
		return 0, r.w.Error()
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
	r.w.Flush()
	return errors.Join(r.w.Error(), r.file.Close())
}
