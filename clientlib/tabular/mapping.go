package tabular

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
)

// Names of the columns that exports have, which are those of `changes` too.
const (
	colHashKey  = "hash_key"
	colSortKey  = "sort_key"
	colValue    = "value"
	colExpires  = "expires"
	colTTL      = "ttl"
	colEncoding = "encoding"

	// Of `changes` alone.
	colTime      = "time"
	colPartition = "partition"
	colDecree    = "decree"
	colDeleted   = "deleted"
)

// Template builds a text from the fields of a row: ${name} or ${3} is a field, and $${name} is the
// literal ${name}. Columns are counted from 0 and null is empty, as in DataX's pegasuswriter.
type Template struct {
	parts []templatePart
}

type templatePart struct {
	text   string // before the column
	column string // "" for none
	slot   int    // of the column, see binding
}

// ParseTemplate reads a template.
func ParseTemplate(s string) (*Template, error) {
	t := &Template{}
	var text strings.Builder
	for len(s) > 0 {
		i := strings.Index(s, "${")
		if i < 0 {
			text.WriteString(s)
			break
		}
		end := strings.IndexByte(s[i:], '}')
		if end < 0 {
			return nil, Formf("template %q: a ${ that does not end; want ${COLUMN}", s)
		}
		if i > 0 && s[i-1] == '$' {
			text.WriteString(s[:i-1] + s[i:i+end+1])
		} else {
			text.WriteString(s[:i])
			name := s[i+2 : i+end]
			if name == "" {
				return nil, Formf("template %q: ${} names no column", s)
			}
			t.parts = append(t.parts, templatePart{text: text.String(), column: name})
			text.Reset()
		}
		s = s[i+end+1:]
	}
	if text.Len() > 0 {
		t.parts = append(t.parts, templatePart{text: text.String()})
	}
	return t, nil
}

// Column returns the template that yields one column unchanged.
func Column(name string) *Template { return &Template{parts: []templatePart{{column: name}}} }

// ColumnOrTemplate parses the user's source for a part of a record: a template if it contains ${,
// otherwise a column name.
func ColumnOrTemplate(s string) (*Template, error) {
	if strings.Contains(s, "${") {
		return ParseTemplate(s)
	}
	return Column(s), nil
}

func (t *Template) columns(list []string) []string {
	if t == nil {
		return list
	}
	for _, p := range t.parts {
		if p.column != "" {
			list = append(list, p.column)
		}
	}
	return list
}

// fill appends the text for a row, whose fields are in their slots.
func (t *Template) fill(dst []byte, slots [][]byte) []byte {
	if t == nil {
		return dst
	}
	for _, p := range t.parts {
		dst = append(dst, p.text...)
		if p.column != "" {
			dst = append(dst, slots[p.slot]...)
		}
	}
	return dst
}

// emptyColumn names an empty column in a template that combines it with other text; "" for none.
func (t *Template) emptyColumn(slots [][]byte) string {
	if t == nil || len(t.parts) == 1 && t.parts[0].text == "" {
		return ""
	}
	for _, p := range t.parts {
		if p.column != "" && len(slots[p.slot]) == 0 {
			return p.column
		}
	}
	return ""
}

// Part makes one record of a row; each row may make several.
type Part struct{ SortKey, Value *Template }

// Mapping says which columns make hash key, sort keys, values and expiry. nil templates are empty.
type Mapping struct {
	HashKey *Template
	Parts   []Part
	// Expires is an absolute time; TTL is a duration from now.
	Expires, TTL *Template

	optional []string // columns that may be absent
}

// DefaultMapping returns the mapping for exported files.
func DefaultMapping() *Mapping {
	return &Mapping{
		HashKey: Column(colHashKey), Parts: []Part{{Column(colSortKey), Column(colValue)}},
		Expires: Column(colExpires), TTL: Column(colTTL), optional: []string{colSortKey, colExpires, colTTL},
	}
}

// Lives returns a copy of the mapping with other templates for the expiry and the TTL.
func (m *Mapping) Lives(expires, ttl *Template) *Mapping {
	own := *m
	own.Expires, own.TTL = expires, ttl
	return &own
}

// ParseMapping reads the mapping of DataX's pegasuswriter, to which ttl and expires may be added:
//
//	{"hash_key": "${0}", "values": [{"sort_key": "name", "value": "${1}"}]}
func ParseMapping(text []byte) (*Mapping, error) {
	var in struct {
		HashKey *string `json:"hash_key"`
		Values  []struct {
			SortKey string  `json:"sort_key"`
			Value   *string `json:"value"`
		} `json:"values"`
		TTL     string `json:"ttl"`
		Expires string `json:"expires"`
	}
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.DisallowUnknownFields()
	const want = `want {"hash_key":"${0}","values":[{"sort_key":"name","value":"${1}"}]}`
	if err := d.Decode(&in); err != nil {
		return nil, Formf("mapping: %v; %s", err, want)
	}
	if in.HashKey == nil || len(in.Values) == 0 {
		return nil, Formf("mapping: hash_key or values is missing; %s", want)
	}
	m := &Mapping{}
	var errs []error
	parse := func(s string) *Template {
		t, err := ParseTemplate(s)
		errs = append(errs, err)
		return t
	}
	m.HashKey = parse(*in.HashKey)
	seen := map[string]bool{}
	for _, v := range in.Values {
		if v.Value == nil {
			return nil, Formf("mapping: sort key %q has no value; %s", v.SortKey, want)
		}
		if seen[v.SortKey] {
			return nil, Formf("mapping: sort key %q comes twice: the second value would replace the first", v.SortKey)
		}
		seen[v.SortKey] = true
		m.Parts = append(m.Parts, Part{parse(v.SortKey), parse(*v.Value)})
	}
	if in.TTL != "" {
		m.TTL = parse(in.TTL)
	}
	if in.Expires != "" {
		m.Expires = parse(in.Expires)
	}
	return m, errors.Join(errs...)
}

// clone returns a mapping for one reader, as files may have their columns in different places.
func (m *Mapping) clone() *Mapping {
	own := *m
	own.HashKey, own.Expires, own.TTL, own.Parts = m.HashKey.clone(), m.Expires.clone(), m.TTL.clone(), slices.Clone(m.Parts)
	for i, p := range own.Parts {
		own.Parts[i] = Part{p.SortKey.clone(), p.Value.clone()}
	}
	return &own
}

func (t *Template) clone() *Template {
	if t == nil {
		return nil
	}
	return &Template{slices.Clone(t.parts)}
}

func (m *Mapping) templates() []*Template {
	all := []*Template{m.HashKey}
	for _, p := range m.Parts {
		all = append(all, p.SortKey, p.Value)
	}
	return append(all, m.Expires, m.TTL)
}

// Want returns the columns that a file must have.
func (m *Mapping) Want() []string {
	var list, out []string
	for _, t := range m.templates() {
		list = t.columns(list)
	}
	seen := map[string]bool{}
	for _, c := range m.optional {
		seen[c] = true
	}
	for _, c := range list {
		if !seen[c] {
			out = append(out, c)
		}
		seen[c] = true
	}
	return out
}

// Unused lists the columns of a file that the mapping leaves out.
func (m *Mapping) Unused(names []string) (out []string) {
	var used []string
	for _, t := range m.templates() {
		used = t.columns(used)
	}
	taken := make([]bool, len(names))
	if isOwn(names) {
		used = append(used, colEncoding)
	}
	if isChanges(names) {
		used = append(used, colTime, colPartition, colDecree, colDeleted)
	}
	for _, u := range used {
		if i := indexOf(names, u); i >= 0 {
			taken[i] = true
		}
	}
	for i, n := range names {
		if !taken[i] && n != "" {
			out = append(out, n)
		}
	}
	return out
}
