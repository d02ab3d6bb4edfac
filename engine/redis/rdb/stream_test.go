package rdb

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// The tests of pegasus-shell cover the format of the installed Redis.
func TestOldestAndNewestStreamFormats(t *testing.T) {
	id := func(ms byte) string { return string([]byte{7: ms, 15: 0}) }
	moment := func(ms byte) string { return string([]byte{0: ms, 7: 0}) }
	small := func(numbers ...byte) (s string) {
		for _, n := range numbers {
			s += string([]byte{n, 1})
		}
		return s
	}
	// Entry 5-0 shares the field name f, 6-0 is deleted, and 7-1 has a name of its own.
	node := "\x01\x10" + id(5) + listpackOf(22, small(2, 1, 1)+"\x81f\x02"+small(0)+
		small(2, 0, 0, 9, 4)+small(3, 1, 0, 9, 4)+small(0, 2, 1, 1)+"\x81g\x02"+small(8, 6)+"\xff")
	file := handMade(
		"\x0f\x03old", node, "\x02\x07\x01", "\x01\x01g\x05\x00", "\x01"+id(5)+moment(50)+"\x03", "\x01\x01c"+moment(60)+"\x01"+id(5),
		"\x1b\x03new", node, "\x02\x07\x01\x05\x00\x06\x00\x03", "\x01\x01g\x06\x00\x02",
		"\x02"+id(5)+moment(0)+"\x01"+id(6)+moment(51)+"\x02", "\x01\x01c"+moment(60)+moment(61)+"\x01"+id(6), "\x01"+id(5),
		"\x05\x05\x01\x01p\x01\x01i\x01\x01\x01\x00",
	)
	var got []string
	_, err := ReadFile(bufio.NewReader(bytes.NewReader(file)), func(p *Piece) error {
		line := string(p.Key) + " " + p.Kind.String()
		for _, i := range p.Items {
			line += strings.NewReplacer("%!s(int64=", "", ")", "").Replace(fmt.Sprintf(" %s", any(i.Stream)))
		}
		got = append(got, line)
		return nil
	})
	want := []string{
		"old stream {5-0 [f 9]} {7-1 [g 8]} {7-1 0-0 2} {g 5-0 -1} {g c 60 60} {g c 5-0 50 3}",
		"new stream {5-0 [f 9]} {7-1 [g 8]} {7-1 6-0 3} {g 6-0 2} {g c 60 61} {g  5-0 0 1} {g c 6-0 51 2}",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
}
