package redisserver

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/order"
)

// withKeys returns a command with n keys, each followed by a suffix.
func withKeys(name string, n int, suffix string) string {
	for i := range n {
		name += fmt.Sprint(" mine", i, suffix)
	}
	return name
}

func refuseBatches(h *catalogHost) {
	h.refuse = func(r *loggedRequest) proto.ErrCode {
		if r.Together {
			return proto.ErrInvalidData
		}
		return proto.ErrOK
	}
}

// refuseBriefly refuses all requests of the next milliseconds.
func refuseBriefly(code proto.ErrCode) func(*catalogHost) {
	return func(h *catalogHost) {
		until := h.now + int64(5*time.Millisecond)
		h.refuse = func(*loggedRequest) proto.ErrCode {
			if h.now < until {
				return code
			}
			return proto.ErrOK
		}
	}
}

func changeTo(layout string) func(*catalogHost) {
	return func(h *catalogHost) { h.setLayout("t", layout) }
}

// Each pipeline needs further requests after its acceptance. All its keys begin with "mine".
func TestLaterCommandsDoNotChangeHowAnEarlierOneIsSent(t *testing.T) {
	t.Parallel()
	const single, spread = proto.LayoutSingle, proto.LayoutSpread
	const queued = "set mine1 1;rpush mine2 a;mset mine3 1 mine4 1;del mine1;incr mine5"
	denyWrites := func(h *catalogHost) {
		h.refuse = func(r *loggedRequest) proto.ErrCode {
			if r.code.IsWrite() {
				return proto.ErrACLDeny
			}
			return proto.ErrOK
		}
	}
	for name, tc := range map[string]struct {
		layout, pipeline string
		fault            func(*catalogHost)
	}{
		"batch":                {spread, queued, func(*catalogHost) {}},
		"refused batch":        {spread, queued, refuseBatches},
		"overload":             {spread, queued, refuseBriefly(proto.ErrBusy)},
		"failover":             {noLayout, "incr mine;mget mine mine2", refuseBriefly(proto.ErrInvalidState)},
		"GET as a command":     {noLayout, "get mine", refuseBriefly(proto.ErrInvalidState)},
		"read-only script":     {single, `eval "return redis.call('get',KEYS[1])" 1 mine`, denyWrites},
		"transaction":          {spread, "watch mine;multi;incr mine;incr mine2;exec", refuseBriefly(proto.ErrBusy)},
		"blocking pop":         {noLayout, "blpop mine mine2 0.2", changeTo(single)},
		"scan of a key":        {noLayout, "hscan mine 0", changeTo(spread)},
		"wide command":         {noLayout, withKeys("mset", maxSplitWindow+1, " v"), refuseBriefly(proto.ErrBusy)},
		"new hash key":         {single, "incr mine;get mine2", changeTo(noLayout)},
		"batch for new layout": {spread, queued, changeTo(single)},
		"split for new layout": {single, "mset mine1 1 mine2 2", changeTo(noLayout)},
		"rejoined parts":       {noLayout, "mset mine1 1 mine2 2", changeTo(spread)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			alone := newCatalogHost(t, tc.layout)
			tc.fault(alone)
			want := alone.exchange(tc.pipeline)
			for _, later := range []string{
				"select u", "select u;rpush other 1;del other", "select points", "select missing", "reset",
				"auth bob bob", "hello 3", "client reply off", "client reply skip;select u;client reply on",
				"client reply off;select u", "multi;select u;exec",
			} {
				h := newCatalogHost(t, tc.layout)
				tc.fault(h)
				got := h.exchange(tc.pipeline + ";" + later)[:len(want)]
				refused := name == "split for new layout" && strings.HasPrefix(got[0], "-TRYAGAIN")
				if !slices.Equal(got, want) && !refused {
					t.Errorf("before %q: got %q, want %q", later, got, want)
				}
				for _, r := range h.requestsWith("mine") {
					if r.table != "t" && r.table != "" || r.user != "ann" || r.V3 {
						t.Errorf("before %q: %q was sent to %s by %s, V3 %v", later, r.Commands, r.table, r.user, r.V3)
					}
				}
				for _, r := range h.requestsWith("other") {
					if r.table != "u" {
						t.Errorf("%q was sent to %s", r.Commands, r.table)
					}
				}
			}
		})
	}
}

func TestScriptFlushInATransactionPrecedesItsSelect(t *testing.T) {
	t.Parallel()
	h := newCatalogHost(t, proto.LayoutSingle)
	exists := "script exists " + redis.ScriptSHA([]byte("return"))
	h.exchange("select u;script load return;select t;script load return;multi;script flush;select u;exec")
	want := []string{"*1 :1", "+OK", "*1 :0"}
	if got := h.exchange(exists + ";select t;" + exists); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQuestionOfAScriptIsNotAnsweredForAnotherTable(t *testing.T) {
	t.Parallel()
	h := newCatalogHost(t, proto.LayoutSingle)
	h.exchange(`eval "redis.call('in'..'fo','server') redis.call('incr','a')" 0;client reply off;select u`)
	if sent := h.requestsWith("eval"); len(sent) != 1 {
		t.Errorf("the script was sent %d times", len(sent))
	}
}

func TestPushWaitsForAnEarlierWriteToAnotherTable(t *testing.T) {
	t.Parallel()
	for _, layout := range allLayouts {
		h := newCatalogHost(t, layout)
		h.submit("set {a}job 1;select u;rpush {a}q job")
		h.pass(time.Millisecond)
		if len(h.log) != 1 {
			t.Errorf("layout %q: %d requests before any reply", layout, len(h.log))
		}
	}
}

func TestEveryCommandEndsOnceWhenItsTableChanges(t *testing.T) {
	t.Parallel()
	changes := map[string]func(*catalogHost){
		"drop":       func(h *catalogHost) { delete(h.tables, "t") },
		"exchange":   func(h *catalogHost) { h.setLayout("t", h.tables["t"].layout) },
		"disconnect": func(h *catalogHost) { h.conn.Closed() },
	}
	for _, layout := range allLayouts {
		changes["layout "+layout] = changeTo(layout)
	}
	pipelines := []string{
		"set a 1;mset b 1 c 1",
		"set a 1;rpush q 1;mset b 1 c 1;incr d;rename d e",
		"set a 1;get a;mget a b;del a b",
		"watch a b;multi;incr a;incr b;exec",
		"set a 1;blmove q p left left 0.01;dbsize",
		`set a 1;eval "return redis.call('incr',KEYS[1])" 1 b`,
		withKeys("del", order.MaxListedTags+1, ""),
	}
	for _, layout := range allLayouts {
		for name, change := range changes {
			t.Run(layout+"/"+name, func(t *testing.T) {
				t.Parallel()
				for _, pipeline := range pipelines {
					for _, delay := range []time.Duration{0, 1, 3, 5} {
						h := newCatalogHost(t, layout)
						if delay == 5 {
							refuseBatches(h)
						}
						h.submit(pipeline)
						h.pass(delay * time.Millisecond)
						change(h)
						h.expectEnd(pipeline)
					}
				}
			})
		}
	}
}

// expectEnd checks that every command of the input is answered once and executed at most once.
func (h *catalogHost) expectEnd(pipeline string) {
	h.t.Helper()
	if h.conn.closed {
		sent := len(h.log)
		h.pass(10 * time.Millisecond)
		if len(h.log) != sent {
			h.t.Errorf("%.60s: a request was sent for a closed connection", pipeline)
		}
		h.expectAtRest()
		return
	}
	commands := strings.Split(pipeline, ";")
	replies := h.settle()
	if len(replies) != len(commands) {
		h.t.Fatalf("%.60s: the replies are %q", pipeline, replies)
	}
	for i, command := range commands {
		executions := 0
		for _, r := range h.requestsWith(string(encode(command))) {
			if r.executed {
				executions++
			}
		}
		if executions > 1 || executions > 0 && replies[i][0] == '-' {
			h.t.Errorf("%.60s was executed %d times, with the reply %s", command, executions, replies[i])
		}
	}
	h.exchange("watch a b c;set a 1;rpush q 1;unwatch")
}

// layoutDependent has pipelines that some layout refuses.
var layoutDependent = []string{
	"rename a b", "sinter a b", `eval "return 1" 2 a b`, "multi;set a 1;set b 1;exec", "multi;dbsize;exec",
	"watch a;multi;set b 1;exec", "multi;set a 1;function flush;exec", "blmove a b left left 0.01",
	"blpop a b 0.01", `blpop "" 0.01`, "xread block 10 streams a b 0 0",
}

func TestEveryCommandReportsAMissingTable(t *testing.T) {
	t.Parallel()
	for _, layout := range allLayouts {
		for _, table := range []string{"t", "never"} {
			h := newCatalogHost(t, layout)
			delete(h.tables, "t")
			want := h.exchange("select " + table + ";set a 1")[1]
			for _, pipeline := range layoutDependent {
				got := h.exchange(pipeline)
				if got[len(got)-1] != want || !strings.Contains(want, "there is no table "+table) {
					t.Errorf("%s in %s, layout %q: got %q, want %q", pipeline, table, layout, got, want)
				}
			}
		}
	}
}

func TestNoCommandIsRefusedForAFormerLayout(t *testing.T) {
	t.Parallel()
	for _, old := range []string{noLayout, proto.LayoutSlots, proto.LayoutSpread} {
		for _, pipeline := range layoutDependent {
			h := newCatalogHost(t, old)
			if strings.HasPrefix(pipeline, "watch") { // whose request would reveal the change
				h.exchange("watch a")
				pipeline = strings.TrimPrefix(pipeline, "watch a;")
			}
			h.setLayout("t", proto.LayoutSingle)
			h.pass(time.Second)
			want := newCatalogHost(t, proto.LayoutSingle).exchange(pipeline)
			if got := h.exchange(pipeline); !slices.Equal(got, want) {
				t.Errorf("%s after the layout %q: got %q, want %q", pipeline, old, got, want)
			}
		}
	}
}

func TestRefusalsWaitOnlyOnceForAbsentMetaServers(t *testing.T) {
	t.Parallel()
	h := newCatalogHost(t, noLayout)
	h.metaDown = true
	h.pass(time.Second)
	began := h.now
	for _, reply := range h.exchange("rename a b;rename a b;rename a b") {
		if reply != "-"+redis.CrossSlot {
			t.Errorf("got %q", reply)
		}
	}
	if took := time.Duration(h.now - began); took >= 2*routingTimeout {
		t.Errorf("the replies took %v", took)
	}
}

func TestCommandThatWasSplitForAFormerLayoutIsAtomic(t *testing.T) {
	t.Parallel()
	for _, layout := range []string{proto.LayoutSingle, proto.LayoutSpread} {
		for _, keys := range []int{2, 2 * initialWindow, maxSplitWindow + 1} {
			for _, pipeline := range []string{
				withKeys("mset", keys, " v"), withKeys("del", keys, ""), withKeys("mget", keys, ""),
				"set mine1 new;" + withKeys("mget", keys, ""),
			} {
				h, current := newCatalogHost(t, noLayout), newCatalogHost(t, layout)
				h.exchange("set mine0 old")
				current.exchange("set mine0 old")
				h.setLayout("t", layout)
				h.log = nil
				if got, want := h.exchange(pipeline), current.exchange(pipeline); !slices.Equal(got, want) {
					t.Errorf("%.30s in %s: got %.60q, want %.60q", pipeline, layout, got, want)
				}
				executed := slices.DeleteFunc(h.log, func(r *loggedRequest) bool { return !r.executed })
				if len(executed) != strings.Count(pipeline, ";")+1 {
					t.Errorf("%.30s with %d keys in %s took %d requests", pipeline, keys, layout, len(executed))
				}
			}
		}
	}
}

// The old layout lets the GET pass, so the script must not write that key in the new one.
func TestPipelinedScriptKeepsToItsHashKeyAtALayoutChange(t *testing.T) {
	t.Parallel()
	const script = `eval "return redis.call('incr', 'b')" 1 a`
	for _, old := range []string{noLayout, proto.LayoutSlots} {
		for pipeline, want := range map[string][]string{
			script + ";get b": {strings.TrimSpace(tableReplacedReply), "$-1"},
			script:            {":1"},
		} {
			h := newCatalogHost(t, old)
			h.exchange(script + ";del b") // the first run stores the script
			h.refuse = func(r *loggedRequest) proto.ErrCode {
				if r.code != proto.CodeRedisWrite || h.tables["t"].layout != old {
					return proto.ErrOK
				}
				h.After(time.Millisecond, func() { h.setLayout("t", proto.LayoutSingle) })
				return proto.ErrInvalidState
			}
			if got := h.exchange(pipeline); !slices.Equal(got, want) {
				t.Errorf("%s after the layout %q: got %q, want %q", pipeline, old, got, want)
			}
		}
	}
}
