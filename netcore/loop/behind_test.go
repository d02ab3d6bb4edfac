package loop

import (
	"bytes"
	"io"
	"testing"
)

// Large output arrives whole, and its session is reported as behind. Small output is not.
func TestOnBehind(t *testing.T) {
	h := newEcho()
	opened := make(chan Ref, 1)
	h.onOpened = func(s *Session) error { opened <- s.Ref(); return nil }
	behind := make(chan Ref, 8)
	l := startLoop(t, Config{OnBehind: func(s *Session) { behind <- s.Ref() }}, h)
	out := make([]byte, 30<<20)
	for i := range out {
		out[i] = byte(i >> 8)
	}
	var ref Ref
	for _, size := range []int{100, len(out)} {
		conn := dial(t, l)
		ref = wait(t, opened)
		onLoop(t, l, func() {
			s := l.Session(ref)
			s.SetOut(append(s.Out(), out[:size]...))
		})
		got := make([]byte, size)
		if _, err := io.ReadFull(conn, got); err != nil || !bytes.Equal(got, out[:size]) {
			t.Fatalf("%d bytes of output did not arrive as written (%v)", size, err)
		}
	}
	if got := wait(t, behind); got != ref || len(behind) > 0 {
		t.Errorf("%v and %d more are behind, want only %v", got, len(behind), ref)
	}
}
