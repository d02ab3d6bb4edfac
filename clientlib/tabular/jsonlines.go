package tabular

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// jsonRows reads objects: one in each line, or in arrays, or spread over several lines.
type jsonRows struct {
	in    *input
	names []string
	index map[string]int
	// wanted selects the names that are still added once there are MaxColumns; nil: all.
	wanted   func(name string) bool
	free     bool // objects are not one per line
	state    arrayState
	rejected *TextOptions // not nil in a section of a rejects file

	row     Row
	members []member
}

// arrayState is the position relative to an array of objects.
type arrayState int

const (
	outsideArray arrayState = iota
	afterBracket
	afterElement
	afterComma
)

type member struct {
	name, value []byte
}

var jsonSection = &section{comma: ',', json: true}

const jsonSpace = " \t\r\n"

// changeStart matches the output of the shell's `changes`.
var changeStart = regexp.MustCompile(`^\{"time":"[^"]*","partition":\d+,"decree":\d+,"hash_key":`)

// NewJSON reads JSON Lines, and other sequences of objects and of arrays of objects.
func NewJSON(r io.Reader) (Rows, error) {
	j := &jsonRows{in: &input{r: r}, index: map[string]int{}}
	for !j.in.ended && len(j.in.rest()) < lookahead && bytes.IndexByte(bytes.TrimLeft(j.in.rest(), jsonSpace), '\n') < 0 {
		if err := j.in.more(); err != nil {
			return nil, err
		}
	}
	if changeStart.Match(j.in.rest()) { // its columns are known, and the next change may take long
		j.names, j.index["value"] = []string{"value"}, 0
	} else if err := j.in.fill(sampleSize); err != nil {
		return nil, err
	}
	start := bytes.TrimLeft(j.in.rest(), jsonSpace)
	first, rest, _ := bytes.Cut(start, []byte("\n"))
	second, _, _ := bytes.Cut(rest, []byte("\n"))
	switch {
	case len(start) == 0:
	case start[0] == '[':
		j.free = true
	case start[0] != '{':
		return nil, Formf("this is not JSON Lines: a line is %.40q, want an object such as {\"hash_key\":\"ann\",\"value\":\"1\"}", first)
	case !json.Valid(first): // indented, unless only the first line is damaged
		j.free = !bytes.HasPrefix(second, []byte("{")) || !json.Valid(second) || valueEnd(start) > len(first)
	}
	rows := 0
	j.preview(func() bool { rows++; return rows < sampleRows })
	return j, nil
}

// preview learns the names of buffered objects, as long as more returns true.
func (j *jsonRows) preview(more func() bool) {
	in := *j.in
	in.ended = true
	ahead := jsonRows{in: &in, free: j.free, state: j.state}
	for {
		raw, err := ahead.nextValue()
		if err != nil {
			return
		}
		if j.split(raw) == nil {
			j.learn()
		}
		if !more() {
			return
		}
	}
}

// search looks ahead for names until found returns true. It reports whether it saw the whole file.
func (j *jsonRows) search(found func() bool) (whole bool, err error) {
	if err := j.in.fill(lookahead); err != nil {
		return false, err
	}
	known := -1
	j.preview(func() bool {
		if len(j.names) == known {
			return true
		}
		known = len(j.names)
		return !found()
	})
	return j.in.ended, nil
}

// Names implements Rows. The new names of an object are appended in alphabetical order.
func (j *jsonRows) Names() []string { return j.names }

// String describes how the file has been read.
func (j *jsonRows) String() string {
	if j.free {
		return "JSON"
	}
	return "JSON Lines"
}

func (j *jsonRows) learn() {
	known := len(j.names)
	for _, m := range j.members {
		if _, ok := j.index[string(m.name)]; !ok && (len(j.names) < MaxColumns || j.wanted == nil || j.wanted(string(m.name))) {
			j.names = append(j.names, string(m.name))
			j.index[string(m.name)] = 0
		}
	}
	slices.Sort(j.names[known:])
	for i := known; i < len(j.names); i++ {
		j.index[j.names[i]] = i
	}
}

// Next implements Rows. Its cost depends on the object's members, not on the number of names.
func (j *jsonRows) Next() (*Row, error) {
	for _, i := range j.row.present {
		j.row.Fields[i] = nil
	}
	j.row.present, j.row.sparse, j.row.section = j.row.present[:0], true, jsonSection
	raw, err := j.nextValue()
	if err != nil {
		return nil, err
	}
	j.row.raw = raw
	if err := j.split(raw); err != nil {
		e := j.row.refuse(err)
		e.Lost = j.free && !json.Valid(raw)
		return nil, e
	}
	j.learn()
	j.row.Fields = append(j.row.Fields, make([][]byte, len(j.names)-len(j.row.Fields))...)
	for _, m := range j.members {
		i, ok := j.index[string(m.name)]
		if !ok {
			continue
		}
		f, err := j.fieldOf(m.value)
		if old := j.row.Fields[i]; err == nil && old != nil && !bytes.Equal(old, f) {
			err = errors.New("the object has this member twice, with different values")
		}
		if err != nil {
			return nil, j.row.refuse(fmt.Errorf("%s: %w", m.name, err))
		}
		j.row.Fields[i], j.row.present = f, append(j.row.present, i)
	}
	return &j.row, nil
}

// nextValue consumes the text of the next row, and sets the row's line.
func (j *jsonRows) nextValue() ([]byte, error) {
	if j.free {
		return j.nextElement()
	}
	for in := j.in; ; {
		line, _, complete := bytes.Cut(in.rest(), []byte("\n"))
		switch {
		case !complete && !in.ended:
			if err := in.more(); err != nil {
				return nil, err
			}
			continue
		case len(in.rest()) == 0:
			return nil, io.EOF
		case j.rejected != nil && beginsSection(line):
			return nil, &sectionEnd{in, j.rejected}
		}
		in.pos, in.line = min(in.pos+len(line)+1, len(in.buf)), in.line+1
		if j.rejected != nil {
			start, source, _ := skipRejectColumns(line, ',') // without them the line is no object
			line, j.row.source = line[start:], source
		}
		if line = bytes.Trim(line, jsonSpace); len(line) > 0 {
			j.row.Line = in.line
			return line, nil
		}
	}
}

// nextElement consumes the next value at the top level or in a top-level array.
func (j *jsonRows) nextElement() ([]byte, error) {
	for in := j.in; ; {
		rest := in.rest()
		if len(rest) == 0 {
			switch {
			case !in.ended:
				if err := in.more(); err != nil {
					return nil, err
				}
				continue
			case j.state != outsideArray:
				return nil, Formf("the file is truncated: its JSON array does not end")
			}
			return nil, io.EOF
		}
		switch c := rest[0]; {
		case c == '\n':
			in.line++
		case c == ' ', c == '\t', c == '\r':
		case c == '[' && j.state == outsideArray:
			j.state = afterBracket
		case c == ']' && (j.state == afterBracket || j.state == afterElement):
			j.state = outsideArray
		case c == ',' && j.state == afterElement:
			j.state = afterComma
		case c != '{' || j.state == afterElement:
			return nil, Formf("line %d: invalid JSON at %.30q: want objects, or arrays of objects", in.line+1, rest)
		default:
			if n := valueEnd(rest); n > 0 {
				if j.state != outsideArray {
					j.state = afterElement
				}
				j.row.Line = in.line + 1
				in.pos, in.line = in.pos+n, in.line+int64(bytes.Count(rest[:n], []byte("\n")))
				return rest[:n], nil
			}
			if in.ended {
				return nil, Formf("the file is truncated: the JSON object that begins in line %d does not end", in.line+1)
			}
			if err := in.more(); err != nil {
				return nil, err
			}
			continue
		}
		in.pos++
	}
}

// valueEnd is the length of the JSON value at the start of b, 0 if b ends first. It does not
// validate the value.
func valueEnd(b []byte) int {
	depth := 0
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '"':
			for i++; i < len(b) && b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
			if depth == 0 && i < len(b) {
				return i + 1
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth <= 0 {
				return i + 1 + depth
			}
		case ',', ' ', '\t', '\r', '\n':
			if depth == 0 {
				return i
			}
		}
	}
	return 0
}

// split validates an object and finds its members.
func (j *jsonRows) split(raw []byte) error {
	j.members = j.members[:0]
	if !json.Valid(raw) {
		return fmt.Errorf("not a JSON object: %w: %.100q", json.Unmarshal(raw, new(json.RawMessage)), raw)
	}
	if raw[0] != '{' {
		return fmt.Errorf("not a JSON object: %.100q", raw)
	}
	for rest := raw[1:]; ; {
		if rest = skipPunctuation(rest); rest[0] == '}' {
			return nil
		}
		n := valueEnd(rest)
		name, err := unquote(rest[:n])
		if err != nil {
			return err
		}
		rest = skipPunctuation(rest[n:])
		n = valueEnd(rest)
		j.members, rest = append(j.members, member{name, rest[:n:n]}), rest[n:]
	}
}

// skipPunctuation skips the white space, commas and colons of valid JSON.
func skipPunctuation(b []byte) []byte {
	for b[0] <= ' ' || b[0] == ',' || b[0] == ':' {
		b = b[1:]
	}
	return b
}

// fieldOf is a member as text. A value that is no string stays as it is written, less indentation.
func (j *jsonRows) fieldOf(raw []byte) ([]byte, error) {
	switch {
	case string(raw) == "null":
		return nil, nil
	case raw[0] == '"':
		return unquote(raw)
	case !utf8.Valid(raw):
		return nil, errCharset
	case j.free && (raw[0] == '{' || raw[0] == '['):
		var compact bytes.Buffer
		err := json.Compact(&compact, raw)
		return compact.Bytes(), err
	}
	return raw, nil
}

// unquote decodes a valid JSON string.
func unquote(raw []byte) ([]byte, error) {
	switch {
	case !utf8.Valid(raw):
		return nil, errCharset
	case bytes.IndexByte(raw, '\\') < 0:
		return raw[1 : len(raw)-1 : len(raw)-1], nil
	case hasLoneSurrogate(raw): // the decoder would replace it with U+FFFD
		return nil, errors.New(`unpaired surrogate (\ud800 to \udfff)`)
	}
	var s string
	err := json.Unmarshal(raw, &s)
	return []byte(s), err
}

func hasLoneSurrogate(raw []byte) bool {
	unit := func(i int) rune {
		if i+6 > len(raw) || raw[i] != '\\' || raw[i+1] != 'u' {
			return 0
		}
		n, _ := strconv.ParseUint(string(raw[i+2:i+6]), 16, 16) // the string is valid
		return rune(n)
	}
	for i := 0; i < len(raw); i++ {
		if raw[i] != '\\' {
			continue
		}
		if first := unit(i); utf16.IsSurrogate(first) {
			if i += 6; utf16.DecodeRune(first, unit(i)) == utf8.RuneError {
				return true
			}
		}
		i++
	}
	return false
}
