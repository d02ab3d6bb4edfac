package files

import (
	"bytes"
	"os/exec"
	"testing"

	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/netcore/proto"
)

// killAfter runs the shell, and kills it at the first data request beyond a number. The servers
// leave that request unanswered, so the command cannot finish before the signal arrives.
func killAfter(t *testing.T, w *fixture.World, c *clienttest.Cluster, requests int, args ...string) (killed bool, output []byte, err error) {
	t.Helper()
	held := make(chan struct{})
	c.SetRule(func(int, *proto.Request) (clienttest.Action, proto.ErrCode) {
		if requests--; requests >= 0 {
			return clienttest.Serve, proto.ErrOK
		} else if requests == -1 {
			close(held)
		}
		return clienttest.Ignore, proto.ErrOK
	})
	defer c.SetRule(func(int, *proto.Request) (clienttest.Action, proto.ErrCode) { return clienttest.Serve, proto.ErrOK })

	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), w.Program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = w.Env, &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case err = <-ended:
	case <-held:
		_ = cmd.Process.Kill() // the exit status tells whether it had ended before
		err = <-ended
		for i := range c.Replicas() {
			c.CloseConns(i) // unread requests must not overtake those of the next run
		}
	}
	return !cmd.ProcessState.Exited(), out.Bytes(), err
}
