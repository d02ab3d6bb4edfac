package slowlog

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
)

// The ring buffer keeps the newest entries. Log lines are rate-limited per second, and the next
// line counts the omitted ones.
func TestLog(t *testing.T) {
	core, lines := observer.New(zap.WarnLevel)
	l := Log{Logger: zap.New(core)}
	const more = 5
	for range Kept + more {
		l.Add(&Entry{At: time.Unix(1, 0)})
	}
	l.Add(&Entry{At: time.Unix(2, 0)})
	l.Add(&Entry{At: time.Unix(2, 0), Traced: true})
	entries, total := l.Newest(3)
	if total != Kept+more+2 || len(entries) != 3 || entries[0].Seq != total-1 || entries[2].Seq != total-3 {
		t.Errorf("%d in all, %+v", total, entries)
	}
	if all, _ := l.Newest(10 * Kept); len(all) != Kept {
		t.Errorf("%d are kept", len(all))
	}
	all := lines.All()
	if len(all) != LinesPerSecond+1 || all[LinesPerSecond].ContextMap()["not_logged_before"] != int64(Kept+more-LinesPerSecond) {
		t.Errorf("%d lines, the last %v", len(all), all[len(all)-1].ContextMap())
	}
}

// An entry shows the truncated key and, in order, the stages that took time.
func TestEntry(t *testing.T) {
	e := Entry{Kind: meter.Get, Total: 3e6, Stages: Stages{Queue: 1e6, Store: 2e6}, Bytes: 7, Members: 3, Result: "found"}
	e.SetKey(engine.AppendKey(nil, []byte(strings.Repeat("h", 2*maxKey)), []byte("s")))
	want := `get "` + strings.Repeat("h", maxKey) + `" : "s" took 3ms: queue=1ms store=2ms; 7 bytes, 3 members, found`
	if got := e.String(); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestParseRequest(t *testing.T) {
	r, err := ParseRequest([]string{"set", "1.2", "hash", "sort", "value", "10"}, 100)
	var req proto.Request
	if err != nil || r.GPID != (proto.GPID{App: 1, Part: 2}) {
		t.Fatalf("%+v, %v", r, err)
	}
	if n, _, err := proto.ParseTHFT(r.Frame, len(r.Frame), &req); err != nil || n != len(r.Frame) || req.Code != proto.CodePut || req.Hash != r.Hash {
		t.Errorf("the frame: %+v, %v", req, err)
	}
	for _, words := range []string{"", "get", "get 1.2", "get 1 h s", "fly 1.2 h s", "incr 1.2 h s x", "set 1.2 h s v -1", "get 1.2 h s more"} {
		if _, err := ParseRequest(strings.Fields(words), 100); err == nil || !strings.Contains(err.Error(), "usage: trace") {
			t.Errorf("%q: %v", words, err)
		}
	}
}
