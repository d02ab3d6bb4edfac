package redis

import (
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/testcluster"
	engine "pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// permissions has a user who may only read, one who may only write, and one without rights.
func (c *spreadCluster) permissions(t *testing.T) {
	a, ctx := admin.New(c.client), testcluster.Context(t)
	testenv.Must(t, a.Revoke(ctx, admin.Grant{To: "*", On: "*", Rights: []string{"read", "write"}}))
	for _, user := range []string{"reader", "writer", "stranger"} {
		testenv.Must(t, a.SetPassword(ctx, user, notifyPassword))
	}
	testenv.Must(t, a.Grant(ctx, admin.Grant{To: "reader", On: "*", Rights: []string{"read"}}))
	testenv.Must(t, a.Grant(ctx, admin.Grant{To: "writer", On: "*", Rights: []string{"write"}}))
	// The tables are younger than the grants, so a server that has them knows those too.
	spread := c.create(t, clientlib.TableSpec{Name: "guarded", Partitions: 16, Replicas: 1})
	single := c.create(t, clientlib.TableSpec{
		Name: "guardedsingle", Partitions: 1, Replicas: 1, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSingle},
	})
	t.Run("as in the single layout", func(t *testing.T) { comparePermissions(t, spread, single) })
	t.Run("a denied write in a pipeline", spread.deniedWriteInAPipeline)
}

func (c *spreadCluster) login(t *testing.T, server int, user string) fixture.Redis {
	conn := c.dial(t, server)
	testenv.Eventually(t, user+" logs in", func() bool { return conn.Ask("auth", user, notifyPassword) == "+OK\r\n" })
	return conn
}

// sameVerdict compares the kinds of two replies, and whether they contain a denial.
func sameVerdict(a, b string) bool {
	return a[0] == b[0] && strings.Contains(a, "-NOPERM") == strings.Contains(b, "-NOPERM")
}

// comparePermissions runs every command on keys alone and with other hash tags, and requires the
// verdict of the single layout. A denied request must leave the keys unchanged.
func comparePermissions(t *testing.T, spread, single *spreadCluster) {
	untagged := func(lines []string) []string {
		return strings.Split(strings.ReplaceAll(strings.Join(lines, "\n"), "{t}", ""), "\n")
	}
	const keys = "home s h e l z p g x d"
	data := untagged(redistest.CommandList(redistest.SampleData, "t"))
	fill := append([]string{"del " + keys}, data[2:]...) // without the script and the library
	dumps := strings.Split("dump "+strings.ReplaceAll(keys, " ", ",dump "), ",")
	var forms [][]string
	for _, line := range untagged(redistest.Samples("t")) {
		cmd := engine.Find([]byte(strings.Fields(line)[0]))
		if cmd == nil || cmd.Route != engine.ToKeys || slices.Contains(strings.Fields("watch blpop bzpopmin blmpop"), cmd.Name) {
			continue
		}
		forms = append(forms, []string{line}, []string{"multi", "del home", line, "exec"}, []string{"multi", "exists home", line, "exec"})
	}
	forms = append(forms,
		[]string{"watch s h", "multi", "set home 1", "set d 1", "exec"},
		[]string{`eval "return redis.call('get', KEYS[2])" 2 home s`}, []string{`eval_ro "return redis.call('get', KEYS[2])" 2 home s`},
		[]string{"multi", "set home 1", "set s v get", "exec"}, []string{"multi", "set home 1", "blpop d l 0", "exec"},
		[]string{"georadius g 10 20 1 km store d"})

	for i, user := range []string{"reader", "writer", "stranger"} {
		ours, theirs := spread.login(t, i, user), single.login(t, i, user)
		owner, singleOwner := spread.dial(t, i+1), single.dial(t, i+1)
		before, changed, denials := "", true, 0
		for _, form := range forms {
			if changed {
				pipeline(owner, fill...)
				pipeline(singleOwner, fill...)
				before = transact(owner, dumps...)
			}
			got, want := pipeline(ours, form...), pipeline(theirs, form...)
			if !slices.EqualFunc(got, want, sameVerdict) {
				t.Errorf("%s, %q: got %q, the single layout has %q", user, form, got, want)
			}
			denied := got[len(got)-1][0] == '-' && strings.Contains(strings.Join(got, ""), "-NOPERM")
			if denied {
				denials++
			}
			if changed = user == "writer" && !denied; !changed && transact(owner, dumps...) != before {
				t.Fatalf("%s, %q: the keys have changed after %q", user, form, got)
			}
		}
		if denials == 0 || denials == len(forms) && user != "stranger" {
			t.Errorf("%d of %d requests of the %s were denied", denials, len(forms), user)
		}
	}
}

// deniedWriteInAPipeline has pops, which need the read permission, among queued writes.
func (c *spreadCluster) deniedWriteInAPipeline(t *testing.T) {
	owner, writer, reader := c.dial(t, 0), c.login(t, 1, "writer"), c.login(t, 2, "reader")
	owner.Must("rpush", "private", "secret")
	var lines []string
	for line := range strings.SplitSeq(numbered("rpush a# x,lmove private a# left left,sadd b# x,lpop private,mset c# 1 d# 1,", 20), ",") {
		if line != "" {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	for i, reply := range pipeline(reader, lines...) {
		if !strings.HasPrefix(reply, "-NOPERM") {
			t.Fatalf("%s of the reader: %q", lines[i], reply)
		}
	}
	for i, reply := range pipeline(writer, lines...) {
		if want := []string{":1\r", "-NOPERM", ":1\r", "-NOPERM", "+OK"}[i%5]; !strings.HasPrefix(reply, want) {
			t.Fatalf("%s of the writer: got %q, want %q", lines[i], reply, want)
		}
	}
	requireFlat(t, owner.Do("exists"+numbered("a# b# c# d#", 20)), "80")
	requireFlat(t, transact(owner, "lrange private 0 -1", "lrange a0 0 -1"), "secret x")
}
