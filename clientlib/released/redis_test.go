package released

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// redisRelease has stored Redis keys, and a log archive with writes that its backup lacks.
type redisRelease struct {
	commit  string
	version proto.ClusterVersion
	tables  []clientlib.TableSpec // of its program
	// After a restore of the table archived, the command answers want.
	archived, command string
	want              int
	// backedUp names a table with a backup that was taken during transactions, if there is one.
	backedUp string
}

var redisReleases = []redisRelease{
	{
		commit: "1f7d8bc7", version: clusterversion.Baseline, archived: "single", command: "ZCARD board", want: 5040,
		tables: []clientlib.TableSpec{tableSpec("temp", ""), tableSpec("slots", proto.LayoutSlots), tableSpec("single", proto.LayoutSingle)},
	},
	{
		commit: "7e3ff236", version: 6, archived: "db7", command: "BITCOUNT seen", want: 40,
		tables: []clientlib.TableSpec{
			tableSpec("temp", ""), tableSpec("slots", proto.LayoutSlots), tableSpec("moved", ""), tableSpec("orders 日本", ""),
			{Name: "db7", Partitions: 1, Replicas: 3, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSingle, "redis.numbered": "true"}},
		},
	},
	{
		commit: "598866ea", version: 7, archived: "spread", command: "ZCARD doubled", want: 2040, backedUp: "bank",
		tables: []clientlib.TableSpec{tableSpec("temp", ""), tableSpec("spread", proto.LayoutSpread), tableSpec("bank", "")},
	},
}

func tableSpec(name, layout string) clientlib.TableSpec {
	spec := clientlib.TableSpec{Name: name, Partitions: 4, Replicas: 3}
	if layout != "" {
		spec.Envs = map[string]string{proto.EnvRedisLayout: layout}
	}
	if layout == proto.LayoutSingle {
		spec.Partitions = 1
	}
	return spec
}

// TestStoredRedisData opens each cluster and restores a table from its log archive. The second
// start opens the data as this release left it after finalizing the upgrade.
func TestStoredRedisData(t *testing.T) {
	t.Parallel()
	for _, r := range redisReleases {
		t.Run(r.commit, r.openStored)
	}
}

func (r redisRelease) openStored(t *testing.T) {
	t.Parallel()
	box, program := filepath.Join(unpack(t, r.commit), "box"), compile(t, r.commit)
	moment := readLine(t, filepath.Join(box, "moment"))
	for _, restored := range []string{"again", "once_more"} {
		c := start(t, onebox.Options{Dir: box, NoTables: true})
		r.runOnRedisTables(t, c, program, "check")

		runShell(t, c, "restore", "-a", r.archived, "--time", moment, "-n", restored, "--wait")
		if got := redisInteger(t, c, restored, r.command); got != r.want {
			t.Errorf("%s in the restored table: got %d, want %d", r.command, got, r.want)
		}
		if r.backedUp != "" {
			backup := readLine(t, filepath.Join(box, "backup"))
			dropAndRestore(t, c, r.archived, "--time", moment)
			dropAndRestore(t, c, r.backedUp, "--timestamp", backup)
			r.runOnRedisTables(t, c, program, "check")
		}
		if restored == "again" {
			r.finalize(t, c)
		}
		stop(t, c)
	}
}

// dropAndRestore restores a table under its own name from the source that the flag selects.
func dropAndRestore(t *testing.T, c *onebox.Cluster, table, flag, source string) {
	t.Helper()
	runShell(t, c, "drop", table, "--yes")
	runShell(t, c, "restore", "-a", table, flag, source, "--wait")
}

func runShell(t *testing.T, c *onebox.Cluster, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), onebox.Program(t, "clientlib/pegasus-shell"), args...)
	cmd.Env = append(os.Environ(), "PEGASUS_METAS="+strings.Join(c.Metas(), ","))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", args, err, out)
	}
}

func readLine(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	return strings.TrimSpace(string(text))
}

// finalize checks that the cluster has kept the version of its release so far, raises that, and
// adds mutations of the new version to the stored history.
func (r redisRelease) finalize(t *testing.T, c *onebox.Cluster) {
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
	expect(r.version)
	testenv.Succeeds(t, "finalize_upgrade", func() error { return a.FinalizeUpgrade(t.Context()) })
	expect(clusterversion.Latest)
	redisInteger(t, c, r.archived, "SADD finalized 1")
	redisInteger(t, c, r.archived, "DEL finalized")
}

// runOnRedisTables waits for the tables first, because the program retries no Redis command.
func (r redisRelease) runOnRedisTables(t *testing.T, c *onebox.Cluster, program, task string) {
	t.Helper()
	client := dial(t, c)
	defer client.Close()
	for _, spec := range r.tables {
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
		for _, line := range []string{"SELECT " + strconv.Quote(table), command} {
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
