package keymoves

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// command is the words of a Redis command.
type command []string

func cmd(words ...any) (c command) {
	for _, w := range words {
		c = append(c, fmt.Sprint(w))
	}
	return c
}

func (c command) String() string { return fmt.Sprintf("%.40q", []string(c[:min(len(c), 8)])) }

// conn is a Redis client that pipelines binary commands. Unlike redistest.Conn, it may be used
// outside the test's goroutine: a broken connection answers with error replies.
type conn struct {
	net.Conn
	in    *bufio.Reader
	redis bool   // a real one, which listens on a Unix socket
	table string // the selected one, if any
}

func dial(t testing.TB, network, address string) *conn {
	t.Helper()
	c, err := testenv.Dial(network, address)
	if err != nil {
		t.Fatal(err)
	}
	client := &conn{Conn: c, in: bufio.NewReader(c), redis: network == "unix"}
	t.Cleanup(func() { client.Close() })
	return client
}

// redial replaces a connection that the server has closed because of an unknown outcome, and
// reports whether it could.
func (c *conn) redial() bool {
	fresh, err := testenv.Dial("tcp", c.RemoteAddr().String())
	if err != nil {
		return false
	}
	c.Close()
	c.Conn, c.in = fresh, bufio.NewReader(fresh)
	table := c.table
	c.table = "" // a second failure is final
	defer func() { c.table = table }()
	return !c.pipeline(cmd("SELECT", table))[0].IsError()
}

func (c *conn) pipeline(commands ...command) []resp.Reply {
	var out []byte
	for _, words := range commands {
		args := make([][]byte, len(words))
		for i, w := range words {
			args[i] = []byte(w)
		}
		out = resp.AppendCommand(out, args...)
	}
	_ = c.SetDeadline(time.Now().Add(testenv.Timeout))
	_, err := c.Write(out)
	replies := make([]resp.Reply, len(commands))
	read := 0
	for err == nil && read < len(replies) {
		if replies[read], err = resp.Read(c.in); err == nil {
			read++
		}
	}
	if err != nil {
		code := "BROKEN "
		if c.table != "" && !errors.Is(err, os.ErrDeadlineExceeded) && c.redial() {
			code = "UNKNOWN "
		}
		for i := read; i < len(replies); i++ {
			replies[i] = resp.Reply{Kind: '-', Text: []byte(code + err.Error())}
		}
	}
	return replies
}

// do runs a command, and repeats it while the server says that it was not executed.
func (c *conn) do(words command) (reply resp.Reply) {
	_ = testenv.Poll(testenv.Timeout, func() error { // the last reply shows the failure
		if reply = c.pipeline(words)[0]; errorCode(reply) == "TRYAGAIN" {
			return failure(reply)
		}
		return nil
	})
	return reply
}

// transaction returns the reply to EXEC, and repeats commands that were refused or timed out.
func (c *conn) transaction(commands ...command) (reply resp.Reply, err error) {
	all := append(append([]command{{"MULTI"}}, commands...), command{"EXEC"})
	_ = testenv.Poll(testenv.Timeout, func() error { // likewise
		if reply = c.pipeline(all...)[len(all)-1]; errorCode(reply) == "TRYAGAIN" || timedOut(reply) {
			return failure(reply)
		}
		return nil
	})
	return reply, failure(reply)
}

func failure(r resp.Reply) error {
	if r.IsError() {
		return fmt.Errorf("%s", r.Text)
	}
	return nil
}

func errorCode(r resp.Reply) string {
	if !r.IsError() {
		return ""
	}
	code, _, _ := strings.Cut(string(r.Text), " ")
	return code
}

// timedOut reports the reply of a starved server, which may leave the outcome of a write unknown.
func timedOut(r resp.Reply) bool {
	return errorCode(r) == "UNKNOWN" || r.IsError() && strings.Contains(string(r.Text), "ERR ERR_TIMEOUT")
}

// render returns a reply as text. Of an error only the code counts, because the texts may differ.
func render(r resp.Reply) string {
	switch {
	case r.IsError():
		return "-" + errorCode(r)
	case r.IsNull():
		return "null"
	case r.Kind != '*':
		return string(r.Text)
	}
	return "[" + strings.Join(renderEach(r.Items), " ") + "]"
}

func renderEach(replies []resp.Reply) []string {
	texts := make([]string, len(replies))
	for i, r := range replies {
		texts[i] = render(r)
	}
	return texts
}
