package redisserver

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/slowlog"
)

func TestSlowLogShowsAndResetsEntriesByTable(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.rights[[2]string{"ann", "t"}], f.rights[[2]string{"reader", "single"}], f.rights[[2]string{"reader", "t"}] = 0, proto.RightRead, 0
	for i, e := range []slowlog.Entry{
		{Table: "single", Command: []string{"get", "a"}},
		{Table: "t", Command: []string{"get", "b"}},
		{Table: "single", Command: []string{"get", "c"}},
		{Table: "single"}, // of a native client
		{Table: "single", Command: []string{"get", "traced"}, Traced: true},
	} {
		e.At, e.Total = time.Unix(int64(100+i), 0), int64(150*time.Millisecond)
		f.loops[i%3].Server.Slow.Add(&e)
	}
	f.connect(0, "reader").expect([][2]string{{"slowlog reset", "OK"}, {"slowlog len", "^:2$"}})
	f.connect(0, "ann").expect([][2]string{
		{"slowlog get 1", `^\*1 \*6 :102000000 :102 :150000 \*2 \$3 get \$1 c \$0  \$0$`},
		{"slowlog get -1", `^\*2 .* c .* a `},
		{"multi;slowlog reset;discard;slowlog len", "^:2$"},
		{"slowlog reset;slowlog len", "^:0$"},
	})
	admin := f.connect(0, "admin")
	admin.expect([][2]string{{"select 0;slowlog get", `^\*1 .* b `}, {"multi;slowlog len;slowlog reset;exec", `^\*2 :1 \+OK$`}})
	f.pass(5 * time.Millisecond)
	admin.expect([][2]string{{"slowlog len", "^:0$"}})
	if entries, _ := f.loops[0].Server.Slow.Newest(slowlog.Kept); len(entries) != 2 {
		t.Errorf("operators see %d entries", len(entries))
	}
}
