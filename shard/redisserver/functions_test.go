package redisserver

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/engine/redis"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

const notFound = "-" + redis.FunctionNotFound

// loadLibrary returns the command that loads the library l. Its function "add" increases a key by a
// step, and "read" returns the key.
func loadLibrary(step int) string {
	return fmt.Sprintf(`function load replace "#!lua name=l\nredis.register_function('add', function(k, a) `+
		`return redis.call('incrby', k[1] or a[1], %d) end) redis.register_function{function_name='read', flags={'no-writes'}, `+
		`callback=function(k) return redis.call('get', k[1]) end}"`, step)
}

// inBothLayouts runs a test on a table without a layout and on one with the single layout.
func inBothLayouts(t *testing.T, test func(t *testing.T, h *scriptHost, connect func(*Server))) {
	for db, name := range []string{"none", "single"} {
		t.Run(name, func(t *testing.T) {
			h := newScriptHost(t, 1)
			connect := func(s *Server) {
				h.connect(s)
				h.check("+OK", fmt.Sprint("select ", db))
			}
			connect(h.conn.server)
			test(t, h, connect)
		})
	}
}

func TestNoServerRunsAReplacedFunction(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, h *scriptHost, connect func(*Server)) {
		first, second := h.conn.server, h.otherServer()
		h.check(notFound+" $1 l :1 :2 $1 2", "fcall add 1 a", loadLibrary(1), "fcall add 1 a", "fcall ADD 0 a", "fcall_ro read 1 a")
		for i, change := range [][3]string{{loadLibrary(10), "$1 l", ":12"}, {"function delete l", "+OK", notFound}} {
			connect(first)
			h.check(fmt.Sprint(":", 1+9*i), fmt.Sprint("fcall add 1 fresh", i)) // renews the lease
			connect(second)
			h.check(change[1], change[0])
			connect(first)
			h.check(change[2], "fcall add 1 a")
		}
	})
}

func TestExecRunsTheCurrentVersionOfAFunction(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, h *scriptHost, connect func(*Server)) {
		h.check("+OK +QUEUED +OK *0", "multi", loadLibrary(1), "discard", "function list")
		h.check("+OK +QUEUED *1 $1 l", "multi", loadLibrary(1), "exec")
		h.check("+OK"+strings.Repeat(" +QUEUED", 5)+" *5 :1 :2 "+notFound+" $1 2 +PONG",
			"multi", "incr a", "fcall add 1 a", "fcall none 1 a", "fcall_ro read 1 a", "ping", "exec")

		// EXEC runs the code of its own time.
		h.check(":3 +OK +QUEUED", "fcall add 1 a", "multi", "fcall add 1 a")
		queued, single := h.conn, h.conn.db.layout.Single
		h.conn = New(h.otherServer(), h, 2, 1)
		h.check("+OK +OK +QUEUED *1 $1 l", fmt.Sprint("select ", map[bool]int{true: 1}[single]), "multi", loadLibrary(10), "exec")
		h.conn = queued
		h.check("*1 :13", "exec")

		want := "-" + redis.CrossSlot + " " + strings.TrimSpace(aborted)
		if single {
			want = "+QUEUED *2 $1 l :113"
		}
		h.check("+OK +QUEUED "+want, "multi", loadLibrary(100), "fcall add 1 a", "exec")
	})
}

func TestPipelinedFunctionsKeepTheirOrder(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, h *scriptHost, _ func(*Server)) {
		commands, want := []string{loadLibrary(1)}, []string{"$1 l"}
		var counts [3]int
		for range 300 {
			k := h.r.IntN(len(counts))
			counts[k]++
			switch form := [...]string{"incr k%d", "fcall add 1 k%d", "fcall add 0 k%d", ""}[h.r.IntN(4)]; form {
			case "":
				commands = append(commands, "multi", fmt.Sprint("fcall add 1 k", k), "exec")
				want = append(want, "+OK +QUEUED *1")
			default:
				commands = append(commands, fmt.Sprintf(form, k))
			}
			want = append(want, fmt.Sprint(":", counts[k]))
		}
		h.check(strings.Join(want, " "), commands...)
	})
}

func TestReadOnlyUserRunsOnlyFunctionsThatRead(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, h *scriptHost, _ func(*Server)) {
		h.check("$1 l :1", loadLibrary(1), "fcall add 1 a")
		h.readOnly = true
		denied := strings.TrimSpace(string(errorText(proto.ErrACLDeny)))
		h.check("$1 1"+strings.Repeat(" "+denied, 4)+" *0 $1 1", "fcall read 1 a",
			"fcall add 1 a", loadLibrary(2), "function delete l", "function flush", "function list libraryname x", "fcall read 1 a")
	})
}

func TestFunctionIsNotRunWithoutALease(t *testing.T) {
	h := newScriptHost(t, 1)
	h.check("$1 l :1", loadLibrary(1), "fcall add 1 a")
	h.storeDown = true
	h.now += int64(scriptLease)
	if got := h.lastReply("fcall add 1 a"); got[0] != '-' {
		t.Errorf("got %q", got)
	}
	h.storeDown = false
	h.check(":2", "fcall add 1 a")
}

func TestFunctionsWaitForTheClusterVersion(t *testing.T) {
	h := newScriptHost(t, 1)
	h.conn.server.ClusterVersion = func() proto.ClusterVersion { return clusterversion.RedisFunctions - 1 }
	const refused = "^-ERR .*cluster version"
	h.expect([][2]string{{"function list", refused}, {"fcall f 0", refused}, {"multi;fcall_ro f 0", refused}, {"exec", "^-EXECABORT"}})
}

func TestScriptsCanCallInfoAndPubSub(t *testing.T) {
	t.Parallel()
	const (
		version = `eval "redis.call('incr', KEYS[1]) return redis.call('INFO', 'server'):match('redis_version:([%d.]+)')" 1 a`
		count   = `eval "return {redis.call('incr', KEYS[1]), redis.call('pubsub', 'numsub', 'c')[2], redis.pcall('pubsub', 'x').err}" 1 a`
		hidden  = `eval "redis.call('incr', KEYS[1]) return redis.call(ARGV[1], 'numpat')" 1 a pubsub`
		endless = `eval "redis.call('incr', KEYS[1]) for i = 1, 1000 do redis.call('pubsub', 'numsub', i) end" 1 a`
		library = `function load "#!lua name=l\nredis.register_function('f', function() redis.setresp(3) return redis.call('info').verbatim_string.format end)"`
	)
	for _, db := range []int{plainDB, singleDB} {
		h := newTableHost(t)
		h.session("ann", db, "subscribe c")
		h.conn = New(h.conn.server, h, 2, 1) // the subscriber stays
		for _, step := range []struct {
			lines []string
			want  string
		}{
			{[]string{version, "incr a"}, "$5 " + Version + " :2"},
			{[]string{count, "incr a"}, "*3 :3 :1 $59 ERR unknown subcommand or wrong number of arguments for 'x' :4"},
			{[]string{"multi", "incr a", version, "exec", "incr a"}, "+OK +QUEUED +QUEUED *2 :5 $5 " + Version + " :7"},
			{[]string{hidden}, ":0"},
			{[]string{hidden, "incr a"}, strings.TrimSpace(questionTooLateReply) + " :9"},
			{[]string{endless, "incr a"}, strings.TrimSpace(tooManyQuestionsReply) + " :10"},
			{[]string{library, "fcall f 1 a", "incr a"}, "$1 l $3 txt :11"},
		} {
			if got := strings.Join(strings.Fields(strings.Join(h.session("ann", db, step.lines...), "")), " "); got != step.want {
				t.Errorf("%q:\n got %s\nwant %s", step.lines, got, step.want)
			}
		}
	}
}
