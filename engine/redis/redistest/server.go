// Package redistest runs a real Redis server for comparison tests.
package redistest

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// patience is how long a test waits for a Redis.
const patience = testenv.Timeout

// Start runs a Redis for the test and returns the path of its socket.
func Start(t testing.TB) string {
	t.Helper()
	return StartWith(t)
}

// StartWith is Start with more options of redis-server.
func StartWith(t testing.TB, options ...string) string {
	t.Helper()
	return start(t, "redis-server", options)
}

// StartNewest is StartWith for Redis 8, which has commands that Debian's release lacks.
func StartNewest(t testing.TB, options ...string) string {
	t.Helper()
	return start(t, "redis8-server", options)
}

// StartValkey is StartWith for Valkey 9.
func StartValkey(t testing.TB, options ...string) string {
	t.Helper()
	return start(t, "valkey9-server", options)
}

func start(t testing.TB, name string, options []string) string {
	t.Helper()
	program := testenv.Program(t, name)
	dir, err := os.MkdirTemp("", "redis") // socket paths have a short length limit
	if err != nil {
		t.Fatal(err)
	}
	socket := filepath.Join(dir, "s")
	cmd := exec.Command(program, "--port", "0", "--unixsocket", socket, "--dir", dir, "--save", "", "--appendonly", "no")
	cmd.Args = append(cmd.Args, options...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		_ = os.RemoveAll(dir)
	})
	for end := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		c, err := net.Dial("unix", socket)
		if err == nil {
			c.Close()
			return socket
		}
		if time.Now().After(end) {
			t.Fatalf("Redis does not listen: %v", err)
		}
	}
}

// Conn is a connection to any server that speaks RESP.
type Conn struct {
	t        testing.TB
	conn     net.Conn
	in       *bufio.Reader
	received bytes.Buffer // read from conn, and not yet returned as a reply
}

// Dial connects; an address with a slash is a socket.
func Dial(t testing.TB, address string) *Conn {
	t.Helper()
	c, err := TryDial(t, address)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TryDial is Dial for a server that may be down.
func TryDial(t testing.TB, address string) (*Conn, error) {
	network := "tcp"
	if filepath.IsAbs(address) {
		network = "unix"
	}
	conn, err := testenv.Dial(network, address)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { conn.Close() })
	c := &Conn{t: t, conn: conn}
	c.in = bufio.NewReader(io.TeeReader(conn, &c.received))
	return c, nil
}

// Redial replaces a connection that the server has closed. The new one has none of its state.
func (c *Conn) Redial() {
	c.t.Helper()
	c.conn.Close()
	c.conn = Dial(c.t, c.conn.RemoteAddr().String()).conn
	c.received.Reset()
	c.in.Reset(io.TeeReader(c.conn, &c.received))
}

// Send writes bytes.
func (c *Conn) Send(b []byte) {
	c.t.Helper()
	_ = c.conn.SetDeadline(time.Now().Add(patience))
	if _, err := c.conn.Write(b); err != nil {
		c.t.Fatal(err)
	}
}

// Do sends a command, typed as a line, and returns the bytes of its reply.
func (c *Conn) Do(line string) string {
	c.t.Helper()
	reply, err := c.Try(line)
	if err != nil {
		c.t.Fatal(err)
	}
	return reply
}

// Try is Do for a connection that may break.
func (c *Conn) Try(line string) (string, error) {
	words, ok := resp.Split(nil, []byte(line))
	if !ok {
		return "", errors.New("unbalanced quotes in " + line)
	}
	_ = c.conn.SetDeadline(time.Now().Add(patience))
	if _, err := c.conn.Write(resp.AppendCommand(nil, words...)); err != nil {
		return "", err
	}
	return c.reply()
}

// Reply takes the next reply.
func (c *Conn) Reply() string {
	c.t.Helper()
	reply, err := c.reply()
	if err != nil {
		c.t.Fatal(err)
	}
	return reply
}

// Close ends the connection.
func (c *Conn) Close() { c.conn.Close() }

// EndInput half-closes the connection.
func (c *Conn) EndInput() {
	if err := c.conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		c.t.Error(err)
	}
}

// Closed waits until the server has ended the connection and returns what came before that.
func (c *Conn) Closed() string {
	c.t.Helper()
	_ = c.conn.SetDeadline(time.Now().Add(patience))
	rest, err := io.ReadAll(c.in)
	if err != nil && errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatal("the connection is still open")
	}
	return string(rest)
}

// reply returns the next reply as it was on the wire.
func (c *Conn) reply() (string, error) {
	r, err := resp.Read(c.in)
	return string(c.received.Next(r.Size)), err
}
