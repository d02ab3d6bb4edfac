package filecmd

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/internal/shell/progress"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/clientlib/transfer"
	"pegasus/netcore/textfile"
)

// fileFlags describe the format of record files and how their columns map to records.
type fileFlags struct {
	format, charset, delimiter, escape, header     string
	hashKey, sortKey, value, expires, ttl          string
	mapping                                        string
	dates, decimal, null                           string
	dialect, quote, lineEnd, repeatedHeader, never string
	raggedRows, emptyKeyColumns                    bool
	skipLines                                      int
}

func (w *fileFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&w.format, "format", "", "format of the files: "+strings.Join(files.Formats, ", ")+"; default: detected from the file")
	f.StringVar(&w.dialect, "dialect", "", "quoting and escaping rules of delimited text: "+strings.Join(tabular.Dialects, ", ")+"; default: the only one that fits")
	f.StringVar(&w.charset, "charset", "", "character set, such as windows-1252; binary takes all bytes as they are. By default UTF-8 or UTF-16")
	f.StringVar(&w.delimiter, "delimiter", "", "character between two columns, or `tab`; default: detected from the file")
	f.StringVar(&w.quote, "quote", "", "character that encloses fields, or none if quotes are ordinary characters")
	f.StringVar(&w.lineEnd, "line_end", "", "crlf: a carriage return before a line feed belongs to the line end; lf: it is data")
	f.BoolVar(&w.raggedRows, "ragged_rows", false, "accept rows that omit fields at their end, or have extra empty ones")
	f.StringVar(&w.repeatedHeader, "repeated_header", "", "skip or keep rows that equal the header; by default they are errors")
	f.BoolVar(&w.emptyKeyColumns, "empty_key_columns", false, "accept empty columns in the template of a key")
	f.StringVar(&w.never, "never", "", "expiries that mean no expiry, separated by commas, such as 9999-12-31")
	f.StringVar(&w.escape, "escape", "", `what a backslash means: none, quotes (\" and \\ inside quotes, as in Spark), all (\t \n \\ \N, as in MySQL and PostgreSQL)`)
	f.StringVar(&w.header, "header", "", "yes or no: whether a row has the names of the columns")
	f.IntVar(&w.skipLines, "skip_lines", 0, "lines to leave out at the start of each CSV or TSV file, even if they look like data")
	f.StringVar(&w.hashKey, "hash_key", "", "column of the hash key, or a template such as 'user-${id}'")
	f.StringVar(&w.sortKey, "sort_key", "", "column or template of the sort key; by default empty")
	f.StringVar(&w.value, "value", "", "column or template of the value")
	f.StringVar(&w.expires, "expires", "", "column or template of the moment at which a record expires")
	f.StringVar(&w.ttl, "ttl", "", "how long records live, such as 3600 (seconds), 12h or 7d, or the column or template that has it")
	f.StringVar(&w.mapping, "mapping", "", `several records for each row, as DataX has it: {"hash_key":"${0}","values":[{"sort_key":"name","value":"${1}"}]}, or @FILE`)
	f.StringVar(&w.dates, "dates", "", "order of dates such as 01/02/2026: dmy or mdy")
	f.StringVar(&w.decimal, "decimal", "", "decimal separator: . or ,")
	f.StringVar(&w.null, "null", "", "text that means null, such as NULL; it is imported as empty")
	cli.FlagWords(cmd, "format", cli.Choice(files.Formats...))
	cli.FlagWords(cmd, "escape", cli.Choice("none", "quotes", "all"))
	cli.FlagWords(cmd, "dialect", cli.Choice(tabular.Dialects...))
	cli.FlagWords(cmd, "quote", cli.Choice("none"))
	cli.FlagWords(cmd, "line_end", cli.Choice("lf", "crlf"))
	cli.FlagWords(cmd, "repeated_header", cli.Choice("skip", "keep"))
	cli.FlagWords(cmd, "header", cli.Choice("yes", "no"))
	cli.FlagWords(cmd, "dates", cli.Choice("dmy", "mdy"))
	cli.FlagWords(cmd, "delimiter", cli.Choice("tab", ",", ";"))
}

// OneOf reads an option that has few values; "" is the zero value.
func OneOf[T any](flag, word string, values map[string]T) (v T, err error) {
	v, ok := values[strings.ToLower(word)]
	if !ok && word != "" {
		return v, cli.Usagef("--%s %s: want %s", flag, word, cli.Joined(cli.SortedKeys(values)))
	}
	return v, nil
}

func delimiterOf(word string) (byte, error) {
	switch strings.ToLower(word) {
	case "":
		return 0, nil
	case "tab", `\t`:
		return '\t', nil
	case `\x01`, "^a":
		return 1, nil
	}
	if len(word) != 1 || strings.ContainsAny(word, "\"\\\r\n") || word[0] >= 0x80 {
		return 0, cli.Usagef("--delimiter %q: want one character, or tab", word)
	}
	return word[0], nil
}

// options parses the flags. It uses the session's encodings if the user has chosen any.
func (w *fileFlags) options(c *cli.Call) (o files.Options, err error) {
	errs := make([]error, 0, 8)
	keep := func(err error) { errs = append(errs, err) }
	o.Format, err = OneOf("format", w.format, map[string]string{files.CSV: files.CSV, files.TSV: files.TSV, files.JSON: files.JSON, "json": files.JSON, files.Parquet: files.Parquet})
	keep(err)
	o.Charset = w.charset
	o.Text.Comma, err = delimiterOf(w.delimiter)
	keep(err)
	keep(w.dialectOptions(&o.Text))
	o.Records.Never, o.Records.EmptyKeyColumns = w.never, w.emptyKeyColumns
	o.Text.Escape, err = OneOf("escape", w.escape, map[string]tabular.Escape{"none": tabular.EscapeNone, "quotes": tabular.EscapeQuotes, "all": tabular.EscapeAll})
	keep(err)
	o.Text.Header, err = OneOf("header", w.header, map[string]tabular.Header{"yes": tabular.HeaderYes, "no": tabular.HeaderNo})
	keep(err)
	order, err := OneOf("dates", w.dates, map[string]string{"dmy": "d", "mdy": "m"})
	keep(err)
	o.Records.DayFirst, o.Records.MonthFirst = order == "d", order == "m"
	o.Records.Decimal, err = OneOf("decimal", w.decimal, map[string]byte{".": '.', ",": ','})
	keep(err)
	o.Records.Mapping, err = w.mapped()
	keep(err)
	o.Records.Null = w.null
	o.Records.HashKey, o.Records.SortKey, o.Records.Value = c.Encodings[cli.HashKey], c.Encodings[cli.SortKey], c.Encodings[cli.Value]
	return o, errors.Join(errs...)
}

// dialectOptions reads the flags about quotes and the shape of rows.
func (w *fileFlags) dialectOptions(o *tabular.TextOptions) error {
	dialects := map[string]string{}
	for _, name := range tabular.Dialects {
		dialects[name] = name
	}
	if w.skipLines < 0 {
		return cli.Usagef("--skip_lines %d: want 0 or more", w.skipLines)
	}
	var errs [4]error
	o.RaggedRows, o.SkipLines = w.raggedRows, w.skipLines
	o.Dialect, errs[0] = OneOf("dialect", w.dialect, dialects)
	o.LineEnd, errs[1] = OneOf("line_end", w.lineEnd, map[string]tabular.LineEnd{"lf": tabular.LineEndLF, "crlf": tabular.LineEndCRLF})
	o.RepeatedHeader, errs[2] = OneOf("repeated_header", w.repeatedHeader, map[string]tabular.Repeat{"skip": tabular.RepeatSkip, "keep": tabular.RepeatKeep})
	switch q := w.quote; {
	case q == "":
	case strings.EqualFold(q, "none"):
		o.NoQuotes = true
	case len(q) == 1 && q[0] > ' ' && q[0] <= '~' && q[0] != '\\' && q[0] != o.Comma:
		o.Quote = q[0]
	default:
		errs[3] = cli.Usagef("--quote %q: want none, or one character other than the delimiter and the backslash", q)
	}
	return errors.Join(errs[:]...)
}

// mapped returns the column mapping, or nil for the default columns of an export.
func (w *fileFlags) mapped() (*tabular.Mapping, error) {
	if w.mapping != "" {
		if w.hashKey+w.sortKey+w.value+w.expires+w.ttl != "" {
			return nil, cli.Usagef("--mapping cannot be combined with --hash_key, --sort_key, --value, --expires or --ttl")
		}
		text := []byte(w.mapping)
		if name, ok := strings.CutPrefix(w.mapping, "@"); ok {
			var err error
			if text, err = os.ReadFile(name); err != nil {
				return nil, cli.UsageError{Err: err}
			}
			text = textfile.Text(text)
		}
		m, err := tabular.ParseMapping(text)
		return m, AsUsage(err)
	}
	var t [5]*tabular.Template
	for i, text := range []string{w.hashKey, w.sortKey, w.value, w.expires, w.ttl} {
		if text == "" {
			continue
		}
		var err error
		if t[i], err = tabular.ColumnOrTemplate(text); i == 4 && err == nil {
			switch notTTL := (&tabular.Spelling{}).CheckTTL(text); {
			case notTTL == nil:
				t[i], err = tabular.ParseTemplate(text) // the same for all
			case errors.Is(notTTL, tabular.ErrTooLate):
				return nil, cli.UsageError{Err: notTTL}
			}
		}
		if err != nil {
			return nil, AsUsage(err)
		}
	}
	m := tabular.DefaultMapping()
	if t[0] != nil || t[1] != nil || t[2] != nil {
		// Once the user names columns, other columns are ignored, whatever their names.
		key, v := tabular.Column("hash_key"), tabular.Column("value")
		m = &tabular.Mapping{HashKey: cmp.Or(t[0], key), Parts: []tabular.Part{{SortKey: t[1], Value: cmp.Or(t[2], v)}}}
	} else if t[3] == nil && t[4] == nil {
		return nil, nil
	}
	return m.Lives(t[3], t[4]), nil
}

// isInputError reports whether an error is caused by the files or their options, so that a retry would
// fail the same way.
func isInputError(err error) bool {
	var problems *transfer.Problems
	return errors.As(err, &problems) || errors.Is(err, tabular.ErrForm)
}

// AsUsage marks errors in files or their options as usage errors.
func AsUsage(err error) error {
	if isInputError(err) {
		return cli.UsageError{Err: err}
	}
	return err
}

// atProvider matches the name of a file at a provider. All other names are local files.
var atProvider = regexp.MustCompile(`^([A-Za-z0-9._-]{2,64}):(.*)$`)

// resolveFile resolves a file name to its storage location.
func resolveFile(c *cli.Call, arg string) (p files.Place, name string, err error) {
	m := atProvider.FindStringSubmatch(arg)
	if m == nil {
		return files.Disk{}, arg, nil
	}
	if _, err := os.Lstat(arg); err == nil || c.Opt.Place == nil {
		return files.Disk{}, arg, nil
	}
	p, err = c.Opt.Place(m[1])
	if err != nil {
		return nil, "", cli.UsageError{Err: err}
	}
	return p, strings.Trim(m[2], "/"), nil
}

// Inputs finds the files that are named; - is the standard input.
func Inputs(c *cli.Call, args []string) (all []files.Input, err error) {
	for _, a := range args {
		if a == "-" {
			if c.InSession {
				return nil, cli.Usagef("in a session, standard input has the commands")
			}
			all = append(all, files.Stream("standard input", c.Opt.In))
			continue
		}
		p, name, err := resolveFile(c, a)
		if err != nil {
			return nil, err
		}
		found, err := files.Find(c.Ctx, p, name, a)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, cli.Usagef("there is no file %s", a)
		}
		if err != nil {
			return nil, AsUsage(err)
		}
		all = append(all, found...)
	}
	return all, nil
}

// watchTransfer draws a progress bar, if there is a terminal and the records are not printed to it.
func watchTransfer(c *cli.Call, label string, p *transfer.Progress, shown bool) *progress.Bar {
	w := c.Opt.Err
	if !c.Opt.ErrTerminal || shown && c.Opt.Terminal {
		w = nil
	}
	return progress.Watch(w, func() progress.State {
		s := progress.State{Label: label, Share: -1, Rows: p.Rows.Load(), Bytes: p.Bytes.Load()}
		if p.Checking.Load() {
			s.Label = "checking"
		}
		if all := p.AllRows.Load(); all > 0 {
			s.Share = min(float64(s.Rows)/float64(all), 1)
		} else if all := p.AllSize.Load(); all > 0 {
			s.Share = min(float64(s.Bytes)/float64(all), 1)
		}
		return s
	})
}

// TransferTimeout is the minimum timeout for a transfer's requests, which must survive server
// restarts.
const TransferTimeout = 2 * time.Minute

// OpenForTransfer opens the current table for a transfer. done releases it.
func OpenForTransfer(c *cli.Call) (t *clientlib.Table, done func(), err error) {
	return datacmd.OpenFor(c, max(c.Timeout, TransferTimeout).Milliseconds())
}
