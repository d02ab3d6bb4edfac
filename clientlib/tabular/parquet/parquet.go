// Package parquet reads and writes records as Parquet files. It is a package of its own because it
// needs a library.
package parquet

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"pegasus/clientlib/tabular"
)

// column is a field of the rows: a leaf, or a list, a map or a struct that is written as JSON.
type column struct {
	node   *node
	wanted bool
	// cursors read the node's leaves, by their index in the file.
	cursors map[int]*cursor
	only    *cursor // of a plain leaf
}

type rows struct {
	file    *parquet.File
	in      io.ReaderAt
	names   []string
	columns []column
	group   int
	left    int64 // rows of the open group
	row     tabular.Row
	buf     []byte
}

// New reads the rows of a file. The members of a struct are columns such as address.city. Lists and
// maps are written as JSON.
func New(in io.ReaderAt, size int64) (tabular.Rows, error) { return Open(in, size, nil) }

// Open is New for a caller that needs certain columns. It fails if one has no text form, and adds
// the wanted structs as columns of JSON.
func Open(in io.ReaderAt, size int64, want []string) (_ tabular.Rows, err error) {
	defer recoverCorruption(&err)
	f, err := parquet.OpenFile(in, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, tabular.Formf("this is not a complete Parquet file: %v", err)
	}
	root, err := schemaOf(f)
	if err != nil {
		return nil, err
	}
	r := &rows{file: f, in: in, buf: []byte{}}
	structs := r.addColumns(root)
	var structNames []string
	for _, s := range structs {
		structNames = append(structNames, s.path)
	}
	for _, name := range want {
		_, notNumber := strconv.Atoi(name)
		i := tabular.ColumnIndex(r.names, name)
		if s := tabular.ColumnIndex(structNames, name); i < 0 && s >= 0 && notNumber != nil {
			i = len(r.names)
			r.addColumn(structs[s])
		}
		if i < 0 {
			continue
		}
		if notNumber == nil && r.names[i] != name && slices.ContainsFunc(r.columns[:i], func(c column) bool { return c.only == nil }) {
			return nil, tabular.Formf("column %s follows a list or a map, which programs count differently: give its name, such as %q", name, r.names[i])
		}
		if err := r.columns[i].node.checkText(); err != nil {
			return nil, err
		}
		r.columns[i].wanted = true
	}
	return r, nil
}

// recoverCorruption turns a panic of the library over a corrupt file into an error.
func recoverCorruption(err *error) {
	if p := recover(); p != nil {
		*err = tabular.Formf("the Parquet file is corrupt: %v", p)
	}
}

// addColumns flattens a struct, and returns the structs inside it.
func (r *rows) addColumns(parent *node) (structs []*node) {
	for _, n := range parent.children {
		if n.kind == structNode && !n.repeated {
			structs = append(append(structs, n), r.addColumns(n)...)
		} else {
			r.addColumn(n)
		}
	}
	return structs
}

func (r *rows) addColumn(n *node) {
	c := column{node: n, cursors: map[int]*cursor{}}
	for _, leaf := range n.leaves {
		c.cursors[leaf] = &cursor{}
	}
	if n.kind == leafNode && !n.repeated {
		c.only = c.cursors[n.leaves[0]]
	}
	r.names, r.columns = append(r.names, n.path), append(r.columns, c)
}

func (r *rows) Names() []string { return r.names }

// String names the format for a summary.
func (r *rows) String() string { return "Parquet" }

func (r *rows) Next() (_ *tabular.Row, err error) {
	defer recoverCorruption(&err)
	for r.left <= 0 {
		if err := r.nextGroup(); err != nil {
			return nil, err
		}
	}
	r.left--
	r.row.Line++
	r.buf, r.row.Fields = r.buf[:0], r.row.Fields[:0]
	var refused error
	for i := range r.columns {
		field, err := r.field(&r.columns[i])
		switch {
		case errors.Is(err, errBinary) && r.columns[i].wanted:
			refused = fmt.Errorf("column %s: %w", r.names[i], err)
		case err != nil && !errors.Is(err, errBinary):
			return nil, tabular.Formf("the Parquet file is corrupt: row %d, column %s: %v", r.row.Line, r.names[i], err)
		case err != nil:
			field = []byte("?") // the row must not look empty
		}
		r.row.Fields = append(r.row.Fields, field)
	}
	if refused != nil {
		return nil, &tabular.RowError{Line: r.row.Line, Cause: refused, Fields: r.row.Fields}
	}
	return &r.row, nil
}

// field reads the next value of a column as text; nil for null.
func (r *rows) field(c *column) ([]byte, error) {
	from := len(r.buf)
	if c.only != nil {
		v, err := c.only.take()
		if err != nil || v.IsNull() {
			return nil, err
		}
		r.buf = c.node.text(r.buf, v)
		return r.buf[from:len(r.buf):len(r.buf)], nil
	}
	w := jsonWriter{out: r.buf, cursors: c.cursors}
	w.field(c.node)
	if r.buf = w.out; w.err != nil || string(r.buf[from:]) == "null" {
		return nil, w.err
	}
	return r.buf[from:len(r.buf):len(r.buf)], nil
}

func (r *rows) nextGroup() error {
	for i := range r.columns {
		for _, c := range r.columns[i].cursors {
			if err := c.close(); err != nil {
				return tabular.Formf("the Parquet file is corrupt: column %s: %v", r.names[i], err)
			}
		}
	}
	groups := r.file.RowGroups()
	if r.group == len(groups) {
		return io.EOF
	}
	r.left = groups[r.group].NumRows()
	chunks, meta := groups[r.group].ColumnChunks(), r.file.Metadata().RowGroups[r.group].Columns
	for i := range r.columns {
		for leaf, c := range r.columns[i].cursors {
			if r.left > 0 {
				c.open(r.in, chunks[leaf], &meta[leaf].MetaData)
			}
		}
	}
	r.group++
	return nil
}
