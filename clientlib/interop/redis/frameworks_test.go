package redis

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// envFrameworks, set to "all" by `make interop`, adds the frameworks that need large installations,
// the other layouts and the failovers.
const envFrameworks = "PEGASUS_FRAMEWORKS"

func allFrameworks() bool { return os.Getenv(envFrameworks) == "all" }

// The tables that frameworks run on. Clients are in cluster mode only on slots.
const (
	single   = proto.LayoutSingle
	spread   = proto.LayoutSpread
	slots    = proto.LayoutSlots
	ordinary = "ordinary"
)

// target is a server whose database 0 has a layout.
type target struct{ address, layout string }

var (
	everyLayout = []string{single, spread, ordinary, slots}
	// standalone are the layouts in which a command may combine keys without a common hash tag.
	standalone = []string{single, spread}
)

// frameworks is the table of conf/docs/reference/redis-compatibility.md.
var frameworks = []struct {
	name    string
	layouts []string
	quick   bool
	run     func(*testing.T, target)
}{
	{"redis-py Lock", everyLayout, true, func(t *testing.T, at target) {
		runProgram(t, at, installPython(t), "bin/python", source(t, "lock.py"))
	}},
	{"redis-py transactions", standalone, true, func(t *testing.T, at target) {
		runProgram(t, at, installPython(t), "bin/python", source(t, "transactions.py"))
	}},
	{"redsync", everyLayout, true, useRedsync},
	{"asynq", everyLayout, true, useAsynq},
	{"Django", []string{single, spread, ordinary}, false, python("django_cache.py", "django.core.cache.backends.redis.RedisCache")},
	{"django-redis", []string{single, spread, ordinary}, false, python("django_cache.py", "django_redis.cache.RedisCache")},
	{"django-cacheops", standalone, false, python("cacheops_queries.py")},
	{"django-cacheops with stamps", standalone, false, python("cacheops_queries.py", "insideout")},
	{"Flask-Limiter", everyLayout, false, python("limiter.py")},
	{"Celery", standalone, false, python("celery_app.py")},
	{"RQ", standalone, false, python("rq_jobs.py")},
	{"Huey", []string{single, spread, ordinary}, false, python("huey_tasks.py")},
	{"arq", standalone, false, pythonWith("arq.txt", "arq_jobs.py")},
	{"Dramatiq", standalone, false, python("dramatiq_actors.py")},
	{"SAQ", standalone, false, python("saq_jobs.py")},
	{"LangChain", standalone, false, pythonWith("retrieval.txt", "langchain_store.py")},
	{"datasketch", standalone, false, pythonWith("retrieval.txt", "datasketch_lsh.py")},
	{"BullMQ", everyLayout, false, node("bullmq.js", "jobs")},
	{"BullMQ upkeep", standalone, false, node("bullmq.js", "upkeep")},
	{"Redisson", everyLayout, false, java("redisson")},
	{"Spring Session", everyLayout, false, java("session")},
	{"Sidekiq", standalone, false, func(t *testing.T, at target) {
		runProgram(t, at, installSidekiq(t), "sh", source(t, "ruby.sh"), source(t, "sidekiq_jobs.rb"))
	}},
}

// TestFrameworks has unmodified libraries do their ordinary work.
func TestFrameworks(t *testing.T) {
	layouts, servers := everyLayout, 3
	if !allFrameworks() {
		layouts, servers = standalone, 1
	}
	for _, layout := range layouts {
		t.Run(layout, func(t *testing.T) {
			c := startCluster(t, layout, servers)
			if layout == single {
				t.Run("layout is permanent", c.checkPermanentLayout)
			}
			for _, f := range frameworks {
				if slices.Contains(f.layouts, layout) && (f.quick || allFrameworks()) {
					t.Run(f.name, func(t *testing.T) { f.run(t, c.target) })
				}
			}
		})
	}
}

// cluster has one table, which is database 0. Its target is not the primary of partition 0, unless
// there is no other server.
type cluster struct {
	*testcluster.Cluster
	target
	primary *onebox.Node
	direct  string // the Redis address of primary
}

func startCluster(t testing.TB, layout string, servers int) *cluster {
	t.Helper()
	tables := []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}} // replaced below
	c := &cluster{Cluster: testcluster.Start(t, onebox.Options{Metas: 1, Replicas: servers, Redis: true, Tables: tables})}
	client := c.Connect()
	spec := clientlib.TableSpec{Name: "temp", Partitions: 8, Replicas: int32(servers)}
	if layout != ordinary {
		spec.Envs = map[string]string{proto.EnvRedisLayout: layout}
	}
	switch layout {
	case single:
		spec.Partitions = 1
	case spread:
		spec.Partitions = 16
	}
	must(t, admin.New(client).DropTable(t.Context(), spec.Name, 0))
	_, err := client.CreateTable(t.Context(), spec)
	must(t, err)
	c.Settle()
	addresses, err := c.Redis()
	must(t, err)
	c.primary = c.Members(spec.Name)[0][0]
	primary := slices.Index(c.Replicas(), c.primary.Address)
	c.target, c.direct = target{addresses[(primary+1)%servers], layout}, addresses[primary]
	return c
}

// checkPermanentLayout checks that a single-layout table can neither be split nor lose its layout.
func (c *cluster) checkPermanentLayout(t *testing.T) {
	client, err := c.Client()
	must(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	a := admin.New(client)
	for _, err := range []error{a.Split(ctx, "temp", 2), a.DelEnvs(ctx, "temp", proto.EnvRedisLayout)} {
		if err == nil || !strings.Contains(err.Error(), proto.EnvRedisLayout) {
			t.Errorf("got %v, want a refusal that names the layout", err)
		}
	}
}

func source(t testing.TB, file string) string {
	path, err := filepath.Abs(filepath.Join("testdata", "frameworks", file))
	must(t, err)
	return path
}

// installFrom installs what a file lists. A changed file is installed again.
func installFrom(t testing.TB, file string, commands ...[]string) string {
	text, err := os.ReadFile(source(t, file))
	must(t, err)
	name := fmt.Sprintf("frameworks-%s-%.4x", file, sha256.Sum256(text))
	return install(t, name, append([][]string{{"cp", source(t, file), "."}}, commands...)...)
}

func python(file string, args ...string) func(*testing.T, target) {
	return pythonWith("requirements.txt", file, args...)
}

func pythonWith(requirements, file string, args ...string) func(*testing.T, target) {
	return func(t *testing.T, at target) {
		dir := installPythonFrom(t, requirements)
		runProgram(t, at, dir, append([]string{filepath.Join(dir, "bin/python"), source(t, file)}, args...)...)
	}
}

func installPythonFrom(t testing.TB, requirements string) string {
	return installFrom(t, requirements, []string{"python3", "-m", "venv", "."},
		[]string{"bin/python", "-m", "pip", "install", "--disable-pip-version-check", "-r", requirements})
}

func installSidekiq(t testing.TB) string {
	return installFrom(t, "ruby.sh", []string{"sh", source(t, "ruby.sh"), "--install"})
}

func installBullMQ(t testing.TB) string {
	return installFrom(t, "package.json", []string{"npm", "install", "--no-audit", "--no-fund", "--ignore-scripts"})
}

func node(file string, args ...string) func(*testing.T, target) {
	return func(t *testing.T, at target) {
		runProgram(t, at, installBullMQ(t), append([]string{"node", source(t, file)}, args...)...)
	}
}

func java(framework string) func(*testing.T, target) {
	return func(t *testing.T, at target) {
		testenv.Program(t, "javac")
		dir := installFrom(t, "pom.xml", []string{"mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=jars"})
		runProgram(t, at, dir, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", "jars/*",
			source(t, "Frameworks.java"), framework)
	}
}

func runProgram(t *testing.T, at target, dir string, command ...string) {
	t.Helper()
	if out, err := program(t.Context(), at, dir, command...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// program runs a command in an installation. A timeout also ends the workers that it has started.
func program(ctx context.Context, at target, dir string, command ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, programTimeout)
	defer cancel()
	return programUntil(ctx, at, dir, command...)
}

// programUntil is program without a timeout of its own.
func programUntil(ctx context.Context, at target, dir string, command ...string) ([]byte, error) {
	if _, err := netip.ParseAddrPort(at.address); err != nil {
		return nil, err // libraries would fall back to their default address
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "REDIS_ADDRESS="+at.address, "REDIS_LAYOUT="+at.layout,
		"NODE_PATH="+filepath.Join(dir, "node_modules"), "PYTHONPYCACHEPREFIX="+filepath.Join(dir, "pycache"))
	cmd.Dir, cmd.SysProcAttr, cmd.WaitDelay = dir, &syscall.SysProcAttr{Setpgid: true}, testcluster.Timeout
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd.CombinedOutput()
}
