package loop

import (
	"errors"
	"net"
	"testing"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"pegasus/netcore/testenv/heldport"
)

func TestPortCheckAcceptsNoConnection(t *testing.T) {
	address := heldport.Address(t)
	checked := make(chan error)
	go func() {
		var err error
		for i := 0; i < 5000 && err == nil; i++ {
			err = CheckPortsFree([]string{address}, zap.NewNop())
		}
		checked <- err
	}()
	for {
		select {
		case err := <-checked:
			if err != nil {
				t.Fatal(err)
			}
			return
		default:
		}
		if conn, err := net.Dial("tcp", address); !errors.Is(err, unix.ECONNREFUSED) {
			if err == nil {
				conn.Close()
			}
			t.Fatalf("a dial was not refused: %v; the checks: %v", err, <-checked)
		}
	}
}

func TestPortCheckFindsListenersOfOverlappingAddresses(t *testing.T) {
	ln, err := net.Listen("tcp", heldport.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	for host, want := range map[string]error{
		"127.0.0.1": unix.EADDRINUSE, "localhost": unix.EADDRINUSE, "0.0.0.0": unix.EADDRINUSE, "": unix.EADDRINUSE,
		"127.0.0.2": nil,
	} {
		if err := CheckPortsFree([]string{net.JoinHostPort(host, port)}, zap.NewNop()); !errors.Is(err, want) {
			t.Errorf("host %q: %v, want %v", host, err, want)
		}
	}
}
