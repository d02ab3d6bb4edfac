//go:build system

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/netcore/testenv"
)

// A kubelet starts daemons as pods: each with a network, a root file system, a user and a memory
// limit of its own, with the files, the command and the environment of the manifests. The process
// that uses it must be in namespaces made for it: see isolated.
type kubelet struct {
	objects manifests
	dir     string // of the root file systems
	bin     string
	group   string // control group for those of the pods; "" if there is none
	*network
}

const (
	namespace = "shop"
	domain    = namespace + ".svc.cluster.local"
	user      = 10001
	memory    = 768 << 20
)

// set is a StatefulSet.
type set struct {
	name, file string
	port       int
}

var (
	metas    = set{"pegasus-meta", "meta.toml", 34601}
	replicas = set{"pegasus-replica", "replica.toml", 34801}
)

// pod is one run of a pod; all runs with the same name share a disk.
type pod struct {
	set  set
	name string
	root string
	link
	env     []string
	log     string
	process *os.Process
	ended   chan error
}

func (p *pod) host() string { return p.name + "." + p.set.name + "." + domain }

// begin runs in a pod's network namespace before its program, and sets up the control group and
// the root.
const begin = `set -e
[ -z "$1" ] || echo 0 >"$1/cgroup.procs"
root=$2 user=$3
shift 3
exec chroot --userspec="$user:$user" "$root" "$@"
`

// start starts a pod with a new address, without registering it in DNS.
func (k *kubelet) start(t *testing.T, s set, i int) *pod {
	t.Helper()
	l, err := k.connect()
	must(t, err)
	p := &pod{set: s, name: fmt.Sprintf("%s-%d", s.name, i), link: l, ended: make(chan error, 1)}
	p.root, p.log = filepath.Join(k.dir, p.name), filepath.Join(k.dir, p.name+".log")
	stateful := k.objects.object(t, "StatefulSet", s.name)
	p.env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "POD_NAME=" + p.name, "POD_NAMESPACE=" + namespace,
		"PEGASUS_METAS=" + strings.ReplaceAll(part(t, stateful, `name: PEGASUS_METAS\n +value: "(.*)"`), "$(POD_NAMESPACE)", namespace)}
	if strings.Contains(stateful, "name: GOMAXPROCS") {
		p.env = append(p.env, "GOMAXPROCS="+part(t, stateful, `requests:\n +cpu: "(\d+)"`))
	}
	k.furnish(t, p)
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	must(t, err)
	defer log.Close()
	command := strings.Split(part(t, stateful, `command: \[(.*)\]`), ", ")
	cmd := exec.Command("nsenter", append([]string{"--net=" + p.netns(), "sh", "-c", begin, "sh", k.groupFor(t, p), p.root, fmt.Sprint(user)}, command...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = p.env, log, log
	must(t, cmd.Start())
	p.process = cmd.Process
	go func() { p.ended <- errors.Join(cmd.Wait(), p.disconnect()) }()
	return p
}

// furnish makes the root file system of a pod, or brings its files up to date.
func (k *kubelet) furnish(t *testing.T, p *pod) {
	t.Helper()
	in := func(path string) string { return filepath.Join(p.root, path) }
	if _, err := os.Stat(p.root); err != nil {
		for _, dir := range []string{"usr", "proc", "dev", "sys/fs/cgroup", "etc/pegasus", "var/lib/pegasus/disk1"} {
			must(t, os.MkdirAll(in(dir), 0o755))
		}
		for _, dir := range []string{"bin", "lib", "lib64"} {
			if to, err := os.Readlink("/" + dir); err == nil {
				must(t, os.Symlink(to, in(dir)))
			} else {
				must(t, os.Mkdir(in(dir), 0o755))
				readOnly(t, "/"+dir, in(dir))
			}
		}
		readOnly(t, "/usr", in("usr"))
		readOnly(t, k.bin, in("usr/local/bin"))
		readOnly(t, "/sys/fs/cgroup", in("sys/fs/cgroup"))
		must(t, unix.Mount("proc", in("proc"), "proc", 0, ""))
		must(t, unix.Mknod(in("dev/null"), unix.S_IFCHR, int(unix.Mkdev(1, 3))))
		must(t, os.Chmod(in("dev/null"), 0o666))
		for _, disk := range []string{"var/lib/pegasus", "var/lib/pegasus/disk1"} {
			must(t, os.Chown(in(disk), user, user))
		}
	}
	for name, text := range map[string]string{
		"etc/hosts":                 p.hosts(p.host()),
		"etc/resolv.conf":           resolvConf,
		"etc/nsswitch.conf":         "hosts: files dns\n",
		"etc/pegasus/" + p.set.file: k.objects.file(t, p.set.name, p.set.file),
	} {
		must(t, os.WriteFile(in(name), []byte(text), 0o644))
	}
}

func readOnly(t *testing.T, from, to string) {
	t.Helper()
	must(t, unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, ""))
	must(t, unix.Mount("", to, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
}

// groupFor returns the control group of a pod, "" if there can be none.
func (k *kubelet) groupFor(t *testing.T, p *pod) string {
	t.Helper()
	if k.group == "" {
		return ""
	}
	group := filepath.Join(k.group, p.name)
	if err := os.Mkdir(group, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		t.Fatal(err)
	}
	must(t, limit(group))
	return group
}

// limit limits the memory of a control group of either version.
func limit(group string) error {
	var err error
	for _, name := range []string{"memory.max", "memory.limit_in_bytes"} {
		path := filepath.Join(group, name)
		if _, err = os.Stat(path); err == nil {
			return os.WriteFile(path, fmt.Append(nil, memory), 0)
		}
	}
	return err
}

// probed waits until one of the probes in the manifests succeeds.
func (k *kubelet) probed(t *testing.T, p *pod, probe string) *pod {
	t.Helper()
	p.answers(t, part(t, k.objects.object(t, "StatefulSet", p.set.name), probe+`:\n +httpGet: {path: (/\w+),`))
	return p
}

// answers waits until a pod serves a page or redirects the request.
func (p *pod) answers(t *testing.T, page string) {
	t.Helper()
	client := http.Client{Timeout: time.Second, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	testenv.Succeeds(t, p.name+" has the page "+page, func() error {
		resp, err := client.Get(fmt.Sprintf("http://%s:%d%s", p.address, p.set.port, page))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode >= http.StatusBadRequest {
			return errors.New(resp.Status)
		}
		return nil
	})
}

// exec runs a command line in a pod, as kubectl exec and hooks do.
func (p *pod) exec(ctx context.Context, line string) (string, error) {
	cmd := exec.CommandContext(ctx, "nsenter", "--net="+p.netns(),
		"chroot", fmt.Sprintf("--userspec=%d:%d", user, user), p.root, "sh", "-c", line)
	cmd.Env = p.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// stop ends a pod as the kubelet does: the hook, then SIGTERM.
func (k *kubelet) stop(t *testing.T, p *pod) {
	t.Helper()
	if p.set == replicas {
		hook := part(t, k.objects.object(t, "StatefulSet", p.set.name), `- (exec timeout .*)`)
		if out, err := p.exec(t.Context(), hook); err != nil {
			t.Errorf("preStop of %s: %v\n%s", p.name, err, out)
		}
	}
	must(t, p.process.Signal(unix.SIGTERM))
	if err := <-p.ended; err != nil {
		t.Errorf("%s stopped with %v", p.name, err)
	}
}

// output runs a command. Its error includes the output.
func output(name string, args ...string) (string, error) {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := output(name, args...)
	must(t, err)
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
