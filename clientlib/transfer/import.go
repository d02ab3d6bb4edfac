package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pegasus/clientlib"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
)

// Import writes the records of files into a table. If a key occurs several times, the last record
// wins.
//
// Redis keys in an export are replaced or skipped as wholes, for any layouts of the source and
// the table. In a table with a Redis layout, other records become strings and hash fields. See
// exact.go for the change feed.
type Import struct {
	Table  *clientlib.Table
	Inputs []files.Input
	Files  files.Options
	// Unchecked skips the validation of all files before the first write.
	Unchecked bool
	// Rejects names a file for invalid rows and their reasons. If it is "", an invalid row ends the
	// import.
	Rejects    string
	MaxRejects int
	// Resume names a checkpoint file that records the progress. If the file exists, the import
	// resumes from it.
	Resume string
	// Settings must be the same when the import resumes.
	Settings string
	// NoOverwrite leaves existing records unchanged.
	NoOverwrite bool
	// Raw writes all records as they are, without regard to Redis keys and the table's layout.
	Raw bool
	// Rate limits the records written per second; 0 means no limit.
	Rate int
	// Progress may be nil.
	Progress *Progress
	// Note receives warnings for the user that do not end the import. It may be nil.
	Note func(text string)
	// MaxWrite returns the servers' limits.max_write in bytes, so that a larger record is refused
	// before anything is written. Look and Gather call it only if a record has more than 400 bytes.
	// If it is nil, such a record is refused only when it is written.
	MaxWrite func() int
	// MaxRedisWrite returns limits.max_redis_write, which applies to the elements of Redis keys. It
	// is called only for an element above MaxWrite. If it is nil, MaxWrite applies.
	MaxRedisWrite func() int

	seen                    summary
	maxWrite, maxRedisWrite func() int // called once
	// wasEmpty says that the table had no records when the import began.
	wasEmpty bool
}

// start prepares a run. now is when TTLs begin.
func (m *Import) start(now time.Time, deletions bool) {
	if m.Progress == nil {
		m.Progress = &Progress{}
	}
	m.Files.Records.Now, m.Files.Records.Deletions = now, deletions
	m.seen = summary{mu: new(sync.Mutex)}
	m.maxWrite = nil
	if m.MaxWrite != nil {
		m.maxWrite = sync.OnceValue(m.MaxWrite)
	}
	m.maxRedisWrite = nil
	if m.MaxRedisWrite != nil {
		m.maxRedisWrite = sync.OnceValue(m.MaxRedisWrite)
	}
}

// open opens a file. checked says that all files are read to the end before a record is used.
func (m *Import) open(ctx context.Context, in *files.Input, checked bool) (*files.Reader, error) {
	o := m.Files
	o.Records.LateColumns = checked
	r, err := in.Open(ctx, &o)
	if err == nil && m.maxWrite != nil {
		r.SetCheck(m.checkSize)
	}
	return r, err
}

// Dialects describes each way in which files have been read.
func (m *Import) Dialects() []string { return m.seen.dialects() }

// Skipped counts the rows without a record that the last Run, Look or Gather has passed. Together
// with the Result they account for all rows.
func (m *Import) Skipped() tabular.Skipped { return m.seen.skipped }

// WouldReject returns the number of invalid rows that the last Look has found.
func (m *Import) WouldReject() int64 { return m.seen.rejected }

// Result counts the records of an import, with those that were written before an interruption.
type Result struct {
	Written  int64 `json:"written"`
	Existed  int64 `json:"existed"`
	Expired  int64 `json:"expired"` // before they could be written; their keys are deleted
	Rejected int64 `json:"rejected"`
	Deleted  int64 `json:"deleted"` // by the output of `changes`
}

// importCheckpoint is the content of the Resume file. Everything before this position is in the
// table.
type importCheckpoint struct {
	Version  int      `json:"version"`
	Table    int32    `json:"table"`
	Inputs   []string `json:"inputs"`
	Settings string   `json:"settings"`
	Checked  bool     `json:"checked"`
	Rows     int64    `json:"rows"` // of all files, 0 for unknown
	// Began is the start of the import, from which each TTL counts.
	Began time.Time `json:"began"`
	File  int       `json:"file"`
	// Step is the number of records and rejected rows of File that have been processed.
	Step int64 `json:"step"`
	// Actions is the number of completed keyActions for the sorted rows that begin at Step.
	Actions int64 `json:"actions,omitempty"`
	// Empty is Import.wasEmpty.
	Empty bool `json:"empty,omitempty"`
	// Keyed lists the files in which the check has found Redis keys.
	Keyed       []int `json:"keyed,omitempty"`
	RejectsSize int64 `json:"rejects_size"`
	// RejectsHeader is the header of the last section of the rejects file.
	RejectsHeader []byte `json:"rejects_header,omitempty"`
	// Skipped counts the rows without a record in the files before File, and in Actions.
	Skipped tabular.Skipped `json:"skipped,omitzero"`
	Result
}

const checkpointVersion = 1

func (m *Import) marks() []string {
	out := make([]string, len(m.Inputs))
	for i, in := range m.Inputs {
		out[i] = fmt.Sprintf("%s %d %s", in.Title, in.Size, in.Mark)
	}
	return out
}

// begin loads the checkpoint, or returns that of a new import.
func (m *Import) begin(ctx context.Context) (*importCheckpoint, error) {
	p := &importCheckpoint{}
	found, err := loadCheckpoint(m.Resume, p)
	if err != nil {
		return nil, err
	}
	fresh := &importCheckpoint{Version: checkpointVersion, Table: m.Table.ID(), Inputs: m.marks(), Settings: m.Settings, Began: time.Now().Truncate(time.Second)}
	if !found {
		fresh.Empty = !m.Raw && !m.NoOverwrite && isEmpty(ctx, m.Table)
		return fresh, nil
	}
	switch {
	case p.Version != checkpointVersion:
		return nil, errOtherTransfer(m.Resume, "written by another version")
	case p.Table != fresh.Table:
		return nil, errOtherTransfer(m.Resume, "into another table")
	case strings.Join(p.Inputs, "\n") != strings.Join(fresh.Inputs, "\n"):
		return nil, errOtherTransfer(m.Resume, "the files differ or were changed")
	case p.Settings != fresh.Settings:
		return nil, errOtherTransfer(m.Resume, "with other options")
	}
	return p, nil
}

// Run imports. After an error, the result counts the records that were certainly written.
func (m *Import) Run(ctx context.Context) (Result, error) {
	if m.Progress == nil {
		m.Progress = &Progress{}
	}
	for _, in := range m.Inputs {
		if in.Once() && m.Resume != "" {
			return Result{}, tabular.Formf("%s can be read only once: its import cannot be resumed", in.Title)
		}
		m.Progress.AllSize.Add(in.Size)
	}
	p, err := m.begin(ctx)
	if err != nil {
		return Result{}, err
	}
	m.start(p.Began, true)
	m.wasEmpty = p.Empty
	if m.Unchecked { // find errors that affect a whole file before the first write
		for i := range m.Inputs {
			if m.Inputs[i].Once() {
				continue
			}
			r, err := m.open(ctx, &m.Inputs[i], false)
			if err == nil {
				err = r.Close()
			}
			if err != nil {
				return Result{}, err
			}
		}
	}
	if !p.Checked && !m.Unchecked {
		if p.Rows, p.Keyed, err = m.check(ctx); err != nil {
			return Result{}, err
		}
		p.Checked = true
	}
	m.Progress.AllRows.Store(p.Rows)
	return m.write(ctx, p)
}

// Problems is the error for invalid rows that were found before anything was written.
type Problems struct {
	First []*tabular.RowError
	Count int64
	Limit int
	Lost  bool // the start of the row after the last one is unknown
}

func (p *Problems) Error() string {
	var b strings.Builder
	for _, e := range p.First {
		b.WriteString(e.Error() + "\n")
	}
	if n := p.Count - int64(len(p.First)); n > 0 {
		fmt.Fprintf(&b, "... and %d more\n", n)
	}
	b.WriteString("Nothing was written. ")
	switch {
	case p.Lost:
		b.WriteString("Correct the last one first: it is unknown where the next row begins")
	case p.Limit == 0:
		b.WriteString("Correct the rows, or say --rejects FILE to import the others")
	default:
		fmt.Fprintf(&b, "These are more than --max_rejects %d", p.Limit)
	}
	return b.String()
}

// Is reports ErrTooLarge if that is the cause of a row in First.
func (p *Problems) Is(target error) bool {
	return target == ErrTooLarge && slices.ContainsFunc(p.First, func(e *tabular.RowError) bool { return errors.Is(e, target) })
}

// shownProblems is how many invalid rows an error lists.
const shownProblems = 10

// check validates all files that can be read twice, and returns their number of rows and the
// indexes of those with Redis keys. Other files are opened only when they are imported.
func (m *Import) check(ctx context.Context) (rows int64, keyed []int, err error) {
	m.Progress.Checking.Store(true)
	defer m.Progress.Checking.Store(false)
	bad := &Problems{Limit: m.limit()}
	unknown := false
	for i := range m.Inputs {
		if m.Inputs[i].Once() {
			unknown = true
			continue
		}
		n, hasKeys, err := m.checkWhole(ctx, &m.Inputs[i], bad, func(*tabular.Record) error { return nil })
		if err != nil {
			return 0, nil, err
		}
		rows += n
		if hasKeys {
			keyed = append(keyed, i)
		}
	}
	if err := m.seen.missingColumn(); err != nil {
		return 0, nil, err
	}
	if bad.Count > int64(bad.Limit) {
		return 0, nil, bad
	}
	if unknown {
		rows = 0
	}
	m.Progress.Rows.Store(0)
	m.Progress.Bytes.Store(0)
	return rows, keyed, nil
}

// checkWhole is checkOne followed by the check of the file's Redis keys, if it has any.
func (m *Import) checkWhole(ctx context.Context, in *files.Input, bad *Problems, each func(*tabular.Record) error) (rows int64, hasKeys bool, err error) {
	hasKeys = m.hasLayout()
	before, exact := *bad, m.newExactRows()
	rows, err = m.checkOne(ctx, in, func(r *files.Reader, e *tabular.RowError) error {
		exact.note(r, nil, e)
		hasKeys = hasKeys || evidenceOfRow(r, nil, e) == provesRedis
		return bad.add(e)
	}, func(r *files.Reader, rec *tabular.Record) error {
		exact.note(r, rec, nil)
		if exact.active {
			if _, _, err := exact.place(r, in.Title, rec); err != nil {
				return err
			}
		}
		hasKeys = hasKeys || evidenceOf(rec, true) == provesRedis
		return each(rec)
	})
	if hasKeys = hasKeys && !m.Raw && !exact.active; err == nil && hasKeys && !in.Once() {
		*bad = before // other limits apply to Redis keys
		err = m.checkKeys(ctx, in, bad)
	}
	return rows, hasKeys, err
}

func (m *Import) limit() int {
	if m.Rejects == "" {
		return 0
	}
	return m.MaxRejects
}

// add counts an invalid row. It fails if the start of the next row is unknown.
func (p *Problems) add(e *tabular.RowError) error {
	p.Count++
	if len(p.First) < shownProblems || e.Lost {
		p.First = append(p.First, &tabular.RowError{File: e.File, Line: e.Line, Cause: e.Cause, Lost: e.Lost})
	}
	if e.Lost {
		p.Lost = true
		return p
	}
	return nil
}

// checkOne reads all records of a file, and returns the number of records and invalid rows. refuse
// receives the invalid rows.
func (m *Import) checkOne(ctx context.Context, in *files.Input, refuse func(*files.Reader, *tabular.RowError) error,
	each func(*files.Reader, *tabular.Record) error) (rows int64, err error) {
	r, err := m.open(ctx, in, true)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	counted := int64(0)
	read := func(bytes int64) { // other files may be read meanwhile
		m.Progress.Bytes.Add(bytes - counted)
		counted = bytes
	}
	for ; ; rows++ {
		if rows%1024 == 0 {
			read(min(r.BytesRead(), in.Size))
			if ctx.Err() != nil {
				return rows, ctx.Err()
			}
		}
		rec, err := r.Next()
		var one *tabular.RowError
		switch {
		case errors.Is(err, io.EOF):
			read(in.Size)
			m.seen.note(r)
			m.seen.noteSkipped(r)
			m.seen.noteColumns(in.Title, r)
			m.noteFile(in.Title, r)
			return rows, nil
		case errors.As(err, &one):
			if err := refuse(r, one); err != nil {
				return rows, err
			}
		case err != nil:
			return rows, err
		default:
			if err := each(r, rec); err != nil {
				return rows, err
			}
		}
		m.Progress.Rows.Add(1)
	}
}

// noteFile warns the user of oddities in a file that has been read to its end.
func (m *Import) noteFile(title string, r *files.Reader) {
	if m.Note == nil {
		return
	}
	const shown = 20
	switch unused := cmp.Or(m.Files.Records.Mapping, tabular.DefaultMapping()).Unused(r.Names()); {
	case len(unused) == 1:
		m.Note(title + ": not imported: column " + unused[0])
	case len(unused) > shown:
		m.Note(fmt.Sprintf("%s: not imported: columns %s and %d more", title, strings.Join(unused[:shown], ", "), len(unused)-shown))
	case len(unused) > 1:
		m.Note(title + ": not imported: columns " + strings.Join(unused, ", "))
	}
	if r.EndsInTotal() {
		m.Note(fmt.Sprintf("%s:%d: this looks like a total, and counts as a record", title, r.Row().Line))
	}
}

// write imports everything after a checkpoint.
func (m *Import) write(ctx context.Context, p *importCheckpoint) (Result, error) {
	if err := saveCheckpoint(m.Resume, p); err != nil {
		return Result{}, err
	}
	layout := m.Table.RedisLayout()
	err := m.writeFrom(ctx, p, false)
	// A batch does not say which of its records conflicts with a Redis key, so they go one by one.
	if isConflict(err) && !slices.ContainsFunc(m.Inputs[p.File:], func(in files.Input) bool { return in.Once() }) {
		m.Progress.Rows.Store(0)
		m.Progress.Bytes.Store(0)
		err = m.writeFrom(ctx, p, true)
	}
	if err == nil && m.Table.RedisLayout() != layout {
		err = errors.New("the table's layout has changed during the import, so Redis clients may not see all records: import the files again")
	}
	m.seen.skipped = p.Skipped
	if err != nil {
		return p.Result, explainRewritten(err)
	}
	return p.Result, removeCheckpoint(m.Resume)
}

// writeFrom advances the checkpoint as far as it can. singly sends each record in its own request.
func (m *Import) writeFrom(ctx context.Context, p *importCheckpoint, singly bool) error {
	w, err := m.newWriter(p)
	if err != nil {
		return err
	}
	w.singly = singly
	err = w.writeAll(ctx)
	err = errors.Join(err, w.close(ctx, err == nil))
	*p = w.place
	return err
}

func (m *Import) limiter() *rate.Limiter {
	if m.Rate <= 0 {
		return nil
	}
	return rate.NewLimiter(rate.Limit(m.Rate), max(m.Rate/20, 1))
}

// Look passes the first records to show, until it returns io.EOF, and validates all files. It
// writes nothing and needs no table. It returns the number of records.
func (m *Import) Look(ctx context.Context, show func(*tabular.Record) error) (rows int64, err error) {
	m.start(time.Now().Truncate(time.Second), true)
	bad := &Problems{Limit: m.limit()}
	for i := range m.Inputs {
		n, _, err := m.checkWhole(ctx, &m.Inputs[i], bad, func(r *tabular.Record) error {
			if show == nil {
				return nil
			}
			err := show(r)
			if errors.Is(err, io.EOF) {
				show, err = nil, nil
			}
			return err
		})
		if err != nil {
			return 0, err
		}
		rows += n
	}
	if err := m.seen.missingColumn(); err != nil {
		return 0, err
	}
	if bad.Count > int64(bad.Limit) {
		return 0, bad
	}
	m.seen.rejected = bad.Count
	return rows - bad.Count - m.seen.skipped.Internal, nil
}
