package heldport

import (
	"errors"
	"net"
	"strconv"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// A server comes and goes on a port that is held, and there are no two of them.
func TestServersComeAndGo(t *testing.T) {
	first := Take(t, 3)
	for port := first; port < first+3; port++ {
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		if _, err := net.Dial("tcp", address); !errors.Is(err, unix.ECONNREFUSED) {
			t.Fatalf("%s, on which nobody listens: %v", address, err)
		}
		for range 3 {
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			c, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := net.Listen("tcp", address); !errors.Is(err, unix.EADDRINUSE) {
				t.Errorf("a second server: %v", err)
			}
			if err := errors.Join(c.Close(), l.Close()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A reserved port is never assigned as an ephemeral port, to a listener or a connection, nor by
// another search for consecutive ports.
func TestPortsAreHeld(t *testing.T) {
	port := Take(t, 1)
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.Bind(fd, &unix.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}); !errors.Is(err, unix.EADDRINUSE) {
		t.Errorf("port %d in a row of another test: %v", port, err)
	}
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	// ask has the kernel choose a port between two, for a server and for a connection.
	ask := func(from, to int) (listen, dial error) {
		between := func(_, _ string, c syscall.RawConn) (failed error) {
			return errors.Join(c.Control(func(fd uintptr) {
				const localPortRange = 51 // IP_LOCAL_PORT_RANGE: the last port is in the upper half, the first one in the lower
				failed = unix.SetsockoptInt(int(fd), unix.SOL_IP, localPortRange, to<<16|from)
			}), failed)
		}
		l, listen := (&net.ListenConfig{Control: between}).Listen(t.Context(), "tcp4", "127.0.0.1:0")
		if listen == nil {
			l.Close()
		}
		c, dial := (&net.Dialer{Control: between}).Dial("tcp4", server.Addr().String())
		if dial == nil {
			c.Close()
		}
		return listen, dial
	}
	if listen, dial := ask(port-5000, port+1000); errors.Is(listen, unix.ENOPROTOOPT) {
		t.Skip("this kernel chooses from the same ports for all")
	} else if listen != nil || dial != nil {
		t.Fatalf("one of many ports: %v, %v", listen, dial)
	}
	if listen, dial := ask(port, port); !errors.Is(listen, unix.EADDRINUSE) || !errors.Is(dial, unix.EADDRNOTAVAIL) {
		t.Errorf("port %d, which is held: %v, %v", port, listen, dial)
	}
}
