package resp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

// stream has the smallest buffer, so that lines and strings exceed it.
func stream(in string) *bufio.Reader { return bufio.NewReaderSize(strings.NewReader(in), 16) }

func describe(r Reply) string {
	if r.IsNull() {
		return "null"
	}
	text := string(r.Kind) + string(r.Text)
	for _, item := range r.Items {
		text += "[" + describe(item) + "]"
	}
	return text
}

func TestEveryKindOfReplyIsRead(t *testing.T) {
	long := strings.Repeat("x", 3*maxLine)
	for wire, want := range map[string]string{
		"+OK\r\n": "+OK", "-ERR longer than the buffer\r\n": "-ERR longer than the buffer",
		":-7\r\n": ":-7", ",1.5\r\n": ",1.5", "#t\r\n": "#t", "(12\r\n": "(12",
		"$-1\r\n": "null", "*-1\r\n": "null", "_\r\n": "null",
		"$0\r\n\r\n": "$", "$4\r\na\r\nb\r\n": "$a\r\nb", "=5\r\ntxt:a\r\n": "=txt:a", "!3\r\nERR\r\n": "!ERR",
		"*0\r\n": "*", "*2\r\n*1\r\n-E\r\n_\r\n": "*[*[-E]][null]", "~1\r\n:1\r\n": "~[:1]", ">1\r\n:1\r\n": ">[:1]",
		"%1\r\n+a\r\n:1\r\n": "%[+a][:1]", "|1\r\n+a\r\n:1\r\n": "|[+a][:1]",

		fmt.Sprintf("$%d\r\n%s\r\n", len(long), long): "$" + long,
	} {
		two := wire + "+next\r\n"
		decoded, err := Decode([]byte(two))
		if err != nil || describe(decoded) != want || decoded.Size != len(wire) || Size([]byte(two)) != len(wire) {
			t.Errorf("%.40q: decoded %.40q of %d bytes, %v", wire, describe(decoded), decoded.Size, err)
		}
		in := stream(two)
		read, err := Read(in)
		next, _ := Read(in)
		if err != nil || !reflect.DeepEqual(read, decoded) || describe(next) != "+next" {
			t.Errorf("%.40q: read %.40q, then %q, %v", wire, describe(read), describe(next), err)
		}
	}
}

func TestMalformedRepliesAreRefused(t *testing.T) {
	for _, wire := range []string{
		"HTTP/1.1 400\r\n", "+OK\n", "?1\r\n", "$\r\n", "$x\r\n", "$-2\r\n", "%-1\r\n", "$1\r\nab\r\n",
		"=1\r\na\r\n", "*9223372036854775807\r\n", "*1\r\n?\r\n",
	} {
		_, decodeErr := Decode([]byte(wire))
		_, readErr := Read(stream(wire))
		for _, err := range []error{decodeErr, readErr} {
			if err == nil || !strings.Contains(err.Error(), "is not in the Redis protocol") {
				t.Errorf("%q: %v", wire, err)
			}
		}
	}
}

func TestReplyLimits(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat("*1\r\n", depth) + ":1\r\n" }
	for wire, want := range map[string]error{
		nested(maxDepth): nil, nested(maxDepth + 1): errTooDeep,
		"$3000000000\r\n": errTooLong, "*3000000000\r\n": errTooLong, "*2000000000\r\n": io.EOF,
	} {
		if _, err := Read(stream(wire)); !errors.Is(err, want) {
			t.Errorf("%.20q: %v, want %v", wire, err, want)
		}
	}
	if _, err := Read(stream("+" + strings.Repeat("x", 2*maxLine) + "\r\n")); err == nil {
		t.Error("a line above the limit is accepted")
	}
	if r, err := ReadHead(stream("$3000000000\r\n")); err != nil || r.Len != 3e9 {
		t.Errorf("the head of a string that the caller streams: %+v, %v", r, err)
	}
}

func TestEmptyLinesAreSkippedAndCounted(t *testing.T) {
	if r, err := Read(stream("\n\r\n:5\r\n")); err != nil || r.Int() != 5 || r.Size != 7 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestHeadsAreParsedWithoutAllocation(t *testing.T) {
	wire := []byte("*2\r\n$3\r\nabc\r\n:12\r\n")
	source := bytes.NewReader(nil)
	in := bufio.NewReader(source)
	if n := testing.AllocsPerRun(10, func() {
		source.Reset(wire)
		in.Reset(source)
		if r, _ := ReadHead(in); r.Count() != 2 || Size(wire) != len(wire) {
			t.Error("wrong result")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func writeRandomReply(w *Writer, rng *rand.Rand, depth int) {
	text, n, elements := strings.Repeat("a\r\n$", rng.IntN(8)), rng.IntN(4), 0
	switch rng.IntN(9 - 3*min(depth/3, 1)) {
	case 0:
		w.Text(text)
	case 1:
		w.Error(text)
	case 2:
		w.Int(rng.Int64())
	case 3:
		w.Null()
	case 4:
		w.Double(rng.NormFloat64())
	case 5:
		w.Verbatim(text)
	case 6:
		w.Array(n)
		elements = n
	case 7:
		w.Set(n)
		elements = n
	case 8:
		w.Map(n)
		elements = 2 * n
	}
	for range elements {
		writeRandomReply(w, rng, depth+1)
	}
}

// A written reply is read back whole and its prefixes are incomplete. After damage, the readers
// still agree on every reply that Decode accepts.
func TestRandomRepliesAreReadAlike(t *testing.T) {
	rng := testenv.Rand(t)
	for range 20000 {
		w := Writer{V3: rng.IntN(2) == 0}
		writeRandomReply(&w, rng, 0)
		if r, err := Decode(w.B); err != nil || r.Size != len(w.B) {
			t.Fatalf("%q: %d bytes, %v", w.B, r.Size, err)
		}
		prefix := w.B[:rng.IntN(len(w.B))]
		if _, err := Decode(prefix); !errors.Is(err, io.ErrUnexpectedEOF) || Size(prefix) != len(prefix) {
			t.Fatalf("prefix %q: %v", prefix, err)
		}
		const damage = "\r\n-019$*%=_x"
		for range rng.IntN(3) {
			w.B[rng.IntN(len(w.B))] = damage[rng.IntN(len(damage))]
		}
		decoded, err := Decode(w.B)
		read, readErr := Read(stream(string(w.B)))
		if size := Size(w.B); err == nil && (!reflect.DeepEqual(read, decoded) || size != decoded.Size) {
			t.Fatalf("%q: decoded %+v, read %+v, %v, size %d", w.B, decoded, read, readErr, size)
		}
	}
}
