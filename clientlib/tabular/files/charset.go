package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"pegasus/clientlib/tabular"
)

const (
	markUTF8    = "\xef\xbb\xbf"
	replacement = "\ufffd"
)

// namedCharset looks up the value of Options.Charset. It is nil for UTF-8 and for bytes.
func namedCharset(name string) (encoding.Encoding, error) {
	switch strings.ToLower(name) {
	case "", "utf-8", "utf8", "binary":
		return nil, nil
	}
	set, err := htmlindex.Get(name)
	if err != nil {
		set, err = ianaindex.IANA.Encoding(name)
	}
	if err != nil || set == nil {
		return nil, tabular.Formf("character set %q: want a name such as windows-1252, gb18030, shift_jis, or binary", name)
	}
	return set, nil
}

// decode converts a text to UTF-8. A byte-order mark overrides the named character set.
func (r *Reader) decode(text io.Reader, begin []byte, charset string, o *tabular.RecordOptions) (io.Reader, error) {
	if strings.EqualFold(charset, "binary") {
		o.Bytes = true
		return text, nil
	}
	set, err := namedCharset(charset)
	if err != nil {
		return nil, err
	}
	mark := 0
	switch {
	case bytes.HasPrefix(begin, []byte(markUTF8)):
		set, mark = nil, len(markUTF8)
	case bytes.HasPrefix(begin, []byte("\xff\xfe")):
		set, mark, r.encoding = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), 2, "UTF-16"
	case bytes.HasPrefix(begin, []byte("\xfe\xff")):
		set, mark, r.encoding = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), 2, "UTF-16"
	case set != nil:
		o.Charset, r.encoding = charset, charset
		if keepsASCII(set) {
			r.charset = charset
		}
	default:
		if set = detectUTF16(begin); set != nil {
			r.encoding = "UTF-16"
		}
	}
	if _, err := io.CopyN(io.Discard, text, int64(mark)); err != nil || set == nil {
		return text, err
	}
	own, _ := set.NewEncoder().Bytes([]byte(replacement)) // most character sets have none
	return transform.NewReader(text, &lossless{Transformer: set.NewDecoder(), replacement: own}), nil
}

func keepsASCII(set encoding.Encoding) bool {
	out, err := set.NewEncoder().String("a,\n")
	return err == nil && out == "a,\n"
}

// detectUTF16 detects UTF-16 without a byte-order mark: every other byte of its first line is 0.
func detectUTF16(begin []byte) encoding.Encoding {
	switch {
	case len(begin) < 4:
	case begin[0] != 0 && begin[1] == 0 && begin[2] != 0 && begin[3] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case begin[0] == 0 && begin[1] != 0 && begin[2] == 0 && begin[3] != 0:
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	}
	return nil
}

// lossless is a decoder that keeps the bytes which it cannot decode. Each becomes the three bytes
// of a surrogate from U+DC00 on. That is invalid UTF-8, so its row is refused, and Encode restores
// it.
type lossless struct {
	transform.Transformer
	replacement []byte // U+FFFD in the character set
}

func (l *lossless) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	const room = 64 // for the result of one step
	for size := len(replacement); nSrc < len(src); {
		if len(dst)-nDst < room {
			return nDst, nSrc, transform.ErrShortDst
		}
		// With so little room, a replacement character is the only output of its step.
		wrote, read, err := l.Transformer.Transform(dst[nDst:nDst+size], src[nSrc:], atEOF)
		if bad := src[nSrc : nSrc+read]; string(dst[nDst:nDst+wrote]) == replacement && !bytes.Equal(bad, l.replacement) {
			wrote = 0
			for _, c := range bad[max(0, len(bad)-room/3):] {
				wrote += copy(dst[nDst+wrote:], []byte{0xed, 0xb0 | c>>6, 0x80 | c&0x3f})
			}
		}
		nDst, nSrc = nDst+wrote, nSrc+read
		switch {
		case err != nil && !errors.Is(err, transform.ErrShortDst):
			return nDst, nSrc, err
		case read > 0:
			size = len(replacement)
		case size == 2*utf8.UTFMax:
			return nDst, nSrc, err
		default:
			size++
		}
	}
	return nDst, nSrc, nil
}

// Encode converts decoded text back to a character set, with the bytes that could not be decoded.
func Encode(text []byte, charset string) ([]byte, error) {
	set, err := namedCharset(charset)
	if set == nil {
		return text, err
	}
	var out []byte
	for len(text) > 0 {
		n := 0
		for n < len(text) && !isEscapedByte(text[n:]) {
			n++
		}
		part, err := set.NewEncoder().Bytes(text[:n])
		if err != nil {
			return nil, fmt.Errorf("%.60q cannot be written in %s: %w", text[:n], charset, err)
		}
		if out, text = append(out, part...), text[n:]; len(text) > 0 {
			out, text = append(out, text[1]<<6|text[2]&0x3f), text[3:]
		}
	}
	return out, nil
}

func isEscapedByte(b []byte) bool { return len(b) >= 3 && b[0] == 0xed && b[1]&0xfc == 0xb0 }

// NeedsMark reports whether UTF-8 needs a byte-order mark to be read as such with these options.
func (o *Options) NeedsMark() bool {
	set, _ := namedCharset(o.Charset) // Open reports an unknown name
	return set != nil
}
