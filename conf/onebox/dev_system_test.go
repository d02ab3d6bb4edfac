//go:build system

package onebox

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/testenv"
)

// devContainer is `pegasus-onebox dev` in a network namespace, which is reached only through mapped
// ports, as in a container. Where namespaces are not permitted, it listens on 127.0.0.2 instead.
type devContainer struct {
	cmd         *exec.Cmd
	space       *os.File
	redis, meta string // outside addresses
}

func startDevContainer(t *testing.T, dir string) *devContainer {
	t.Helper()
	var outside [3]net.Listener // Redis, meta server, replica server
	for i := range outside {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		t.Cleanup(func() { l.Close() })
		outside[i] = l
	}
	args := []string{Program(t, "conf/pegasus-onebox"), "--bin", Daemons(t), "dev", "--free-ports", "--dir", dir, "--advertise", outside[2].Addr().String()}
	c := &devContainer{redis: outside[0].Addr().String(), meta: outside[1].Addr().String()}
	isolated := NetworkPossible() == nil
	if isolated {
		c.cmd = exec.Command("sh", append([]string{"-c", `ip link set lo up && exec "$@" --listen 0.0.0.0`, "sh"}, args...)...)
		Private(c.cmd)
	} else {
		c.cmd = exec.Command(args[0], append(args[1:], "--listen", "127.0.0.2")...)
	}
	out, err := c.cmd.StdoutPipe()
	must(t, err)
	c.cmd.Stderr = c.cmd.Stdout
	must(t, c.cmd.Start())
	t.Cleanup(func() { _, _ = c.cmd.Process.Signal(syscall.SIGTERM), c.cmd.Wait() }) // fails after stop
	printed := ""
	for lines := bufio.NewScanner(out); !strings.Contains(printed, "ready in"); printed += lines.Text() + "\n" {
		if !lines.Scan() {
			t.Fatalf("dev ended before it was ready:\n%s", printed)
		}
	}
	if isolated {
		c.space, err = os.Open(fmt.Sprintf("/proc/%d/ns/net", c.cmd.Process.Pid))
		must(t, err)
		t.Cleanup(func() { c.space.Close() })
	}
	p, err := os.ReadFile(dir + "/replica1/replica.toml")
	must(t, err)
	for i, pattern := range []string{`redis://[\d.]+:(\d+)`, `native clients +[\d.]+:(\d+)`, `\[node\]\nlisten = "[\d.]+:(\d+)`} {
		port := regexp.MustCompile(pattern).FindStringSubmatch(printed + string(p))
		if port == nil {
			t.Fatalf("no %s in\n%s", pattern, printed)
		}
		var forwarding sync.WaitGroup
		forwarding.Go(func() { c.forward(outside[i], "127.0.0.2:"+port[1]) })
		t.Cleanup(func() { outside[i].Close(); forwarding.Wait() }) // before the namespace is closed
	}
	return c
}

func (c *devContainer) forward(l net.Listener, to string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		var server net.Conn
		if inside(c.space, func() (err error) { server, err = net.Dial("tcp", to); return err }) != nil {
			client.Close()
			continue
		}
		for _, way := range [][2]net.Conn{{client, server}, {server, client}} {
			go func() {
				_, _ = io.Copy(way[0], way[1]) // an error ends the connection, which the client reports
				way[0].Close()
			}()
		}
	}
}

// redisReply sends inline commands and returns the replies.
func (c *devContainer) redisReply(t *testing.T, commands string) string {
	t.Helper()
	conn, err := net.Dial("tcp", c.redis)
	must(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, commands+"\r\nQUIT\r\n")
	reply, errRead := io.ReadAll(conn)
	must(t, errors.Join(err, errRead))
	return strings.Join(strings.Fields(string(reply)), " ")
}

func TestDevThroughMappedPorts(t *testing.T) {
	t.Parallel()
	testenv.Integration(t)
	dir, key := t.TempDir(), []byte("k")
	// The second start finds the data, and advertises another port.
	for start := range 2 {
		c := startDevContainer(t, dir)
		client, err := clientlib.Dial(clientlib.Options{Metas: []string{c.meta}, Timeout: Timeout})
		must(t, err)
		defer client.Close()
		_, err = client.CreateTable(t.Context(), clientlib.TableSpec{Name: "orders", IfMissing: true})
		must(t, err)
		must(t, client.WaitHealthy(t.Context(), "orders", 1))
		table, err := client.OpenTable(t.Context(), "orders")
		must(t, err)
		if start == 0 {
			must(t, table.SetTTL(t.Context(), key, nil, key, time.Hour))
		}
		if v, err := table.Get(t.Context(), key, nil); err != nil || string(v) != "k" {
			t.Errorf("start %d: %q, %v", start, v, err)
		}
		// Keys without a common hash tag work together only in the single layout.
		commands := "SELECT 15\r\nGET b"
		want := "+OK $1 1 +OK"
		if start == 0 {
			commands, want = "SELECT 15\r\nSET a 1\r\nRENAME a b", "+OK +OK +OK +OK"
		}
		testenv.Succeeds(t, "the Redis commands", func() error {
			if got := c.redisReply(t, commands); got != want {
				return fmt.Errorf("start %d: Redis replied %q, want %q", start, got, want)
			}
			return nil
		})
		must(t, c.cmd.Process.Signal([]os.Signal{syscall.SIGTERM, os.Interrupt}[start]))
		must(t, c.cmd.Wait())
		nodes, err := findNodes(dir)
		must(t, err)
		for _, n := range nodes {
			if n.PID() != 0 {
				t.Errorf("%s still runs", n.Name)
			}
		}
	}
}
