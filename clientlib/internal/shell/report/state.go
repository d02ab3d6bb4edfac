package report

import (
	"fmt"
	"slices"

	"pegasus/netcore/health/statename"
)

// State is a value that a terminal shows with the console's word. JSON, pipes and files get Script,
// the spelling that programs parse.
type State struct {
	Of     fmt.Stringer
	Script any // a string, Mark or Term
	// Warning, unless empty, replaces the word on a terminal.
	Warning string
}

// StateOf returns a State whose spelling for programs is its protocol name.
func StateOf(s fmt.Stringer) State { return State{Of: s, Script: s.String()} }

// WithWord adds a last column, for programs only, with the word for each row's State.
func (t *Table) WithWord(column string) *Table {
	t.wordColumn = column
	return t
}

// spell replaces a State with its word or with its spelling for programs.
func spell(v any, word bool) any {
	s, ok := v.(State)
	if !ok {
		return v
	}
	if !word {
		return s.Script
	}
	if s.Warning != "" {
		return Bad(s.Warning)
	}
	if mark, ok := s.Script.(Mark); ok {
		return Mark{Text: statename.Of(s.Of), Bad: mark.Bad}
	}
	return statename.Of(s.Of)
}

// spelled returns a copy of the document without State values.
func (d *Doc) spelled(words bool) *Doc {
	out := &Doc{fit: d.fit}
	for _, p := range d.parts {
		switch p := p.(type) {
		case *Table:
			out.parts = append(out.parts, p.spelled(words))
		case *Fields:
			f := out.Fields(p.name)
			for _, pair := range p.pairs {
				f.Set(pair.key, spell(pair.value, words))
			}
		default:
			out.parts = append(out.parts, p)
		}
	}
	return out
}

func (t *Table) spelled(words bool) *Table {
	out, extra := &Table{name: t.name, columns: t.columns}, t.wordColumn != "" && !words
	if extra {
		out.columns = append(slices.Clone(t.columns), t.wordColumn)
	}
	for _, row := range t.rows {
		cells := make([]any, len(out.columns))
		for i, v := range row {
			cells[i] = spell(v, words)
			if _, isState := v.(State); isState && extra {
				cells[len(row)] = spell(v, true)
			}
		}
		out.rows = append(out.rows, cells)
	}
	return out
}
