package files_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/netcore/testenv"
)

// table has rows of id, note and value. nil is null.
type table [][3]*string

var awkward = []string{
	"a", "Zoë", "水", " ", ",", ";", "|", "\t", "\n", "\r\n", "\r", `"`, `""`, `"Heroes"`, `\`, `\\`, `\N`, `\"`, `\n`, `\t`, `\.`, `\x41`,
	`C:\new\table`, `C:\Users`, `{"a":"x\ny"}`, "'", "#", "NULL", "1,5", "\x01", "\b", "value", "(1 row)",
}

// awkwardTables draws small tables from few pieces each, since a file with many kinds of pieces
// rarely has two readings.
func awkwardTables(rnd *rand.Rand, count int) (all []table) {
	for n := range count {
		pieces := []string{awkward[n%len(awkward)]}
		for range rnd.IntN(4) {
			pieces = append(pieces, awkward[rnd.IntN(len(awkward))])
		}
		text := func() *string {
			if rnd.IntN(10) == 0 {
				return nil
			}
			s := ""
			for range rnd.IntN(4) {
				s += pieces[rnd.IntN(len(pieces))]
			}
			return &s
		}
		t := make(table, 1+rnd.IntN(5))
		for i := range t {
			t[i] = [3]*string{new(fmt.Sprint("k", i)), text(), text()}
		}
		// A row with a plain last value: a carriage return at the end of all rows is a line end.
		all = append(all, append(t, [3]*string{new("last"), text(), new("end")}))
	}
	return all
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func (t table) equals(records []tabular.Record) bool {
	return slices.EqualFunc(t, records, func(row [3]*string, r tabular.Record) bool {
		return string(r.HashKey) == *row[0] && string(r.SortKey) == orEmpty(row[1]) && string(r.Value) == orEmpty(row[2])
	})
}

// withOptions applies options as the shell spells them.
func withOptions(t *testing.T, o files.Options, options string) files.Options {
	t.Helper()
	for pair := range slices.Chunk(strings.Fields(options), 2) {
		value := strings.Trim(pair[1], "'")
		switch pair[0] {
		case "--dialect":
			o.Text.Dialect = value
		case "--null":
			o.Records.Null = value
		case "--quote":
			if o.Text.Quote, o.Text.NoQuotes = value[0], value == "none"; o.Text.NoQuotes {
				o.Text.Quote = 0
			}
		case "--escape":
			o.Text.Escape = map[string]tabular.Escape{"none": tabular.EscapeNone, "quotes": tabular.EscapeQuotes, "all": tabular.EscapeAll}[value]
		case "--line_end":
			o.Text.LineEnd = map[string]tabular.LineEnd{"lf": tabular.LineEndLF, "crlf": tabular.LineEndCRLF}[value]
		case "--delimiter":
			o.Text.Comma = strings.NewReplacer("tab", "\t", `\x01`, "\x01").Replace(value)[0]
		default:
			t.Fatalf("unknown option in %q", options)
		}
	}
	return o
}

// decided reports whether following the options that errors suggest can lead to the exact table.
func decided(t *testing.T, name, text string, o files.Options, want table, depth int) bool {
	got, err := read(name, text, o)
	var ambiguous *tabular.AmbiguityError
	if depth > 0 && errors.As(err, &ambiguous) {
		return slices.ContainsFunc(ambiguous.Choices, func(c tabular.Choice) bool {
			return decided(t, name, text, withOptions(t, o, c.Options), want, depth-1)
		})
	}
	return err == nil && want.equals(got)
}

// checkFile requires that a file is read exactly or refused with the deciding option, and that it
// is read exactly with the options of its dialect. It reports whether the file needed no option.
func checkFile(t *testing.T, name, text, options string, want table) (exact bool) {
	t.Helper()
	columns, o := []string{"id", "note", "value"}, files.Options{}
	if strings.Contains(name, "headless") {
		columns, o.Text.Header = []string{"0", "1", "2"}, tabular.HeaderNo
	}
	o.Records.Mapping = &tabular.Mapping{
		HashKey: tabular.Column(columns[0]), Parts: []tabular.Part{{SortKey: tabular.Column(columns[1]), Value: tabular.Column(columns[2])}},
	}
	got, err := read(name, text, o)
	switch {
	case err == nil && !want.equals(got):
		t.Errorf("%s was misread: %q\ngave %q", name, text, got)
	case errors.As(err, new(*tabular.AmbiguityError)):
		if !decided(t, name, text, o, want, 3) {
			t.Errorf("%s: no option decides: %q\n%v", name, text, err)
		}
	case err != nil && !strings.Contains(err.Error(), "--"):
		t.Errorf("%s is refused without an option: %q\n%v", name, text, err)
	}
	if told, err := read(name, text, withOptions(t, o, options)); err != nil || !want.equals(told) {
		t.Errorf("%s with %s: %q\ngave %q, %v", name, options, text, told, err)
	}
	return err == nil
}

// Spark, MySQL and Hive are too large to install, so their writers are modelled.
func TestFilesWithTheRulesOfSparkMySQLAndHive(t *testing.T) {
	t.Parallel()
	spark := func(comma string) func(string) string {
		return func(s string) string {
			if s == "" || strings.ContainsAny(s, "\"\r\n"+comma) {
				return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"`
			}
			return s
		}
	}
	enclosed := func(s string) string {
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", "\\\n").Replace(s) + `"`
	}
	for name, w := range map[string]struct {
		comma, null, options string
		field                func(string) string
	}{
		"spark":             {",", "", "--dialect spark", spark(",")},
		"spark-tab":         {"\t", "", "--dialect spark", spark("\t")},
		"outfile-headless":  {"\t", `\N`, "--dialect mysql --line_end lf", strings.NewReplacer(`\`, `\\`, "\t", "\\\t", "\n", "\\\n").Replace},
		"enclosed-headless": {",", `\N`, `--dialect mysql --quote '"' --delimiter ','`, enclosed},
		"batch":             {"\t", "", "--dialect mysql --line_end lf", strings.NewReplacer(`\`, `\\`, "\t", `\t`, "\n", `\n`).Replace},
		"hive-headless":     {"\x01", `\N`, "--dialect hive --escape all", strings.NewReplacer(`\`, `\\`, "\x01", "\\\x01", "\n", `\n`, "\r", `\r`).Replace},
	} {
		for _, rows := range awkwardTables(testenv.Rand(t), 10*len(awkward)) {
			text := ""
			if !strings.HasSuffix(name, "headless") {
				text = strings.Join([]string{"id", "note", "value"}, w.comma) + "\n"
			}
			for _, row := range rows {
				fields := []string{w.null, w.null, w.null}
				for i, s := range row {
					if s != nil {
						fields[i] = w.field(*s)
					}
				}
				text += strings.Join(fields, w.comma) + "\n"
			}
			checkFile(t, name, text, w.options, rows)
		}
	}
}
