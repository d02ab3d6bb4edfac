package tabular

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"
	"unicode/utf8"

	"pegasus/clientlib/notation"
)

// MaxHashKey is how long a hash key may be, in bytes.
const MaxHashKey = 65534

// RecordOptions say how to interpret the fields of a file.
type RecordOptions struct {
	Mapping *Mapping // nil: DefaultMapping
	// The encodings of the parts of a record; nil means plain text. A row's own column "encoding"
	// takes precedence.
	HashKey, SortKey, Value *notation.Notation
	// Bytes accepts fields that are not valid UTF-8.
	Bytes bool
	// Deletions returns the deletions that the shell's `changes` prints. Otherwise they are
	// RowErrors.
	Deletions bool
	// EmptyKeys allows empty hash keys, which in a hand-made file are a mistake.
	EmptyKeys bool
	// Null is the text that means null, in addition to an empty field; "" for none.
	Null string
	// Charset is the character set that the user named and from which the rows were decoded.
	Charset string
	Spelling
	// EmptyKeyColumns allows empty columns in the templates of keys, such as user-${id}. Otherwise
	// such a row is refused, since all of them would get the same key.
	EmptyKeyColumns bool
	// Path is that of the file. Its folders named NAME=VALUE are columns, unless the file has them.
	Path string
	// LateColumns accepts a JSON file in which a column of the sort key or value has not appeared
	// yet. The caller must read to the end and consult Records.Missing before it uses a record.
	LateColumns bool
}

// Records converts rows to records. After a *RowError it continues with the next row, unless the
// error is Lost. A row yields all of its records or none.
type Records struct {
	rows    Rows
	o       RecordOptions
	m       *Mapping
	columns *binding
	check   func(*Record) error
	source  string  // the path whose partitions apply
	started bool    // a row of the file or section was read
	bytes   bool    // fields need not be UTF-8
	skipped Skipped // without those that the current rows count

	// unconverted is the error of the last row whose fields were read but made no record.
	unconverted *RowError

	row     *Row
	first   []byte   // a copy of its first field, for EndsInTotal
	slots   [][]byte // fields of the row, see binding
	records []Record // of the row
	next    int
	buf     []byte
	how     [3]*notation.Notation
}

// NewRecords fails if a required column is missing.
func NewRecords(rows Rows, o *RecordOptions) (*Records, error) {
	r := &Records{o: *o, m: cmp.Or(o.Mapping, DefaultMapping()).clone(), buf: []byte{}}
	if err := r.begin(rows); err != nil {
		return nil, err
	}
	return r, nil
}

// begin binds the columns of a file, or of a section of a rejects file.
func (r *Records) begin(rows Rows) error {
	r.rows, r.columns, r.started, r.bytes, r.source = rows, newBinding(r.m), false, r.o.Bytes, r.o.Path
	r.columns.setPath(r.source)
	if j, ok := rows.(*jsonRows); ok {
		return r.beginJSON(j)
	}
	names := rows.Names()
	if names == nil {
		r.columns.bindNumbers()
	} else if err := r.columns.bind(names, false); err != nil {
		return err
	}
	if d, ok := rows.(*delimited); ok {
		d.used, r.bytes = r.columns.used(), r.bytes || d.section.typed
		d.setNull(r.o.Null)
		if d.layout.rejected {
			return nil // each row has its own path
		}
	}
	if missing := r.Missing(); names != nil && len(missing) > 0 {
		return noColumn(missing[0], names)
	}
	return nil
}

// beginJSON looks ahead for the columns: an object may omit members that are null.
func (r *Records) beginJSON(j *jsonRows) error {
	j.wanted = func(name string) bool { return r.columns.byLoose[loose(name)] != nil }
	need := r.m.Want()
	if r.o.LateColumns {
		need = r.m.HashKey.columns(nil)
	}
	var err error
	found := func() bool {
		err = r.columns.bind(j.names, false)
		need = slices.DeleteFunc(need, r.columns.has)
		return len(need) == 0
	}
	if found() || j.rejected != nil {
		return err
	}
	whole, readErr := j.search(found)
	switch {
	case readErr != nil || err != nil:
		return cmp.Or(readErr, err)
	case len(need) == 0, j.names == nil && whole:
		return nil
	case whole:
		return noColumn(need[0], j.names)
	}
	return fmt.Errorf("%w, in the first %d MiB", noColumn(need[0], j.names), lookahead>>20)
}

// Missing lists the columns of the mapping that the file has not had so far.
func (r *Records) Missing() []string {
	if j, ok := r.rows.(*jsonRows); ok && j.rejected != nil {
		return nil
	}
	return slices.DeleteFunc(r.m.Want(), r.columns.has)
}

// SetCheck adds a test that every record must pass. Its error refuses the record's row.
func (r *Records) SetCheck(check func(*Record) error) { r.check = check }

// Names are those of the columns, see Rows.
func (r *Records) Names() []string { return r.rows.Names() }

// Dialect describes how the rows have been read so far; "" if they do not say.
func (r *Records) Dialect() string {
	if s, ok := r.rows.(fmt.Stringer); ok {
		return s.String()
	}
	return ""
}

var total = regexp.MustCompile(`(?i)^\W*(grand[ -])?(total|sum|summe|gesamt|somme|totale|suma|итого|合计|合計)s?\W*$`)

// EndsInTotal reports whether the last row looks like the totals below a table.
func (r *Records) EndsInTotal() bool {
	return len(r.first) > 0 && !r.columns.isOwn() && total.Match(r.first)
}

// IsChanges reports whether the file is the output of the shell's `changes`.
func (r *Records) IsChanges() bool { return r.columns.isChanges() }

// KeysOf returns the keys of the first record of the row that Next has just refused, or nil if they
// cannot be read. certain is false if the row's fields may be shifted or missing.
func (r *Records) KeysOf(e *RowError) (keys *Record, certain bool) {
	if len(r.m.Parts) == 0 {
		return nil, false
	}
	r.slots = r.columns.gather(r.slots, e.Fields)
	r.slots[slotValue], r.how = nil, [3]*notation.Notation{r.o.HashKey, r.o.SortKey, nil}
	if r.columns.isOwn() && r.decode(r.columns.isChanges()) != nil {
		return nil, false
	}
	hash, err := r.decodePart(0, r.m.HashKey)
	sort, err2 := r.decodePart(1, r.m.Parts[0].SortKey)
	if err != nil || err2 != nil || len(hash) == 0 || len(hash) > MaxHashKey {
		return nil, false
	}
	return &Record{HashKey: hash, SortKey: sort}, e == r.unconverted
}

// Row is the row of the last record.
func (r *Records) Row() *Row { return r.row }

// Refuse returns an error about the row of the last record, valid until the next call of Next.
func (r *Records) Refuse(cause error) *RowError { return r.row.refuse(cause) }

var errCharset = errors.New("this is not UTF-8: name the character set, such as --charset windows-1252, or --charset binary if bytes are meant")

// Next implements Source.
func (r *Records) Next() (*Record, error) {
	for r.next == len(r.records) {
		r.records, r.next = r.records[:0], 0
		row, err := r.rows.Next()
		if end, ok := err.(*sectionEnd); ok {
			var rows Rows
			if rows, err = openSection(end.in, end.o); err == nil {
				r.skipped = r.Skipped()
				err = r.begin(rows)
			}
			if err == nil {
				continue
			}
		}
		if err != nil {
			return nil, err
		}
		_, text := r.rows.(*delimited)
		empty := r.isEmpty(row, text)
		if empty && text {
			r.skipped.Empty++
			continue
		}
		last := r.row
		r.row, r.first = row, r.first[:0]
		if len(row.Fields) > 2 && len(row.Fields[0]) < 64 {
			r.first = append(r.first, row.Fields[0]...)
		}
		if err := r.bind(); err != nil {
			return nil, err
		}
		if err := r.convert(); err != nil {
			r.records = r.records[:0]
			if !empty {
				r.unconverted = row.refuse(err)
				return nil, r.unconverted
			}
			// In Parquet and JSON an empty row is a record if its key comes from elsewhere.
			r.row = last
			r.skipped.Empty++
		}
	}
	r.next++
	return &r.records[r.next-1], nil
}

// Skipped counts the rows so far that were neither converted nor refused.
func (r *Records) Skipped() Skipped {
	s := r.skipped
	if d, ok := r.rows.(*delimited); ok {
		s.Add(d.skipped)
	}
	return s
}

// isEmpty reports whether a row has no content. Blanks are content, except as a whole line of text.
func (r *Records) isEmpty(row *Row, text bool) bool {
	if text && len(row.Fields) == 1 && (len(row.Fields[0]) == 0 || len(bytes.TrimSpace(row.raw)) == 0) {
		return true
	}
	for f := range row.all {
		if len(f) > 0 {
			return false
		}
	}
	return !r.o.EmptyKeys
}

// bind puts the fields of the row into their slots.
func (r *Records) bind() error {
	if names := r.rows.Names(); len(names) > r.columns.known {
		if err := r.columns.bind(names, r.started); err != nil {
			return err
		}
	}
	if source := r.row.source; source != nil && (!r.started || string(source) != r.source) {
		r.source = string(source)
		r.columns.setPath(r.source)
		if len(r.Missing()) > 0 {
			return noColumn(r.Missing()[0], r.Names())
		}
	}
	r.started = true
	r.slots = r.columns.gather(r.slots, r.row.Fields)
	if _, parsed := r.rows.(*delimited); r.o.Null != "" && !parsed { // its parser knows the quotes
		for i, f := range r.slots {
			if string(f) == r.o.Null {
				r.slots[i] = nil
			}
		}
	}
	return nil
}

// checkText refuses a row that is not in the file's character set.
func (r *Records) checkText() error {
	if r.bytes && r.o.Charset == "" {
		return nil
	}
	for f := range r.row.all {
		valid := r.bytes || utf8.Valid(f)
		if r.o.Charset != "" && (!valid || bytes.Contains(f, []byte("\ufffd"))) { // decoders replace invalid bytes with U+FFFD
			return fmt.Errorf("%.60q is not valid %s", bytes.ToValidUTF8(f, []byte("\ufffd")), r.o.Charset)
		}
		if !valid {
			return errCharset
		}
	}
	return nil
}

// convert makes the records of the row.
func (r *Records) convert() (err error) {
	if err := r.checkText(); err != nil {
		return err
	}
	var rec Record
	r.how, r.buf = [3]*notation.Notation{r.o.HashKey, r.o.SortKey, r.o.Value}, r.buf[:0]
	own, changes := r.columns.isOwn(), r.columns.isChanges()
	if rec.Deleted = changes && string(r.slots[slotDeleted]) == "true"; rec.Deleted && !r.o.Deletions {
		return errors.New("this is a deletion, not a record")
	}
	if own {
		if err := r.decode(changes); err != nil {
			return err
		}
	}
	if rec.HashKey, err = r.decodePart(0, r.m.HashKey); err != nil {
		return err
	}
	if r.how[0] != emptyKeyNotation && !r.o.EmptyKeys && !changes {
		if len(rec.HashKey) == 0 {
			return errors.New("the hash key is empty")
		}
		if err := r.checkKey("hash key", r.m.HashKey); err != nil {
			return err
		}
	}
	if len(rec.HashKey) > MaxHashKey {
		return fmt.Errorf("the hash key has %d bytes, more than %d", len(rec.HashKey), MaxHashKey)
	}
	if rec.Expires, err = r.expiry(); err != nil {
		return err
	}
	for _, p := range r.m.Parts {
		if !own { // an exported table may have empty sort keys
			err = r.checkKey("sort key", p.SortKey)
		}
		if err == nil {
			rec.SortKey, err = r.decodePart(1, p.SortKey)
		}
		if err == nil {
			rec.Value, err = r.decodePart(2, p.Value)
		}
		r.records = append(r.records, rec)
		if err == nil && r.check != nil {
			err = r.check(&r.records[len(r.records)-1])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Records) checkKey(key string, t *Template) error {
	if column := t.emptyColumn(r.slots); column != "" && !r.o.EmptyKeyColumns {
		return fmt.Errorf("column %q in the template of the %s is empty: say --empty_key_columns if such rows may share a key", column, key)
	}
	return nil
}

func (r *Records) expiry() (t time.Time, err error) {
	if text := bytes.TrimSpace(r.text(r.m.Expires)); len(text) > 0 {
		if t, err = r.o.parseExpiry(string(text)); err != nil || !t.IsZero() {
			return t, err
		}
	}
	if text := bytes.TrimSpace(r.text(r.m.TTL)); len(text) > 0 {
		return r.o.parseTTL(string(text))
	}
	return t, nil
}

// decode turns the encoded columns of an export into bytes, before any template uses them.
func (r *Records) decode(changes bool) error {
	var said [3]*notation.Notation
	if changes {
		for i, n := range r.how {
			said[i] = cmp.Or(n, escaped)
		}
	}
	if text := r.slots[slotEncoding]; len(text) > 0 {
		if err := parseEncodings(string(text), &said); err != nil {
			return err
		}
	}
	for part, n := range said { // the first slots are those of the parts
		if n == nil {
			continue
		}
		r.how[part] = nil
		if n == emptyKeyNotation {
			r.how[part] = emptyKeyNotation
			continue
		}
		if r.slots[part] == nil {
			continue
		}
		b, err := n.Parse(string(r.slots[part]))
		if err != nil {
			return fmt.Errorf("%s %.60q is not valid %s: %w", partNames[part], r.slots[part], n.Name, err)
		}
		for i, s := range r.columns.slots { // a template may name the column in another way
			if i == part || s.at >= 0 && s.at == r.columns.slots[part].at {
				r.slots[i] = b
			}
		}
	}
	return nil
}

// text fills a template. The result is valid until the next row.
func (r *Records) text(t *Template) []byte {
	from := len(r.buf)
	r.buf = t.fill(r.buf, r.slots)
	return r.buf[from:len(r.buf):len(r.buf)]
}

// decodePart fills a template for a part of a record and decodes the result.
func (r *Records) decodePart(part int, t *Template) ([]byte, error) {
	how, text := r.how[part], r.text(t)
	if how == nil || len(text) == 0 {
		return text, nil
	}
	word := string(text)
	if how.Name == notation.Int32 || how.Name == notation.Int64 {
		n, err := r.o.parseInteger(word)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", partNames[part], err)
		}
		word = n
	}
	b, err := how.Parse(word)
	if err != nil {
		return nil, fmt.Errorf("%s %.60q is not valid %s: %w", partNames[part], text, how.Name, err)
	}
	return b, nil
}
