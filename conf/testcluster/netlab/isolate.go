package netlab

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// envIsolated is set in the process that Isolate starts.
const envIsolated = "PEGASUS_NETLAB_ISOLATED"

// Isolate runs the calling test or subtest again in a child process, whose network namespace has no
// route out. It returns true in the child, and false in the parent once the child has ended. It
// skips the test where namespaces cannot be created.
//
// The child dies with the parent, and the servers with the child. The kernel then removes the
// namespaces with their devices and rules.
func Isolate(t *testing.T) bool {
	t.Helper()
	testenv.Integration(t)
	if os.Getenv(envIsolated) != "" {
		return true
	}
	testenv.Program(t, "ip")
	if err := Possible(); err != nil {
		t.Skip(err)
	}
	args := []string{"-test.run=" + exactPattern(t.Name()), "-test.v"}
	if deadline, ok := t.Deadline(); ok {
		// The child times out first, so that its stacks are reported.
		args = append(args, "-test.timeout="+(time.Until(deadline)*9/10).String())
	}
	if dir := flag.Lookup("test.gocoverdir"); dir != nil && dir.Value.String() != "" {
		args = append(args, "-test.gocoverdir="+dir.Value.String())
	}
	onebox.Program(t, "clientlib/pegasus-shell") // the child would take a stale one from the daemons' folder
	child := inNamespace(os.Args[0], args...)
	child.Env = append(os.Environ(), envIsolated+"=1", testenv.TimeoutEnv(), "TMPDIR="+scratchDir(t), onebox.EnvBin+"="+onebox.Daemons(t))
	runtime.LockOSThread() // Pdeathsig is sent when the parent's thread exits
	defer runtime.UnlockOSThread()
	out, err := child.CombinedOutput()
	t.Logf("\n%s", withoutFraming(out))
	switch {
	case err != nil:
		t.Errorf("the isolated test: %v", err)
	case strings.Contains(string(out), "--- SKIP: "+t.Name()+" "):
		t.SkipNow()
	}
	return false
}

// Possible returns the reason why this process cannot create network namespaces, or nil.
func Possible() error { return possible() }

var possible = sync.OnceValue(func() error {
	probe := inNamespace("ip", "link", "add", "probe0", "type", "veth", "peer", "name", "probe1")
	if out, err := probe.CombinedOutput(); err != nil {
		return fmt.Errorf("cannot create a network namespace with a veth pair: %w %s", err, out)
	}
	return nil
})

// inNamespace returns a command that starts in new network and mount namespaces. For users other
// than root, a user namespace grants the right to configure them.
func inNamespace(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Unshareflags: syscall.CLONE_NEWNS}
	onebox.Private(cmd)
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return cmd
}

// scratchDir returns a temporary directory that is removed even if this process is killed: a shell
// in another session removes it when its standard input closes.
func scratchDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "netlab")
	if err != nil {
		t.Fatal(err)
	}
	// The first attempt can fail while dying servers still create files.
	remover := exec.Command("sh", "-c", `read -r _; rm -rf "$0" || { sleep 2; rm -rf "$0"; }`, dir)
	remover.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	input, err := remover.StdinPipe()
	if err == nil {
		err = remover.Start()
	}
	if err != nil {
		_ = os.Remove(dir)
		t.Fatal(err)
	}
	t.Cleanup(func() {
		input.Close()
		if err := remover.Wait(); err != nil {
			t.Errorf("remove %s: %v", dir, err)
		}
	})
	return dir
}

func exactPattern(test string) string {
	levels := strings.Split(test, "/")
	for i, name := range levels {
		levels[i] = "^" + regexp.QuoteMeta(name) + "$"
	}
	return strings.Join(levels, "/")
}

var framing = regexp.MustCompile(`(?m)^ *(=== [A-Z]+ |--- (PASS|FAIL|SKIP): |PASS$|FAIL$).*\n`)

// withoutFraming removes the child's status lines, which test tools would take for the parent's.
func withoutFraming(output []byte) []byte { return framing.ReplaceAll(output, nil) }
