package script

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	lua "github.com/yuin/gopher-lua"
)

// jsonDecoder reads JSON with the leniency and the error messages of cjson.
type jsonDecoder struct {
	m     *machine
	text  string
	at    int
	depth int

	records recordBuilder

	// The current token:
	kind  string // cjson's name for it, or the description of a lexical error
	start int
	value lua.LValue // nil unless it is a scalar
}

const (
	tokenObjectBegin = "T_OBJ_BEGIN"
	tokenObjectEnd   = "T_OBJ_END"
	tokenArrayBegin  = "T_ARR_BEGIN"
	tokenArrayEnd    = "T_ARR_END"
	tokenColon       = "T_COLON"
	tokenComma       = "T_COMMA"
	tokenString      = "T_STRING"
	tokenEnd         = "T_END"
)

var jsonPunctuation = [256]string{
	'{': tokenObjectBegin, '}': tokenObjectEnd, '[': tokenArrayBegin, ']': tokenArrayEnd, ':': tokenColon, ',': tokenComma, 0: tokenEnd,
}

func jsonDecode(m *machine) int {
	if m.GetTop() != 1 {
		m.badArgument(1, "expected 1 argument")
	}
	d := jsonDecoder{m: m, text: m.checkString(1)}
	if len(d.text) >= 2 && (d.text[0] == 0 || d.text[1] == 0) {
		m.fail("JSON parser does not support UTF-16 or UTF-32")
	}
	d.scan()
	v := d.parse()
	d.scan()
	d.expect(tokenEnd, "the end")
	return m.result(v)
}

func (d *jsonDecoder) expect(kind, description string) {
	if d.kind != kind {
		d.m.fail("Expected %s but found %s at character %d", description, d.kind, d.start+1)
	}
}

// parse returns the value that begins with the current token.
func (d *jsonDecoder) parse() lua.LValue {
	if d.value != nil {
		return d.value
	}
	end, separator := tokenObjectEnd, "comma or object end"
	if d.kind != tokenObjectBegin {
		d.expect(tokenArrayBegin, "value")
		end, separator = tokenArrayEnd, "comma or array end"
	}
	if d.depth++; d.depth > d.m.json.decodeDepth {
		d.m.fail("Found too many nested data structures (%d) at character %d", d.depth, d.at)
	}
	var t *lua.LTable
	if end == tokenArrayEnd {
		t = d.m.newTable(1)
	}
	first := d.records.begin()
	d.scan()
	for i := 1; i > 1 || d.kind != end; i++ {
		if end == tokenArrayEnd {
			d.m.setElement(t, i, d.parse())
		} else {
			d.parseMember()
		}
		d.scan()
		if d.kind == end {
			break
		}
		d.expect(tokenComma, separator)
		d.scan()
	}
	d.depth--
	if end == tokenObjectEnd {
		return d.records.end(d.m, first)
	}
	return t
}

func (d *jsonDecoder) parseMember() {
	d.expect(tokenString, "object key string")
	key := d.value
	d.scan()
	d.expect(tokenColon, "colon")
	d.scan()
	value := d.parse()
	d.records.add(d.m, key, value)
}

// scan reads the next token.
func (d *jsonDecoder) scan() {
	d.m.work(1)
	rest := strings.TrimLeft(d.text[d.at:], " \t\n\r")
	d.at = len(d.text) - len(rest)
	d.start, d.value = d.at, nil
	switch {
	case rest == "":
		d.kind = tokenEnd
	case jsonPunctuation[rest[0]] != "":
		d.kind, d.at = jsonPunctuation[rest[0]], d.at+1
	case rest[0] == '"':
		d.kind = d.scanString()
		if d.value == nil {
			d.start = d.at
		}
	case strings.HasPrefix(rest, "true"):
		d.kind, d.value, d.at = "T_BOOLEAN", lua.LTrue, d.at+len("true")
	case strings.HasPrefix(rest, "false"):
		d.kind, d.value, d.at = "T_BOOLEAN", lua.LFalse, d.at+len("false")
	case strings.HasPrefix(rest, "null"):
		d.kind, d.value, d.at = "T_NULL", jsonNull, d.at+len("null")
	default:
		d.kind = d.scanNumber(rest[:min(len(rest), maxNumberLength)])
	}
}

var (
	// anyNumber matches the prefix that C's strtod would read.
	anyNumber = regexp.MustCompile(`^(?i)[-+]?(0x[0-9a-f]+|(\d+\.?\d*|\.\d+)(e[-+]?\d+)?|inf(inity)?|nan)`)
	// invalidNumber matches the beginnings that JSON does not allow.
	invalidNumber = regexp.MustCompile(`^(?i)(\+|-?(0[x\d]|[in]))`)
)

func (d *jsonDecoder) scanNumber(rest string) (kind string) {
	digits := rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789.-"))]
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || len(digits) < len(rest) && isLetter(rest[len(digits)]) { // not the common case
		d.m.work(100)
		digits = anyNumber.FindString(rest)
		n, _ = parseNumber(digits)
	}
	switch numeric := rest[0] == '-' || isDigit(rest[0]); {
	case rest[0] == '.', !numeric && (digits == "" || d.m.json.decodeInvalid == 0):
		return "invalid token"
	case digits == "", d.m.json.decodeInvalid == 0 && invalidNumber.MatchString(digits):
		return "invalid number"
	}
	d.value, d.at = lua.LNumber(n), d.at+len(digits)
	return "T_NUMBER"
}

func (d *jsonDecoder) scanString() (kind string) {
	var buf []byte
	for d.at++; ; {
		rest := d.text[d.at:]
		n := strings.IndexAny(rest, "\"\\\x00")
		if n < 0 {
			n = len(rest)
		}
		d.at += n
		if n == len(rest) || rest[n] == 0 {
			return "unexpected end of string"
		}
		if rest[n] == '"' {
			d.at++
			if buf == nil {
				d.value = d.m.substring(rest[:n])
			} else {
				d.value = d.m.stringOf(d.m.extend(buf, rest[:n]))
			}
			return tokenString
		}
		buf, rest = d.m.extend(buf, rest[:n]), rest[n:]
		if strings.HasPrefix(rest, `\u`) {
			r, size := unicodeEscape(rest)
			if size == 0 {
				return "invalid unicode escape code"
			}
			buf, d.at = utf8.AppendRune(buf, r), d.at+size
			continue
		}
		if len(rest) < 2 || strings.IndexByte(jsonEscapeLetters, rest[1]) < 0 {
			return "invalid escape code"
		}
		buf, d.at = append(buf, jsonEscaped[strings.IndexByte(jsonEscapeLetters, rest[1])]), d.at+2
	}
}

// unicodeEscape reads \uXXXX or a surrogate pair of them. size is 0 if it is invalid.
func unicodeEscape(s string) (r rune, size int) {
	unit := func(s string) (rune, bool) {
		if len(s) < 6 || s[:2] != `\u` {
			return 0, false
		}
		n, err := strconv.ParseUint(s[2:6], 16, 16)
		return rune(n), err == nil
	}
	r, ok := unit(s)
	if !ok {
		return 0, 0
	} else if !utf16.IsSurrogate(r) {
		return r, 6
	}
	low, _ := unit(s[6:])
	if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
		return 0, 0
	}
	return r, 12
}
