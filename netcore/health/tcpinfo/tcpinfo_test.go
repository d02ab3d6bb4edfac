package tcpinfo

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// A receiver that does not read is slow, not unreachable. Dead paths need network namespaces, and
// are tested in clientlib/e2e/faults.
func TestFullReceiverCausesNoRetransmissions(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// A dead path would have had three retransmissions by then.
	err = conn.SetWriteDeadline(time.Now().Add(2 * time.Second))
	for chunk := make([]byte, 1<<20); err == nil; {
		_, err = conn.Write(chunk)
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal(err)
	}
	// One is possible, if the receiver ran out of memory before it had closed its window.
	if n := ConnRetransmissions(conn); n > 1 {
		t.Errorf("%d retransmissions", n)
	}
}
