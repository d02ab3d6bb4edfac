package redisserver

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// lastReply runs commands separated by ";" and returns the last reply, with spaces for line ends.
func (h *fakeHost) lastReply(pipeline string) string {
	h.run(encode(strings.Split(pipeline, ";")...))
	replies := h.replies()
	return strings.TrimSpace(strings.ReplaceAll(replies[len(replies)-1], "\r\n", " "))
}

// expect checks that the last reply of each pipeline matches a regular expression.
func (h *fakeHost) expect(steps [][2]string) {
	h.t.Helper()
	for _, step := range steps {
		if got := h.lastReply(step[0]); !regexp.MustCompile(step[1]).MatchString(got) {
			h.t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}
}

func TestSingleLayoutActsAsStandaloneRedis(t *testing.T) {
	t.Parallel()
	newFakeHost(t, 1, "single").expect([][2]string{
		{"rename a b", "^-CROSSSLOT .*redis.layout=single"},
		{"watch a;multi;get b;exec", "^-CROSSSLOT .*redis.layout=single"},
		{"hello", `mode \$7 cluster`},
		{"select 1;hello", `mode \$10 standalone`},
		{"info", "redis_mode:standalone .*cluster_enabled:0"},
		{"cluster slots", "^-ERR This instance has cluster support disabled"},
		{"config get cluster-enabled", `\$2 no$`},
		{"watch single-layout;multi;set a 1;sadd s x;sadd db y;rename a {b};exec", `^\*4 \+OK :1 :1 \+OK$`},
		{"sunionstore u s db", "^:2$"},
		{"mget a {b}", `^\*2 \$-1 \$1 1$`},
		{"del db;dbsize", "^:3$"},
	})
}

func TestCommandDescribesKeys(t *testing.T) {
	t.Parallel()
	newFakeHost(t, 1).expect([][2]string{
		{"command info blpop", `^\*1 \*10 \$5 blpop :-3 \*2 \+write \+blocking :1 :-2 :1 .*lastkey :-2 `},
		{"command info watch", ` :-2 \*0 :1 :-1 :1 `},
		{"command info blmove", ` :1 :2 :1 .*lastkey :1 `},
		{"command info zunionstore", `\+movablekeys :1 :1 :1 .*range .*keynum `},
		{"command info ping nothing", `ping :-1 \*0 :0 :0 :0 .* \$-1$`},
		{"command getkeys blmpop 0 2 a b left", `^\*2 \$1 a \$1 b$`},
		{"command getkeys brpop a b 0", `^\*2 \$1 a \$1 b$`},
		{"command getkeys blmpop 0 9 a left", "^-ERR Invalid arguments"},
		{"command getkeys ping", "^-ERR The command has no key arguments"},
		{"hello 3;command;command count", `^:\d{3}$`},
	})
}

func TestInfoCountsKeys(t *testing.T) {
	t.Parallel()
	h := newLoginHost(t, 1)
	h.expect([][2]string{
		{"auth ann ann;info keyspace", "# Keyspace$"},
		{"mset a 1 b 1 c 1;select 1;hset h a 1 b 2;info", "db0:keys=3,.* db1:keys=1,"},
		{"del h;info keyspace", "db0:keys=3,expires=0,avg_ttl=0$"},
		{"auth blocked blocked;info keyspace", "# Keyspace$"},
		{"info stats", "total_connections_received:2 total_commands_processed:10 "},
	})
}

func TestInfoAndDBSizeCountALargeTable(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	const keys = maxCountedKeys + 500
	for batch := range keys / 500 {
		var line strings.Builder
		for i := range 500 {
			fmt.Fprintf(&line, " {%d}%d v", batch, i)
		}
		h.lastReply("mset" + line.String())
	}
	size := [2]string{"dbsize", fmt.Sprintf("^:%d$", keys)}
	h.expect([][2]string{size, {"info keyspace", fmt.Sprintf("keys=%d,", keys)}})

	// Before the partitions can count, INFO takes steps.
	h.conn.server.keyCounts.tables = nil
	h.conn.server.ClusterVersion = func() proto.ClusterVersion { return clusterversion.KeyCounts - 1 }
	h.expect([][2]string{size, {"info keyspace", fmt.Sprintf("keys=%d,", maxCountedKeys)}})
	count := h.conn.server.keyCounts.tables["t"]
	count.pauseUntil = 0
	h.conn.server.keyCounts.store("t", count)
	h.expect([][2]string{{"info keyspace", fmt.Sprintf("keys=%d,", keys)}})
}

func TestInfoExtrapolatesToPartitionsThatItDoesNotAsk(t *testing.T) {
	t.Parallel()
	const partitions = 2 * maxCountRequests
	m := &route.Map{Entries: make([]route.Entry, partitions)}
	h := newFakeHost(t, 1)
	count := h.conn.server.keyCounts.load("t", m)
	for _, step := range []struct{ each, want int }{{10, 10 * partitions}, {12, 11 * partitions}, {5000, 5000 * partitions}, {0, 0}} {
		total := -1
		r := countRun{keyCount: count, conn: h.conn, table: h.conn.db.table, routeMap: m, usesEstimates: true, done: func(n int) { total = n }}
		for range maxCountRequests {
			r.handleReply(fmt.Appendf(nil, "*2\r\n$0\r\n\r\n:%d\r\n", step.each))
		}
		r.end()
		if total != step.want {
			t.Errorf("%d keys in each partition: %d in all, want %d", step.each, total, step.want)
		}
		count = r.keyCount
	}
}

func TestInfoAnswersWithoutAPrimary(t *testing.T) {
	t.Parallel()
	h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
	h.conn = New(h.conn.server, h, 1, 1)
	h.expect([][2]string{{"info", "redis_version.*# Keyspace$"}})
	if h.now >= int64(RequestTimeout) || h.conn.calls.window.inFlight != 0 {
		t.Errorf("answered at %d ns of the fake clock, with %d calls in flight", h.now, h.conn.calls.window.inFlight)
	}
}

// monitorHost may see the connections of all users.
type monitorHost struct{ *loginHost }

func (monitorHost) MayMonitor() bool { return true }

func TestClientListShowsOtherConnections(t *testing.T) {
	t.Parallel()
	h := newLoginHost(t, 1)
	server := h.conn.server
	connect := func(id int64, pipeline string) *loginHost {
		other := &loginHost{fakeHost: &fakeHost{t: t, r: h.r, parts: h.parts, queues: h.queues, loop: h.loop}}
		other.conn = New(server, other, id, 1)
		other.lastReply(pipeline)
		return other
	}
	worker := connect(7, "auth ann ann;client setname worker;multi;get a")
	connect(8, "auth bob bob;client setname secret")
	h.expect([][2]string{
		{"auth ann ann;client list", `id=1 .*\nid=7 .*name=worker .*multi=1 .*lib-ver=$`},
		{"client list id 7 8", `^\$\d+ id=7 .*lib-ver=$`},
		{"client list type pubsub", `^\$0$`},
		{"client list type x", "^-ERR Unknown client type"},
	})
	worker.conn.Closed()
	h.conn = New(server, monitorHost{h}, 9, 1)
	h.expect([][2]string{{"client list id 7 8", `^\$\d+ id=8 .*name=secret .*user=bob`}})
}

func TestWriteWithoutAReplyHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
	h.conn = New(h.conn.server, h, 1, 1)
	h.expect([][2]string{{"get a", "^-LOADING "}})
	h.run(encode("incr a"))
	if h.closed != ErrUnknownOutcome || len(h.out) > 0 {
		t.Errorf("got %q, and the connection ended with %v", h.out, h.closed)
	}

	refusing := newFakeHost(t, 1)
	refusing.refusalPercent = 100
	refusing.expect([][2]string{{"incr a", "^-LOADING .*not executed$"}})
}

// A consumer that pops a job's name must find the job that the same pipeline stored before.
func TestPushWaitsForEarlierWrites(t *testing.T) {
	t.Parallel()
	for pipeline, want := range map[string]int{
		"set job 1;rpush q job":                 1,
		"set job 1;set {q}job 1;rpush q job":    2,
		"mset a 1 b 2;rpush q a":                2,
		"set job 1;multi;lpush q job;exec":      1,
		"multi;set job 1;exec;rpush q job":      1,
		"set {q}job 1;rpush q job;rpush r job2": 2,
		"rpush q a;rpush r b;set a 1;set b 1":   4,
	} {
		h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
		h.conn = New(h.conn.server, h, 1, 1)
		if _, _, err := h.conn.Data(encode(strings.Split(pipeline, ";")...)); err != nil || len(h.sent) != want {
			t.Errorf("%s: %d requests before any reply, want %d (%v)", pipeline, len(h.sent), want, err)
		}
	}
}

// WATCH may be shed and repeated, and must still cover the value that the client reads after it.
func TestReadWaitsForEarlierWatch(t *testing.T) {
	t.Parallel()
	h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
	h.conn = New(h.conn.server, h, 1, 1)
	if _, _, err := h.conn.Data(encode("watch a", "get a")); err != nil || len(h.sent) != 1 {
		t.Errorf("%d requests before any reply (%v)", len(h.sent), err)
	}
}

// The documented limits, which the tests expect of timelimit.Default.
const (
	RequestTimeout  = 5 * time.Second
	FailoverTimeout = 10 * time.Second
)

func TestOnlyTheFirstDatabaseClaimsToBeACluster(t *testing.T) {
	t.Parallel()
	newFakeHost(t, 1, "second").expect([][2]string{
		{"info", "redis_mode:cluster arch_bits:64 .*cluster_enabled:1"},
		{"select 1;info", "redis_mode:standalone .*cluster_enabled:0"},
		{"hello", `mode \$10 standalone`},
		{"cluster info", "^-ERR This instance has cluster support disabled"},
		{"config get cluster-enabled", `\$2 no$`},
		{"select t;cluster info", "cluster_state:ok"},
	})
}
