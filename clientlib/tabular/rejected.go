package tabular

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// A rejects file holds rows exactly as they were, each after three more columns: the reason, the
// file and the line. Readers skip those columns, so the options of the first import apply again.
// Rows of files with different headers are in separate sections, each with its own header line.
const (
	rejectReason = "rejected_because"
	rejectFile   = "rejected_file"
	// The name of the third column identifies the kind of the section.
	rejectLine   = "rejected_line"   // delimited text
	rejectObject = "rejected_object" // JSON, one object in a line
	rejectRow    = "rejected_row"    // a format without text, written as RFC 4180
)

// section is the part of a file that the rows in a rejects file need in order to be read again.
type section struct {
	comma  byte
	header []byte // as it was; nil for none
	json   bool
	typed  bool
	export bool // the header is that of an export
}

// IsRejects reports whether a file with this beginning holds rejected rows.
func IsRejects(begin []byte) bool { return beginsSection(begin) }

func beginsSection(data []byte) bool {
	data, ok := bytes.CutPrefix(bytes.TrimPrefix(data, []byte(`"`)), []byte(rejectReason))
	data = bytes.TrimPrefix(data, []byte(`"`))
	return ok && len(data) > 0 && bytes.HasPrefix(bytes.TrimPrefix(data[1:], []byte(`"`)), []byte(rejectFile))
}

var errRejectColumns = fmt.Errorf("a row of a rejects file must begin with the three columns %s, %s and %s", rejectReason, rejectFile, rejectLine)

// skipRejectColumns returns where the original row begins in a line, and the name of its file. The
// columns may be quoted, since a spreadsheet may have saved the file.
func skipRejectColumns(line []byte, comma byte) (start int, file []byte, err error) {
	column, from, quoted := 0, 0, false
	for i, c := range line {
		switch {
		case c == '"':
			quoted = !quoted
		case c == comma && !quoted:
			if column++; column == 2 {
				file = bytes.Trim(line[from:i], `"`)
			} else if column == 3 {
				return i + 1, file, nil
			}
			from = i + 1
		}
	}
	if len(bytes.TrimSpace(line)) == 0 {
		return 0, nil, nil
	}
	return 0, nil, errRejectColumns
}

// sectionEnd is returned by the rows of a section when another section follows. Records continues
// there.
type sectionEnd struct {
	in *input
	o  *TextOptions
}

func (e *sectionEnd) Error() string {
	return fmt.Sprintf("line %d: the rejected rows of another file begin", e.in.line+1)
}

// openSection reads the section of a rejects file that begins at the input's position.
func openSection(in *input, o *TextOptions) (Rows, error) {
	if err := in.fill(sampleSize); err != nil {
		return nil, err
	}
	line, _, _ := bytes.Cut(in.rest(), []byte("\n"))
	comma := bytes.TrimLeft(bytes.TrimPrefix(bytes.TrimPrefix(line, []byte(`"`)), []byte(rejectReason)), `"`)[0]
	start, _, err := skipRejectColumns(line, comma)
	headed := err == nil
	if !headed {
		start = len(line)
	}
	kind := line[:start]
	if !headed {
		in.pos, in.line = min(in.pos+len(line)+1, len(in.buf)), in.line+1
	}
	if bytes.Contains(kind, []byte(rejectObject)) {
		return &jsonRows{in: in, index: map[string]int{}, rejected: o}, nil
	}
	d := &delimited{in: in, o: *o, given: o, layout: layout{rejected: true}}
	if d.section.typed = bytes.Contains(kind, []byte(rejectRow)); d.section.typed {
		d.o = TextOptions{Dialect: RFC4180, LineEnd: LineEndCRLF, RepeatedHeader: RepeatKeep, Want: o.Want}
	}
	if err := d.begin(&detector{headed: headed, fixed: true}, comma); err != nil {
		return nil, err
	}
	return d, nil
}

// Rejected returns the row as a line of a rejects file, and the header of its section. names are
// those of the row's columns.
func (e *RowError) Rejected(names []string) (header, line []byte) {
	s, raw := e.section, e.raw
	if s == nil {
		s, raw = &section{comma: ',', typed: true}, csvLine(texts(e.Fields))
		if names != nil {
			s.header = csvLine(names)
		}
	}
	third := rejectLine
	switch {
	case s.typed:
		third = rejectRow
	case s.json:
		third = rejectObject
		var compact bytes.Buffer
		if bytes.ContainsAny(raw, "\r\n") && json.Compact(&compact, raw) == nil {
			raw = compact.Bytes()
		}
	}
	comma := string(rune(s.comma))
	header = []byte(rejectReason + comma + rejectFile + comma + third)
	if s.header != nil {
		header = append(append(header, s.comma), s.header...)
	}
	file := e.File
	if len(partitionsOf(e.source)) > 0 { // the row was rejected before, and needs the first path
		file = e.source
	}
	line = fmt.Append(nil, plainReason(e.Cause, s.comma), comma, plainPath(file, s.comma), comma, strconv.FormatInt(e.Line, 10), comma)
	return endLine(header), endLine(append(line, raw...))
}

// RefuseRecord returns an error about a record whose row is no longer known. Its fields are those
// of an export; see Columns.
func RefuseRecord(r *Record, cause error) *RowError {
	texts, how := new(Form).Show(r)
	e := &RowError{Cause: cause}
	for _, text := range []string{texts[0], texts[1], texts[2], expiry(r.Expires), how} {
		e.Fields = append(e.Fields, []byte(text))
	}
	return e
}

// endLine makes sure that a line ends with a line feed.
func endLine(line []byte) []byte {
	if bytes.HasSuffix(line, []byte("\n")) {
		return line
	}
	return append(bytes.TrimSuffix(line, []byte("\r")), '\n')
}

func csvLine(fields []string) []byte {
	var b bytes.Buffer
	w := csv.NewWriter(&b)
	_ = w.Write(fields) // writing to a buffer cannot fail
	w.Flush()
	return b.Bytes()
}

// needsProtection reports whether a character could be special in a dialect or a character set.
func needsProtection(c rune, comma byte) bool {
	return c == rune(comma) || c == '"' || c == '\\' || c < ' ' || c > '~'
}

// plainReason is the cause in characters that no dialect has to protect.
func plainReason(cause error, comma byte) string {
	return strings.Map(func(c rune) rune {
		switch {
		case !needsProtection(c, comma):
			return c
		case c == '"':
			return '\''
		case c > '~', comma == ' ', c == '\\':
			return '?'
		}
		return ' '
	}, strings.TrimSpace(cause.Error()))
}

// plainPath percent-encodes a path as Hive does in the names of partitions, which thus survive.
func plainPath(path string, comma byte) string {
	var b strings.Builder
	for _, c := range []byte(path) {
		if needsProtection(rune(c), comma) {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
