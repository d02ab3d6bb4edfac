package tabular

import (
	"fmt"
	"slices"
	"strings"
)

// Escape is the meaning of a backslash.
type Escape int

// The meanings of a backslash. Excel, pandas and PostgreSQL's CSV write it literally; Spark writes
// \" and \\ inside quotes; MySQL and PostgreSQL's text format write \t, \n, \\ and \N for null.
const (
	EscapeUnknown Escape = iota
	EscapeNone
	EscapeQuotes
	EscapeAll
)

// Dialect is how the fields of a file are delimited.
type Dialect struct {
	Comma  byte
	Escape Escape
	Spaced bool // a space after each delimiter is part of the delimiter
}

// Header says whether the columns of a file have names.
type Header int

// Whether there is a header. By default there is one when columns are given by name.
const (
	HeaderUnknown Header = iota
	HeaderYes
	HeaderNo
)

// LineEnd says whether a carriage return before a line feed belongs to the line end.
type LineEnd int

// With LineEndLF such a carriage return is data; with LineEndCRLF it is not, and may be absent.
const (
	LineEndUnknown LineEnd = iota
	LineEndLF
	LineEndCRLF
)

// The named dialects.
const (
	RFC4180  = "rfc4180"
	Excel    = "excel"
	Spark    = "spark"
	Postgres = "postgres"
	MySQL    = "mysql"
	Hive     = "hive"
)

// Dialects lists the named dialects.
var Dialects = []string{RFC4180, Excel, Spark, Postgres, MySQL, Hive}

// TextOptions say how a file of delimited fields is written. Zero values are detected.
type TextOptions struct {
	Comma  byte
	Escape Escape
	Header Header
	// Want are the columns that the file must have: names, or numbers from 0.
	Want []string

	// Dialect is one of Dialects. Escape, Quote and NoQuotes override its rules.
	Dialect string
	// Quote is the character that encloses fields. With NoQuotes no character does.
	Quote    byte
	NoQuotes bool
	LineEnd  LineEnd
	// LikelyComma is the delimiter that the file's name suggests. It wins if several fit.
	LikelyComma byte
	// RaggedRows accepts rows that omit fields at their end, or have extra empty ones.
	RaggedRows bool
	// RepeatedHeader says how to treat a row that equals the header. By default it is an error.
	RepeatedHeader Repeat
	// SkipLines is the number of lines to leave out at the start, regardless of content.
	SkipLines int
}

// Repeat says how a repeated header is treated.
type Repeat int

// A repeated header is refused, skipped, or kept as a row.
const (
	RepeatRefuse Repeat = iota
	RepeatSkip
	RepeatKeep
)

// escapeTable has the backslash sequences of a program. Other characters stand for themselves.
type escapeTable struct {
	letters, bytes string // \ and letters[i] is bytes[i]
	octal, hex     bool
	// written are the characters that the program puts after a backslash, besides the delimiter and
	// the quote. Any other sequence proves that the file is not from that program.
	written string
}

var (
	// PostgreSQL's COPY writes neither octal nor hexadecimal sequences. The apostrophe and the
	// control characters come from ClickHouse and Hive, whose escaped text is otherwise the same.
	postgresEscapes = &escapeTable{letters: "bfnrtv", bytes: "\b\f\n\r\t\v", octal: true, hex: true, written: "\\bfnrtv'\x02\x03"}
	// INTO OUTFILE escapes the line end and NUL; `mysql --batch` writes \t and \n.
	mysqlEscapes = &escapeTable{letters: "0bnrtZ", bytes: "\x00\b\n\r\t\x1a", written: "\\0\n\rtnr'"}
	// With ENCLOSED BY there are no letters. Python's csv writes the same with an escapechar.
	enclosedEscapes = &escapeTable{letters: mysqlEscapes.letters, bytes: mysqlEscapes.bytes, written: "\\0\n\r"}
	// Hive escapes only in tables that are declared ESCAPED BY.
	hiveEscapes = &escapeTable{letters: "nr", bytes: "\n\r"}
	// anyEscapes serves EscapeAll without a dialect.
	anyEscapes = &escapeTable{letters: "tnrbfvaZ0", bytes: "\t\n\r\b\f\v\a\x1a\x00", hex: true}
)

// nullMarker is null in the files of PostgreSQL, MySQL and Hive.
const nullMarker = `\N`

// reading is one way to parse a file.
type reading struct {
	Dialect
	name     string // of the dialect, "" if the rules have none
	options  string // that choose this reading
	quote    byte   // 0: none
	escapes  *escapeTable
	nullable bool // nullMarker is null
	// evidence must occur in the file, or the reading is not considered; "" if it needs none.
	evidence string
	width    int // fields in a row; 0: not yet known
}

func quoting(name, options string, e Escape) reading {
	return reading{Dialect: Dialect{Escape: e}, name: name, options: options, quote: '"'}
}

func unquoted(name, options string, table *escapeTable) reading {
	r := reading{Dialect: Dialect{Escape: EscapeNone}, name: name, options: options, nullable: name != ""}
	if table != nil {
		r.Escape, r.escapes = EscapeAll, table
	}
	return r
}

func (r reading) withNulls() reading {
	r.nullable, r.evidence, r.options = true, nullMarker, r.options+` --null '\N'`
	return r
}

func (r reading) withEscapes(table *escapeTable) reading {
	r.Escape, r.escapes, r.nullable = EscapeAll, table, true
	return r
}

var (
	rfcReading      = quoting(RFC4180, "--dialect rfc4180", EscapeNone)
	sparkReading    = quoting(Spark, "--dialect spark", EscapeQuotes)
	enclosedReading = quoting(MySQL, `--dialect mysql --quote '"'`, EscapeAll).withEscapes(enclosedEscapes)
	literalReading  = unquoted("", "--quote none --escape none", nil)
	postgresReading = unquoted(Postgres, "--dialect postgres --quote none", postgresEscapes)
	mysqlReading    = unquoted(MySQL, "--dialect mysql --quote none", mysqlEscapes)
	hiveReading     = unquoted(Hive, "--dialect hive", nil)
)

// usualComma is the delimiter that wins if several fit, 0 for none.
func (o *TextOptions) usualComma() byte {
	switch {
	case o.LikelyComma != 0:
		return o.LikelyComma
	case o.Dialect == RFC4180, o.Dialect == Spark:
		return ','
	case o.Dialect == Postgres, o.Dialect == MySQL:
		return '\t'
	case o.Dialect == Hive:
		return 1
	}
	return 0
}

// family lists the readings of the dialect, or of all dialects, the most common first.
func (o *TextOptions) family(comma byte) []reading {
	textFormat := comma == '\t' && o.Quote == 0
	switch o.Dialect {
	case RFC4180, Excel:
		return []reading{quoting(o.Dialect, "", EscapeNone)}
	case Spark:
		return []reading{sparkReading}
	case Hive:
		return []reading{hiveReading}
	case Postgres: // COPY has a text format, with tabs by default, and a CSV format
		csv := quoting(Postgres, `--dialect postgres --quote '"'`, EscapeNone)
		if textFormat {
			return []reading{postgresReading}
		}
		return []reading{csv, postgresReading}
	case MySQL:
		if textFormat {
			return []reading{mysqlReading}
		}
		return []reading{enclosedReading, mysqlReading}
	}
	if o.Escape == EscapeAll {
		r := quoting("", "", EscapeAll).withEscapes(anyEscapes)
		if comma == '\t' || comma == 1 {
			r.quote = 0
		}
		return []reading{r}
	}
	return []reading{
		rfcReading, rfcReading.withNulls(), sparkReading, sparkReading.withNulls(), enclosedReading,
		literalReading, postgresReading, mysqlReading, hiveReading,
	}
}

// readings lists the ways to parse a file with a delimiter that the options leave open.
func (o *TextOptions) readings(comma byte) []reading {
	all := o.family(comma)
	narrow := func(keep func(r reading) bool) {
		if slices.ContainsFunc(all, keep) {
			all = slices.DeleteFunc(all, func(r reading) bool { return !keep(r) })
		}
	}
	if o.Escape != EscapeUnknown {
		narrow(func(r reading) bool { return r.Escape == o.Escape && (o.Escape == EscapeAll || !r.nullable) })
	}
	if o.NoQuotes || o.Quote != 0 {
		narrow(func(r reading) bool { return (r.quote == 0) == o.NoQuotes })
	}
	csv := isCSV(comma) && all[0].quote != 0 && !o.NoQuotes
	if csv {
		narrow(func(r reading) bool { return r.name != "" })
	}
	for i := range all {
		r := &all[i]
		r.Comma = comma
		switch {
		case r.name == Hive && i > 0:
			r.evidence = nullMarker
		case csv && r.quote == 0:
			r.evidence = `\`
		case comma == '\t' && r.escapes != nil:
			r.options = strings.TrimSuffix(r.options, " --quote none") // the default with tabs
		}
		o.override(r)
	}
	return all
}

// isCSV reports whether a delimiter implies quoted fields, unless backslashes suggest otherwise.
func isCSV(comma byte) bool { return comma == ',' || comma == ';' }

// override applies the options that replace a rule of a dialect.
func (o *TextOptions) override(r *reading) {
	switch {
	case o.NoQuotes:
		r.quote = 0
	case o.Quote != 0:
		r.quote = o.Quote
	}
	switch {
	case o.Escape == EscapeUnknown, o.Escape == r.Escape:
	case o.Escape != EscapeAll:
		r.Escape, r.escapes = o.Escape, nil
	case r.name == Hive:
		*r = r.withEscapes(hiveEscapes)
	default:
		*r = r.withEscapes(anyEscapes)
	}
}

// String describes the rules for a summary.
func (r *reading) String() string {
	rules := []string{"delimiter " + commaName(r.Comma), "no quoting", "no escapes"}
	if r.Spaced {
		rules[0] += " and a blank"
	}
	if r.quote != 0 {
		rules[1] = fmt.Sprintf("quote %c", r.quote)
	}
	switch r.Escape {
	case EscapeQuotes:
		rules[2] = "backslash escapes inside quotes"
	case EscapeAll:
		rules[2] = "backslash escapes"
	}
	if r.nullable {
		rules = append(rules, `\N is null`)
	}
	name := r.name
	if name == "" {
		name = "delimited text"
	}
	return name + ": " + strings.Join(rules, ", ")
}

// commaName is a delimiter as --delimiter takes it.
func commaName(c byte) string {
	switch c {
	case '\t':
		return "tab"
	case 1:
		return `'\x01'`
	}
	return fmt.Sprintf("'%c'", c)
}
