package resp

import (
	"strings"
	"testing"
)

// fixedRoom grants a fixed size.
type fixedRoom int

func (r fixedRoom) Grow(int) int { return int(r) }

func TestWriterLeavesOutStringsWithoutRoom(t *testing.T) {
	long := strings.Repeat("x", 100)
	for name, write := range map[string]func(*Writer){
		"Bulk":     func(w *Writer) { w.Bulk([]byte(long)) },
		"Text":     func(w *Writer) { w.Text(long) },
		"Verbatim": func(w *Writer) { w.Verbatim(long) },
		"Append":   func(w *Writer) { w.Append([]byte("+" + long + "\r\n")) },
	} {
		earlier := strings.Repeat("+OK\r\n", 100) // it does not count
		w := Writer{B: []byte(earlier), V3: true}
		w.Limit(fixedRoom(150), 0)
		write(&w)
		length := len(w.B)
		if w.Refused() || length == len(earlier) {
			t.Errorf("%s: the first string is refused", name)
		}
		write(&w)
		if !w.Refused() || len(w.B) != length {
			t.Errorf("%s: the second string is accepted", name)
		}
		w.Replace("OOM")
		if w.Refused() || string(w.B) != earlier+"-OOM\r\n" {
			t.Errorf("%s: the replies end with %q", name, w.B[len(earlier):])
		}
	}
}
