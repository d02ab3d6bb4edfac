package records

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strconv"
	"strings"
	"unicode/utf8"

	"pegasus/metasvc/console"
	"pegasus/netcore/proto"
)

const (
	previewBytes = 200      // of a key or value in a row
	chunkBytes   = 16 << 10 // of a value on its own page
	// maxLiteral is the longest key that a URL spells out. A longer one is remembered, and passed
	// as refMark, which is no valid escape, with an ID.
	maxLiteral = 512
	refMark    = `\@`
)

// plainQuotes keeps JSON values readable. proto.UnescapeText reads quotes with or without escapes.
var plainQuotes = strings.NewReplacer(`\\`, `\\`, `\"`, `"`, `\'`, `'`)

func escape(b []byte) string { return plainQuotes.Replace(proto.ReadableText(b)) }

// excerpt returns at most limit bytes from an offset, and does not end inside a character.
func excerpt(b []byte, from, limit int) *console.Bytes {
	from = min(from, len(b))
	to := min(from+limit, len(b))
	for i := 1; i < utf8.UTFMax && to < len(b) && !utf8.RuneStart(b[to]); i++ {
		to--
	}
	return &console.Bytes{Text: escape(b[from:to]), From: from, To: to, Size: len(b)}
}

func preview(b []byte) *console.Bytes { return excerpt(b, 0, previewBytes) }

// linked returns the preview of a key or value that the parameter target opens.
func (r *reader) linked(b, target []byte) *console.Bytes {
	p := preview(b)
	p.Ref = r.ref(target)
	return p
}

// showValue makes the page the part of a value that starts at the cursor.
func (r *reader) showValue(value []byte) { r.showExcerpt(excerpt(value, r.number, chunkBytes)) }

func (r *reader) showExcerpt(part *console.Bytes) {
	r.page.Value = part
	if part.To < part.Size {
		r.continueAt(part.To, nil)
	}
}

// scope precedes a remembered key, so that only readers of its table can resolve it.
func (r *reader) scope() []byte { return binary.BigEndian.AppendUint32(nil, uint32(r.table.ID)) }

// ref returns the parameter that stands for a key. It has no &, so that it can be appended to a
// query as it is.
func (r *reader) ref(key []byte) string {
	if len(key) <= maxLiteral {
		return strings.ReplaceAll(escape(key), "&", `\x26`)
	}
	return refMark + strconv.FormatUint(r.long.Put(append(r.scope(), key...)), 10)
}

// resolve is the inverse of ref.
func (r *reader) resolve(text string) ([]byte, error) {
	number, remembered := strings.CutPrefix(text, refMark)
	if !remembered {
		return proto.UnescapeText(text)
	}
	id, _ := strconv.ParseUint(number, 10, 64) // 0 is no ID
	key, ok := bytes.CutPrefix(r.long.Get(id), r.scope())
	if !ok {
		return nil, errors.New("this link to a long key has expired; start from the first page")
	}
	return key, nil
}
