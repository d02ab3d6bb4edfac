package tabular

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// sampleRows is how many rows may precede the header.
const sampleRows = 30

// commas are the delimiters that are detected.
const commas = ",\t;|\x01"

// survey is the result of parsing the start of a file with one reading.
type survey struct {
	reading
	first  []surveyedRow // up to sampleRows
	header int           // index in first, -1 for none
	rows   int           // that are not blank, from the header on
	even   int           // of those, the rows with width fields
	quotes bool          // an unquoted field has a quote
}

type surveyedRow struct {
	texts      []string
	start, end int  // in the sample; start is after the columns of a rejects file
	spaced     bool // a blank follows each delimiter
}

func (s *survey) names() []string {
	if s.header < 0 {
		return nil
	}
	return s.first[s.header].texts
}

// detector finds the delimiter and the header in a sample.
type detector struct {
	o      *TextOptions
	layout *layout
	sample []byte
	last   bool
	// headed says that the file has a header; fixed that it is the first row.
	headed, fixed bool
	numbers       bool // all wanted columns are numbers
}

// widthCount counts the rows with one number of fields.
type widthCount struct {
	rows, firstRow int
	filled         int // the most fields that one of the rows has up to its last non-empty one
}

func (d *detector) survey(r reading) *survey {
	s := &survey{reading: r, header: -1}
	p := parser{markQuotes: true}
	var widths, filled []int // by row; 0 for a blank row, -1 for a broken one
	for pos := 0; pos < len(d.sample) && p.parse(&r, d.layout, d.sample[pos:], d.last); pos += p.size {
		if pos > 0 && d.layout.rejected && beginsSection(d.sample[pos:]) {
			break
		}
		width, n := len(p.fields), len(p.fields)
		for n > 0 && len(p.fields[n-1]) == 0 {
			n--
		}
		if p.err != nil {
			width = -1
		} else if p.blank() {
			width = 0
		}
		widths, filled, s.quotes = append(widths, width), append(filled, n), s.quotes || p.strayQuote
		if len(s.first) < sampleRows {
			s.first = append(s.first, surveyed(&p, pos))
		}
	}
	s.width, _ = commonWidth(widths, filled)
	if d.headed {
		if s.header = d.findHeader(s); s.header < 0 {
			return s
		}
		widths, filled = widths[s.header+1:], filled[s.header+1:]
		s.width = rowWidth(s.names(), widths, filled)
		s.rows, s.even = 1, 1
	}
	for _, w := range widths {
		if w != 0 {
			s.rows++
		}
		if w == s.width && w != 0 {
			s.even++
		}
	}
	return s
}

func surveyed(p *parser, pos int) surveyedRow {
	row := surveyedRow{start: pos + p.start, end: pos + p.size, spaced: len(p.fields) > 1}
	if p.err != nil {
		return row
	}
	for i, f := range p.fields {
		row.texts = append(row.texts, strings.TrimSpace(string(f)))
		row.spaced = row.spaced && (i == 0 || len(f) > 1 && f[0] == ' ')
	}
	return row
}

// commonWidth is the most frequent number of fields; on a tie the earliest that is not 1.
func commonWidth(widths, filled []int) (width int, count widthCount) {
	counts := map[int]widthCount{}
	for i, w := range widths {
		if w > 0 {
			c, seen := counts[w]
			if !seen {
				c.firstRow = i
			}
			c.rows, c.filled = c.rows+1, max(c.filled, filled[i])
			counts[w] = c
		}
	}
	for w, c := range counts {
		if cmp.Or(c.rows-count.rows, min(w, 2)-min(width, 2), count.firstRow-c.firstRow) > 0 {
			width, count = w, c
		}
	}
	return width, count
}

// rowWidth is the number of fields that rows below a header must have. Some programs put a
// delimiter after the last field of every row but not of the header, or the reverse.
func rowWidth(names []string, widths, filled []int) int {
	width, c := commonWidth(widths, filled)
	uniform := !slices.ContainsFunc(widths, func(w int) bool { return w > 0 && w != width })
	switch {
	case width == len(names)+1 && uniform && c.rows > 1 && c.filled < width,
		width > 0 && width < len(names) && strings.Join(names[width:], "") == "":
		return width
	}
	return len(names)
}

// findHeader finds the first row that has all wanted names. Where columns are numbers, it is the
// first row that is no title: a title has a single text, or is prose with fewer fields than the
// table.
func (d *detector) findHeader(s *survey) int {
	for n, row := range s.first {
		filled := 0
		for _, t := range row.texts {
			if t != "" {
				filled++
			}
		}
		switch {
		case d.fixed:
			return 0
		case filled == 0, filled == 1 && s.width > 2:
		case d.numbers && (len(row.texts) < s.width-1 && row.isProse(false) || len(row.texts) == 1 && s.width > 1):
		case d.numbers, !slices.ContainsFunc(d.o.Want, func(w string) bool { return indexOf(row.texts, w) < 0 }):
			return n
		}
	}
	return -1
}

// surveys tries all readings of a delimiter.
func (d *detector) surveys(comma byte) (all []*survey) {
	simple := !bytes.ContainsAny(d.sample, `\"`) && d.o.Quote == 0
	for _, r := range d.o.readings(comma) {
		if simple && len(all) > 0 { // the readings cannot differ
			s := *all[0]
			r.Spaced, r.width = s.Spaced, s.width
			s.reading = r
			all = append(all, &s)
			continue
		}
		s := d.survey(r)
		if s.header >= 0 && s.first[s.header].spaced {
			r.Spaced = true
			s = d.survey(r)
		}
		all = append(all, s)
	}
	return all
}

// bestOf is the first survey with the most rows of the right width, if possible more than 1.
func bestOf(all []*survey) *survey {
	return slices.MaxFunc(all, func(a, b *survey) int {
		return cmp.Or(min(a.even, a.width/2, 1)-min(b.even, b.width/2, 1), a.even-b.even)
	})
}

// choose returns the surveys of the file's delimiter.
func (d *detector) choose(comma byte) ([]*survey, error) {
	if comma != 0 {
		return d.surveys(comma), nil
	}
	byComma := map[byte][]*survey{}
	var fit, tried []*survey
	fallback := cmp.Or(d.o.usualComma(), ',')
	for _, c := range []byte(commas) {
		if c != fallback && bytes.IndexByte(d.sample, c) < 0 {
			continue
		}
		byComma[c] = d.surveys(c)
		s := bestOf(byComma[c])
		tried = append(tried, s)
		if s.width > 1 && s.even > 0 {
			fit = append(fit, s)
		}
	}
	if len(fit) == 0 {
		s := slices.MaxFunc(tried, func(a, b *survey) int { return len(a.widest()) - len(b.widest()) })
		if d.headed && bestOf(byComma[fallback]).header < 0 {
			fallback = s.Comma // its columns make the most helpful error
		}
		return byComma[fallback], nil
	}
	fit = rivals(fit)
	if i := slices.IndexFunc(fit, func(s *survey) bool { return s.Comma == d.o.usualComma() }); i >= 0 || len(fit) == 1 {
		return byComma[fit[max(i, 0)].Comma], nil
	}
	e := &AmbiguityError{}
	for _, s := range fit {
		n := max(s.header, slices.IndexFunc(s.first, func(r surveyedRow) bool { return len(r.texts) == s.width }), 0)
		e.Line = int64(bytes.Count(d.sample[:s.first[n].start], []byte{d.layout.end})) + 1
		e.Choices = append(e.Choices, Choice{"--delimiter " + commaName(s.Comma), quoteAll(s.first[n].texts)})
	}
	return nil, e
}

// rivals keeps the delimiters that the sample does not rule out. One that fits nearly as many rows
// as the best stays, since the other rows may be damaged.
func rivals(fit []*survey) []*survey {
	all := slices.Clone(fit)
	fit = slices.DeleteFunc(fit, func(s *survey) bool {
		return slices.ContainsFunc(all, func(o *survey) bool {
			// s takes the header of o for a title, or splits its quoted fields.
			splits := s.quotes && !o.quotes && isCSV(s.Comma) && isCSV(o.Comma)
			return o.even == o.rows && (o.header < s.header || o.header == s.header && splits)
		})
	})
	best := bestOf(fit)
	return slices.DeleteFunc(fit, func(s *survey) bool {
		listInCSV := s.Comma == ',' && best.Comma == '|' && 2*s.even > s.rows
		return 10*s.even < 9*best.even && !listInCSV
	})
}

// widest is the row that looks most like a header.
func (s *survey) widest() (texts []string) {
	for _, r := range s.first {
		if len(r.texts) > len(texts) {
			texts = r.texts
		}
	}
	return texts
}

// missing names a wanted column that the file lacks; nil if there is none.
func (d *detector) missing(s *survey) error {
	if !d.headed {
		for _, w := range d.o.Want {
			if n, ok := columnNumber(w); ok && n >= s.width && s.width > 0 {
				return Formf("there is no column %d: rows have %d fields, numbered from 0, with delimiter %s", n, s.width, commaName(s.Comma))
			}
		}
		return nil
	}
	names := s.names()
	if names == nil {
		names = s.widest()
	}
	if d.fixed || strings.Join(names, "") == "" && !slices.ContainsFunc(s.first, func(r surveyedRow) bool { return r.texts == nil }) {
		return nil // the file is empty, or Records checks its columns
	}
	for _, w := range d.o.Want {
		if indexOf(names, w) < 0 {
			return noColumn(w, names)
		}
	}
	if s.header < 0 {
		return Formf("no row has all of the columns %s", quoteAll(d.o.Want))
	}
	return nil
}

func noColumn(name string, names []string) error {
	return Formf("there is no column %q: the columns are %s", name, quoteAll(names))
}

// lineEndOf is a carriage return if the sample has line ends outside quotes and none is a line
// feed.
func lineEndOf(sample []byte) byte {
	cr := false
	for _, backslashes := range []bool{false, true} { // whether they protect quotes is not yet known
		quoted := false
		for i := 0; i < len(sample); i++ {
			switch c := sample[i]; {
			case c == '\\' && backslashes && i+1 < len(sample) && (sample[i+1] == '"' || sample[i+1] == '\\'):
				i++
			case c == '"':
				quoted = !quoted
			case c == '\n' && (!quoted || i+1 == len(sample) && len(sample) < sampleSize):
				return '\n'
			case c == '\r' && !quoted && i+1 < len(sample):
				cr = true
			}
		}
		if !cr || bytes.IndexByte(sample, '\n') < 0 {
			break
		}
	}
	if cr {
		return '\r'
	}
	return '\n'
}

// sepLine matches the first line that declares the delimiter for Excel.
var sepLine = regexp.MustCompile(`^(?i:sep)=([^\r\n"\\\x{80}-\x{10ffff}])(\r\n|\r|\n)`)

func columnNumber(name string) (int, bool) {
	n, err := strconv.Atoi(name)
	return n, err == nil && n >= 0
}

// indexOf finds a column by name or number, or returns -1. Case, spaces, dashes and underscores
// matter only if they distinguish columns.
func indexOf(names []string, name string) int {
	if i := slices.Index(names, name); i >= 0 {
		return i
	}
	want := loose(name)
	if i := slices.IndexFunc(names, func(n string) bool { return loose(n) == want }); i >= 0 {
		return i
	}
	if n, ok := columnNumber(name); ok && n < len(names) {
		return n
	}
	return -1
}

// ColumnIndex finds a column by its name or its number as a Mapping does, -1 if there is none.
func ColumnIndex(names []string, name string) int { return indexOf(names, name) }

var separators = strings.NewReplacer("_", "", " ", "", "-", "")

func loose(name string) string { return strings.ToLower(separators.Replace(name)) }

func quoteAll(names []string) string {
	const most = 20
	out := make([]string, 0, most+1)
	for i, n := range names {
		if i == most {
			out = append(out, "...")
			break
		}
		if len(n) > 60 {
			n = n[:60] + "..."
		}
		out = append(out, fmt.Sprintf("%q", n))
	}
	return strings.Join(out, ", ")
}
