package rdb

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
)

// rdbText encodes a string of an RDB file.
func rdbText(s string) string {
	return "\x80" + string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s
}

// listpackOf encodes a listpack, given its encoded elements and its last byte.
func listpackOf(count uint16, body string) string {
	head := binary.LittleEndian.AppendUint32(nil, uint32(listpackHeader+len(body)))
	return rdbText(string(binary.LittleEndian.AppendUint16(head, count)) + body)
}

func TestListpackBackLengths(t *testing.T) {
	for _, c := range []struct {
		size int
		back string
	}{
		{16377, "\x7f\xfe"}, {16378, "\x00\xff\xff"}, {16378, "\x7f\xff"}, {16379, "\x01\x80\x80"},
		{2097146, "\x00\xff\xff\xff"}, {2097146, "\x7f\xff\xff"},
	} {
		long := strings.Repeat("x", c.size)
		element := "\xf0" + string(binary.LittleEndian.AppendUint32(nil, uint32(c.size))) + long + c.back
		got, _, err := describe(handMade("\x12\x01l\x01\x02", listpackOf(3, element+"\x84tail\x05"+"\x05\x01\xff")))
		if text := strings.Replace(strings.Join(got, ""), long, "long", 1); err != nil ||
			!strings.Contains(text, ":long:0:0") || !strings.HasSuffix(text, ":tail:0:0 :5:0:0]") {
			t.Errorf("%d bytes with the back-length %q: %.200q, %v", c.size, c.back, text, err)
		}
	}
}

func TestListpackEncodings(t *testing.T) {
	const integers = "\x7f\x01" + "\xdf\xff\x02" + "\xcf\xff\x02" + "\xf1\x00\x80\x03" + "\xf2\xfe\xff\xff\x04" +
		"\xf3\x00\x00\x00\x40\x05" + "\xf4\x00\x00\x00\x00\x00\x00\x00\x80\x09"
	got, _, err := describe(handMade(
		"\x14\x01s", listpackOf(0xffff, integers+"\xe0\x02ab\x04\xff"),
		"\x19\x01h12345678", listpackOf(6, "\x81a\x02\x01\x01\x09\x01"+"\x81b\x02\x80\x01\x00\x01\xff"),
		"\x11\x01z", listpackOf(2, "\x81m\x02\x84-inf\x05\xff"),
	))
	want := []string{
		"0 s set 0 [:127:0:0 :-1:0:0 :4095:0:0 :-32768:0:0 :-2:0:0 :1073741824:0:0 :-9223372036854775808:0:0 :ab:0:0]",
		"0 h hash 0 [a:1:0:9 b::0:0]", "0 z zset 0 [:m:-Inf:0]",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestInvalidListpacksAreRejected(t *testing.T) {
	for name, pack := range map[string]string{
		"no end marker":         listpackOf(2, "\x01\x01\x02\x01\x00"),
		"early end marker":      listpackOf(2, "\x01\x01\x02\x01\xff\xff"),
		"more than counted":     listpackOf(2, "\x01\x01\x02\x01\x03\x01\x04\x01\xff"),
		"fewer than counted":    listpackOf(4, "\x01\x01\x02\x01\xff"),
		"wrong back-length":     listpackOf(2, "\x01\x02\x02\x01\xff"),
		"string past the end":   listpackOf(2, "\x01\x01\x85a\xff"),
		"field without value":   listpackOf(1, "\x01\x01\xff"),
		"shorter than a header": rdbText("\xff"),
	} {
		if got, _, err := describe(handMade("\x10\x01h", pack)); !errors.As(err, new(Error)) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}
