//go:build system

package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

// envImage names the image under test, which image-test.sh has built.
const envImage = "PEGASUS_IMAGE"

// engine runs containers with podman and runc, in the test's own namespaces and directory.
type engine struct {
	*network
	dir, image, group string
}

// newEngine returns nil in the parent process: see isolated.
func newEngine(t *testing.T, programs ...string) *engine {
	t.Helper()
	if os.Getenv(envImage) == "" {
		t.Skip("it needs a built image and root: run `make image-test`")
	}
	for _, program := range programs {
		testenv.Program(t, program)
	}
	dir := isolated(t, func() []string {
		group := fmt.Sprint("/pegasus-pods-", os.Getpid())
		t.Cleanup(func() {
			for _, hierarchy := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/*"} {
				groups, _ := filepath.Glob(hierarchy + group)
				for _, group := range groups {
					removeGroup(t, group)
				}
			}
		})
		return []string{envGroup + "=" + group, "PEGASUS_IMAGES=" + strings.TrimSpace(run(t, "podman", "info", "--format={{.Store.GraphRoot}}"))}
	})
	if dir == "" {
		return nil
	}
	t.Setenv("CONTAINERS_STORAGE_CONF", written(t, fmt.Sprintf("[storage]\ndriver = 'overlay'\ngraphroot = %q\nrunroot = '/run/containers'\n"+
		"[storage.options]\nadditionalimagestores = [%q]\n", filepath.Join(dir, "containers"), os.Getenv("PEGASUS_IMAGES"))))
	showLogsOnFailure(t, dir)
	return &engine{network: newNetwork(t), dir: dir, image: os.Getenv(envImage), group: os.Getenv(envGroup)}
}

// container is a running container. err is set when ended is closed.
type container struct {
	name  string
	ended chan struct{}
	err   error
}

// start runs a container. Like Kubernetes, it adds no writable folders to a read-only root.
func (e *engine) start(name string, args ...string) (*container, error) {
	log, err := os.OpenFile(filepath.Join(e.dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command("podman", slices.Concat([]string{
		"run", "--rm", "--pull=never", "--name=" + name, "--read-only-tmpfs=false", "--cgroups=no-conmon", "--cgroup-parent=" + e.group,
	}, args)...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &container{name: name, ended: make(chan struct{})}
	go func() {
		c.err = cmd.Wait()
		close(c.ended)
	}()
	return c, nil
}

// stop sends SIGTERM, and fails unless the program exits with 0.
func (c *container) stop() error {
	_, err := output("podman", "kill", "--signal=TERM", c.name)
	<-c.ended
	if err = errors.Join(err, c.err); err != nil {
		return fmt.Errorf("stop %s: %w", c.name, err)
	}
	return nil
}

func (e *engine) exec(name string, command ...string) (string, error) {
	return output("podman", append([]string{"exec", name}, command...)...)
}

// prints runs a command line in a container, which must succeed and print the text.
func (e *engine) prints(t *testing.T, name, line, text string) string {
	t.Helper()
	out, err := e.exec(name, "sh", "-c", line)
	if err != nil || !strings.Contains(out, text) {
		t.Fatalf("%s in %s: %v, want %q in:\n%s", line, name, err, text, out)
	}
	return out
}
