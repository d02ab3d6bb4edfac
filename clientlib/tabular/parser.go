package tabular

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
)

// MaxColumns bounds the fields of a row of delimited text.
const MaxColumns = 1 << 16

var (
	errQuote = errors.New(`a quote inside of a quoted field: double it (""), or say --dialect spark if it follows a backslash, ` +
		`or --quote none if quotes are ordinary characters`)
	errOpen    = errors.New("a quoted field that never ends: the file is truncated, or needs --quote none")
	errColumns = fmt.Errorf("the row has more than %d fields", MaxColumns)
)

// layout has the rules that all readings of a file share.
type layout struct {
	end    byte // of lines: a line feed, or a carriage return alone
	keepCR bool // a carriage return before the line feed is data
	// foldCRLF turns CRLF inside quotes into LF. Exports never have a carriage return in a field,
	// so in those it stems from a conversion of all line ends.
	foldCRLF   bool
	null       string // an unquoted field with this text is null
	quotedNull bool   // a quoted one is, too
	rejected   bool   // rows begin with the columns of a rejects file
}

// parser splits one row into fields. encoding/csv is unsuitable: it loses carriage returns in
// values and does not support backslash escapes.
type parser struct {
	fields [][]byte // point into the data or into text
	start  int      // of the row, after the columns of a rejects file
	size   int      // of the row with its line end
	source []byte   // in a rejects file, the name of the row's original file
	err    error
	lost   bool // the start of the next row is unknown
	// foreign says that the row has a sequence that the reading's program never writes.
	foreign    bool
	doubled    bool // a quote was doubled
	crlf       bool // the row ends with CRLF
	bareCR     bool // and its last field is unquoted, so the CR could be data
	strayQuote bool // an unquoted field has a quote; set only with markQuotes

	markQuotes bool
	rules      *reading
	layout     *layout
	data       []byte
	last       bool // no data follows
	pos, eol   int
	text       []byte
}

// parse reads the row at the start of data. It returns false if the row needs more data.
func (p *parser) parse(r *reading, l *layout, data []byte, last bool) bool {
	if p.text == nil {
		p.text = make([]byte, 0, 256) // not nil: a nil field is null
	}
	*p = parser{
		fields: p.fields[:0], text: p.text[:0], markQuotes: p.markQuotes,
		rules: r, layout: l, data: data, last: last, eol: -1,
	}
	if !p.findLineEnd() {
		return false
	}
	if l.rejected {
		p.start, p.source, p.err = skipRejectColumns(data[:p.eol], r.Comma)
		p.pos = p.start
	}
	for {
		if r.Spaced && len(p.fields) > 0 && p.pos < p.eol && data[p.pos] == ' ' {
			p.pos++
		}
		var field []byte
		var complete bool
		if r.quote != 0 && p.pos < p.eol && data[p.pos] == r.quote {
			field, complete = p.quoted()
		} else {
			field, complete = p.bare()
		}
		if !complete {
			return false
		}
		if len(p.fields) == MaxColumns {
			p.err, p.lost = errColumns, r.quote != 0 && bytes.IndexByte(data[p.pos:p.eol], r.quote) >= 0
			p.pos = p.eol
		} else {
			p.fields = append(p.fields, field[:len(field):len(field)])
		}
		if p.pos >= p.eol {
			p.size = min(p.eol+1, len(data))
			return true
		}
		p.pos++
	}
}

// findLineEnd moves eol to the first line end from pos on.
func (p *parser) findLineEnd() bool {
	if p.eol >= p.pos {
		return true
	}
	i := bytes.IndexByte(p.data[p.pos:], p.layout.end)
	if i < 0 {
		p.eol = len(p.data)
		return p.last
	}
	p.eol = p.pos + i
	return true
}

// fieldEnd is the next delimiter or the line end.
func (p *parser) fieldEnd() int {
	if i := bytes.IndexByte(p.data[p.pos:p.eol], p.rules.Comma); i >= 0 {
		return p.pos + i
	}
	return p.eol
}

// endsLine reports whether the byte at i is the carriage return of a CRLF.
func (p *parser) endsLine(i int) bool {
	return i+1 == p.eol && p.data[i] == '\r' && !p.layout.keepCR
}

// bare reads a field without quotes.
func (p *parser) bare() (field []byte, complete bool) {
	end := p.fieldEnd()
	field = p.data[p.pos:end]
	cr := len(field) > 0 && p.endsLine(end-1)
	if cr {
		field = field[:len(field)-1]
	}
	switch {
	case p.rules.nullable && string(field) == nullMarker, p.layout.null != "" && string(field) == p.layout.null:
		field = nil
	case p.rules.Escape == EscapeAll && bytes.IndexByte(field, '\\') >= 0:
		return p.escaped()
	case p.markQuotes && bytes.IndexByte(field, '"') >= 0:
		p.strayQuote = true
	}
	p.pos, p.crlf, p.bareCR = end, cr, cr
	return field, true
}

// escaped reads a field without quotes in which a backslash protects the next character, even a
// delimiter or a line end.
func (p *parser) escaped() (field []byte, complete bool) {
	from := len(p.text)
	for p.pos < p.eol && p.data[p.pos] != p.rules.Comma {
		switch c := p.data[p.pos]; {
		case c == '\\':
			p.unescape()
			if !p.findLineEnd() {
				return nil, false
			}
		case p.endsLine(p.pos):
			p.pos, p.crlf, p.bareCR = p.eol, true, true
		default:
			p.text = append(p.text, c)
			p.pos++
		}
	}
	return p.text[from:], true
}

// unescape consumes the backslash sequence at pos, and appends its meaning.
func (p *parser) unescape() {
	r, rest := p.rules, p.data[p.pos+1:]
	if len(rest) == 0 || r.Escape == EscapeQuotes && rest[0] != r.quote && rest[0] != '\\' {
		p.text, p.foreign = append(p.text, '\\'), true
		p.pos++
		return
	}
	c, n := rest[0], 1
	if t := r.escapes; t != nil {
		if c != r.Comma && c != r.quote && strings.IndexByte(t.written, c) < 0 {
			p.foreign = true
		}
		if i := strings.IndexByte(t.letters, c); i >= 0 {
			c = t.bytes[i]
		} else if value, digits := leadingNumber(rest, 8, 3); t.octal && digits > 0 {
			c, n = value, digits
		} else if value, digits := leadingNumber(rest[1:], 16, 2); t.hex && c == 'x' && digits > 0 {
			c, n = value, 1+digits
		}
	}
	p.text = append(p.text, c)
	p.pos += 1 + n
}

// leadingNumber reads up to most digits.
func leadingNumber(b []byte, base, most int) (value byte, digits int) {
	for ; digits < min(most, len(b)); digits++ {
		c := b[digits]
		if 'A' <= c && c <= 'F' {
			c += 'a' - 'A'
		}
		d := strings.IndexByte("0123456789abcdef"[:base], c)
		if d < 0 {
			break
		}
		value = value*byte(base) + byte(d)
	}
	return value, digits
}

// nextSpecial is the next quote or escaping backslash, or the end of the data.
func (p *parser) nextSpecial() int {
	quote, i := p.rules.quote, p.pos
	if p.rules.Escape == EscapeNone {
		if n := bytes.IndexByte(p.data[i:], quote); n >= 0 {
			return i + n
		}
		return len(p.data)
	}
	for i < len(p.data) && p.data[i] != quote && p.data[i] != '\\' {
		i++
	}
	return i
}

// quoted reads a field in quotes, over as many lines as it has.
func (p *parser) quoted() (field []byte, complete bool) {
	from, quote := len(p.text), p.rules.quote
	for p.pos++; ; {
		i := p.nextSpecial()
		if i == len(p.data) {
			p.err, p.lost, p.pos, p.eol = errOpen, true, i, i
			return p.text[from:], p.last
		}
		p.text, p.pos = append(p.text, p.data[p.pos:i]...), i
		if p.data[i] != quote {
			p.unescape()
			continue
		}
		if p.pos++; p.pos == len(p.data) || p.data[p.pos] != quote {
			break
		}
		p.text, p.doubled = append(p.text, quote), true
		p.foreign = p.foreign || p.rules.Escape == EscapeQuotes
		p.pos++
	}
	multiline := p.pos > p.eol
	if !p.findLineEnd() {
		return nil, false
	}
	p.closeQuoted(multiline)
	field = p.text[from:]
	switch {
	case p.layout.quotedNull && string(field) == p.layout.null:
		field = nil
	case p.layout.foldCRLF && multiline:
		field = bytes.ReplaceAll(field, []byte("\r\n"), []byte("\n"))
	}
	return field, true
}

// closeQuoted moves from a closing quote to the end of its field.
func (p *parser) closeQuoted(multiline bool) {
	comma := p.rules.Comma
	for p.pos < p.eol && p.data[p.pos] == ' ' && comma != ' ' {
		p.pos++
	}
	switch {
	case p.pos == p.eol, p.data[p.pos] == comma:
		return
	case p.data[p.pos] == '\r' && p.pos+1 == p.eol:
		p.pos, p.crlf = p.eol, true
		return
	}
	// The row is still read to its end, so that it can be rejected whole. If the field has several
	// lines, it may have taken them from other rows.
	if p.err == nil {
		if i := bytes.Index(p.data[p.pos:p.eol], []byte{p.rules.quote, comma}); i >= 0 {
			p.pos += i
		}
	}
	p.err, p.lost, p.pos = errQuote, p.lost || multiline, p.fieldEnd()
}

// blank reports whether the row has no data.
func (p *parser) blank() bool {
	return p.err == nil && (isEmpty(p.fields) || len(p.fields) == 1 && len(bytes.TrimSpace(p.data[p.start:p.size])) == 0)
}

// isEmpty reports whether all fields are empty.
func isEmpty(fields [][]byte) bool {
	for _, f := range fields {
		if len(f) > 0 {
			return false
		}
	}
	return true
}
