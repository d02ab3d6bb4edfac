package loop

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"testing"

	"pegasus/netcore/largebuf"
	"pegasus/netcore/testenv"
)

// attaching is an echo that attaches large frames to its output, straight from its input.
func attaching() *echo {
	e := newEcho()
	e.onData = func(s *Session, in []byte) (used, need int, err error) {
		for need = 4; len(in)-used >= need; need = 4 {
			if need += int(binary.BigEndian.Uint32(in[used:])); len(in)-used < need {
				break
			}
			if f := in[used : used+need]; largebuf.Is(f) {
				s.Attach(f)
			} else {
				s.SetOut(append(s.Out(), f...))
			}
			used += need
		}
		return used, need, nil
	}
	return e
}

func TestLargeInputIsNeverOverwrittenAndOutputKeepsItsOrder(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	var stream []byte
	for _, size := range []int{10, 3 << 20, 10, 1<<20 + 1, 6 << 20, 1<<20 - 4, 2 << 20, 100 << 10, 2 << 20, 1} {
		body := make([]byte, size)
		_, _ = random.Read(body) // it cannot fail
		stream = append(stream, frame(body)...)
	}
	c := dial(t, startLoop(t, Config{}, attaching()))
	sent := make(chan error, 1)
	go func() {
		_, err := c.Write(stream)
		sent <- err
	}()
	expect(t, c, stream)
	testenv.Must(t, <-sent)
}

func TestAttachedOutputTakesAStepPerTurnAndPrecedesTheClose(t *testing.T) {
	e, large := newEcho(), bytes.Repeat([]byte("x"), 16*largebuf.Step)
	var written, longest uint64
	var session *Session
	e.onData = func(s *Session, in []byte) (int, int, error) {
		session = s
		s.Attach(large)
		s.SetOut(append(s.Out(), "end"...))
		s.Close(nil)
		return len(in), 0, nil
	}
	e.onTurn = func() {
		if session != nil {
			now := session.loop.stats.BytesOut
			written, longest = now, max(longest, now-written)
		}
	}
	l := startLoop(t, Config{}, e)
	c := dial(t, l)
	send(t, c, []byte("?"))
	got, err := io.ReadAll(c)
	testenv.Must(t, err)
	if string(got) != string(large)+"end" {
		t.Errorf("got %d bytes, want %d", len(got), len(large)+3)
	}
	onLoop(t, l, func() {
		if longest == 0 || longest > 2*largebuf.Step {
			t.Errorf("a turn has written %d bytes", longest)
		}
	})
}
