package redisserver

import (
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// Every command gets exactly one reply, also on the paths that refuse it: a missing reply would
// shift all later ones. Each case is a pipeline, and the beginning of its last reply.
func TestEveryCommandOfAPipelineGetsOneReply(t *testing.T) {
	t.Parallel()
	longKey := strings.Repeat("k", engine.MaxHashKeyLen+1)
	const abort = "-EXECABORT"
	for _, tc := range []struct{ name, pipeline, want string }{
		{"long key", "get " + longKey, "-ERR the key is longer"},
		{"long member of points", "select 2;geopos g " + longKey, "-ERR the key is longer"},
		{"bad cursor", "scan x", "-ERR invalid cursor"},
		{"cursor beyond the partitions starts over", "scan 18446744073709551615", "*2\r\n$14\r\n"},
		{"wrong arity in a transaction", "multi;set a;exec", abort},
		{"two hash tags in a transaction", "multi;set a 1;set b 1;exec", abort},
		{"points in a transaction", "select 2;multi;set a 1;exec", abort},
		{"long transaction", "multi;" + strings.Repeat("set a "+strings.Repeat("v", 1<<20/9)+";", 10) + "exec", abort},
		{"bad search", "select 2;georadius g 1 2 3 parsecs", "-ERR syntax error"},
		{"position of a point", "select 2;geoadd g 10 20 a;geopos g a", "*1\r\n*2\r\n"},
		{"RESP3", "hello 3;get a", "_\r\n"},
		{"own write in KEYS", "set a 1;keys *", "*1\r\n$1\r\na\r\n"},
		{"own writes in DBSIZE", "mset a 1 b 1 c 1 d 1 e 1;dbsize", ":5\r\n"},
		{"FLUSHDB empties all partitions", "mset a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1;flushdb;dbsize", ":0\r\n"},
		{"FLUSHDB spares other tables", "set a 1;select 1;flushdb;select 0;dbsize", ":1\r\n"},
		{"FLUSHALL", "set a 1;select 1;flushall;select 0;dbsize", ":0\r\n"},
		{"blocking pop over partitions", "rpush a x;blpop b c d e a 1", "*2\r\n$1\r\na\r\n$1\r\nx\r\n"},
		{"the same, in another order", "rpush b x;blpop a c d e b 1", "*2\r\n$1\r\nb\r\n$1\r\nx\r\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := newLoginHost(t, 1)
			h.user = "ann"
			lines := strings.Split(tc.pipeline, ";")
			h.run(encode(lines...))
			if got := h.replies(); len(got) != len(lines) || !strings.HasPrefix(got[len(got)-1], tc.want) {
				t.Errorf("replies %.80q; want %d, the last one %q", got, len(lines), tc.want)
			}
		})
	}
}

// Without a new lookup, commands would go to a former primary until they time out.
func TestRefusalRefreshesTheRoute(t *testing.T) {
	t.Parallel()
	h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
	h.conn = New(h.conn.server, h, 1, 1)
	before := h.lookups.Load()
	if _, _, err := h.conn.Data(encode("set a 1")); err != nil {
		t.Fatal(err)
	}
	h.answer(h.sent[0], proto.ErrInvalidState, nil)
	testenv.Eventually(t, "the metas are asked again", func() bool { return h.lookups.Load() > before })
}

// A read may wait for storage, and must not see a later write of its connection.
func TestWriteWaitsForAReadOfAnyOfItsKeys(t *testing.T) {
	t.Parallel()
	for _, write := range []string{"mset a 1 b 2", "mset b 2 a 1", "del b a c", "multi;set a 1;exec"} {
		h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
		h.conn = New(h.conn.server, h, 1, 1)
		if _, _, err := h.conn.Data(encode(strings.Split("strlen a;"+write, ";")...)); err != nil || len(h.sent) != 1 {
			t.Errorf("%s: %d requests were sent before the read was answered (%v)", write, len(h.sent), err)
		}
	}
}
