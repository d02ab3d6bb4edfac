package tabular

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// delimited reads rows of delimited fields. It keeps every reading that the file has not ruled out,
// and returns a row only if they agree on it; see ambiguity.go.
type delimited struct {
	in       *input
	o        TextOptions
	given    *TextOptions // in a rejects file, the options for the next section
	layout   layout
	readings []reading // the first one parses
	section  section
	names    []string
	isName   map[string]bool
	// headerLine is 0 without a header.
	headerLine int64
	// crlfKnown says that a carriage return before a line feed certainly belongs to the line end.
	crlfKnown bool
	started   bool  // a row was returned
	used      []int // columns that are stored; nil: all
	skipped   Skipped

	parser, other parser
	row           Row
}

// NewDelimited reads a file of delimited fields. It detects the rules that the options leave open,
// and skips titles above the header; data there is an error. Where the file allows several
// readings, NewDelimited or Next fails with an *AmbiguityError.
func NewDelimited(r io.Reader, o *TextOptions) (Rows, error) {
	if o.Dialect != "" && !slices.Contains(Dialects, o.Dialect) {
		return nil, Formf("dialect %q: want one of %s", o.Dialect, strings.Join(Dialects, ", "))
	}
	in := &input{r: r}
	if err := in.fill(sampleSize); err != nil {
		return nil, err
	}
	if beginsSection(in.rest()) {
		return openSection(in, o)
	}
	d := &delimited{in: in, o: *o}
	det := &detector{headed: o.Header != HeaderNo, numbers: true}
	for _, name := range o.Want {
		if _, ok := columnNumber(name); ok {
			continue
		}
		det.numbers = false
		if !det.headed {
			return nil, Formf("without a header columns have numbers, from 0: there is no column %q", name)
		}
	}
	if det.numbers && len(o.Want) > 0 && o.Header == HeaderUnknown {
		return nil, Formf("the columns are given by their numbers: say --header yes if the first row has their names, or --header no")
	}
	comma := o.Comma
	if m := sepLine.FindSubmatch(in.rest()); m != nil && (comma == 0 || comma == m[1][0]) {
		comma = m[1][0]
		in.pos, in.line = in.pos+len(m[0]), in.line+1
	}
	if o.SkipLines > 0 {
		d.o.SkipLines -= int(in.line) // the line that declares the delimiter is one of them
		if err := d.skipLines(); err != nil {
			return nil, err
		}
	}
	if err := d.begin(det, comma); err != nil {
		return nil, err
	}
	return d, nil
}

// begin finds the readings and consumes the header. comma is 0 if the delimiter is unknown.
func (d *delimited) begin(det *detector, comma byte) (err error) {
	det.o, det.layout = &d.o, &d.layout
	var all []*survey
	for size := sampleSize; ; size *= 4 {
		if det.sample, det.last, err = d.in.window(min(size, MaxRow)); err != nil {
			return err
		}
		d.layout.end = '\n'
		if d.o.LineEnd == LineEndUnknown {
			d.layout.end = lineEndOf(det.sample)
		}
		if all, err = det.choose(comma); err != nil {
			return err
		}
		if det.last || len(all[0].first) > 0 || size > lookahead && len(bestOf(all).first) > 0 {
			break
		}
		if size >= MaxRow {
			return errLongRow
		}
	}
	best := bestOf(all)
	if best.header < 0 && len(best.first) > 0 && d.other.parse(&best.reading, &d.layout, det.sample, det.last) && errors.Is(d.other.err, errColumns) {
		return Formf("line %d: %v", d.in.line+1, errColumns)
	}
	// The first reading that has the columns decides the names: a quoted header rules out the
	// others.
	i := slices.IndexFunc(all, func(s *survey) bool { return det.missing(s) == nil })
	if i < 0 {
		return det.missing(best)
	}
	first := all[i]
	for _, s := range all[i:] {
		if det.missing(s) == nil && s.header == first.header && slices.Equal(s.names(), first.names()) {
			d.readings = append(d.readings, s.reading)
		}
	}
	d.section.comma = first.Comma
	d.layout.keepCR, d.crlfKnown = d.o.LineEnd == LineEndLF, d.o.LineEnd != LineEndUnknown
	if first.header >= 0 {
		if err := d.skipTitles(first, det); err != nil {
			return err
		}
		d.takeHeader(first, det.sample)
	}
	return nil
}

func (d *delimited) takeHeader(s *survey, sample []byte) {
	row := s.first[s.header]
	d.names, d.isName = row.texts, map[string]bool{}
	for _, name := range d.names {
		d.isName[name] = true
	}
	d.section.header = bytes.Clone(sample[row.start:row.end])
	d.headerLine = d.in.line + int64(bytes.Count(sample[:row.start], []byte{d.layout.end})) + 1
	d.consume(row.end)
	crlf := bytes.HasSuffix(d.section.header, []byte("\r\n"))
	d.crlfKnown = d.crlfKnown || crlf
	d.section.export = slices.Equal(d.names, Columns)
	d.layout.foldCRLF = d.section.export && crlf && d.o.Dialect == "" && d.o.LineEnd == LineEndUnknown
}

func (d *delimited) consume(n int) {
	d.in.line += int64(bytes.Count(d.in.rest()[:n], []byte{d.layout.end}))
	d.in.pos += n
}

// Names implements Rows.
func (d *delimited) Names() []string { return d.names }

// setNull makes a word stand for null. In quotes it is text, if the file quotes only where needed.
func (d *delimited) setNull(word string) {
	quote := d.readings[0].quote
	d.layout.null = word
	if word == "" || quote == 0 {
		return
	}
	sample := d.in.rest()
	sample = sample[:min(len(sample), sampleSize)]
	alwaysQuoted := bytes.Count(sample, []byte(word)) == bytes.Count(sample, []byte(string(quote)+word+string(quote)))
	if d.section.header != nil {
		d.layout.quotedNull = alwaysQuoted && bytes.HasSuffix(bytes.TrimSpace(d.section.header), []byte{quote})
	} else {
		d.layout.quotedNull = alwaysQuoted && bytes.IndexByte(sample, quote) == 0
	}
}

// String describes how the file has been read.
func (d *delimited) String() string {
	text := d.readings[0].String()
	switch {
	case d.headerLine == 0:
		text += ", no header"
	case d.headerLine > 1 && !d.layout.rejected:
		text += fmt.Sprintf(", header in line %d", d.headerLine)
	}
	return text
}

// parse reads the next row with the first reading, without consuming it.
func (d *delimited) parse() error {
	for {
		rest := d.in.rest()
		switch {
		case len(rest) == 0 && d.in.ended:
			return io.EOF
		case len(rest) > 0 && d.parser.parse(&d.readings[0], &d.layout, rest, d.in.ended):
			return nil
		}
		if err := d.in.more(); err != nil {
			return fmt.Errorf("line %d: %w", d.in.line+1, err)
		}
	}
}

// Next implements Rows. It also returns empty rows.
func (d *delimited) Next() (*Row, error) {
	for {
		if err := d.parse(); err != nil {
			return nil, err
		}
		if d.layout.rejected && beginsSection(d.in.rest()) {
			return nil, &sectionEnd{d.in, d.given}
		}
		if settled, err := d.disambiguate(); err != nil {
			return nil, err
		} else if !settled {
			continue
		}
		p := &d.parser
		d.row = Row{Line: d.in.line + 1, Fields: p.fields, raw: d.in.rest()[p.start:p.size], section: &d.section, source: p.source}
		d.consume(p.size)
		skip, err := d.check()
		if skip {
			continue
		}
		d.started = true
		if err != nil {
			e := d.row.refuse(err)
			e.Lost = p.lost
			return nil, e
		}
		return &d.row, nil
	}
}

// rowCount matches the line that psql writes below a table.
var rowCount = regexp.MustCompile(`^\(\d+ rows?\)$`)

// isFooter reports whether a row is the end marker of PostgreSQL's COPY or psql's row count.
func isFooter(r *reading, p *parser) bool {
	if len(p.fields) != 1 || r.width == 1 && r.name != Postgres {
		return false
	}
	return string(bytes.TrimSpace(p.data[p.start:p.size])) == `\.` || r.width > 1 && rowCount.Match(p.fields[0])
}

// fits reports whether a row has an acceptable number of fields.
func (d *delimited) fits(r *reading, p *parser) bool {
	n := len(p.fields)
	switch {
	case n == r.width, r.width == 0, p.blank(), isFooter(r, p):
		return true
	case !d.o.RaggedRows:
		return false
	}
	return n < r.width || isEmpty(p.fields[r.width:])
}

// check validates the parsed row. skip is true for a line that is not a row of the table.
func (d *delimited) check() (skip bool, err error) {
	r, p := &d.readings[0], &d.parser
	n := len(p.fields)
	switch {
	case p.err != nil:
		return false, p.err
	case p.blank():
		return false, nil
	case isFooter(r, p):
		d.skipped.Footers++
		return true, nil
	case d.o.RepeatedHeader != RepeatKeep && d.isHeader(p.fields):
		if d.o.RepeatedHeader == RepeatRefuse {
			return false, errors.New("this row repeats the header: say --repeated_header skip if files were concatenated, or --repeated_header keep if it is data")
		}
		for i, f := range p.fields {
			if headerText(f) != d.names[i] {
				p.lost = true
				return false, errors.New("this header has its columns in another order: import the parts of the file separately")
			}
		}
		d.skipped.Headers++
		return true, nil
	case r.width == 0:
		r.width = n
	case d.fits(r, p):
	case n < r.width:
		return false, fmt.Errorf("%d fields, but %d columns: the row is truncated, or a text has a line break without quotes; "+
			"say --ragged_rows if rows omit empty fields at their end", n, r.width)
	case isEmpty(p.fields[r.width:]):
		return false, fmt.Errorf("%d fields, but %d columns: a text has a delimiter without quotes; say --ragged_rows if the row just ends with one", n, r.width)
	default:
		return false, fmt.Errorf("%d fields, but %d columns: a text has a delimiter without quotes", n, r.width)
	}
	if len(d.names) > 0 && n > len(d.names) && !isEmpty(p.fields[len(d.names):]) {
		return false, fmt.Errorf("%d fields, but the header has %d: a text has a delimiter without quotes", n, len(d.names))
	}
	return false, nil
}

// isHeader reports whether a row consists of the column names, in any order.
func (d *delimited) isHeader(fields [][]byte) bool {
	if len(fields) != len(d.names) {
		return false
	}
	for _, f := range fields {
		if !d.isName[string(trimHeaderField(f))] {
			return false
		}
	}
	seen := map[string]bool{}
	for _, f := range fields {
		seen[headerText(f)] = true
	}
	return len(seen) == len(d.isName)
}

// trimHeaderField removes blanks, and the byte-order mark of a file that was appended.
func trimHeaderField(f []byte) []byte {
	if rest, marked := bytes.CutPrefix(f, []byte("\ufeff")); marked {
		f = bytes.Trim(rest, `"`)
	}
	return bytes.TrimSpace(f)
}

func headerText(f []byte) string { return string(trimHeaderField(f)) }
