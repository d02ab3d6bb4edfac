package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

const (
	// windowTime is the interval between checkpoints, and so the most work that an interruption
	// loses.
	windowTime = time.Second / 2
	// largeRecord is the size above which a record is sent in its own request, so that a rejection
	// identifies it.
	largeRecord = 64 << 10
	// maxSingleWrites limits the single-record requests in flight: large records, and records that
	// must not overwrite.
	maxSingleWrites = 64
)

// writer writes records into a table and tracks the position up to which all are written.
type writer struct {
	m      *Import
	place  importCheckpoint // confirmed
	next   importCheckpoint // reached when all requests in flight succeed
	bulk   *clientlib.BulkWriter
	rej    *rejects
	large  int  // see largeRecord
	singly bool // all records are treated as large
	limit  *rate.Limiter
	since  time.Time
	window *window
	target *wholekey.Target
	keys   *keyWriter       // not nil while sorted rows are being written
	marked bool             // the user knows that the change feed does not fit
	copier *wholekey.Copier // not nil while records are being copied exactly
	warned bool             // of a cluster that cannot write keys atomically

	slots  chan struct{}
	flying sync.WaitGroup
	mu     sync.Mutex // guards the fields below and next.Rejected
	err    error
	alone  Result // of single-record requests
}

func (m *Import) newWriter(p *importCheckpoint) (*writer, error) {
	rej, err := m.openRejects(p.RejectsSize, p.RejectsHeader)
	if err != nil {
		return nil, err
	}
	// A request of the bulk writer has less than a batch and one record, which must fit together.
	large := min(largeRecord, m.writeLimit()/4)
	return &writer{
		large: large, m: m, place: *p, next: *p, rej: rej, limit: m.limiter(), since: time.Now(), window: newWindow(), target: &wholekey.Target{Table: m.Table},
		// No other client is expected to write these records, so writes with an unknown outcome are
		// retried.
		bulk: m.Table.NewBulkWriter(&clientlib.BulkOptions{RepeatDoubtful: true, BatchBytes: large}), slots: make(chan struct{}, maxSingleWrites),
	}, nil
}

// writeAll imports the files after the checkpoint.
func (w *writer) writeAll(ctx context.Context) error {
	for w.next.File < len(w.m.Inputs) {
		in := &w.m.Inputs[w.next.File]
		if err := w.file(ctx, in); err != nil {
			return err
		}
		w.next.File, w.next.Step = w.next.File+1, 0
	}
	return w.flush(ctx)
}

func (w *writer) file(ctx context.Context, in *files.Input) (err error) {
	r, err := w.m.open(ctx, in, !w.m.Unchecked && !in.Once())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	before := w.m.Progress.Bytes.Load()
	skip := w.next.Step
	sorted := &sortedRun{w: w, in: r, file: in.Title, certain: w.m.hasLayout() || slices.Contains(w.next.Keyed, w.next.File)}
	defer sorted.close()
	if sorted.certain {
		r.SetCheck(w.m.checkKeySize)
	}
	mayHaveKeys := !w.m.Raw && (sorted.certain || w.m.Unchecked || in.Once() || skip > 0)
	row := func() (*tabular.RowError, []string) { return r.Refused(nil), r.Names() }
	exact := w.m.newExactRows()
	w.copier = nil
	for step := int64(0); ; step++ {
		if step%256 == 0 {
			w.m.Progress.Bytes.Store(before + r.BytesRead())
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			w.m.seen.note(r)
			if err = sorted.write(ctx); err == nil && w.copier != nil {
				err = w.flush(ctx) // the next file may be written by other means
			}
			if err == nil {
				w.next.Skipped.Add(r.Skipped())
			}
			return err
		}
		w.m.Progress.Rows.Add(1)
		var one *tabular.RowError
		if err != nil && !errors.As(err, &one) {
			return err
		}
		exact.note(r, rec, one)
		if step < skip {
			continue
		}
		if rec != nil && isMark(rec) && !exact.active {
			w.warnOfFeed()
		}
		if mayHaveKeys && !exact.active {
			if taken, err := sorted.offer(ctx, rec, one); err != nil {
				return err
			} else if taken {
				continue
			}
		}
		switch {
		case one != nil:
			err = w.refuse(one, r.Names())
		case isMark(rec):
			w.next.Skipped.Internal++
		case exact.active:
			err = w.writeExactly(ctx, exact, r, in.Title, rec, row)
		default:
			err = w.write(ctx, rec, row)
		}
		if err != nil {
			return err
		}
		w.next.Step++
		if err := w.flushIfDue(ctx); err != nil {
			return err
		}
	}
}

func (w *writer) flushIfDue(ctx context.Context) error {
	if w.window.full() || w.m.Resume != "" && time.Since(w.since) > windowTime {
		return w.flush(ctx)
	}
	return nil
}

// refuse writes a row to the rejects file.
func (w *writer) refuse(e *tabular.RowError, names []string) error {
	if e.Lost || w.m.Rejects == "" {
		return e
	}
	return w.reject(rejectedRowOf(e, names), e)
}

// reject is refuse for a row that has been formatted.
func (w *writer) reject(row rejectedRow, cause error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next.Rejected >= int64(w.m.MaxRejects) {
		return w.tooManyRejects(cause)
	}
	w.next.Rejected++
	return w.rej.add(row)
}

func (w *writer) tooManyRejects(last error) error {
	return fmt.Errorf("%w. These are more than --max_rejects %d", last, w.m.MaxRejects)
}

// write starts to write a record, or holds it back until an earlier record of its key is written.
// row returns the record's row and the names of its columns.
func (w *writer) write(ctx context.Context, rec *tabular.Record, row func() (*tabular.RowError, []string)) error {
	expired := !rec.Deleted && !rec.Expires.IsZero() && !rec.Expires.After(time.Now())
	if expired {
		if w.m.NoOverwrite {
			w.next.Expired++
			return nil
		}
		// An expired row still replaces the key's older value, so it becomes a deletion.
		rec = &tabular.Record{HashKey: rec.HashKey, SortKey: rec.SortKey, Deleted: true}
	}
	if w.limit != nil {
		if err := w.limit.Wait(ctx); err != nil {
			return err
		}
	}
	key := w.window.key(rec)
	large := w.singly || recordSize(rec) > w.large
	stored, repeated := w.window.sent[key]
	switch {
	case repeated && w.m.NoOverwrite && stored && !rec.Deleted:
		w.next.Existed++
		return nil
	case repeated && (w.m.NoOverwrite || large): // the outcome depends on the server's answer
		if err := w.flush(ctx); err != nil {
			return err
		}
		repeated = false
	}
	// The counts in next take effect with the next flush, when the record is written.
	switch {
	case expired:
		w.next.Expired++
	case rec.Deleted:
		w.next.Deleted++
	case !large && !w.m.NoOverwrite:
		w.next.Written++
	}
	if repeated {
		w.window.hold(key, rec)
		return nil
	}
	w.window.sent[key] = !rec.Deleted && !large
	if large {
		refused, names := row()
		return w.writeAlone(ctx, rec, refused, names)
	}
	return w.send(ctx, rec)
}

func recordSize(r *tabular.Record) int { return len(r.HashKey) + len(r.SortKey) + len(r.Value) }

// send starts to write a record that is not large.
func (w *writer) send(ctx context.Context, rec *tabular.Record) error {
	if w.m.NoOverwrite || rec.Deleted || len(rec.HashKey) == 0 {
		return w.writeAlone(ctx, rec, nil, nil)
	}
	return w.bulk.SetUntil(ctx, rec.HashKey, rec.SortKey, rec.Value, rec.Expires)
}

// writeAlone writes a record in a request of its own. row is the row of a large record, which is
// rejected if the server refuses the record; nil for other records.
func (w *writer) writeAlone(ctx context.Context, rec *tabular.Record, row *tabular.RowError, names []string) error {
	own := cloneRecord(rec)
	return w.inBackground(ctx, func() error {
		written, err := w.writeRecord(ctx, &own)
		if isConflict(err) {
			written, err = w.resolveConflict(ctx, &own, err)
		}
		refused := row != nil && !own.Deleted && errors.Is(err, clientlib.ErrRefused)
		if refused {
			row.Cause = err
			err = w.refuse(row, names)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case err != nil || refused:
		case own.Deleted, row == nil && !w.m.NoOverwrite: // write has counted it
		case written:
			w.alone.Written++
		default:
			w.alone.Existed++
		}
		return err
	})
}

// inBackground starts a request when there is room for it. It returns the first error of any.
func (w *writer) inBackground(ctx context.Context, request func() error) error {
	select {
	case w.slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	w.flying.Go(func() {
		defer func() { <-w.slots }()
		if err := request(); err != nil {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.err = cmp.Or(w.err, err)
		}
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// writeRecord writes a record, and retries if the reply was lost. It returns false if the record
// existed and must not be overwritten.
func (w *writer) writeRecord(ctx context.Context, rec *tabular.Record) (written bool, err error) {
	for {
		switch {
		case rec.Deleted:
			err = w.m.Table.Del(ctx, rec.HashKey, rec.SortKey)
		case !w.m.NoOverwrite:
			err = w.m.Table.SetUntil(ctx, rec.HashKey, rec.SortKey, rec.Value, rec.Expires)
		case len(rec.HashKey) > 0:
			var res *clientlib.CheckAndSetResult
			if res, err = w.m.Table.CheckAndSet(ctx, rec.HashKey, rec.SortKey, clientlib.CheckTypeValueNotExist, nil, rec.SortKey, rec.Value,
				&clientlib.CheckAndSetOptions{SetValueExpires: rec.Expires}); err == nil {
				return res.SetSucceed, nil
			}
		default: // conditional writes need a hash key
			var there bool
			if there, err = w.m.Table.Exist(ctx, rec.HashKey, rec.SortKey); err != nil || there {
				return false, err
			}
			err = w.m.Table.SetUntil(ctx, rec.HashKey, rec.SortKey, rec.Value, rec.Expires)
		}
		if !errors.Is(err, clientlib.ErrUnknownOutcome) || ctx.Err() != nil {
			return true, err
		}
	}
}

// isConflict reports whether servers have refused a record because of a Redis key of another type.
func isConflict(err error) bool {
	var refusal *clientlib.ServerError
	return errors.As(err, &refusal) && refusal.Status == proto.StorageNotSupported
}

// resolveConflict lets a string replace the Redis key, as SET does. An export that has only strings
// cannot be distinguished from native records.
func (w *writer) resolveConflict(ctx context.Context, rec *tabular.Record, conflict error) (written bool, err error) {
	switch {
	case w.m.NoOverwrite:
		return false, nil
	case w.m.Raw || len(rec.SortKey) > 0:
		return false, conflict
	}
	set := wholekey.Words("SET", rec.HashKey, rec.Value)
	if at := keystore.DeadlineOfRecord(rec.Expires); at != 0 {
		set = append(set, wholekey.Words("PXAT", at)...)
	}
	_, err = wholekey.Remote{Table: w.m.Table, Key: rec.HashKey}.Do(ctx, set)
	return true, err
}

// drain waits for the requests in flight.
func (w *writer) drain(ctx context.Context) error {
	err := w.bulk.Flush(ctx)
	if err == nil && w.keys != nil {
		err = w.keys.drain()
	}
	if err == nil && w.copier != nil {
		err = w.copier.Flush()
	}
	w.flying.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(err, distinct(w.err, err))
}

// flush writes the records of the window, and saves the position.
func (w *writer) flush(ctx context.Context) error {
	if err := w.drain(ctx); err != nil {
		return err
	}
	for _, rec := range w.window.held {
		if err := w.send(ctx, &rec); err != nil {
			return err
		}
	}
	err := w.drain(ctx)
	if err != nil {
		return err
	}
	if w.next.RejectsSize, err = w.rej.flush(w.place.RejectsSize); err != nil {
		return err
	}
	if w.rej != nil {
		w.next.RejectsHeader = w.rej.header
	}
	w.next.Written += w.alone.Written
	w.next.Existed += w.alone.Existed
	w.next.Expired += w.alone.Expired
	w.next.Deleted += w.alone.Deleted
	w.alone = Result{}
	w.window.reset()
	w.since = time.Now()
	w.place = w.next
	return saveCheckpoint(w.m.Resume, &w.place)
}

// close releases the writer. If the import was interrupted, requests in flight may still be
// applied.
func (w *writer) close(ctx context.Context, whole bool) error {
	if !whole && ctx.Err() == nil && w.keys == nil {
		_ = w.flush(ctx) // the caller already has the error that ends the import
	}
	err := w.bulk.Close(ctx)
	if w.copier != nil {
		err = errors.Join(err, w.copier.Flush())
	}
	w.flying.Wait()
	if !whole {
		err = nil
	}
	return errors.Join(err, w.rej.close())
}
