package onebox

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pegasus/netcore/testenv"
)

const endMainThreadEnv = "ONEBOX_TEST_END_MAIN_THREAD"

// Initialization runs on the main thread. The other threads of the runtime outlive it.
func init() {
	if os.Getenv(endMainThreadEnv) != "" {
		_, _, _ = unix.Syscall(unix.SYS_EXIT, 0, 0, 0) // does not return
	}
}

// Daemons of earlier releases pass through this state when they execute themselves again.
func TestProcessRunsUntilItsLastThreadEnds(t *testing.T) {
	t.Parallel()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), endMainThreadEnv+"=1")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	pid := cmd.Process.Pid
	testenv.Eventually(t, "the main thread to end", func() bool {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		return strings.Contains(string(status), "\nState:\tZ")
	})
	if _, alive := forkTime(pid); !alive {
		t.Error("a process with running threads counts as ended")
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the zombie to count as ended", func() bool {
		_, alive := forkTime(pid)
		return !alive
	})
}
