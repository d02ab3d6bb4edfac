package loop

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"pegasus/netcore/testenv"
	"pegasus/netcore/tlsconn"
)

// lateEcho sends its greeting at once, and echoes its input only after that has ended.
type lateEcho struct {
	*Session
	consumed atomic.Int64
}

func (*lateEcho) Idle() bool       { return false }
func (e *lateEcho) PeerEnded()     { e.Release() }
func (e *lateEcho) InputConsumed() { e.Close(io.EOF) }

type lateHandler struct {
	*echo
	late     *lateEcho
	greeting []byte
}

func (h *lateHandler) Opened(s *Session) error {
	h.late.Session = s
	s.AllowHalfClose(h.late)
	return h.echo.Opened(s)
}

func (h *lateHandler) Data(s *Session, in []byte) (consumed, need int, err error) {
	s.SetOut(append(s.Out(), h.greeting...))
	h.greeting = nil
	if s.half.stage == inputOpen {
		s.Hold()
		return 0, 0, nil
	}
	h.late.consumed.Add(int64(len(in)))
	s.SetOut(append(s.Out(), in...))
	return len(in), 0, nil
}

// The greeting exceeds the socket's buffers, so the library has output when the input ends.
func TestHalfClosedSessionSendsAllOutput(t *testing.T) {
	covers := newCovers(t, tls.VersionTLS13)
	greeting, input := make([]byte, 0, 12<<20), bytes.Repeat([]byte("input"), 20_000)
	for i := 0; len(greeting) < 11<<20; i++ {
		greeting = fmt.Append(greeting, i, " ", string(input[:200]))
	}
	for name, mode := range modes {
		for _, secure := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/tls=", secure), func(t *testing.T) {
				h, config := &lateHandler{newEcho(), new(lateEcho), greeting}, Config{LibraryWaits: mode}
				if secure {
					config.TLS = tlsconn.NewGate(covers.server, true, nil)
				}
				l := startLoop(t, config, h)
				socket := dial(t, l)
				var conn net.Conn = socket
				if secure {
					conn = tls.Client(conn, covers.client)
				}
				send(t, conn, input)
				if secure {
					_ = conn.(*tls.Conn).CloseWrite() // a failure shows in the output
				}
				if err := socket.CloseWrite(); err != nil {
					t.Fatal(err)
				}
				testenv.Eventually(t, "the session is detached", func() (detached bool) {
					onLoop(t, l, func() { detached = h.late.Session != nil && h.late.half.detached })
					return detached
				})
				got, err := io.ReadAll(conn)
				if err != nil || !bytes.Equal(got, append(greeting[:len(greeting):len(greeting)], input...)) {
					t.Errorf("got %d of %d bytes, and then %v", len(got), len(greeting)+len(input), err)
				}
			})
		}
	}
}

func TestInputOutlivesAReset(t *testing.T) {
	h := &lateHandler{newEcho(), new(lateEcho), []byte("hello")}
	conn := dial(t, startLoop(t, Config{}, h))
	send(t, conn, []byte("input"))
	expect(t, conn, []byte("hello"))
	if err := conn.SetLinger(0); err != nil {
		t.Fatal(err)
	}
	conn.Close()
	testenv.Eventually(t, "the session is closed", func() bool { return len(h.closedWith()) == 1 })
	if n := h.late.consumed.Load(); n != int64(len("input")) {
		t.Errorf("the handler got %d bytes", n)
	}
}
