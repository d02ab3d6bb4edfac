package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pegasus/clientlib"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
)

const (
	// windowKeys is how many records are written between two places that are certain. What is under
	// way at one time has no order, so a key may come only once in a window.
	windowKeys = 1 << 17
	// windowTime is how much an interruption costs at most, when there is a file that notes the
	// place.
	windowTime = time.Second / 2
	// largeRecord is from which size on a record travels alone, so that a refusal is about it.
	largeRecord = 64 << 10
	// alone is how many of those are under way, and of those that must not overwrite.
	alone = 64
)

// writer writes records into a table and knows up to where all of them are there.
type writer struct {
	m     *Import
	place importPlace // certain
	next  importPlace // when everything under way is written
	bulk  *clientlib.BulkWriter
	rej   *rejects
	limit *rate.Limiter
	since time.Time
	seed  maphash.Seed
	seen  map[uint64]struct{}

	slots  chan struct{}
	flying sync.WaitGroup
	mu     sync.Mutex // for what follows and next.Rejected
	err    error
	alone  Result // of records that travel alone
}

func (m *Import) newWriter(p *importPlace) (*writer, error) {
	rej, err := openRejects(m.Rejects, p.RejectsSize)
	if err != nil {
		return nil, err
	}
	return &writer{
		m: m, place: *p, next: *p, rej: rej, limit: m.limiter(), since: time.Now(), seed: maphash.MakeSeed(), seen: map[uint64]struct{}{},
		// Nobody is asked to write the same records meanwhile, and each is written as often as it
		// takes.
		bulk: m.Table.NewBulkWriter(&clientlib.BulkOptions{RepeatDoubtful: true}), slots: make(chan struct{}, alone),
	}, nil
}

// all reads the files behind the place.
func (w *writer) all(ctx context.Context) error {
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
	r, err := in.Open(ctx, &w.m.Files)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	before := w.m.Progress.Bytes.Load()
	skip := w.next.Step
	for step := int64(0); ; step++ {
		if step%256 == 0 {
			w.m.Progress.Bytes.Store(before + r.BytesRead())
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		w.m.Progress.Rows.Add(1)
		var one *tabular.RowError
		if err != nil && !errors.As(err, &one) {
			return err
		}
		if step < skip {
			continue
		}
		if one != nil {
			err = w.refuse(one, r.Names())
		} else {
			err = w.write(ctx, r, rec)
		}
		if err != nil {
			return err
		}
		w.next.Step++
		if len(w.seen) >= windowKeys || w.m.Resume != "" && time.Since(w.since) > windowTime {
			if err := w.flush(ctx); err != nil {
				return err
			}
		}
	}
}

// refuse puts a row aside.
func (w *writer) refuse(e *tabular.RowError, names []string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.Lost || w.m.Rejects == "" {
		return e
	}
	if w.next.Rejected >= int64(w.m.MaxRejects) {
		return fmt.Errorf("%w. These are more than --max_rejects %d", e, w.m.MaxRejects)
	}
	w.next.Rejected++
	return w.rej.add(e, names)
}

// write starts to write a record.
func (w *writer) write(ctx context.Context, r *files.Reader, rec *tabular.Record) error {
	if !rec.Expires.IsZero() && !rec.Expires.After(time.Now()) && !rec.Deleted {
		w.next.Expired++
		return nil
	}
	var h maphash.Hash
	h.SetSeed(w.seed)
	_, _ = h.Write(rec.HashKey) // never fails
	_ = h.WriteByte(byte(len(rec.HashKey)))
	_, _ = h.Write(rec.SortKey)
	key := h.Sum64()
	if _, again := w.seen[key]; again {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	w.seen[key] = struct{}{}
	if w.limit != nil {
		if err := w.limit.Wait(ctx); err != nil {
			return err
		}
	}
	if w.m.NoOverwrite || rec.Deleted || len(rec.HashKey) == 0 || len(rec.HashKey)+len(rec.SortKey)+len(rec.Value) > largeRecord {
		return w.writeAlone(ctx, r, rec)
	}
	w.next.Written++
	return w.bulk.SetUntil(ctx, rec.HashKey, rec.SortKey, rec.Value, rec.Expires)
}

// writeAlone writes a record whose outcome matters.
func (w *writer) writeAlone(ctx context.Context, r *files.Reader, rec *tabular.Record) error {
	own := tabular.Record{HashKey: bytes.Clone(rec.HashKey), SortKey: bytes.Clone(rec.SortKey), Value: bytes.Clone(rec.Value), Expires: rec.Expires, Deleted: rec.Deleted}
	row := r.Refused(nil)
	names := r.Names()
	select {
	case w.slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	w.flying.Add(1)
	go func() {
		defer w.flying.Done()
		defer func() { <-w.slots }()
		written, err := w.one(ctx, &own)
		if errors.Is(err, clientlib.ErrRefused) && len(own.Value) > largeRecord {
			row.Cause = err
			err = w.refuse(row, names)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case err != nil && w.err == nil:
			w.err = err
		case err != nil || row.Cause != nil:
		case own.Deleted:
			w.alone.Deleted++
		case written:
			w.alone.Written++
		default:
			w.alone.Existed++
		}
	}()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// one writes a record, once more when the answer was lost. It returns false if there was one.
func (w *writer) one(ctx context.Context, rec *tabular.Record) (written bool, err error) {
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
		default: // servers check nothing without a hash key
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

// flush waits until everything under way is written, and notes the place.
func (w *writer) flush(ctx context.Context) error {
	err := w.bulk.Flush(ctx)
	w.flying.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err = errors.Join(err, w.err); err != nil {
		return err
	}
	if w.next.RejectsSize, err = w.rej.flush(w.place.RejectsSize); err != nil {
		return err
	}
	w.next.Written += w.alone.Written
	w.next.Existed += w.alone.Existed
	w.next.Deleted += w.alone.Deleted
	w.alone = Result{}
	clear(w.seen)
	w.since = time.Now()
	w.place = w.next
	return savePlace(w.m.Resume, &w.place)
}

// close gives everything up. If the import was interrupted, what is under way may still be written.
func (w *writer) close(ctx context.Context, whole bool) error {
	if !whole && ctx.Err() == nil {
		_ = w.flush(ctx) // the error that ends the import is known
	}
	err := w.bulk.Close(ctx)
	w.flying.Wait()
	if !whole {
		err = nil
	}
	return errors.Join(err, w.rej.close())
}
