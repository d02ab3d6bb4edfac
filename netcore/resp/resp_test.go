package resp

import (
	"errors"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

func words(p *Parser) (out []string) {
	for _, w := range p.Words {
		out = append(out, string(w))
	}
	return out
}

func TestParser(t *testing.T) {
	for _, tc := range []struct {
		in   string
		want []string
		rest string
		bad  string
	}{
		{in: "*2\r\n$3\r\nGET\r\n$1\r\na\r\n*1\r\n", want: []string{"GET", "a"}, rest: "*1\r\n"},
		{in: "*2\r\n$0\r\n\r\n$-1\r\n", want: []string{"", ""}},
		{in: "* 1\r\n$0x4\r\nPING\r\n", want: []string{"PING"}},
		{in: "*0\r\nx", rest: "x"},
		{in: "*-1\r\n"},
		{in: "SET  a\t\"b \\x00\\n\"  'it''s'\n", bad: "unbalanced quotes"},
		{in: "SET  a\t\"b \\x00\\n\"  'it\\'s'\r\n", want: []string{"SET", "a", "b \x00\n", "it's"}},
		{in: "\r\nPING\r\n", rest: "PING\r\n"},
		{in: "*1\r\n$4\r\nPINGxx", bad: "expected CR LF"},
		{in: "*1\r\n:5\r\n", bad: "expected '$', got ':'"},
		{in: "*x\r\n", bad: "invalid multibulk length"},
		{in: "*99999999999999999999\r\n", bad: "invalid multibulk length"},
		{in: "*2147483647\r\n", bad: "invalid multibulk length"},
		{in: "*1\r\n$2147483647\r\n", bad: "invalid bulk length"},
		{in: "*1\r\n$-2\r\n", bad: "invalid bulk length"},
		{in: "*1\r\n" + strings.Repeat("$", 70_000), bad: "invalid bulk length"},
		{in: strings.Repeat("a", 70_000), bad: "too big inline request"},
	} {
		p := Parser{MaxBytes: 1 << 20}
		n, _, err := p.Next([]byte(tc.in))
		if tc.bad != "" {
			if err == nil || !strings.Contains(err.Error(), tc.bad) {
				t.Errorf("%.40q: %v, want %q", tc.in, err, tc.bad)
			}
			continue
		}
		if err != nil || tc.in[n:] != tc.rest || !reflect.DeepEqual(words(&p), tc.want) {
			t.Errorf("%.40q: %q and %q are left, %v", tc.in, words(&p), tc.in[n:], err)
		}
	}
}

// TestPieces gives the parser whatever has come, as connections do: it asks for no more than there
// is, and finds the same as in one piece.
func TestPieces(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 3000 {
		var in []byte
		var want [][]string
		for range 1 + r.IntN(4) {
			var w [][]byte
			var s []string
			for range 1 + r.IntN(5) {
				b := make([]byte, r.IntN(30))
				for i := range b {
					b[i] = byte(r.Uint32())
				}
				w, s = append(w, b), append(s, string(b))
			}
			in, want = AppendCommand(in, w...), append(want, s)
		}
		p := Parser{MaxBytes: 1 << 20}
		var got [][]string
		at, need := 0, 0
		for have := 0; have < len(in); {
			have = min(len(in), have+1+r.IntN(20))
			for have-at > 0 && have-at >= need {
				n, more, err := p.Next(in[at:have:have])
				if err != nil {
					t.Fatalf("%q: %v", in, err)
				}
				need = more
				if n == 0 {
					if at+need > len(in) {
						t.Fatalf("%q: there are %d bytes, it wants %d", in, len(in)-at, need)
					}
					break
				}
				got, at = append(got, words(&p)), at+n
			}
		}
		if at != len(in) || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q: %q, want %q", in, got, want)
		}
	}
}

// FuzzParser holds it to its contract whatever comes: words are views into the command, and
// progress or a need for more.
func FuzzParser(f *testing.F) {
	f.Add([]byte("*2\r\n$3\r\nGET\r\n$1\r\na\r\nPING\r\n"))
	f.Add([]byte("*3\r\n$-1\r\n$0x2\r\nab\r\n"))
	f.Add([]byte("'\\"))
	f.Fuzz(func(t *testing.T, in []byte) {
		p := Parser{MaxBytes: 1 << 16}
		for len(in) > 0 {
			n, need, err := p.Next(in)
			var e Error
			switch {
			case err != nil && !errors.As(err, &e):
				t.Fatal(err)
			case err != nil:
				return
			case n > len(in) || n == 0 && need <= len(in):
				t.Fatalf("%q: took %d, needs %d", in, n, need)
			case n == 0:
				return
			}
			in = in[n:]
		}
	})
}

func TestReplies(t *testing.T) {
	all := func(w *Writer) string {
		w.Status("OK")
		w.Error("ERR two\r\nlines")
		w.Int(-7)
		w.Text("a")
		w.Null()
		w.NullArray()
		w.Double(2.5)
		w.Map(1)
		w.Yes(true)
		w.Set(0)
		w.Verbatim("hi")
		return string(w.B)
	}
	if got, want := all(&Writer{}), "+OK\r\n-ERR two  lines\r\n:-7\r\n$1\r\na\r\n$-1\r\n*-1\r\n$3\r\n2.5\r\n*2\r\n:1\r\n*0\r\n$2\r\nhi\r\n"; got != want {
		t.Errorf("RESP2\n got %q\nwant %q", got, want)
	}
	if got, want := all(&Writer{V3: true}), "+OK\r\n-ERR two  lines\r\n:-7\r\n$1\r\na\r\n_\r\n_\r\n,2.5\r\n%1\r\n:1\r\n~0\r\n=6\r\ntxt:hi\r\n"; got != want {
		t.Errorf("RESP3\n got %q\nwant %q", got, want)
	}
	nested := "*2\r\n%1\r\n+a\r\n$2\r\n\r\n\r\n*-1\r\n"
	if n := Size([]byte(nested + "+OK\r\n")); n != len(nested) {
		t.Errorf("the first reply has %d bytes, want %d", n, len(nested))
	}
}

func TestFloats(t *testing.T) {
	for f, want := range map[float64]string{
		1: "1", 2.5: "2.5", 1e16: "10000000000000000", 1e20: "1e+20", 1e-7: "1e-07", 0.1: "0.1", math.Inf(-1): "-inf", -0.5: "-0.5",
	} {
		if got := string(AppendFloat(nil, f)); got != want {
			t.Errorf("%v is written %q, want %q", f, got, want)
		}
		if back, ok := ParseFloat([]byte(want)); !ok || back != f {
			t.Errorf("%q is read as %v, %v", want, back, ok)
		}
	}
	for _, s := range []string{"", "nan", "1_0", "1e400", "x", " 1"} {
		if f, ok := ParseFloat([]byte(s)); ok {
			t.Errorf("%q is read as %v", s, f)
		}
	}
}
