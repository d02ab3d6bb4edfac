package keymoves

import (
	"bufio"
	"fmt"
	"net"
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
	redis bool // a real one, which listens on a Unix socket
}

func dial(t testing.TB, network, address string) *conn {
	t.Helper()
	c, err := net.Dial(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &conn{c, bufio.NewReader(c), network == "unix"}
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
	for i := range replies {
		if err == nil {
			replies[i], err = resp.Read(c.in)
		}
		if err != nil {
			replies[i] = resp.Reply{Kind: '-', Text: []byte("BROKEN " + err.Error())}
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

// timedOut reports the reply of a starved server, which leaves the outcome of a write unknown.
func timedOut(r resp.Reply) bool {
	return r.IsError() && strings.HasPrefix(string(r.Text), "ERR ERR_TIMEOUT")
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
