package tabular

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"pegasus/clientlib/notation"
)

// Most keys and values are text and are written literally. For the others, the row's column
// "encoding" names the encoding: "value=base64", or "hashkey=int64 value=base64". The names are
// those of the option --encoding.

var partNames = [3]string{"hashkey", "sortkey", "value"}

// isOwn reports whether the columns are those of an export or of the output of `changes`.
func isOwn(names []string) bool {
	return isChanges(names) || indexOf(names, colHashKey) >= 0 && indexOf(names, colValue) >= 0 && indexOf(names, colEncoding) >= 0
}

// isChanges reports whether the columns are those of the output of `changes`, where keys and values
// have C escapes unless an encoding was chosen.
func isChanges(names []string) bool {
	return indexOf(names, colHashKey) >= 0 && indexOf(names, colPartition) >= 0 && indexOf(names, colDecree) >= 0
}

var escaped = notation.Find(notation.Escaped)

// quoted prefixes an apostrophe to a text that a spreadsheet would otherwise reinterpret.
var quoted = &notation.Notation{
	Name: "quoted",
	Parse: func(text string) ([]byte, error) {
		rest, ok := strings.CutPrefix(text, "'")
		if !ok {
			// A spreadsheet may have removed the apostrophe.
			return []byte(text), nil
		}
		return []byte(rest), nil
	},
	Show: func(b []byte) (string, bool) { return "'" + string(b), true },
}

// emptyKeyNotation marks a hash key that is empty on purpose.
var emptyKeyNotation = &notation.Notation{Name: "empty", Parse: func(text string) ([]byte, error) { return []byte(text), nil }}

// parseEncodings parses a field of the column "encoding".
func parseEncodings(text string, how *[3]*notation.Notation) error {
words:
	for _, w := range strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || r == ',' || r == ';' }) {
		what, name, _ := strings.Cut(w, "=")
		n := notation.Find(name)
		switch name {
		case quoted.Name:
			n = quoted
		case emptyKeyNotation.Name:
			n = emptyKeyNotation
		}
		for i, p := range partNames {
			if n != nil && strings.ReplaceAll(what, "_", "") == p {
				how[i] = n
				continue words
			}
		}
		return fmt.Errorf("encoding %q: want words such as value=base64", w)
	}
	return nil
}

// Form says how records are written.
type Form struct {
	HashKey, SortKey, Value *notation.Notation // nil: plain text
	// Spreadsheet protects texts that a spreadsheet would change.
	Spreadsheet bool
	// AnyText says that the format preserves every text, including control characters.
	AnyText bool
}

// Show returns the parts of a record as text, and the value of the column "encoding".
func (f *Form) Show(r *Record) (texts [3]string, how string) {
	for i, p := range [3]struct {
		b    []byte
		want *notation.Notation
	}{{r.HashKey, f.HashKey}, {r.SortKey, f.SortKey}, {r.Value, f.Value}} {
		n := p.want
		if len(p.b) == 0 {
			n = nil
			if i == 0 {
				n = emptyKeyNotation
			}
		} else if n != nil {
			var ok bool
			if texts[i], ok = n.Show(p.b); !ok || !f.roundTrips(n, texts[i], p.b) {
				n = nil
			}
		}
		if n == nil {
			switch {
			case !f.AnyText && !readable(p.b), !utf8.Valid(p.b):
				n = base64
				texts[i], _ = n.Show(p.b)
			case f.Spreadsheet && spreadsheetChanges(p.b):
				n = quoted
				texts[i], _ = n.Show(p.b)
			default:
				texts[i] = string(p.b)
				continue
			}
		}
		if how != "" {
			how += " "
		}
		how += partNames[i] + "=" + n.Name
	}
	return texts, how
}

// roundTrips reports whether a text decodes to the original bytes.
func (f *Form) roundTrips(n *notation.Notation, text string, b []byte) bool {
	if f.Spreadsheet && n.Name != notation.Int32 && n.Name != notation.Int64 && spreadsheetChanges([]byte(text)) {
		return false
	}
	back, err := n.Parse(text)
	return err == nil && string(back) == string(b)
}

var base64 = notation.Find(notation.Base64)

// spreadsheetChanges reports whether a spreadsheet may change a text: evaluate it as a formula, or
// read it as a number, date, time or boolean and save it in its own format.
func spreadsheetChanges(b []byte) bool {
	if len(b) == 0 {
		return false
	}
	if strings.IndexByte("=+-@\t\n'#", b[0]) >= 0 {
		return true
	}
	return !plainInteger.Match(b) && typedCell().Match(b)
}

// plainInteger is kept as it is. From 12 digits on, a cell shows and saves an exponent.
var plainInteger = regexp.MustCompile(`^(0|[1-9][0-9]{0,10})$`)

// typedCell matches a boolean, or a text with digits whose only words belong to numbers, dates and
// times. Compiling it takes milliseconds, which most programs need not spend.
var typedCell = sync.OnceValue(func() *regexp.Regexp {
	const part = `(?:[^\pL]|e|[ap]m?|t|z|(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*)*`
	return regexp.MustCompile(`(?i)^(?:\s*(?:true|false)\s*|` + part + `\pN` + part + `)$`)
})

// readable reports whether bytes can be written literally: other programs neither change them nor
// read them as something else.
func readable(b []byte) bool {
	if string(b) == `\N` {
		return false
	}
	for _, c := range b {
		if c < ' ' && c != '\n' && c != '\t' || c == 0x7f {
			return false
		}
	}
	return utf8.Valid(b)
}
