//go:build system

package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// envDir holds the directory for the pods, in the process that has its own namespaces.
const envDir = "PEGASUS_PODS_DIR"

// isolated reruns the test in a process with its own network, mount and PID namespaces. In the
// parent it returns "", in the child the directory for the pods. The parent deletes that directory,
// because it does not see the mounts in it, and calls environment for the child's variables.
func isolated(t *testing.T, environment func() []string) string {
	t.Helper()
	if dir := os.Getenv(envDir); dir != "" {
		must(t, unix.Mount("", "/", "", unix.MS_PRIVATE|unix.MS_REC, ""))
		must(t, unix.Mount("proc", "/proc", "proc", 0, ""))
		for _, shared := range []string{"/run", "/dev/shm"} { // for the state of ip and podman
			must(t, unix.Mount("tmpfs", shared, "tmpfs", 0, ""))
		}
		must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
		run(t, "ip", "link", "set", "lo", "up")
		run(t, "ip", "address", "add", router+"/32", "dev", "lo")
		return dir
	}
	testenv.Integration(t)
	testenv.Program(t, "ip")
	if err := onebox.NetworkPossible(); err != nil {
		t.Skip(err)
	}
	for _, program := range []string{"nsenter", "chroot"} {
		testenv.Program(t, program)
	}
	dir := t.TempDir()
	must(t, os.Chmod(filepath.Dir(dir), 0o755)) // the pods are not root
	must(t, os.Chmod(dir, 0o755))
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=30m")
	cmd.Env = slices.Concat(os.Environ(), []string{envDir + "=" + dir}, environment())
	runtime.LockOSThread() // the signal is sent when the parent's thread exits
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID, Pdeathsig: unix.SIGKILL}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
	return ""
}

const envGroup = "PEGASUS_PODS_GROUP"

// newGroup creates the parent of the pods' control groups below that of this process. If it cannot,
// it logs that and the pods run without a memory limit.
func newGroup(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("/proc/self/cgroup")
	must(t, err)
	at := ""
	for line := range strings.Lines(string(text)) {
		id, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controller, path, _ := strings.Cut(rest, ":")
		if controller == "memory" {
			at = filepath.Join("/sys/fs/cgroup/memory", path)
		} else if id == "0" && at == "" {
			at = filepath.Join("/sys/fs/cgroup", path)
		}
	}
	group := filepath.Join(at, fmt.Sprintf("pegasus-pods-%d", os.Getpid()))
	if err = os.Mkdir(group, 0o755); err == nil {
		t.Cleanup(func() { removeGroup(t, group) })
		probe := filepath.Join(group, "probe")
		if err = os.Mkdir(probe, 0o755); err == nil {
			err = errors.Join(limit(probe), os.Remove(probe))
		}
	}
	if err != nil {
		t.Logf("the pods run without a memory limit: %v", err)
		return ""
	}
	return group
}

// removeGroup removes a control group and those in it. Their processes have ended, but the kernel
// may still be busy with them.
func removeGroup(t *testing.T, group string) {
	t.Helper()
	inner, err := filepath.Glob(filepath.Join(group, "*", "cgroup.procs"))
	must(t, err)
	for _, procs := range append(inner, filepath.Join(group, "cgroup.procs")) {
		testenv.Succeeds(t, "remove a control group", func() error { return unix.Rmdir(filepath.Dir(procs)) })
	}
}

// A cluster starts although DNS names appear only after the servers. Clients see no errors while
// pods are replaced by ones with other addresses, as in a rolling update, or while one is lost.
func TestClusterOfPods(t *testing.T) {
	dir := isolated(t, func() []string { return []string{envGroup + "=" + newGroup(t), onebox.EnvBin + "=" + programs(t)} })
	if dir == "" {
		return
	}
	k := &kubelet{
		objects: load(t, "pegasus.yaml"), dir: dir, bin: os.Getenv(onebox.EnvBin), group: os.Getenv(envGroup),
		network: newNetwork(t),
	}
	showLogsOnFailure(t, dir)
	pods := map[set][]*pod{}
	for i := range 3 {
		for _, s := range []set{metas, replicas} {
			pods[s] = append(pods[s], k.start(t, s, i))
		}
	}
	for _, p := range slices.Concat(pods[metas], pods[replicas]) {
		k.names.set(k.probed(t, p, "startupProbe").host(), p.address)
	}
	for _, p := range slices.Concat(pods[metas], pods[replicas]) {
		k.probed(t, p, "readinessProbe")
	}
	if k.group != "" {
		text, err := os.ReadFile(pods[replicas][0].log)
		must(t, err)
		if !strings.Contains(string(text), fmt.Sprintf(`"may_use": "%dMiB"`, memory>>20)) {
			t.Error("a server does not know its memory limit")
		}
	}
	c := k.customer(t, nil)

	// again restarts a pod with a new address, which its peers learn only when it is already
	// serving.
	again := func(s set, i int) {
		pods[s][i] = k.probed(t, k.start(t, s, i), "startupProbe")
		k.names.set(pods[s][i].host(), pods[s][i].address)
		k.probed(t, pods[s][i], "readinessProbe")
	}
	replace := func(s set, i int) {
		k.stop(t, pods[s][i])
		again(s, i)
		if s == replicas {
			must(t, c.client.WaitHealthy(t.Context(), table, 3))
		}
	}
	replace(replicas, 2)
	for i := range 3 {
		replace(metas, i)
	}
	// A meta server whose volume is lost recovers its state from the others.
	k.stop(t, pods[metas][0])
	must(t, os.RemoveAll(filepath.Join(pods[metas][0].root, "var/lib/pegasus/data")))
	again(metas, 0)
	if n := c.lost.Load(); n > 0 {
		t.Errorf("clients noticed that pods were replaced: the outcome of %d writes was unknown", n)
	}
	lost := pods[replicas][1]
	must(t, lost.process.Kill())
	<-lost.ended
	again(replicas, 1)
	c.end(t)
}

// programs returns the folder of the daemons and the shell.
func programs(t *testing.T) string {
	t.Helper()
	onebox.Program(t, "clientlib/pegasus-shell")
	return onebox.Daemons(t)
}

func showLogsOnFailure(t *testing.T, dir string) {
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
		for _, path := range logs {
			text, _ := os.ReadFile(path)
			t.Logf("the end of %s:\n%s", filepath.Base(path), text[max(0, len(text)-3000):])
		}
	})
}
