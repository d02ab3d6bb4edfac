//go:build system

package netlab

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

// The faults have their stated effect on a client's connections to a real server.
func TestFaultsAffectConnections(t *testing.T) {
	t.Parallel()
	if !Isolate(t) {
		return
	}
	l := Start(t, onebox.Options{Metas: 1, Replicas: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}}})
	host := l.Hosts[0]
	const silence, small, large = 200 * time.Millisecond, 10, 3000
	dial := func() net.Conn {
		t.Helper()
		conn, err := net.DialTimeout("tcp", host.Redis, testcluster.Timeout)
		l.Must(err)
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	echo := func(conn net.Conn, size int, timeout time.Duration) error {
		l.Must(conn.SetDeadline(time.Now().Add(timeout)))
		word := strings.Repeat("x", size)
		_, err := fmt.Fprintf(conn, "ECHO %s\r\n", word)
		if err == nil {
			_, err = io.ReadFull(conn, make([]byte, len(fmt.Sprintf("$%d\r\n%s\r\n", size, word))))
		}
		return err
	}
	expectSilence := func(fault string, conn net.Conn, size int) {
		t.Helper()
		if err := echo(conn, size, silence); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: got %v, want a timeout", fault, err)
		}
	}

	conn := dial()
	end := l.Unplug(host)
	expectSilence("unplugged", conn, small)
	end()

	conn = dial()
	end = l.Impair(Fault{MaxSize: 1400}, host)
	l.Must(echo(conn, small, testcluster.Timeout))
	expectSilence("large packets", conn, large)
	end()

	conn = dial()
	end = l.Impair(Fault{ForgetFlows: true}, host)
	expectSilence("an established flow", conn, small)
	l.Must(echo(dial(), large, testcluster.Timeout))
	end()

	conn = dial()
	const delay = 50 * time.Millisecond
	l.Impair(Fault{Delay: delay}, host)
	start := time.Now()
	l.Must(echo(conn, small, testcluster.Timeout))
	if took := time.Since(start); took < 2*delay {
		t.Errorf("a round trip took %v with a delay of %v each way", took, delay)
	}
}
