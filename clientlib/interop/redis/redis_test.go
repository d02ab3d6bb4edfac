package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

func TestMain(m *testing.M) {
	// The frameworks and the benchmark start their own clusters.
	if os.Getenv("PEGASUS_REDIS") == "" && !allFrameworks() {
		fmt.Fprintln(os.Stderr, "there is no cluster to test against: `make interop` starts one")
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func servers() []string { return strings.Split(os.Getenv("PEGASUS_REDIS"), ",") }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestGo uses go-redis as a client of one server and as one of a cluster.
func TestGo(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), testcluster.Timeout)
	defer cancel()
	one := redis.NewClient(&redis.Options{Addr: servers()[0], ReadTimeout: testcluster.Timeout})
	defer one.Close()
	many := redis.NewClusterClient(&redis.ClusterOptions{Addrs: servers()[1:2], ReadTimeout: testcluster.Timeout})
	defer many.Close()
	for name, c := range map[string]redis.UniversalClient{"one": one, "cluster": many} {
		t.Run(name, func(t *testing.T) { use(t, ctx, c, name) })
	}
	// Both see the same records, whichever server they ask.
	got, err := one.Get(ctx, "cluster7").Result()
	must(t, err)
	if got != "7" {
		t.Errorf("what the other client wrote is %q", got)
	}
	shards, err := many.ClusterShards(ctx).Result()
	must(t, err)
	if len(shards) != 1 || len(shards[0].Nodes) != len(servers()) {
		t.Errorf("want one shard with %d servers, got %v", len(servers()), shards)
	}
	want, err := one.DBSize(ctx).Result()
	must(t, err)
	if n, err := many.DBSize(ctx).Result(); n != want {
		t.Errorf("the cluster client counts %d of %d keys (%v)", n, want, err)
	}
}

func use(t *testing.T, ctx context.Context, c redis.UniversalClient, name string) {
	for i := range 50 {
		must(t, c.Set(ctx, name+strconv.Itoa(i), i, time.Minute).Err())
	}
	_, err := c.Pipelined(ctx, func(p redis.Pipeliner) error {
		for i := range 50 {
			p.Incr(ctx, name+"n")
			p.Get(ctx, name+strconv.Itoa(i))
		}
		return nil
	})
	must(t, err)
	if n, err := c.Get(ctx, name+"n").Int(); err != nil || n != 50 {
		t.Errorf("the counter is %d, %v", n, err)
	}
	if err := c.Get(ctx, name+"nothing").Err(); !errors.Is(err, redis.Nil) {
		t.Errorf("a missing key: %v", err)
	}
	must(t, c.HSet(ctx, name+"h", "a", 1, "b", 2).Err())
	if all, err := c.HGetAll(ctx, name+"h").Result(); err != nil || len(all) != 2 || all["b"] != "2" {
		t.Errorf("the hash is %v, %v", all, err)
	}
	must(t, c.ZAdd(ctx, name+"z", redis.Z{Score: 2, Member: "b"}, redis.Z{Score: 1.5, Member: "a"}).Err())
	if all, err := c.ZRangeWithScores(ctx, name+"z", 0, -1).Result(); err != nil || len(all) != 2 || all[0].Score != 1.5 {
		t.Errorf("the sorted set is %v, %v", all, err)
	}
	// Several clients increment a number by read-modify-write.
	key := "{" + name + "}sum"
	errs := make(chan error)
	for range 4 {
		go func() {
			for done := 0; done < 10; {
				err := c.Watch(ctx, func(tx *redis.Tx) error {
					n, err := tx.Get(ctx, key).Int()
					if err != nil && !errors.Is(err, redis.Nil) {
						return err
					}
					_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, key, n+1, 0).Err() })
					return err
				}, key)
				if err == nil {
					done++
				} else if !errors.Is(err, redis.TxFailedErr) {
					errs <- err
					return
				}
			}
			errs <- nil
		}()
	}
	for range 4 {
		must(t, <-errs)
	}
	if n, err := c.Get(ctx, key).Int(); err != nil || n != 40 {
		t.Errorf("the sum is %d, %v", n, err)
	}
}

// programTimeout bounds a command, which may download or compile a program on a busy machine.
const programTimeout = 10 * time.Minute

func run(dir string, command ...string) (string, error) {
	return runFor(programTimeout, dir, command...)
}

func runFor(timeout time.Duration, dir string, command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// install runs the commands in a cached directory, or skips the test with the reason.
func install(t testing.TB, name string, commands ...[]string) string {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join("../../../.cache/interop", name))
	must(t, err)
	done := filepath.Join(dir, "installed")
	if _, err := os.Stat(done); err == nil {
		return dir
	}
	must(t, errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)))
	for _, c := range commands {
		if out, err := run(dir, c...); err != nil {
			testenv.Missing(t, name, fmt.Sprintf("the installation failed: %v\n%s", err, out))
		}
	}
	must(t, os.WriteFile(done, nil, 0o644))
	return dir
}

// layout is that of database 0, which the suites are told: "keys" or "slots".
var layout = "keys"

func suite(t *testing.T, dir, file string, command ...string) {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", file))
	must(t, err)
	out, err := run(dir, append(append([]string{"env", "NODE_PATH=" + filepath.Join(dir, "node_modules")}, command...), path, servers()[0], layout)...)
	if err != nil || !strings.HasSuffix(strings.TrimSpace(out), "all well") {
		t.Fatalf("%v\n%s", err, out)
	}
}

func installPython(t *testing.T) string {
	return install(t, "redis-py-8.2.1", []string{"python3", "-m", "venv", "."}, []string{"bin/python", "-m", "pip", "install", "--disable-pip-version-check", "redis==8.2.1"})
}

func TestPython(t *testing.T) {
	dir := installPython(t)
	suite(t, dir, "suite.py", filepath.Join(dir, "bin/python"))
}

func installNode(t *testing.T) string {
	return install(t, "ioredis-6.2.0", []string{"npm", "install", "--no-audit", "--no-fund", "--prefix", ".", "ioredis@6.2.0"})
}

func TestNode(t *testing.T) {
	suite(t, installNode(t), "suite.js", "node")
}
