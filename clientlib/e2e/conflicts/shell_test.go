package conflicts

import (
	"bytes"
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// command is a shell that runs in the background.
type command struct {
	mu    sync.Mutex
	out   bytes.Buffer
	ended bool
	err   error
}

func startShell(t *testing.T, w *fixture.World, line string) *command {
	t.Helper()
	c, cmd := &command{}, exec.CommandContext(t.Context(), w.Program, strings.Fields("--timeout 90s "+line)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = w.Env, c, c
	testenv.Must(t, cmd.Start())
	go func() {
		err := cmd.Wait()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.ended, c.err = true, err
	}()
	return c
}

func (c *command) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.Write(b)
}

func (c *command) status() (out string, ended bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.String(), c.ended, c.err
}

// await waits until the command has ended or, unless it is empty, has printed a text.
func (c *command) await(t *testing.T, text string) (out string, ended bool, err error) {
	t.Helper()
	if testenv.Poll(testenv.Timeout, func() error {
		if out, ended, err = c.status(); ended || text != "" && strings.Contains(out, text) {
			return nil
		}
		return io.EOF
	}) != nil {
		testenv.TimedOut(t, "the shell is still running:\n%s", out)
	}
	return out, ended, err
}

func (c *command) succeeds(t *testing.T) {
	t.Helper()
	if out, _, err := c.await(t, ""); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}

// holdBlock starts a proxy to a meta server that delays the step in which a replacement blocks its
// clients. Other requests pass, so the replacement keeps its copy.
func holdBlock(t *testing.T, meta string) (address string, reached func() bool, release func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	t.Cleanup(func() { listener.Close() })
	var mu sync.Mutex
	var held []func()
	var released bool
	forward := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", meta)
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(client, server) }()
		magic := []byte("THFT") // starts every request
		for buf := make([]byte, 1<<16); err == nil; {
			var n int
			n, err = client.Read(buf)
			mu.Lock()
			for i, frame := range bytes.Split(buf[:n], magic) {
				if i > 0 {
					frame = append(bytes.Clone(magic), frame...)
				}
				send := func() { _, _ = server.Write(frame) } // the shell reports a broken connection
				if !released && bytes.Contains(frame, []byte("table.replace")) && bytes.Contains(frame, []byte(proto.ReplaceBlock)) {
					held = append(held, send)
				} else {
					send()
				}
			}
			mu.Unlock()
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	reached = func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(held) > 0
	}
	return listener.Addr().String(), reached, func() {
		mu.Lock()
		defer mu.Unlock()
		released = true
		held[len(held)-1]() // the shell has given up the earlier ones
	}
}
