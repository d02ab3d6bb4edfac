package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/engine/redis/keystore"
)

// The change feed has records, not keys, so it fits only a table that has the very records of the
// source. A key that is written as a whole may get others: its generation, indexes and stream
// nodes start anew. An export that a feed will follow therefore has a mark, and is copied exactly.

// markHashKey is the hash key of the mark, whose value is the layout of the source. The mark has
// expired, so earlier releases store nothing for it.
const markHashKey = "\x00redis:feed"

func isMark(r *tabular.Record) bool { return string(r.HashKey) == markHashKey }

// ForFeed returns the part with a mark before its first record that only a Redis key can have.
// layout is that of its table. A part without such records stays as it is.
func (p Part) ForFeed(layout string) Part {
	mark := tabular.Record{HashKey: []byte(markHashKey), Value: []byte(layout), Expires: longExpired}
	return Part{Index: p.Index, Read: func(ctx context.Context, take func(*tabular.Record) error) error {
		marked := false
		return p.Read(ctx, func(r *tabular.Record) error {
			if !marked && (layout != "" || evidenceOf(r, true) != noEvidence) {
				marked = true
				if err := take(&mark); err != nil {
					return err
				}
			}
			return take(r)
		})
	}}
}

// isEmpty reports whether a table certainly has no records. The user may lack the right to read it.
func isEmpty(ctx context.Context, t *clientlib.Table) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	scanners, err := t.GetUnorderedScanners(ctx, 1, &clientlib.ScannerOptions{BatchSize: 1, StartInclusive: true, NoValue: true})
	if err != nil {
		return false
	}
	defer scanners[0].Close()
	first, err := scanners[0].NextRecord(ctx)
	return err == nil && first == nil
}

// exactRows finds the row from which on a file's records are copied exactly.
type exactRows struct {
	m      *Import
	placer *placer
	active bool
	sorted bool // rows have gone to be sorted by key, so a mark comes too late
}

func (m *Import) newExactRows() *exactRows { return &exactRows{m: m, placer: m.newPlacer()} }

// note takes each result of Reader.Next.
func (x *exactRows) note(in *files.Reader, rec *tabular.Record, invalid *tabular.RowError) {
	switch m := x.m; {
	case x.active:
	case in.IsChanges():
		x.active = true
	case m.NoOverwrite:
	case rec != nil && isMark(rec):
		x.active = m.Raw || !x.sorted && m.wasEmpty && string(rec.Value) == m.Table.RedisLayout()
	case m.Raw:
		x.active = rec != nil && evidenceOf(rec, true) != noEvidence
	default:
		x.sorted = x.sorted || m.hasLayout() || evidenceOfRow(in, rec, invalid) != noEvidence
	}
}

// place returns the record to store, or nil. moved says that it is from a table of another layout.
func (x *exactRows) place(in *files.Reader, file string, rec *tabular.Record) (_ *tabular.Record, moved bool, err error) {
	if x.m.Raw || x.m.Table == nil || !in.IsChanges() || x.placer.isInPlace(rec) {
		return rec, false, nil
	}
	r := keyRowOf(rec, in.Row().Line)
	if r.needsItsKey() {
		return nil, false, tabular.Formf("%s:%d: the change feed has only a part of the Redis key %.60q, and its table has another layout: "+
			"give both tables the same layout, or use `copy_data`", file, r.line, r.HashKey)
	}
	return x.placer.move(&r), true, nil
}

// writeExactly starts to write a record after exactRows has become active.
func (w *writer) writeExactly(ctx context.Context, x *exactRows, in *files.Reader, file string, rec *tabular.Record, row func() (*tabular.RowError, []string)) error {
	rec, moved, err := x.place(in, file, rec)
	if err != nil {
		return err
	} else if rec == nil {
		w.next.Skipped.Internal++
		return nil
	}
	method, err := w.target.Method(ctx)
	switch {
	case err != nil:
		return err
	case moved, w.m.NoOverwrite, method != wholekey.Atomic:
		w.singly = w.singly || in.IsChanges() // a feed may never fill a batch
		return w.write(ctx, rec, row)
	case w.copier == nil:
		if err := w.flush(ctx); err != nil {
			return err
		}
		w.copier = w.target.NewCopier(ctx)
		w.copier.CheckHeads = in.IsChanges() && !w.m.Raw
	}
	if w.limit != nil {
		if err := w.limit.Wait(ctx); err != nil {
			return err
		}
	}
	switch {
	case rec.Deleted:
		w.next.Deleted++
		return w.copier.Delete(rec.HashKey, rec.SortKey)
	case rec.Expires.IsZero() || rec.Expires.After(time.Now()):
		w.next.Written++
	default:
		w.next.Expired++
	}
	return w.copier.Set(rec.HashKey, rec.SortKey, rec.Value, rec.Expires)
}

// warnOfFeed warns once that an export with a mark is not copied exactly.
func (w *writer) warnOfFeed() {
	if !w.marked && w.m.Note != nil {
		w.m.Note("Redis keys are written as wholes, so the change feed of the source must not be imported afterwards: " +
			"that needs an empty table of the same layout, or --raw")
	}
	w.marked = true
}

// explainRewritten adds the remedy to wholekey.ErrRewritten.
func explainRewritten(err error) error {
	if !errors.Is(err, wholekey.ErrRewritten) {
		return err
	}
	return fmt.Errorf("%w, so the change feed would damage it: import the output of `export --token_file` into an empty table, "+
		"or say --raw if this table is an exact copy, such as a restored backup", err)
}

// isInPlace reports whether a record is where the table's Redis clients look for it. Without a
// layout that includes all native records.
func (p *placer) isInPlace(rec *tabular.Record) bool {
	role, name, tagged := keystore.RoleOf(rec.HashKey, rec.SortKey)
	switch {
	case role == keystore.RoleDue:
		return true
	case role == keystore.RoleScript:
		name = []byte(keystore.ScriptsKey)
	case !tagged && !p.hasLayout:
		return true
	}
	return bytes.Equal(rec.HashKey, p.layout.HashKey(name))
}
