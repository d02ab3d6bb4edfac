package released

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// redisRelease stored every Redis data type in a table of each layout, and a log archive.
const redisRelease = "1f7d8bc7"

// redisTables are the tables of that release's program.
var redisTables = []clientlib.TableSpec{
	{Name: "temp", Partitions: 4, Replicas: 3},
	{Name: "slots", Partitions: 4, Replicas: 3, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSlots}},
	{Name: "single", Partitions: 1, Replicas: 3, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSingle}},
}

// TestStoredRedisData opens the cluster of 1f7d8bc7 and restores a table from its log archive. The
// second start opens the data as this release left it after finalizing the upgrade.
func TestStoredRedisData(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	if !alone(t) {
		return
	}
	box, program := filepath.Join(unpack(t, redisRelease), "box"), compile(t, redisRelease)
	shell := onebox.Program(t, "clientlib/pegasus-shell")
	moment, err := os.ReadFile(filepath.Join(box, "moment"))
	must(t, err)
	for _, restored := range []string{"again", "once_more"} {
		c := onebox.Start(t, onebox.Options{Dir: box, NoTables: true})
		runOnRedisTables(t, c, program, "check")

		// The backup predates the sorted set, so all its members come from the archive.
		restore := exec.CommandContext(t.Context(), shell, "restore", "-a", "single",
			"--time", strings.TrimSpace(string(moment)), "-n", restored, "--wait")
		restore.Env = append(os.Environ(), "PEGASUS_METAS="+strings.Join(c.Metas(), ","))
		if out, err := restore.CombinedOutput(); err != nil {
			t.Fatalf("restore: %v\n%s", err, out)
		}
		if got := redisInteger(t, c, restored, "ZCARD board"); got != 5040 {
			t.Errorf("the restored sorted set has %d members, want 5040", got)
		}
		if restored == "again" {
			finalize(t, c)
		}
		stop(t, c)
	}
}

// finalize checks that the cluster has kept the version of its release so far, raises that, and
// adds a mutation with a checksum to a history without one.
func finalize(t *testing.T, c *onebox.Cluster) {
	t.Helper()
	client := dial(t, c)
	defer client.Close()
	a := admin.New(client)
	expect := func(want proto.ClusterVersion) {
		testenv.Succeeds(t, fmt.Sprint("cluster version ", want), func() error {
			v, err := a.ClusterVersion(t.Context())
			if err != nil {
				return err
			}
			health, err := a.Health(t.Context())
			if err != nil {
				return err
			}
			notice := slices.ContainsFunc(health.Problems, func(p proto.Problem) bool { return p.Name == "upgrade_not_finalized" })
			if v.Version != want || notice != (want < clusterversion.Latest) {
				return fmt.Errorf("version %d, problems %+v", v.Version, health.Problems)
			}
			return nil
		})
	}
	expect(clusterversion.Baseline)
	testenv.Succeeds(t, "finalize_upgrade", func() error { return a.FinalizeUpgrade(t.Context()) })
	expect(clusterversion.Latest)
	redisInteger(t, c, "single", "SADD finalized 1")
	redisInteger(t, c, "single", "DEL finalized")
}

// TestRedisProgram fills a new cluster with the program of 1f7d8bc7, and reads everything back.
func TestRedisProgram(t *testing.T) {
	t.Parallel()
	c := onebox.Start(t, onebox.Options{
		Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}}, Redis: true, Steady: true,
	})
	client := dial(t, c)
	defer client.Close()
	for _, spec := range redisTables[1:] { // onebox creates no table with a layout
		_, err := client.CreateTable(t.Context(), spec)
		must(t, err)
	}
	program := compile(t, redisRelease)
	runOnRedisTables(t, c, program, "write")
	runOnRedisTables(t, c, program, "check")
}

// runOnRedisTables waits for the tables first, because the program retries no Redis command.
func runOnRedisTables(t *testing.T, c *onebox.Cluster, program, task string) {
	t.Helper()
	client := dial(t, c)
	defer client.Close()
	for _, spec := range redisTables {
		must(t, client.WaitHealthy(t.Context(), spec.Name, 3))
		redisInteger(t, c, spec.Name, "EXISTS board")
	}
	ports, err := c.Redis()
	must(t, err)
	run(t, c, program, task, "N=40", "PEGASUS_REDIS="+ports[0])
}

// redisInteger waits until a table answers a command with an integer. It follows MOVED.
func redisInteger(t *testing.T, c *onebox.Cluster, table, command string) (n int) {
	t.Helper()
	ports, err := c.Redis()
	must(t, err)
	address := ports[0]
	testenv.Succeeds(t, command+" in "+table, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		defer conn.Close()
		must(t, conn.SetDeadline(time.Now().Add(testenv.Timeout)))
		in := bufio.NewScanner(conn)
		for _, line := range []string{"SELECT " + table, command} {
			if _, err := fmt.Fprintf(conn, "%s\r\n", line); err != nil {
				return err
			}
			if !in.Scan() || strings.HasPrefix(in.Text(), "-") {
				break
			}
		}
		if words := strings.Fields(in.Text()); len(words) == 3 && words[0] == "-MOVED" {
			address = words[2]
		}
		if _, err := fmt.Sscanf(in.Text(), ":%d", &n); err != nil {
			return fmt.Errorf("reply %q, connection error %v", in.Text(), in.Err())
		}
		return nil
	})
	return n
}
