// Package jsonanswer encodes the servers' answers to HTTP requests and admin commands with sonic.
// The bytes are those of encoding/json, except with the tag option "string" and for a negative zero
// with "omitempty".
//
// sonic compiles an encoder at the first use of each type, which takes about a millisecond, so the
// package is not for the data path. Stored formats and all decoding use encoding/json, whose
// behaviour Go's compatibility promise covers.
package jsonanswer

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/bytedance/sonic"
)

// withoutHTMLEscapes is sonic.ConfigStd without EscapeHTML.
var withoutHTMLEscapes = sonic.Config{SortMapKeys: true, CompactMarshaler: true, ValidateString: true}.Froze()

// standardEscapes rewrites the characters that sonic escapes differently. The first pair skips an
// escaped backslash, which does not begin another escape.
var standardEscapes = strings.NewReplacer(
	`\\`, `\\`, `\u0008`, `\b`, `\u000c`, `\f`, "\u2028", `\u2028`, "\u2029", `\u2029`,
	`\ufffd`, "\ufffd",
)

// Marshal is like json.Marshal.
func Marshal(v any) ([]byte, error) { return encode(sonic.ConfigStd, v, "") }

// MarshalIndent is like json.MarshalIndent without a prefix.
func MarshalIndent(v any, indent string) ([]byte, error) { return encode(sonic.ConfigStd, v, indent) }

// MarshalForTerminal is like MarshalIndent, but does not escape <, > and &.
func MarshalForTerminal(v any, indent string) ([]byte, error) {
	return encode(withoutHTMLEscapes, v, indent)
}

func encode(api sonic.API, v any, indent string) ([]byte, error) {
	text, err := api.Marshal(v)
	if err != nil {
		return nil, err
	}
	if bytes.Contains(text, []byte(`\u000`)) || bytes.Contains(text, []byte(`\ufffd`)) ||
		bytes.ContainsRune(text, '\u2028') || bytes.ContainsRune(text, '\u2029') {
		text = []byte(standardEscapes.Replace(string(text)))
	}
	if indent == "" {
		return text, nil
	}
	var indented bytes.Buffer
	err = json.Indent(&indented, text, "", indent) // sonic has no indenter of its own
	return indented.Bytes(), err
}
