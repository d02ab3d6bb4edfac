package tabular

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Skipped counts the rows that hold no record. The header is not counted.
type Skipped struct {
	Titles  int64 `json:"titles,omitempty"` // above the header, or TextOptions.SkipLines
	Empty   int64 `json:"empty,omitempty"`
	Headers int64 `json:"headers,omitempty"` // repeated ones, with RepeatSkip
	Footers int64 `json:"footers,omitempty"` // the end marker of COPY, or psql's row count
	// Internal counts records of an export that belong to no Redis key, such as the remains of a
	// deleted one. Only package transfer sets it.
	Internal int64 `json:"internal,omitempty"`
}

// Add adds the counts of another file.
func (s *Skipped) Add(o Skipped) {
	s.Titles, s.Empty, s.Headers, s.Footers = s.Titles+o.Titles, s.Empty+o.Empty, s.Headers+o.Headers, s.Footers+o.Footers
	s.Internal += o.Internal
}

// Sum returns the number of all skipped rows.
func (s Skipped) Sum() int64 { return s.Titles + s.Empty + s.Headers + s.Footers + s.Internal }

// remark matches the first field of a comment, or the label in "Exported,2027-01-31".
var remark = regexp.MustCompile(`(?i)^(#+|//|--)(\s|$)|:$|^(report|title|source|period|(exported|generated|created|printed)( (at|on|by))?)$`)

// filled returns the fields of the row that are not empty.
func (r *surveyedRow) filled() []string {
	return slices.DeleteFunc(slices.Clone(r.texts), func(t string) bool { return t == "" })
}

// isProse reports whether a row has the form of a title: a single text, a remark, or a sentence
// with commas. spaced says that the table itself has a blank after each delimiter.
func (r *surveyedRow) isProse(spaced bool) bool {
	filled := r.filled()
	return len(filled) <= 1 || remark.MatchString(filled[0]) || r.spaced && !spaced && strings.Contains(filled[0], " ")
}

// shape reduces each run of letters to a and each run of digits to 0.
func shape(text string) string {
	return string(slices.Compact([]rune(strings.Map(func(c rune) rune {
		switch {
		case unicode.IsLetter(c):
			return 'a'
		case unicode.IsDigit(c):
			return '0'
		}
		return c
	}, text))))
}

// resembles reports whether each text of a row has the shape of a field in its column below. Words
// alone prove nothing, since titles and column names consist of words, too.
func (r *surveyedRow) resembles(below []surveyedRow) bool {
	marked := false
	for i, text := range r.texts {
		want := shape(text)
		if text != "" && !slices.ContainsFunc(below, func(b surveyedRow) bool { return i < len(b.texts) && shape(b.texts[i]) == want }) {
			return false
		}
		marked = marked || strings.ContainsAny(want, "0@")
	}
	return marked
}

// namesGroups reports whether a row is the upper half of a header, as merged cells leave it: it has
// gaps and capitalized words, and a word stands above a column of numbers.
func (r *surveyedRow) namesGroups(header *surveyedRow, below []surveyedRow) bool {
	aboveNumbers := false
	for i, text := range r.texts {
		if text == "" {
			continue
		}
		if first, _ := utf8.DecodeRuneInString(text); !unicode.IsUpper(first) || strings.ContainsAny(shape(text), "0@") {
			return false
		}
		aboveNumbers = aboveNumbers || len(below) > 0 && i < len(below[0].texts) && strings.HasPrefix(shape(below[0].texts[i]), "0")
	}
	return aboveNumbers && len(r.texts) == len(header.texts) && len(r.filled()) < len(r.texts)
}

// mostBareTitles is the number of titles without a blank above which they are a column of values.
const mostBareTitles = 3

// dataAboveHeader returns the index of the first row that would be lost although it looks like
// data, or -1. With numbered columns that may be the row that was taken for the header.
func (s *survey) dataAboveHeader(sample []byte, numbers bool) int {
	header, below := &s.first[s.header], s.first[s.header+1:]
	bare, titles := 0, 0
	for i, row := range s.first[:s.header] {
		if row.texts == nil { // its quotes are broken
			row.texts = strings.Split(strings.TrimSpace(string(sample[row.start:row.end])), string(rune(s.Comma)))
		}
		filled := row.filled()
		if len(filled) == 0 {
			continue
		}
		titles++
		if len(filled) == 1 && !strings.Contains(filled[0], " ") && strings.ContainsAny(shape(filled[0]), "a0") {
			bare++
		}
		// The header of an earlier part of the file may have another delimiter.
		words := strings.FieldsFunc(filled[0], func(c rune) bool { return strings.ContainsRune(commas, c) })
		earlierHeader := len(words) > 0 && slices.Contains(header.texts, words[0]) && i+1 < s.header && len(s.first[i+1].filled()) > 0
		groups := i+1 == s.header && row.namesGroups(header, below)
		if !row.isProse(header.spaced) && !groups || row.resembles(below) || earlierHeader || bare > mostBareTitles {
			return i
		}
	}
	if numbers && titles > 0 && header.resembles(below) {
		return s.header
	}
	return -1
}

// skipTitles counts the rows above the header. It fails if one of them looks like data.
func (d *delimited) skipTitles(s *survey, det *detector) error {
	line := func(i int) int64 {
		return d.in.line + int64(bytes.Count(det.sample[:s.first[i].start], []byte{d.layout.end})) + 1
	}
	switch i, header := s.dataAboveHeader(det.sample, det.numbers), line(s.header); {
	case i == s.header:
		return Formf("line %d looks like data, but the lines above it do not name all columns: say --skip_lines %d --header no if it is data", header, header-1)
	case i >= 0:
		text := bytes.TrimSpace(det.sample[s.first[i].start:s.first[i].end])
		return Formf("line %d looks like data (%.60q), but the header with the wanted columns is in line %d: "+
			"import the parts of the file separately, or say --skip_lines %d to leave out all lines above the header", line(i), text, header, header-1)
	}
	for _, row := range s.first[:s.header] {
		if row.texts != nil && len(row.filled()) == 0 {
			d.skipped.Empty++
		} else {
			d.skipped.Titles++
		}
	}
	return nil
}

// skipLines consumes the lines that the options exclude.
func (d *delimited) skipLines() error {
	d.layout.end = '\n'
	if d.o.LineEnd == LineEndUnknown {
		d.layout.end = lineEndOf(d.in.rest())
	}
	for d.skipped.Titles < int64(d.o.SkipLines) {
		rest := d.in.rest()
		switch end := bytes.IndexByte(rest, d.layout.end); {
		case end >= 0 || d.in.ended && len(rest) > 0:
			if end < 0 {
				end = len(rest) - 1
			}
			d.consume(end + 1)
			d.skipped.Titles++
		case d.in.ended:
			return Formf("--skip_lines %d: the file has only %d lines", d.o.SkipLines, d.skipped.Titles)
		default:
			if err := d.in.more(); err != nil {
				return err
			}
		}
	}
	return d.in.fill(sampleSize)
}
