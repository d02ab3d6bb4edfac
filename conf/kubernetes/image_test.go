//go:build system

package kubernetes

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

func TestImageRunsADevelopmentServerWithAReadOnlyRoot(t *testing.T) {
	e := newEngine(t, "redis-cli")
	if e == nil {
		return
	}
	l, err := e.connect()
	must(t, err)
	for count := range 2 { // the volume keeps the counter
		c, err := e.start("dev", "--network=ns:"+l.netns(), "--volume=data:/var/lib/pegasus", "--read-only", "--cap-drop=ALL",
			"--cpus=1", "--memory=768MiB", e.image)
		must(t, err)
		awaitOutput(t, "OK", "redis-cli", "-h", l.address, "set", "ready", "yes")
		if got := run(t, "redis-cli", "-h", l.address, "incr", "starts"); got != fmt.Sprintln(count+1) {
			t.Errorf("INCR returned %q at start %d", got, count+1)
		}
		e.prints(t, "dev", "id -u", "10001")
		e.prints(t, "dev", "pegasus-replica --version | grep 'static librocksdb'", "1.2.3")
		awaitOutput(t, "temp", "podman", "exec", "dev", "pegasus-shell", "ls")
		must(t, c.stop())
	}
}

func awaitOutput(t *testing.T, text, name string, args ...string) {
	t.Helper()
	testenv.Succeeds(t, fmt.Sprint(name, args), func() error {
		out, err := output(name, args...)
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("want %q in %q", text, out)
		}
		return err
	})
}

const imageValues = `
image: {repository: %q, tag: %q}
antiAffinity: preferred
redis: {enabled: true}
tls: {mode: required, secret: pegasus-tls}
login: {mode: required}
serviceAccount: {create: true}
priorityClassName: high
backup:
  config: |
    [backup.provider.shared]
    type = "local_service"
    root = "/backups"
extraVolumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]
extraVolumeMounts: [{name: backups, mountPath: /backups}]
meta:
  resources: {requests: {cpu: 250m, memory: 512Mi}, limits: {cpu: 500m, memory: 512Mi}}
replica:
  resources: {requests: {cpu: 500m, memory: 768Mi}, limits: {cpu: "1", memory: 768Mi}}
`

// release is an installation of the chart.
type release struct {
	*node
	values string
}

// helm installs or upgrades the release, and waits until its pods are current and ready.
func (r release) helm(t *testing.T, settings string) {
	t.Helper()
	run(t, "helm", "upgrade", "--install", "--reuse-values", "pegasus", "chart", "-f", r.values, "--set", settings)
	r.awaitRollout(t)
}

func (r release) awaitRollout(t *testing.T) {
	t.Helper()
	for _, s := range []set{metas, replicas} {
		run(t, "kubectl", "rollout", "status", "--timeout=8m", "statefulset/"+s.name)
	}
}

func (r release) refusesOneMeta(t *testing.T) {
	t.Helper()
	out, err := output("helm", "upgrade", "--install", "pegasus", "chart", "-f", r.values, "--set", "meta.count=1")
	if err == nil || !strings.Contains(out, "meta.count cannot change from 3 to 1") {
		t.Fatalf("meta.count=1: %v\n%s", err, out)
	}
}

func (r release) shell(t *testing.T, line, text string) string {
	t.Helper()
	return r.prints(t, "pegasus-meta-0", "pegasus-shell "+line, text)
}

func (r release) awaitHealthy(t *testing.T, servers int) {
	t.Helper()
	awaitOutput(t, fmt.Sprintln(servers), "sh", "-c", "kubectl get pods -o name -l app.kubernetes.io/component=replica | wc -l")
	awaitOutput(t, "healthy", "podman", "exec", "pegasus-meta-0", "pegasus-shell", "health")
}

// createCertificate runs the commands of the guide, and returns a client's TLS settings.
func createCertificate(t *testing.T, dir string) *tls.Config {
	t.Helper()
	script := "set -e; cd " + dir + "\n"
	for _, source := range [][2]string{{"tls.md", `\$ (openssl .* -out ca\..*)`}, {"kubernetes.md", `(openssl .*|echo "subjectAltName.*|kubectl create secret generic pegasus-tls .*)`}} {
		page, err := os.ReadFile(filepath.Join("../docs/operate", source[0]))
		must(t, err)
		for _, command := range regexp.MustCompile(`(?m)^    `+source[1]).FindAllStringSubmatch(string(page), -1) {
			script += strings.ReplaceAll(command[1], "NAMESPACE", namespace) + "\n"
		}
	}
	run(t, "sh", "-c", script)
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "server.pem"), filepath.Join(dir, "server.key"))
	must(t, err)
	return &tls.Config{RootCAs: authorities(t, filepath.Join(dir, "ca.pem")), Certificates: []tls.Certificate{pair}, ServerName: "pegasus"}
}

// The steps of conf/docs/operate/kubernetes.md, with Helm and the real StatefulSet controller.
func TestImageRunsTheChart(t *testing.T) {
	e := newEngine(t, "etcd", "helm", "kube-apiserver", "kube-controller-manager", "kubectl", "openssl", "redis-cli", "redis-server")
	if e == nil {
		return
	}
	repository, tag, _ := strings.Cut(e.image, ":")
	r := release{startNode(t, e), written(t, fmt.Sprintf(imageValues, repository, tag))}
	step := func(name string, f func(t *testing.T)) {
		if !t.Run(name, f) || t.Failed() {
			t.FailNow()
		}
	}
	secure := createCertificate(t, e.dir)
	run(t, "kubectl", "create", "priorityclass", "high", "--value=1000")
	r.helm(t, "replica.count=3")
	c := e.customer(t, secure)

	step("security context", func(t *testing.T) {
		for _, name := range []string{"pegasus-meta-0", "pegasus-replica-0"} {
			e.prints(t, name, "id -u; grep -E 'CapEff|NoNewPrivs|Seccomp:' /proc/1/status", "10001\nCapEff:\t0000000000000000\nNoNewPrivs:\t1\nSeccomp:\t2")
			e.prints(t, name, "! touch /var/tmp/file", "Read-only file system")
		}
		run(t, "grep", `"may_use": "768MiB"`, filepath.Join(e.dir, "pegasus-replica-0.log"))
	})
	step("the certificate names the Redis service", func(t *testing.T) {
		addresses, err := e.names.resolver().LookupHost(t.Context(), "pegasus-replica-0.pegasus-replica."+domain+".")
		must(t, err)
		for _, name := range []string{"pegasus-redis", "pegasus-redis." + namespace, "pegasus-redis." + domain} {
			conn, err := tls.Dial("tcp", addresses[0]+":6379", &tls.Config{RootCAs: secure.RootCAs, ServerName: name})
			must(t, err)
			conn.Close()
		}
	})
	step("shell commands with temporary files", func(t *testing.T) {
		background(t, e.dir, "redis-server", "--bind", router, "--protected-mode", "no", "--save", "", "--repl-diskless-sync-delay", "0")
		awaitOutput(t, "OK", "redis-cli", "-h", router, "set", "greeting", "hello")
		r.shell(t, "create db0 -p 2", "db0")
		r.shell(t, "-t db0 redis_import redis://"+router+":6379 --no_follow", "")
		r.shell(t, "-t db0 get greeting ''", "hello")
		id := part(t, r.shell(t, "backup db0 shared --wait", "complete"), `(?m)^(\d+) +complete`)
		r.shell(t, "verify_backup /backups/pegasus/"+id, "")
	})
	step("rolling restart", func(t *testing.T) {
		const pods = `{range .items[*]}{.metadata.uid}{"\n"}{end}`
		before := run(t, "kubectl", "get", "pods", "-o", "jsonpath="+pods)
		r.helm(t, "podAnnotations.restarted=once")
		for uid := range strings.Lines(run(t, "kubectl", "get", "pods", "-o", "jsonpath="+pods)) {
			if strings.Contains(before, uid) {
				t.Errorf("the pod %s was not replaced", uid)
			}
		}
		if jobs := r.shell(t, "jobs", ""); len(regexp.MustCompile(`drain +\S+ +done`).FindAllString(jobs, -1)) != 3 {
			t.Errorf("the hooks did not drain all servers:\n%s", jobs)
		}
		r.awaitHealthy(t, 3)
		r.refusesOneMeta(t)
	})
	step("scale out and in", func(t *testing.T) {
		r.helm(t, "replica.count=5")
		r.shell(t, "rebalance --wait --yes", "")
		if spread := r.shell(t, "app "+table+" -d", ""); len(regexp.MustCompile(`(?m)^\S+:34801 +[12] +\d +[45]$`).FindAllString(spread, -1)) != 5 {
			t.Errorf("the table is not spread evenly:\n%s", spread)
		}
		for _, i := range []int{4, 3} {
			r.shell(t, fmt.Sprintf("decommission --wait --yes pegasus-replica-%d.pegasus-replica.%s:34801", i, domain), "")
		}
		r.helm(t, "replica.count=3")
		r.awaitHealthy(t, 3)
	})
	c.end(t)
	if n := c.lost.Load(); n > 0 {
		t.Errorf("clients noticed the maintenance: the outcome of %d writes was unknown", n)
	}

	checkRecords := func(t *testing.T) {
		r.awaitHealthy(t, 3)
		if nodes := r.shell(t, "nodes", ""); strings.Contains(nodes, "drain") {
			t.Errorf("servers are still out of service:\n%s", nodes)
		}
		open, err := c.client.OpenTable(t.Context(), table)
		must(t, err)
		for i := range c.written {
			must(t, read(open, i))
		}
	}
	step("all replica servers stop at once", func(t *testing.T) {
		run(t, "kubectl", "scale", "statefulset/pegasus-replica", "--replicas=0")
		run(t, "kubectl", "wait", "--for=delete", "--timeout=10m", "pods", "-l", "app.kubernetes.io/component=replica")
		run(t, "kubectl", "scale", "statefulset/pegasus-replica", "--replicas=3")
		r.awaitRollout(t)
		checkRecords(t)
	})
	step("all pods stop at once", func(t *testing.T) {
		run(t, "helm", "uninstall", "pegasus")
		run(t, "kubectl", "wait", "--for=delete", "--timeout=10m", "pods", "--all")
		r.refusesOneMeta(t)
		r.helm(t, "replica.count=3")
		checkRecords(t)
	})
}
