package serversim

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/metasvc"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/sim/simcluster"
)

// namedTables is a cluster with the tables a, b and c. The key "table" has the name of its table.
type namedTables struct {
	*simcluster.Cluster
	t *testing.T
}

func withNamedTables(t *testing.T, o simcluster.Options, test func(namedTables)) {
	o.Replica = func(o *shard.Options) { o.Redis.Tables = []string{"a", "b"} }
	simcluster.Test(t, o, func(t *testing.T, c *simcluster.Cluster) {
		s := namedTables{c, t}
		for _, name := range []string{"a", "b", "c"} {
			s.create(clientlib.TableSpec{Name: name, Partitions: 2, Replicas: 3})
			conn := s.dial(c.Replicas[0])
			s.expect(conn, "OK", "select", name)
			s.expect(conn, "OK", "set", "table", name)
		}
		test(s)
	})
}

func (s namedTables) create(spec clientlib.TableSpec) {
	_, err := s.Client.CreateTable(s.t.Context(), spec)
	testenv.Must(s.t, err)
	testenv.Must(s.t, s.Client.WaitHealthy(s.t.Context(), spec.Name, int(spec.Replicas)))
}

func (s namedTables) dial(server *simcluster.Server) *simcluster.RedisConn {
	conn, err := s.DialRedis(server.RedisAddress())
	testenv.Must(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (s namedTables) expect(conn *simcluster.RedisConn, prefix string, words ...string) {
	s.t.Helper()
	if r, err := conn.Do(words...); err != nil || !strings.HasPrefix(string(r.Text), prefix) {
		s.t.Fatalf("%v: %q, %v; want %q", words, r.Text, err, prefix)
	}
}

func (s namedTables) await(try func(context.Context) error) {
	s.t.Helper()
	testenv.Must(s.t, simcluster.Await(time.Minute, try))
}

// restart restarts servers in turn with another redis.tables.
func (s namedTables) restart(tables []string, servers ...*simcluster.Server) {
	s.t.Helper()
	s.Replica = func(o *shard.Options) { o.Redis.Tables = tables }
	for _, server := range servers {
		testenv.Must(s.t, server.Stop())
		testenv.Must(s.t, server.Start())
		conn := s.dial(server)
		s.await(func(context.Context) error {
			if r, err := conn.Do("ping"); err != nil || r.IsError() {
				return fmt.Errorf("%s: %s, %v", server.Name, r.Text, err)
			}
			return nil
		})
		for _, name := range []string{"a", "b", "c"} {
			testenv.Must(s.t, s.Client.WaitHealthy(s.t.Context(), name, 3))
		}
	}
}

// expectDatabases checks the cluster's list, and that every server follows it.
func (s namedTables) expectDatabases(tables ...string) {
	s.t.Helper()
	if got, err := s.Admin.RedisDatabases(s.t.Context()); err != nil || !slices.Equal(got, tables) {
		s.t.Fatalf("the databases are %q, %v; want %q", got, err, tables)
	}
	for _, server := range s.Replicas {
		conn := s.dial(server)
		s.expect(conn, tables[0], "get", "table")
		for number, table := range tables {
			s.expect(conn, "OK", "select", fmt.Sprint(number))
			s.expect(conn, table, "get", "table")
		}
		s.expect(conn, "ERR DB index is out of range", "select", "9")
	}
}

// awaitDifferences waits until health lists exactly these differing settings, as "key: detail".
func (s namedTables) awaitDifferences(want ...string) {
	s.t.Helper()
	s.await(func(ctx context.Context) error {
		h, err := s.Admin.Health(ctx)
		if err != nil {
			return err
		}
		var got []string
		for _, p := range h.Problems {
			if p.Name == problem.SettingsDiffer.Name {
				got = append(got, p.Subject+": "+p.Detail)
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("health has %q, want %q", got, want)
		}
		return nil
	})
}

func (s namedTables) shell(args ...string) string {
	s.t.Helper()
	out, err := s.Shell(s.t.Context(), args...)
	testenv.Must(s.t, err)
	return out
}

func (s namedTables) refuses(text string, args ...string) {
	s.t.Helper()
	if out, err := s.Shell(s.t.Context(), args...); err == nil || !strings.Contains(out+err.Error(), text) {
		s.t.Fatalf("%v: %s, %v; want a refusal with %q", args, out, err, text)
	}
}

func TestServerWithAnotherListFollowsTheCluster(t *testing.T) {
	withNamedTables(t, simcluster.Options{}, func(s namedTables) {
		s.restart([]string{"b", "a"}, s.Replicas[2])
		s.expectDatabases("a", "b")
		s.awaitDifferences(`redis.tables: ["a" "b"] on the cluster (in force); ["b" "a"] on ` + s.Replicas[2].Address())

		// A command that arrives before the server is admitted must not use the file's list.
		testenv.Must(s.t, s.Replicas[2].Stop())
		resume := s.Metas[0].Pause()
		testenv.Must(s.t, s.Replicas[2].Start())
		conn := s.dial(s.Replicas[2])
		testenv.Must(s.t, conn.Send([]string{"set", "early", "1"}))
		time.AfterFunc(time.Second, resume)
		if r, err := conn.Receive(); err != nil || !strings.HasPrefix(string(r.Text), "LOADING") {
			s.t.Errorf("a write before the admission: %q, %v", r.Text, err)
		}

		s.restart([]string{"a", "b"}, s.Replicas[2])
		s.awaitDifferences()
	})
}

func TestEditsOfTheFilesReachTheCluster(t *testing.T) {
	withNamedTables(t, simcluster.Options{}, func(s namedTables) {
		s.restart([]string{"a", "b", "c"}, s.Replicas[0])
		s.expectDatabases("a", "b", "c")
		s.awaitDifferences()
		s.restart([]string{"c", "a"}, s.Replicas[:2]...)
		s.expectDatabases("a", "b", "c")
		s.restart([]string{"c", "a"}, s.Replicas[2])
		s.expectDatabases("c", "a")
		s.awaitDifferences()
	})
}

func TestOperatorSetsTheDatabases(t *testing.T) {
	withNamedTables(t, simcluster.Options{}, func(s namedTables) {
		kept, renumbered, named := s.dial(s.Replicas[0]), s.dial(s.Replicas[0]), s.dial(s.Replicas[0])
		s.expect(renumbered, "OK", "select", "1")
		s.expect(renumbered, "b", "get", "table")
		s.expect(named, "OK", "select", "b")
		s.refuses("named twice", "set_redis_databases", "a", "a", "--yes")
		s.refuses(`would append ["b"] again`, "set_redis_databases", "a", "--yes")
		s.shell("set_redis_databases", "a", "c", "b", "--yes")
		s.expectDatabases("a", "c", "b")
		if out := strings.Join(strings.Fields(s.shell("redis_databases")), " "); !strings.Contains(out, "0 a 1 c 2 b") {
			s.t.Errorf("redis_databases prints %q", out)
		}
		s.expect(kept, "a", "get", "table")
		s.expect(named, "b", "get", "table")
		s.expect(renumbered, "LOADING", "set", "table", "lost")
		if r, err := renumbered.Do("ping"); err == nil {
			s.t.Errorf("the connection stays open: %q", r.Text)
		}

		testenv.Must(s.t, s.Metas[0].Kill())
		testenv.Must(s.t, s.Metas[0].Start())
		s.restart([]string{"a", "b"}, s.Replicas...)
		s.expectDatabases("a", "c", "b")
	})
}

func TestHealthComparesSettingsOfAllServers(t *testing.T) {
	metas := 0
	o := simcluster.Options{MetaCount: 3, Meta: func(o *metasvc.Options) {
		metas++
		o.Agreed = map[string]string{"login.mode": "off", "split.auto": fmt.Sprint(metas == 2)}
	}}
	withNamedTables(t, o, func(s namedTables) {
		m, r := s.Metas, s.Replicas[0]
		s.Replica = func(o *shard.Options) {
			o.Redis.Tables, o.Agreed = []string{"a"}, map[string]string{"login.mode": "allowed", "log.sync": "os"}
		}
		testenv.Must(s.t, r.Stop())
		testenv.Must(s.t, r.Start())
		s.awaitDifferences(
			fmt.Sprintf("login.mode: allowed on %s; off on %s, %s, %s", r.Address(), m[0].Address(), m[1].Address(), m[2].Address()),
			fmt.Sprintf("split.auto: true on %s; false on %s, %s", m[1].Address(), m[0].Address(), m[2].Address()))
	})
}

// awaitMode waits for the entry of a server in the list of nodes; "" stands for none.
func (s namedTables) awaitMode(server *simcluster.Server, want string) {
	s.t.Helper()
	s.await(func(ctx context.Context) error {
		modes, err := s.Admin.NodeModes(ctx)
		live, listErr := s.Client.ListNodes(ctx, proto.NodeAlive)
		alive := slices.ContainsFunc(live, func(n proto.NodeInfo) bool { return n.Node.String() == server.Address() })
		got := ""
		for _, m := range modes {
			if m.Address == server.Address() {
				got = fmt.Sprint(m.Mode, ", alive ", alive)
			}
		}
		err = errors.Join(err, listErr)
		if err == nil && got != want {
			err = fmt.Errorf("%s is %q, want %q", server.Name, got, want)
		}
		return err
	})
}

func (s namedTables) awaitHealthy() {
	s.t.Helper()
	s.await(func(ctx context.Context) error {
		h, err := s.Admin.Health(ctx)
		if err == nil && h.State != proto.StateHealthy {
			err = fmt.Errorf("%+v", h.Problems)
		}
		return err
	})
}

func TestDeadServerIsRemovedAndReturnsAsANewOne(t *testing.T) {
	withNamedTables(t, simcluster.Options{ReplicaCount: 4}, func(s namedTables) {
		dead := s.Replicas[3]
		s.refuses("is alive", "remove_node", dead.Address(), "--yes")
		testenv.Must(s.t, dead.Kill())
		s.awaitMode(dead, "in service, alive false")
		s.await(func(ctx context.Context) error { return s.Admin.RemoveNode(ctx, dead.Address()) })
		s.awaitMode(dead, "")
		s.refuses("there is no node", "remove_node", dead.Address(), "--yes")
		s.awaitHealthy() // without waiting for cluster.replica_assign_delay

		testenv.Must(s.t, s.Metas[0].Kill())
		testenv.Must(s.t, s.Metas[0].Start())
		s.awaitMode(dead, "")
		s.awaitHealthy()

		testenv.Must(s.t, dead.Start())
		s.awaitMode(dead, "in service, alive true")
		s.shell("rebalance", "--wait", "--yes")
		s.awaitHealthy()
		s.expectDatabases("a", "b")
	})
}

func TestServerWithTheOnlyCopyIsNotRemoved(t *testing.T) {
	withNamedTables(t, simcluster.Options{ReplicaCount: 4}, func(s namedTables) {
		s.create(clientlib.TableSpec{Name: "lone", Partitions: 4, Replicas: 1})
		dead := s.Replicas[3]
		testenv.Must(s.t, dead.Kill())
		s.awaitMode(dead, "in service, alive false")
		awaitRefusal := func(text string) {
			s.await(func(ctx context.Context) error {
				err := s.Admin.RemoveNode(ctx, dead.Address())
				if err == nil {
					s.t.Fatal("the server was removed")
				}
				if strings.Contains(err.Error(), "only copy") && strings.Contains(err.Error(), text) {
					return nil
				}
				return err
			})
		}
		awaitRefusal("of table lone")
		testenv.Must(s.t, s.Client.DropTable(s.t.Context(), "lone"))
		awaitRefusal("of dropped table lone")
	})
}

func TestDrainAndRestartKeepADecommission(t *testing.T) {
	withNamedTables(t, simcluster.Options{ReplicaCount: 5}, func(s namedTables) {
		for _, leaving := range s.Replicas[3:] {
			s.shell("decommission", leaving.Address(), "--wait", "--yes")
			s.shell("drain", leaving.Address(), "--wait", "--yes")
			s.restart([]string{"a", "b"}, leaving)
			s.awaitMode(leaving, "leaving, alive true")
			s.shell("drain", leaving.Address(), "--wait", "--yes")
			testenv.Must(s.t, leaving.Stop())
			s.awaitMode(leaving, "leaving, alive false")
		}
		s.awaitHealthy()
		s.create(clientlib.TableSpec{Name: "later", Partitions: 2, Replicas: 3}) // a frozen cluster would refuse it
		s.shell("remove_node", s.Replicas[4].Address(), "--yes")
		s.awaitMode(s.Replicas[4], "")
	})
}

// Stop hooks drain all servers at once when a whole cluster stops.
func TestServersThatStopTogetherReturnToService(t *testing.T) {
	withNamedTables(t, simcluster.Options{}, func(s namedTables) {
		for _, server := range s.Replicas[:2] {
			s.shell("drain", server.Address(), "--no-wait", "--yes")
		}
		last := s.Replicas[2]
		if out := s.shell("drain", last.Address(), "--stopping", "--yes"); !strings.Contains(out, "no other node is in service") {
			s.t.Errorf("the last server did not give up its drain:\n%s", out)
		}
		for _, server := range s.Replicas {
			testenv.Must(s.t, server.Stop())
		}
		for _, server := range s.Replicas {
			testenv.Must(s.t, server.Start())
		}
		for _, server := range s.Replicas {
			s.awaitMode(server, "in service, alive true")
		}
		s.awaitHealthy()

		s.shell("drain", last.Address(), "--stopping", "--yes")
		s.awaitMode(last, "drained, alive true")
	})
}

// A balance postpones handovers to servers that have just restarted, and the copies after them.
func TestBalanceAfterARollingRestartAndScalingOut(t *testing.T) {
	withNamedTables(t, simcluster.Options{ReplicaCount: 5}, func(s namedTables) {
		for _, added := range s.Replicas[3:] {
			s.shell("decommission", added.Address(), "--wait", "--yes")
		}
		s.create(clientlib.TableSpec{Name: "cart", Partitions: 8, Replicas: 3})
		for i, server := range s.Replicas {
			s.shell("drain", server.Address(), "--wait", "--yes")
			s.restart([]string{"a", "b"}, server)
			if i == 0 {
				time.Sleep(15 * time.Second) // the others start later than this one
			}
		}
		for _, added := range s.Replicas[3:] {
			s.shell("return_node", added.Address())
		}
		s.shell("rebalance", "--wait", "--yes")
		nodes := regexp.MustCompile(`(?m)^\S+:\d+ +(\d+) +\d+ +(\d+)$`).FindAllStringSubmatch(s.shell("app", "cart", "-d"), -1)
		if len(nodes) != 5 || slices.ContainsFunc(nodes, func(n []string) bool { return n[1] != "1" && n[1] != "2" || n[2] != "4" && n[2] != "5" }) {
			s.t.Errorf("want 1 or 2 primaries and 4 or 5 replicas on each server:\n%s", s.shell("app", "cart", "-d"))
		}
	})
}
