package transfer

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
)

// longExpired is the earliest expiry that servers can store: one second after their epoch.
var longExpired = time.Date(2016, 1, 1, 0, 0, 1, 0, time.UTC)

// Gather reads all files concurrently, for a caller that sorts the records. Each file gets a sink,
// which receives its records in order and is closed after the last one. Only the rejects file is
// written. After an error, the sinks have received some of the records. An expired row reaches its
// sink without a value and with an expiry in 2016, since it must replace the older values of its
// key. Records get the keys that the layout of Table requires, if that is not nil; a Redis key of
// several records is an error, unless the table is empty and has the layout of the source.
func (m *Import) Gather(ctx context.Context, sink func(file int) tabular.Sink) (Result, error) {
	began := time.Now()
	m.start(began.Truncate(time.Second), false)
	m.serializeNotes()
	m.wasEmpty = m.Table != nil && !m.Raw && isEmpty(ctx, m.Table)
	gathered := make([]gathered, len(m.Inputs))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(runtime.GOMAXPROCS(0))
	for i := range m.Inputs {
		m.Progress.AllSize.Add(m.Inputs[i].Size)
	}
	for i := range m.Inputs {
		g.Go(func() error {
			f := &gathered[i]
			f.most = m.limit()
			to, placer := sink(i), m.newPlacer()
			placer.collections = m.wasEmpty
			_, err := m.checkOne(ctx, &m.Inputs[i], f.refuse, func(in *files.Reader, r *tabular.Record) (err error) {
				if isMark(r) {
					r = nil
				} else if !m.Raw {
					r, err = placer.place(r, m.Inputs[i].Title, in.Row().Line)
				}
				if r == nil {
					f.internal++
					return err
				}
				if !r.Expires.IsZero() && !r.Expires.After(began) {
					f.Expired++
					return to.Write(&tabular.Record{HashKey: r.HashKey, SortKey: r.SortKey, Expires: longExpired})
				}
				f.Written++
				return to.Write(r)
			})
			if errors.Is(err, &f.bad) {
				err = nil // other files may have problems, too
			}
			if err == nil && placer.hasHeads && f.bad.Count > 0 && m.Rejects != "" {
				err = tabular.Formf("%v; a bulk load cannot leave out rows of a file with Redis collections: use `import`", f.bad.First[0])
			}
			return errors.Join(err, to.Close())
		})
	}
	if err := g.Wait(); err != nil {
		return Result{}, err
	}
	if err := m.seen.missingColumn(); err != nil {
		return Result{}, err
	}
	return m.sumResults(gathered)
}

// gathered is the result for one file.
type gathered struct {
	Result
	bad      Problems
	most     int // the number of rejected rows to keep
	rejected []rejectedRow
	internal int64
}

func (f *gathered) refuse(in *files.Reader, e *tabular.RowError) error {
	if len(f.rejected) < f.most {
		f.rejected = append(f.rejected, rejectedRowOf(e, in.Names()))
	}
	return f.bad.add(e)
}

// sumResults sums the results, as if the files had been read one after another.
func (m *Import) sumResults(all []gathered) (r Result, err error) {
	bad := &Problems{Limit: m.limit()}
	for i := range all {
		f := &all[i]
		m.seen.skipped.Internal += f.internal
		r.Written, r.Expired, r.Rejected = r.Written+f.Written, r.Expired+f.Expired, r.Rejected+f.bad.Count
		bad.Count, bad.Lost = bad.Count+f.bad.Count, bad.Lost || f.bad.Lost
		if room := shownProblems - len(bad.First); room > 0 || f.bad.Lost {
			bad.First = append(bad.First, f.bad.First...)
		}
		if bad.Lost {
			return Result{}, bad
		}
	}
	if bad.Count > int64(bad.Limit) {
		bad.First = bad.First[:min(len(bad.First), shownProblems)]
		return Result{}, bad
	}
	rej, err := m.openRejects(0, nil)
	if err != nil {
		return r, err
	}
	for i := range all {
		for _, row := range all[i].rejected {
			if err := rej.add(row); err != nil {
				return r, errors.Join(err, rej.close())
			}
		}
	}
	return r, rej.close()
}

// serializeNotes makes Note safe for concurrent use.
func (m *Import) serializeNotes() {
	if note := m.Note; note != nil {
		var mu sync.Mutex
		m.Note = func(text string) {
			mu.Lock()
			defer mu.Unlock()
			note(text)
		}
	}
}
