package loop

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/netcore/testenv"
)

// vitalFrame is the length of frames that make a connection vital in these tests.
const vitalFrame = 33

func vital(first []byte) bool { return bytes.Equal(first, []byte{0, 0, 0, vitalFrame}) }

// starved runs a loop in a process of its own that may have 128 files open, and has the frames
// "take" and "give back" remove and restore all free descriptors. They change the limit, which is
// atomic: a connection that is accepted while only a few descriptors are free is refused.
func starved(t *testing.T) error {
	limit := unix.Rlimit{Cur: 128, Max: 128}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	h := newEcho()
	h.onData = func(s *Session, in []byte) (int, int, error) {
		var err error
		switch {
		case bytes.HasSuffix(in, []byte("take")):
			err = unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: limit.Max})
		case bytes.HasSuffix(in, []byte("give back")):
			err = unix.Setrlimit(unix.RLIMIT_NOFILE, &limit)
		}
		if err != nil {
			return 0, 0, err
		}
		return h.frames(s, in)
	}
	l := startLoop(t, Config{Vital: vital}, h)
	fmt.Println("address:", l.Addrs()[0])
	_, err := io.Copy(io.Discard, os.Stdin) // until the test ends
	return err
}

// A server whose connections use up its descriptors refuses more, keeps those that it has, has
// files left for others, and is well when connections go.
func TestOutOfDescriptors(t *testing.T) {
	if os.Getenv("LOOP_STARVED") != "" {
		if err := starved(t); err != nil {
			t.Fatal(err)
		}
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestOutOfDescriptors$")
	cmd.Env = append(os.Environ(), "LOOP_STARVED=1")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	lines.Scan()
	address, ok := strings.CutPrefix(lines.Text(), "address: ")
	defer func() {
		stdin.Close()
		for lines.Scan() {
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("the server ended badly: %v", err)
		}
	}()
	if !ok {
		t.Fatalf("no server: %q", lines.Text())
	}

	connect := func() net.Conn {
		c, err := net.DialTimeout("tcp", address, patience)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
			t.Fatal(err)
		}
		return c
	}
	served := func(c net.Conn, f []byte) bool {
		got := make([]byte, len(f))
		if _, err := c.Write(f); err != nil {
			return false
		}
		_, err := io.ReadFull(c, got)
		return err == nil && bytes.Equal(got, f)
	}
	f := frame([]byte("x"))
	first := connect()
	var others []net.Conn
	refused := 0
	for range 200 {
		c := connect()
		if served(c, f) {
			others = append(others, c)
		} else {
			refused++
		}
	}
	if len(others) < 50 || refused < 75 {
		t.Errorf("%d connections are served and %d refused, of 128 descriptors", len(others), refused)
	}
	if !served(first, f) {
		t.Fatal("a connection from before does not work")
	}
	if !served(connect(), frame(make([]byte, vitalFrame))) {
		t.Error("a vital connection is refused")
	}

	// With not one descriptor left connections wait.
	if !served(first, frame([]byte("take"))) {
		t.Fatal("the server does not answer")
	}
	waits := connect()
	if _, err := waits.Write(frame(make([]byte, vitalFrame))); err != nil {
		t.Fatal(err)
	}
	if !served(first, frame([]byte("give back"))) {
		t.Fatal("a connection from before does not work when there is no descriptor left")
	}
	expect(t, waits, frame(make([]byte, vitalFrame)))

	for _, c := range others {
		c.Close()
	}
	testenv.Eventually(t, "a new connection that is served", func() bool { return served(connect(), f) })
}

// Beyond the limit of sessions only a connection that is vital is served, and one that the process
// dialled.
func TestVitalBeyondTheLimit(t *testing.T) {
	h := newEcho()
	l := startLoop(t, Config{MaxSessions: 2, Vital: vital}, h)
	f, important := frame([]byte("x")), frame(make([]byte, vitalFrame))
	held := []net.Conn{dial(t, l), dial(t, l)}
	for _, c := range held {
		send(t, c, f)
		expect(t, c, f)
	}
	peer := dial(t, l)
	send(t, peer, important[:3])
	other := dial(t, l)
	send(t, other, f)
	expectClosed(t, other)
	send(t, peer, important[3:])
	expect(t, peer, important)
	send(t, peer, f)
	expect(t, peer, f)

	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	ours, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Adopt(ours, nil); err != nil {
		t.Fatalf("a connection of our own is refused: %v", err)
	}
	testenv.Eventually(t, "the count of refusals", func() bool { return l.Snapshot().Refused == 1 })
}
