package redisserver

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"strings"
	"testing"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/timelimit"
)

// scriptHost is a fakeHost whose leases follow its clock, and whose user may lack the write
// permission.
type scriptHost struct {
	*fakeHost
	server    *Server
	readOnly  bool
	storeDown bool // requests for the stored scripts get no reply
}

func newScriptHost(t *testing.T, seed uint64) *scriptHost {
	h := &scriptHost{fakeHost: newFakeHost(t, seed, proto.LayoutSingle)}
	h.server = h.conn.server
	h.connect(h.otherServer())
	return h
}

// otherServer returns a server of the same cluster that has seen no script.
func (h *scriptHost) otherServer() *Server {
	s := &Server{Limits: timelimit.Default(), Routes: h.server.Routes, Tables: h.server.Tables, MaxPendingCommands: h.server.MaxPendingCommands, MaxBytes: h.server.MaxBytes}
	s.scriptCache.clock = h.Now
	return s
}

func (h *scriptHost) connect(s *Server) {
	h.conn.Closed()
	h.conn = New(s, h, 1, 1)
}

func (h *scriptHost) Send(c *Call, g proto.GPID, to string) {
	switch {
	case h.readOnly && c.Code.IsWrite():
		h.answer(&event{call: *c}, proto.ErrACLDeny, nil)
	case !h.storeDown || c.Hash != proto.KeyHash([]byte(redis.ScriptsKey)):
		h.fakeHost.Send(c, g, to)
	}
}

// check sends a pipeline of inline commands and compares all replies, joined by spaces.
func (h *scriptHost) check(want string, commands ...string) {
	h.t.Helper()
	h.out = nil
	h.run([]byte(strings.Join(commands, "\r\n") + "\r\n"))
	if got := strings.TrimSpace(strings.ReplaceAll(string(h.out), "\r\n", " ")); got != want {
		h.t.Errorf("%q:\n got %s\nwant %s", commands, got, want)
	}
}

const (
	incrScript = `"return redis.call('incr', KEYS[1])"`
	getScript  = `"return redis.call('get', KEYS[1])"`
	unknownSHA = "-" + redis.NoScript
)

func shaOf(quoted string) string { return redis.ScriptSHA([]byte(strings.Trim(quoted, `"`))) }

func TestScriptsAreFoundThroughAnyServer(t *testing.T) {
	h := newScriptHost(t, 1)
	first, incr, get := h.conn.server, shaOf(incrScript), shaOf(getScript)
	h.check(unknownSHA+" $40 "+incr+" :1 $1 1", "evalsha "+incr+" 1 a", "script load "+incrScript, "evalsha "+incr+" 1 a", "eval "+getScript+" 1 a")
	h.connect(h.otherServer())
	h.check("*3 :1 :1 :0 :1 $1 1 :2", "script exists "+incr+" "+get+" x", "evalsha "+strings.ToUpper(incr)+" 1 b", "evalsha_ro "+get+" 1 b", "dbsize")
	h.check("+OK "+unknownSHA+" +OK", "select 1", "evalsha "+incr+" 1 a", "select 0")
	h.check("+OK "+unknownSHA, "script flush", "evalsha "+incr+" 1 a")
	h.connect(first)
	h.check(unknownSHA+" $1 1", "evalsha "+incr+" 1 a", "eval "+getScript+" 1 a")
	h.connect(h.otherServer())
	h.check("*2 :0 :1", "script exists "+incr+" "+get)
}

func TestScriptsLoadAndRunInTransactions(t *testing.T) {
	h := newScriptHost(t, 1)
	incr := shaOf(incrScript)
	h.check("+OK"+strings.Repeat(" +QUEUED", 5)+" *5 "+unknownSHA+" $40 "+incr+" :1 :2 :7",
		"multi", "evalsha "+incr+" 1 a", "script load "+incrScript, "evalsha "+incr+" 1 a", "incr a", `eval "return 7" 0`, "exec")
	h.check("+OK +QUEUED +OK *1 :1", "multi", "script flush", "discard", "script exists "+incr)
	h.check("+OK +QUEUED *1 +OK *1 :0", "multi", "script flush", "exec", "script exists "+incr)
	h.check("+OK -ERR wrong number of arguments for 'eval' command -EXECABORT Transaction discarded because of previous errors.", "multi", "eval x", "exec")
}

func TestPipelinedScriptsKeepTheirOrder(t *testing.T) {
	for seed := range uint64(5) {
		h := newScriptHost(t, seed)
		h.check("$40 "+shaOf(incrScript), "script load "+incrScript)
		h.connect(h.otherServer())
		var commands, want []string
		var counts [3]int
		for range 200 {
			k := h.r.IntN(len(counts))
			form := [...]string{"incr k%d", "eval " + incrScript + " 1 k%d", "evalsha " + shaOf(incrScript) + " 1 k%d", `eval "return redis.call('incr', ARGV[1])" 0 k%d`}[h.r.IntN(4)]
			counts[k]++
			commands, want = append(commands, fmt.Sprintf(form, k)), append(want, fmt.Sprint(":", counts[k]))
		}
		h.check(strings.Join(want, " "), commands...)
	}
}

func TestReadOnlyUserRunsOnlyScriptsThatRead(t *testing.T) {
	h := newScriptHost(t, 1)
	h.check(":1", "incr a")
	h.readOnly = true
	denied := strings.TrimSpace(string(errorText(proto.ErrACLDeny)))
	h.check("$1 1 "+denied+" "+denied+" $1 1", "eval "+getScript+" 1 a", "eval "+incrScript+" 1 a", "script flush", "get a")
	sha := shaOf("return 5")
	h.check("$40 "+sha, `script load "return 5"`)
	h.now += int64(2 * scriptLease)
	h.check("*1 :1 :5", "script exists "+sha, "evalsha "+sha+" 0")
}

func TestKnownScriptsOutliveTheirPartition(t *testing.T) {
	h := newScriptHost(t, 1)
	h.check("$40 "+shaOf(incrScript), "script load "+incrScript)
	h.storeDown = true
	h.now += int64(2 * scriptLease)
	h.check(":1 $1 1", "evalsha "+shaOf(incrScript)+" 1 a", "eval "+getScript+" 1 a")
}

func TestScriptsSeeTheWholeTableInTheSingleLayout(t *testing.T) {
	h := newScriptHost(t, 1)
	h.check("+OK +OK :1 +OK", "select 1", "set db 1", "hset old f v", "set gone 1")
	h.check("*3 :3 *1 $3 new *2 $1 0 *1 $3 old", `eval "redis.call('rename', 'gone', 'new') `+
		`return {redis.call('dbsize'), redis.call('keys', 'n*'), redis.call('scan', 0, 'type', 'hash', 'count', 9)}" 0`)
}

func TestScriptWithoutKeysDoesNotOvertakeARead(t *testing.T) {
	const set = `eval "return redis.call('set', ARGV[1], 2)" 0 `
	h := newScriptHost(t, 1)
	h.check("+OK +OK", "select 1", set+"first")
	for i := range 20 {
		h.check("$-1 +OK", fmt.Sprint("get k", i), fmt.Sprint(set, "k", i))
	}
}

func TestRefusedCommandLeavesNoScriptLookup(t *testing.T) {
	h := newScriptHost(t, 1)
	h.check("$40 "+shaOf(incrScript), "script load "+incrScript)
	line := "evalsha " + shaOf(incrScript) + " 1 a"
	h.conn.scripts.scriptLookup = scriptLookup{
		commandHash: maphash.Bytes(keySeed, resp.AppendCommand(nil, bytes.Fields([]byte(line))...)),
		isActive:    true, isDone: true, result: scriptResult{failure: noScriptReply},
	}
	h.check("-ERR unknown command 'refused' :1", "refused", line)
}
