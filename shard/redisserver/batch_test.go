package redisserver

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

const (
	evalIncr = `eval "return redis.call('incr',KEYS[1])" 1 `
	evalGet  = `eval "return redis.call('get',KEYS[1])" 1 `
	library  = `function load replace "#!lua name=l\nredis.register_function('f', function() return VERSION end)"`
)

// newBatchHost returns a host whose server has cached the scripts, and whose log is empty.
func newBatchHost(t *testing.T, layout string) *catalogHost {
	h := newCatalogHost(t, layout)
	h.exchange(strings.Replace(library, "VERSION", "1", 1))
	h.exchange(evalIncr + "warm;" + evalGet + "warm;fcall f 1 warm;rpush list x")
	h.log = nil
	return h
}

var batchedPipelines = map[string]int{ // with the number of their requests
	evalIncr + "a;" + evalIncr + "b":                                                         2,
	evalIncr + "a;" + evalIncr + "b;" + evalIncr + "a":                                       1,
	evalIncr + "a;get a;mget a b;get list;" + evalIncr + "list;set b 1;fcall f 1 c":          1,
	evalIncr + "a;multi;incr a;" + evalIncr + "b;exec;multi;incr b;exec;incr c":              1,
	"hello 3;" + evalIncr + "a;get b;" + evalGet + "c":                                       1,
	"multi;incr a;exec;multi;incr b;exec;multi;incr c;incr b;exec;del a":                     2,
	evalIncr + "a;get a;get b;get c":                                                         2,
	evalIncr + "a;" + evalIncr + "a;lrange list 0 -1;" + evalIncr + "b;incr b":               3,
	evalIncr + "a;incr b;incr c;client reply skip;" + evalIncr + "a;incr b;get a;incr other": 2,
}

func TestBatchHasTheRepliesOfItsCommands(t *testing.T) {
	t.Parallel()
	for pipeline, requests := range batchedPipelines {
		want := newBatchHost(t, proto.LayoutSingle).exchange(pipeline)
		h := newBatchHost(t, proto.LayoutSpread)
		if got := h.exchange(pipeline); !slices.Equal(got, want) || len(h.log) != requests {
			t.Errorf("%s: got %q by %d requests, want %q by %d", pipeline, got, len(h.log), want, requests)
		}
		h = newBatchHost(t, proto.LayoutSpread)
		h.refuse = func(r *loggedRequest) proto.ErrCode {
			if !bytes.Contains(encode(strings.Split("multi;"+pipeline, ";")...), slices.Concat(encode("multi"), r.Commands, encode("exec"))) && r.Together {
				return proto.ErrInvalidData
			}
			return proto.ErrOK
		}
		if got := h.exchange(pipeline); !slices.Equal(got, want) {
			t.Errorf("%s: got %q after a refused batch, want %q", pipeline, got, want)
		}
	}
}

func TestReadOnlyUserRunsPipelinedScripts(t *testing.T) {
	t.Parallel()
	h := newBatchHost(t, proto.LayoutSpread)
	h.refuse = func(r *loggedRequest) proto.ErrCode {
		if r.code.IsWrite() {
			return proto.ErrACLDeny
		}
		return proto.ErrOK
	}
	got := h.exchange(evalGet + "warm;get warm;" + evalIncr + "a;" + evalGet + "a")
	if want := []string{"$1 1", "$1 1", strings.TrimSpace(string(errorText(proto.ErrACLDeny))), "$-1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestScriptOfABatchGetsTheAnswerToItsQuestion(t *testing.T) {
	t.Parallel()
	const asks = `eval "redis.call('in'..'fo','server') return redis.call('incr',KEYS[1])" 1 `
	h := newBatchHost(t, proto.LayoutSpread)
	h.exchange(asks + "warm")
	if got, want := h.exchange(evalIncr+"a;"+asks+"a;"+evalIncr+"a"), []string{":1", ":2", ":3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestBatchRunsNoLibraryThatWasReplacedBeforeACall(t *testing.T) {
	t.Parallel()
	h := newBatchHost(t, proto.LayoutSpread)
	h.submit("set slow 1;fcall f 1 a")
	h.pass(time.Millisecond)
	id := h.conn.scripts.functionID([]byte("f"))
	entry, _ := h.conn.server.scriptCache.get(id)
	source := bytes.Replace(entry.source, []byte("return 1"), []byte("return 2"), 1)
	h.conn.server.scriptCache.put(id, newCachedScript(source, entry.leaseEnd))
	h.exchange("fcall f 1 a")
	batch := h.log[len(h.log)-1]
	if answer, _ := redis.FunctionQuestion([]byte("f")).AnswerIn(batch.Answers); !batch.Together || !bytes.Equal(answer, source) {
		t.Errorf("the last request is %q, with the library %q", batch.Commands, answer)
	}
}

func TestNoCommandOvertakesAScriptThatIsResent(t *testing.T) {
	t.Parallel()
	const source = "return"
	h := startOnSpread(t, "ping")
	id, _ := h.conn.scripts.id([]byte(redis.ScriptSHA([]byte(source))))
	h.conn.server.scriptCache.put(id, newCachedScript([]byte(source), h.conn.server.scriptCache.now()+int64(time.Hour)))
	for _, command := range []string{"eval return 1 {t}a", "eval return 1 {t}b", "set c 1", "get d"} {
		_, _, err := h.conn.Data(encode(command))
		testenv.Must(t, err)
		h.conn.Resume()
	}
	if next := h.reply(proto.ErrOK, leavesHashTag); len(h.sent) != 2 || !bytes.Equal(next.Commands, encode("eval return 1 {t}a")) {
		t.Fatalf("request %d is %q", len(h.sent), next.Commands)
	}
	if next := h.reply(proto.ErrOK, ":1\r\n"); !bytes.Equal(next.Commands, encode("eval return 1 {t}b", "set c 1", "get d")) {
		t.Errorf("the next request is %q", next.Commands)
	}
}

// A reply that waited for the commands behind it would lose its invitation to resend them.
func TestTimeoutDoesNotHoldBackTheRestOfItsPipeline(t *testing.T) {
	t.Parallel()
	for _, pipeline := range []string{"watch a;get a", "mset a 1 b 1;get a"} {
		h := newFakeHost(t, 1, proto.LayoutSpread)
		h.lastReply("select spread")
		h.refusalPercent = 100
		h.run(encode(strings.Split(pipeline, ";")...))
		if got := h.replies(); !slices.Equal(got, []string{unavailableReply, unavailableReply}) {
			t.Errorf("%s: got %q", pipeline, got)
		}
	}
}
