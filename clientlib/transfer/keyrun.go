package transfer

import (
	"bytes"
	"context"

	"pegasus/clientlib/internal/wholekey"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
)

// sortedRun takes those rows of a file that must be sorted by Redis key. If the file was not
// checked beforehand, the run begins with the first evidence of such a key.
type sortedRun struct {
	w    *writer
	in   *files.Reader
	file string
	// certain says that the run lasts to the end of the file. Otherwise it ends with hashKey.
	certain bool
	hashKey []byte

	rows           *keyRows // nil outside a run
	steps, invalid int64
}

// offer takes the result of Reader.Next if it belongs to the run.
func (s *sortedRun) offer(ctx context.Context, rec *tabular.Record, invalid *tabular.RowError) (taken bool, err error) {
	if !s.certain {
		if s.rows != nil && rec != nil && !bytes.Equal(rec.HashKey, s.hashKey) {
			if err := s.write(ctx); err != nil {
				return false, err
			}
		}
		found := evidenceOfRow(s.in, rec, invalid)
		s.certain = found == provesRedis
		if s.rows == nil && found == noEvidence {
			return false, nil
		}
		if s.certain {
			s.in.SetCheck(s.w.m.checkKeySize)
		} else if rec != nil {
			s.hashKey = append(s.hashKey[:0], rec.HashKey...)
		}
	}
	if s.rows == nil {
		if ok, err := s.w.takesKeys(ctx); !ok {
			return false, err
		}
		s.rows = &keyRows{}
	}
	s.steps++
	if rec != nil {
		return true, s.rows.add(s.in, rec)
	}
	switch s.invalid++; {
	case invalid.Lost || s.w.m.Rejects == "":
		return true, invalid
	case s.invalid > int64(s.w.m.MaxRejects):
		return true, s.w.tooManyRejects(invalid)
	}
	return true, s.rows.addInvalid(s.in, invalid)
}

// write ends the run and writes its rows.
func (s *sortedRun) write(ctx context.Context) error {
	if s.rows == nil {
		return nil
	}
	defer s.close()
	if err := s.w.writeKeys(ctx, s.file, s.rows); err != nil {
		return err
	}
	s.w.next.Step, s.w.next.Actions, s.steps = s.w.next.Step+s.steps, 0, 0
	return nil
}

func (s *sortedRun) close() {
	if s.rows != nil {
		s.rows.close()
		s.rows = nil
	}
}

// takesKeys reports whether the servers store Redis keys, and reports their limits once.
func (w *writer) takesKeys(ctx context.Context) (bool, error) {
	method, err := w.target.Method(ctx)
	if err != nil {
		return false, err
	}
	if method != wholekey.Atomic && !w.warned && w.m.Note != nil {
		w.warned = true
		if method == wholekey.NoRedis {
			w.m.Note(wholekey.ErrNoRedis.Error() + ", so their records are written as they are")
		} else {
			w.m.Note(wholekey.NotAtomic)
		}
	}
	return method != wholekey.NoRedis, nil
}
