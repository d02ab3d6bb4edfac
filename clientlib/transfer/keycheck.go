package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/engine/redis/keystore"
)

// hasLayout reports whether all records become Redis strings and hash fields.
func (m *Import) hasLayout() bool { return !m.Raw && m.Table != nil && m.Table.RedisLayout() != "" }

func (m *Import) newKeyPlan(do keyActions) *keyPlan {
	return &keyPlan{do: do, layout: m.hasLayout(), firstWins: m.NoOverwrite, checkSize: m.checkSize}
}

// checkKeys reads a file with Redis keys again, and adds its invalid rows and those of
// incomplete keys to bad.
func (m *Import) checkKeys(ctx context.Context, in *files.Input, bad *Problems) (err error) {
	r, err := m.open(ctx, in, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	r.SetCheck(m.checkKeySize)
	var rows keyRows
	defer rows.close()
	for ctx.Err() == nil {
		rec, err := r.Next()
		var invalid *tabular.RowError
		switch {
		case errors.Is(err, io.EOF):
			return m.newKeyPlan(&keyCheck{file: in.Title, bad: bad, skipped: &m.seen.skipped}).run(ctx, &rows)
		case errors.As(err, &invalid):
			err = errors.Join(bad.add(invalid), rows.addInvalid(r, invalid))
		case err == nil:
			err = rows.add(r, rec)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// keyCheck counts the rows that a keyPlan rejects or skips. It implements keyActions.
type keyCheck struct {
	file    string
	bad     *Problems
	skipped *tabular.Skipped
	last    *keyRow // that was listed
}

func (*keyCheck) native(*keyRow) error { return nil }
func (*keyCheck) script(*keyRow) error { return nil }
func (*keyCheck) str([]*keyRow) error  { return nil }
func (*keyCheck) field(*keyRow) error  { return nil }
func (*keyCheck) superseded() error    { return nil }

// invalid does nothing, since checkKeys has counted the row.
func (*keyCheck) invalid(*keyRow) error { return nil }

func (c *keyCheck) internal() error {
	c.skipped.Internal++
	return nil
}

func (c *keyCheck) collection(k *collection) error {
	if k.key == nil {
		if !k.expired() {
			c.skipped.Internal += k.records
		}
		return nil
	}
	err := k.pieces(func(*keystore.Piece) error { return nil })
	if !errors.As(err, new(incompleteError)) {
		return err
	}
	c.bad.Count += k.records - 1
	return c.reject(k.head, err)
}

// reject lists only the first row of a key.
func (c *keyCheck) reject(r *keyRow, cause error) error {
	if c.last != nil && r.sameKey(c.last) {
		c.bad.Count++
		return nil
	}
	c.last = r
	return c.bad.add(r.refused(c.file, cause))
}

// refused returns an error about the row, with the columns of an export.
func (r *keyRow) refused(file string, cause error) *tabular.RowError {
	e := tabular.RefuseRecord(r.original(), fmt.Errorf("key %.60q: %w", r.HashKey, cause))
	e.File, e.Line = file, r.line
	return e
}
