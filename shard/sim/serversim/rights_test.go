package serversim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/shelltest"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/sim/simcluster"
)

// site is a cluster whose database 0 is the table shop, and whose replica servers share an audit
// log.
type site struct {
	*simcluster.Cluster
	t         *testing.T
	auditPath string
	shop      *clientlib.Table
}

// atSite runs a test. flush has redis.flush of the three replica servers.
func atSite(t *testing.T, logins bool, layout string, flush [3]bool, test func(*testing.T, *site)) {
	testenv.Must(t, simcluster.Virtual(t, func(t *testing.T) {
		s := &site{t: t, auditPath: filepath.Join(t.TempDir(), "audit.log")}
		log, err := audit.Open(audit.Options{Path: s.auditPath})
		testenv.Must(t, err)
		t.Cleanup(func() { testenv.Must(t, log.Close()) })
		started := 0
		s.Cluster = simcluster.Start(t, simcluster.Options{Logins: logins, Replica: func(o *shard.Options) {
			o.Redis.Tables, o.Redis.Flush, o.Audit = []string{"shop"}, flush[started%len(flush)], log
			o.Redis.SentinelNames = []string{"mymaster"}
			started++
		}})
		spec := clientlib.TableSpec{Name: "shop", Partitions: 4, Envs: map[string]string{}}
		if layout != "" {
			spec.Envs[proto.EnvRedisLayout] = layout
		}
		_, err = s.Client.CreateTable(t.Context(), spec)
		testenv.Must(t, errors.Join(err, s.Client.WaitHealthy(t.Context(), "shop", 3)))
		s.shop = s.open(s.Client, "shop")
		test(t, s)
	}))
}

// user adds a user with one grant, and returns a client with that login.
func (s *site) user(name, on string, rights ...string) *clientlib.Client {
	testenv.Must(s.t, s.Admin.SetPassword(s.t.Context(), name, password))
	testenv.Must(s.t, s.Admin.Grant(s.t.Context(), admin.Grant{To: name, On: on, Rights: rights}))
	for _, server := range s.Replicas {
		testenv.Must(s.t, simcluster.Await(time.Minute, func(context.Context) error {
			_, err := s.tryRedis(server, name)
			return err
		}))
	}
	var o clientlib.Options
	if s.Logins {
		o.User, o.Password = name, password
	}
	client, err := s.NewClient(o)
	testenv.Must(s.t, err)
	s.t.Cleanup(func() { testenv.Must(s.t, client.Close()) })
	return client
}

func (s *site) open(client *clientlib.Client, name string) *clientlib.Table {
	table, err := client.OpenTable(s.t.Context(), name)
	testenv.Must(s.t, err)
	return table
}

// tryRedis returns a function that sends a command and returns its reply. user may be empty.
func (s *site) tryRedis(server *simcluster.Server, user string) (func(line string) string, error) {
	conn, err := s.DialRedis(server.RedisAddress())
	if err != nil {
		return nil, err
	}
	s.t.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
	do := func(line string) string {
		s.t.Helper()
		words, _ := resp.Split(nil, []byte(line))
		_, err := conn.Write(resp.AppendCommand(nil, words...))
		testenv.Must(s.t, err)
		reply, err := conn.Receive()
		testenv.Must(s.t, err)
		return flatten(reply)
	}
	if s.Logins && user != "" && do("auth "+user+" '"+password+"'") != "OK" {
		return nil, errors.New("the login is refused")
	}
	return do, nil
}

func (s *site) redis(server int, user string) func(line string) string {
	do, err := s.tryRedis(s.Replicas[server], user)
	testenv.Must(s.t, err)
	return do
}

// wantAudited waits for a record that ends with "user action target outcome".
func (s *site) wantAudited(want string) {
	s.t.Helper()
	testenv.Must(s.t, simcluster.Await(time.Second, func(context.Context) error {
		text, err := os.ReadFile(s.auditPath)
		for line := range strings.Lines(string(text)) {
			var r struct{ Who, Action, Target, Outcome string }
			err = errors.Join(err, json.Unmarshal([]byte(line), &r))
			if strings.HasSuffix(strings.Join([]string{r.Who, r.Action, r.Target, r.Outcome}, " "), want) {
				return err
			}
		}
		return errors.Join(err, errors.New("the audit log lacks "+want+":\n"+string(text)))
	}))
}

// sendNatively sends commands as one REDIS_WRITE to the partition of the key k.
func sendNatively(ctx context.Context, table *clientlib.Table, req proto.RedisRequest, lines ...string) error {
	req.HashKey = keystore.LayoutNamed(table.RedisLayout()).HashKey([]byte("k"))
	for _, line := range lines {
		words, _ := resp.Split(nil, []byte(line))
		req.Commands = resp.AppendCommand(req.Commands, words...)
	}
	_, err := table.Exec(ctx, proto.CodeRedisWrite, proto.KeyHash(req.HashKey), req.AppendArgs(nil))
	return err
}

func TestPrimaryRefusesAndAuditsGuardedCommands(t *testing.T) {
	for _, logins := range []bool{true, false} {
		atSite(t, logins, proto.LayoutSpread, [3]bool{}, func(t *testing.T, s *site) {
			table, port := s.open(s.user("ann", "shop", "all"), "shop"), s.redis(0, "ann")
			port("set k v")
			for _, c := range redis.Commands() {
				want := proto.ErrACLDeny
				switch {
				case c.Has(redis.Flushes):
					want = proto.ErrOperationDisabled
				case c.Has(redis.Background), c.Has(redis.ServersOnly) && logins:
				default:
					continue
				}
				line := c.Name + strings.Repeat(" k", max(c.Arity, -c.Arity)-1)
				for form, err := range map[string]error{
					"alone":            sendNatively(t.Context(), table, proto.RedisRequest{}, line),
					"in a transaction": sendNatively(t.Context(), table, proto.RedisRequest{Together: true}, "del k", line),
					"across hash tags": sendNatively(t.Context(), table, proto.RedisRequest{Together: true, CrossTag: true}, "del k l", line),
				} {
					if !errors.Is(err, want) {
						t.Errorf("logins %v: %s %s: %v, want %v", logins, line, form, err, want)
					}
				}
				s.wantAudited(c.Name + " shop refused")
			}
			if port("get k") != "v" {
				t.Error("a refused request had an effect")
			}
			testenv.Must(t, sendNatively(t.Context(), s.shop, proto.RedisRequest{}, keystore.KeyRepair+" k"))
			s.wantAudited(keystore.KeyRepair + " shop started")
		})
	}
}

func TestAllowedFlushIsAuditedAtThePrimary(t *testing.T) {
	atSite(t, true, proto.LayoutSingle, [3]bool{true, true, true}, func(t *testing.T, s *site) {
		table := s.open(s.user("ann", "shop", "write"), "shop")
		testenv.Must(t, sendNatively(t.Context(), table, proto.RedisRequest{}, redis.Wipe+` ""`))
		s.wantAudited("ann wipe shop started")
		for server := range s.Replicas { // two of them relay
			port := s.redis(server, "ann")
			got := []string{port("set k v"), port("flushdb"), port("setnx k v"), port("multi"), port("flushdb"), port("exec"), port("del k")}
			if !slices.Equal(got, []string{"OK", "OK", "1", "OK", "QUEUED", "OK", "0"}) {
				t.Errorf("server %d: %q", server, got)
			}
		}
		s.wantAudited("ann flushkeys shop started")
	})
}

func TestPrimaryAppliesItsFlushRuleToRelayedRequests(t *testing.T) {
	atSite(t, true, "", [3]bool{true, false, false}, func(t *testing.T, s *site) {
		s.user("ann", "shop", "write")
		port := s.redis(0, "ann")
		reply := port("flushdb")
		if !strings.Contains(reply, "see redis.flush") || port("set k v") != "OK" {
			t.Errorf("FLUSHDB: %s", reply)
		}
		s.wantAudited("ann wipe shop refused")
	})
}

func TestRedisPortAuditsEveryRefusal(t *testing.T) {
	atSite(t, true, "", [3]bool{}, func(t *testing.T, s *site) {
		s.user("ann", "shop", "read", "write")
		s.user("bob", "other", "read", "write")
		for _, c := range []struct{ user, line, record string }{
			{"", "get secret", " GET "},
			{"", "hello 3 setname secret", " HELLO "},
			{"", "secret", " unknown command "},
			{"ann", "config resetstat", "ann CONFIG RESETSTAT shop"},
			{"ann", "config set notify-keyspace-events Ex", "ann CONFIG SET shop"},
			{"ann", "latency reset", "ann LATENCY RESET shop"},
			{"ann", "latency latest", "ann LATENCY LATEST shop"},
			{"ann", "client kill user bob", "ann CLIENT KILL user bob"},
			{"ann", "publish +switch-master secret", "ann PUBLISH shop"},
			{"ann", "spublish __keyspace@1__:k secret", "ann SPUBLISH shop"},
			{"ann", "flushdb", "ann FLUSHDB shop"},
			{"bob", "flushall", "bob FLUSHDB shop"},
			{"bob", "subscribe news", "bob RPC_PEGASUS_REDIS_READ shop"},
		} {
			reply := s.redis(0, c.user)(c.line)
			if !strings.HasPrefix(reply, "-NO") && !strings.Contains(reply, "redis.flush") {
				t.Errorf("%s: %s", c.line, reply)
			}
			s.wantAudited(c.record + " refused")
		}
		text, err := os.ReadFile(s.auditPath)
		if err != nil || strings.Contains(strings.ToLower(string(text)), "secret") {
			t.Errorf("%v; the audit log has a word of a client:\n%s", err, text)
		}
	})
}

func TestWriterCannotCompareScores(t *testing.T) {
	atSite(t, true, "", [3]bool{}, func(t *testing.T, s *site) {
		table, port := s.open(s.user("ann", "shop", "write"), "shop"), s.redis(0, "ann")
		got := []string{port("zadd k 5 m"), port("zadd k gt 4 m"), port("zadd k gt ch 4 m")}
		if got[0] != "1" || got[1] != "0" || !strings.HasPrefix(got[2], "-NOPERM") {
			t.Errorf("got %q", got)
		}
		for sortKey, want := range map[string]bool{"m": false, "\x00s12345678m": true} {
			_, err := table.CheckAndSet(t.Context(), []byte("k"), []byte(sortKey), clientlib.CheckTypeValueExist, nil, nil, nil, nil)
			if errors.Is(err, proto.ErrACLDeny) != want {
				t.Errorf("a check of %q: %v, want a denial: %v", sortKey, err, want)
			}
		}
	})
}

// shell runs a command of the shell as a user.
func (s *site) shell(user string, args ...string) error {
	_, err := shelltest.Run(s.t.Context(), []string{s.Metas[0].Address()}, func(o *clientlib.Options) {
		o.User, o.Password = user, password
		s.Complete(o)
	}, args...)
	return err
}

func TestMergeIsAuthorizedByTheNameOfTheOriginal(t *testing.T) {
	atSite(t, true, "", [3]bool{}, func(t *testing.T, s *site) {
		ctx, id, key := t.Context(), s.shop.ID(), []byte("k")
		owner, neighbour := s.user("owner", "shop", "all"), s.user("ann", "shop_*", "all")
		testenv.Must(t, s.shop.Set(ctx, key, nil, []byte("confidential")))
		read := func(client *clientlib.Client, name string) error {
			table, err := client.OpenTable(ctx, name)
			if err == nil {
				_, err = table.Get(ctx, key, nil)
			}
			return err
		}
		wantDenied := func(what string, err error) {
			t.Helper()
			if !errors.Is(err, proto.ErrACLDeny) {
				t.Errorf("%s: %v", what, err)
			}
		}

		_, err := s.Admin.ReplaceTable(ctx, proto.ReplaceRequest{Step: proto.ReplacePrepare, Table: id})
		testenv.Must(t, err)
		unfinished := clientlib.TableSpec{Name: "shop_merging", Partitions: 1, Envs: map[string]string{proto.EnvCopyOf: fmt.Sprint(id)}}
		_, err = neighbour.CreateTable(ctx, unfinished)
		wantDenied("the creation of a copy", err)
		_, err = owner.CreateTable(ctx, unfinished)
		testenv.Must(t, errors.Join(err, read(owner, "shop_merging")))
		wantDenied("a read of the copy", read(neighbour, "shop_merging"))
		wantDenied("a drop of the copy", neighbour.DropTable(ctx, "shop_merging"))

		testenv.Must(t, s.shell("owner", "merge", "shop", "--to", "2", "--yes"))
		wantDenied("a recall", s.shell("ann", "recall", fmt.Sprint(id)))
		wantDenied("a recall under another name", s.shell("ann", "recall", fmt.Sprint(id), "shop_mine"))
		dropped, err := neighbour.ListTables(ctx, proto.AppDropped)
		if err != nil || len(dropped) > 0 {
			t.Errorf("ann sees %d dropped tables, %v", len(dropped), err)
		}

		testenv.Must(t, s.shell("owner", "recall", fmt.Sprint(id)))
		testenv.Must(t, read(owner, "shop_merged"))
		wantDenied("a read of the recalled table", read(neighbour, "shop_merged"))
		wantDenied("a rename of the recalled table", s.shell("ann", "rename", "shop_merged", "shop_mine"))

		_, err = neighbour.CreateTable(ctx, clientlib.TableSpec{Name: "shop_own", Partitions: 1})
		testenv.Must(t, err)
		for user, table := range map[string]string{"owner": "shop", "ann": "shop_own"} {
			subscriber := s.redis(0, user)
			subscriber("select " + table)
			subscriber("subscribe " + user)
		}
		publisher := s.redis(0, "owner")
		got := []string{publisher("select shop_merged"), publisher("publish owner m"), publisher("publish ann m")}
		if !slices.Equal(got, []string{"OK", "1", "0"}) {
			t.Errorf("the receivers of messages in the recalled table: %q", got)
		}

		testenv.Must(t, owner.DropTable(ctx, "shop_merged"))
		_, err = neighbour.CreateTable(ctx, clientlib.TableSpec{Name: "shop_merged", Partitions: 1})
		testenv.Must(t, err)
		testenv.Must(t, simcluster.Await(time.Minute, func(context.Context) error { return read(neighbour, "shop_merged") }))
		wantDenied("a read of an ordinary table by the owner of shop", read(s.user("other", "shop", "all"), "shop_merged"))
	})
}
