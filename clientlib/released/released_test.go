package released

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

// releases are the commits of which there are data and a program, without authentication. For
// adc5380b, see secured_test.go; for 1f7d8bc7, redis_test.go.
var releases = []string{"c3d545d", "f1a3362"}

// TestStoredData opens the data of earlier releases twice. The second start opens it as this
// release left it.
func TestStoredData(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			if !alone(t) {
				return
			}
			dir := unpack(t, release)
			box := filepath.Join(dir, "box")
			var programs []string
			for _, r := range releases[:slices.Index(releases, release)+1] {
				programs = append(programs, compile(t, r))
			}
			for again := range 2 {
				c := onebox.Start(t, onebox.Options{Dir: box, NoTables: true})
				// The programs of older releases also find their table in this release's data. That
				// of f1a3362 resumes a change feed, which reaches back only as far as the primary's
				// log; another restart of all servers may choose a primary with a shorter log.
				for i, r := range releases[:len(programs)] {
					if again == 0 || r != "f1a3362" {
						run(t, c, programs[i], "check")
					}
				}
				if _, err := os.Stat(filepath.Join(dir, "other")); err == nil {
					other := onebox.Start(t, onebox.Options{Dir: filepath.Join(dir, "other"), Metas: 1, NoTables: true})
					checkJobs(t, c, other)
					stop(t, other)
				}
				stop(t, c)
			}
		})
	}
}

// unpack returns a folder with the stored data of a release.
func unpack(t *testing.T, release string) string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("tar", "--no-same-owner", "-xzf", filepath.Join("testdata", release+".tar.gz"), "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

func stop(t *testing.T, c *onebox.Cluster) {
	t.Helper()
	if err := c.Stop(); err != nil {
		t.Fatal(err)
	}
}

// TestPrograms compiles what was written against the client of earlier releases and has it fill a
// new cluster.
func TestPrograms(t *testing.T) {
	t.Parallel()
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			c := onebox.Start(t, onebox.Options{NoTables: true, Steady: true})
			if release == "f1a3362" {
				splitGrown(t, c)
			}
			run(t, c, compile(t, release), "write")
		})
	}
}

func compile(t *testing.T, release string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), release)
	if out, err := exec.Command("go", "build", "-o", program, "./"+release).CombinedOutput(); err != nil {
		t.Fatalf("the program of %s does not compile any more: %v\n%s", release, err, out)
	}
	return program
}

func run(t *testing.T, c *onebox.Cluster, program, task string, env ...string) {
	t.Helper()
	cmd := exec.Command(program, task)
	cmd.Env = append(os.Environ(), "PEGASUS_METAS="+strings.Join(c.Metas(), ","), "TOKEN="+filepath.Join(c.Dir, "token"))
	cmd.Env = append(cmd.Env, env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", task, err, out)
	}
}

// envAlone is set in a process that has a network of its own.
const envAlone = "PEGASUS_RELEASED_ALONE"

// alone reruns the test in a process with its own network namespace, because a stored cluster's
// addresses are part of its data. It reports whether the caller is that process.
func alone(t *testing.T) bool {
	t.Helper()
	if os.Getenv(envAlone) != "" {
		if err := loopbackUp(); err != nil {
			t.Fatal(err)
		}
		return true
	}
	bin := onebox.Daemons(t) // here, because the go command may have to fetch something
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=5m")
	cmd.Env = append(os.Environ(), envAlone+"=1", onebox.EnvBin+"="+bin)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if uid := os.Getuid(); uid != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: uid, Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Skipf("this machine lets nobody have a network namespace: %v", err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, &out)
	}
	return false
}

// loopbackUp switches on the loopback interface, which is down in a new network namespace.
func loopbackUp() error {
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(s)
	lo, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	lo.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
	return unix.IoctlIfreq(s, unix.SIOCSIFFLAGS, lo)
}
