package loop

import (
	"bytes"
	"crypto/tls"
	"net"
	"testing"
	"time"

	"pegasus/netcore/tlsconn"
)

// holder consumes no input, and reports the input that it gets from Drain.
type holder struct {
	*echo
	rest chan []byte
}

func (h holder) Data(s *Session, _ []byte) (consumed, need int, err error) {
	s.Hold()
	return 0, 0, nil
}

func (h holder) Drain(s *Session) { h.rest <- bytes.Clone(s.Unconsumed()) }

func TestHeldInputIsDrainedWhenThePeerDisconnects(t *testing.T) {
	c := newCovers(t, tls.VersionTLS13)
	for _, secure := range []bool{false, true} {
		h, config := holder{newEcho(), make(chan []byte, 1)}, Config{}
		if secure {
			config.TLS = tlsconn.NewGate(c.server, true, nil)
		}
		var conn net.Conn = dial(t, startLoop(t, config, h))
		if secure {
			conn = tls.Client(conn, c.client)
		}
		input := bytes.Repeat([]byte("input"), 20_000)
		send(t, conn, input)
		if err := conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		select {
		case rest := <-h.rest:
			if !bytes.Equal(rest, input) {
				t.Errorf("TLS %v: got %d of %d bytes", secure, len(rest), len(input))
			}
		case <-time.After(patience):
			t.Fatalf("TLS %v: Drain was not called", secure)
		}
	}
}
