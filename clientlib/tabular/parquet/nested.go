package parquet

import (
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

var errBinary = errors.New("a list, map or struct has bytes that are not UTF-8, which JSON cannot hold: encode them, for example as base64")

// jsonWriter assembles a nested value from the repetition and definition levels of its leaves.
type jsonWriter struct {
	out     []byte
	cursors map[int]*cursor
	err     error
}

// fail keeps the error that matters most: corruption, and then errBinary.
func (w *jsonWriter) fail(err error) {
	if err != nil && !w.corrupt() {
		w.err = err
	}
}

func (w *jsonWriter) corrupt() bool { return w.err != nil && w.err != errBinary }

// absent reports whether the next value of a node is null or an empty list, and if so consumes it.
func (w *jsonWriter) absent(n *node) bool {
	if len(n.leaves) == 0 {
		return true
	}
	if v, err := w.cursors[n.leaves[0]].peek(); err == nil && v.DefinitionLevel() >= n.definition {
		return false
	}
	for _, leaf := range n.leaves {
		_, err := w.cursors[leaf].take()
		w.fail(err)
	}
	return true
}

// repeat writes all elements of a repeated node between two brackets.
func (w *jsonWriter) repeat(n *node, brackets string, element func()) {
	w.out = append(w.out, brackets[0])
	for more := !w.absent(n); more && !w.corrupt(); {
		element()
		v, err := w.cursors[n.leaves[0]].peek()
		if !errors.Is(err, io.EOF) {
			w.fail(err)
		}
		if more = err == nil && v.RepetitionLevel() >= n.repetition; more {
			w.out = append(w.out, ',')
		}
	}
	w.out = append(w.out, brackets[1])
}

// field writes a node that may be null or repeated.
func (w *jsonWriter) field(n *node) {
	switch {
	case n.repeated:
		w.repeat(n, "[]", func() { w.value(n) })
	case w.absent(n):
		w.out = append(w.out, "null"...)
	default:
		w.value(n)
	}
}

// value writes one instance of a node that is present.
func (w *jsonWriter) value(n *node) {
	switch n.kind {
	case leafNode:
		w.leaf(n)
	case listNode:
		items := n.children[0]
		// In the older two-level form, the repeated node is the element. These are Parquet's rules
		// for detecting that form.
		if len(items.children) != 1 || items.children[0].repeated || items.name == "array" || items.name == n.name+"_tuple" {
			w.field(items)
		} else {
			w.repeat(items, "[]", func() { w.field(items.children[0]) })
		}
	case mapNode:
		entries := n.children[0]
		w.repeat(entries, "{}", func() {
			from := len(w.out)
			w.field(entries.children[0])
			if len(w.out) > from && w.out[from] != '"' {
				w.quoteFrom(from)
			}
			w.out = append(w.out, ':')
			w.field(entries.children[1])
		})
	case structNode:
		w.out = append(w.out, '{')
		for i, c := range n.children {
			if i > 0 {
				w.out = append(w.out, ',')
			}
			w.out = append(appendQuoted(w.out, c.name), ':')
			w.field(c)
		}
		w.out = append(w.out, '}')
	}
}

func (w *jsonWriter) leaf(n *node) {
	v, err := w.cursors[n.leaves[0]].take()
	w.fail(err)
	if err != nil || v.IsNull() {
		w.out = append(w.out, "null"...)
		return
	}
	from := len(w.out)
	w.out = n.text(w.out, v)
	switch text := w.out[from:]; {
	case n.number && len(text) == 0: // NaN
		w.out = append(w.out, "null"...)
	case !n.number || text[len(text)-1] == 'f': // JSON has no infinity
		w.quoteFrom(from)
	}
}

// quoteFrom turns the end of the output into a JSON string.
func (w *jsonWriter) quoteFrom(from int) {
	text := string(w.out[from:])
	if !utf8.ValidString(text) {
		w.fail(errBinary)
	}
	w.out = appendQuoted(w.out[:from], text)
}

func appendQuoted(dst []byte, text string) []byte {
	dst = append(dst, '"')
	for _, c := range []byte(text) {
		switch {
		case c == '"', c == '\\':
			dst = append(dst, '\\', c)
		case c == '\n':
			dst = append(dst, `\n`...)
		case c == '\r':
			dst = append(dst, `\r`...)
		case c == '\t':
			dst = append(dst, `\t`...)
		case c < ' ':
			dst = fmt.Appendf(dst, `\u%04x`, c)
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
