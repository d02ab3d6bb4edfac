//go:build system

package daemon_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

func TestServersSurviveHangupAndLostLogReader(t *testing.T) {
	c := testcluster.Start(t, onebox.Options{Metas: 1, Replicas: 1, NoTables: true})
	for _, name := range []string{"replica1", "meta1"} {
		n := c.Named(name)
		c.Must(c.Kill(name))
		reader, writer, err := os.Pipe()
		c.Must(err)
		program := filepath.Join(onebox.Daemons(t), "pegasus-"+n.Kind.String())
		server := exec.CommandContext(testcluster.Context(t), program, "--config", n.Config())
		server.Stderr = writer
		c.Must(server.Start())
		c.Must(writer.Close())
		lines := bufio.NewReader(reader)
		await := func(text string) {
			for line := ""; !strings.Contains(line, text); {
				if line, err = lines.ReadString('\n'); err != nil {
					t.Fatalf("%s ended before it logged %q: %v", name, text, server.Wait())
				}
			}
		}
		await("starting")
		c.Must(server.Process.Signal(syscall.SIGHUP))
		await("SIGHUP: reloading")

		// The stop is logged, and so writes to the broken pipe.
		c.Must(reader.Close())
		c.Must(server.Process.Signal(syscall.SIGTERM))
		if err := server.Wait(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
