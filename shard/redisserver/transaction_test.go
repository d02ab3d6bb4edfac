package redisserver

import (
	"slices"
	"strings"
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestTransactionSeesItsOwnWritesInTheWholeTable(t *testing.T) {
	t.Parallel()
	newTableHost(t).expect([][2]string{
		{"select 1;mset a 1 db 2;multi;del a;hset h f v;dbsize;keys h*;exec", `^\*4 :1 :1 :2 \*1 \$1 h$`},
		{"multi;scan 77 type hash;scan x;exec", `^\*2 \*2 \$1 0 \*1 \$1 h -ERR invalid cursor$`},
		{"multi;set b 1;flushdb;randomkey;sadd h m;randomkey;exec", `^\*5 \+OK \+OK \$-1 :1 \$1 h$`},
		{"keys *", `^\*1 \$1 h$`},
		{"watch h;multi;flushdb;discard;dbsize", "^:1$"},
	})
}

func TestLocalCommandsOfATransactionRunOnlyIfItCommits(t *testing.T) {
	t.Parallel()
	newTableHost(t).expect([][2]string{
		{"watch a;set a 1;multi;unwatch;client setname n;exec", `^\*-1$`},
		{"client getname", `^\$-1$`},
		{"multi;select t;incr a;pubsub numpat;select 9;exec", `^\*4 \+OK :2 :0 -ERR DB index is out of range$`},
		{"multi;incr a;select 1;incr a", "^-ERR a transaction runs in one table"},
		{"exec;get a", `^\$1 2$`},
		{"multi;select 1;select 0;incr a;select 1;ping;exec", `^\*5 \+OK \+OK :3 \+OK \+PONG$`},
		{"get a", `^\$-1$`},
	})
}

// auditHost records the outcomes in the audit log.
type auditHost struct {
	*tableHost
	outcomes []string
}

func (h *auditHost) Audit(_, _, outcome string) { h.outcomes = append(h.outcomes, outcome) }

func TestFlushInATransactionIsGuardedAndAudited(t *testing.T) {
	t.Parallel()
	h := &auditHost{tableHost: newTableHost(t)}
	h.conn = New(h.conn.server, h, 1, 1)
	h.expect([][2]string{
		{"select 1;multi;flushdb;exec", `^\*1 \+OK$`},
		{"watch a;set a 1;multi;flushdb;exec", `^\*-1$`},
	})
	h.conn.server.AllowFlush = false
	h.expect([][2]string{{"multi;flushdb", "^-ERR flushing is disabled"}, {"exec;dbsize", "^:1$"}})
	if want := []string{"started", "ok", "started", "aborted", "refused"}; !slices.Equal(h.outcomes, want) {
		t.Errorf("the audit log has %q, want %q", h.outcomes, want)
	}
}

func TestWholeTableCommandsInATransactionNeedTheClusterVersion(t *testing.T) {
	t.Parallel()
	h := newTableHost(t)
	h.conn.server.ClusterVersion = func() proto.ClusterVersion { return clusterversion.TableCommandsInTransactions - 1 }
	for _, line := range []string{"dbsize", "keys *", "scan 0", "randomkey", "flushdb"} {
		h.expect([][2]string{
			{"select 1;multi;set a 1;" + line, "^-ERR '[a-z]+' in a transaction needs cluster version 6, .* finalize_upgrade$"},
			{"exec", "^-EXECABORT"},
			{"dbsize", "^:0$"},
		})
	}
}

func TestTransactionChecksItsCommandsLikeSingleOnes(t *testing.T) {
	t.Parallel()
	h := newTableHost(t)
	h.expect([][2]string{
		{"select 1;multi;scan 0 count x;scan 0 count 0;scan 0 count 1;exec", `^\*3 -ERR value is not an integer .* -ERR syntax error \*2 \$1 0 \*0$`},
		{"multi;set a 1;get " + strings.Repeat("k", 1<<16), "^-ERR the key is longer than"},
		{"exec", "^-EXECABORT"},
	})
	h.conn.server.Indexes[proto.LayoutSingle] = "index"
	h.expect([][2]string{{"select 0;select 1;multi;flushdb", "^-ERR a table of points"}})
}

func TestEveryQueuedCommandCountsAgainstTheSizeOfItsTransaction(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"set a 1", "ping", "script flush", "script exists x", "function flush", "slowlog reset"} {
		h := newTableHost(t)
		h.conn.server.MaxBytes = 1000
		h.expect([][2]string{{"multi;" + strings.Repeat(line+";", 100) + line, "^-" + transactionTooLong}, {"exec", "^-EXECABORT"}})
	}
}
