package redischeck

import (
	"crypto/sha1"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// sampleOf takes calls of the form "DB CLIENT WORD...", separated by semicolons. Database 9 is
// skipped, and a tilde stands for a space.
func sampleOf(calls string) *Sample {
	s := newSampler([]int{9})
	for call := range strings.SplitSeq(calls, ";") {
		words := strings.Fields(call)
		line := fmt.Appendf(nil, "+1.5 [%s %s]", words[0], words[1])
		for _, word := range words[2:] {
			line = strconv.AppendQuote(append(line, ' '), strings.ReplaceAll(word, "~", " "))
		}
		s.take(string(line) + "\r\n")
	}
	return &s.Sample
}

func TestMonitorLinesAreParsed(t *testing.T) {
	m, ok := parseMonitored(`+1339518083.107412 [12 [::1]:60866] "SET" "a] \"b" "\xff\r\n\a\\" ""` + "\r\n")
	if got := fmt.Sprintf("%d %s %q", m.db, m.client, m.words); !ok || got != `12 [::1]:60866 ["SET" "a] \"b" "\xff\r\n\a\\" ""]` {
		t.Errorf("got %s, %v", got, ok)
	}
	for _, line := range []string{"+PONG\r\n", "", `+1.5 [0 a] "cut`, `+1.5 [x a] "get"`} {
		if m, ok := parseMonitored(line); ok {
			t.Errorf("%q: got %+v", line, m)
		}
	}
}

func TestSampleHasTheMostKeysOfEachCommand(t *testing.T) {
	for calls, want := range map[string]string{
		"0 a MGET x y z; 0 a mget v w; 0 a blpop; 9 a del x y":                "mget 3,",
		"0 a multi; 0 a get x; 0 b get y; 0 a get z; 0 a exec; 0 a get y":     "exec 2,",
		"1 a evalsha s 1 x; 1 lua get x; 1 lua get y; 1 b get z; 1 lua get z": "evalsha 3,",
		"0 a multi; 0 a fcall f 0; 0 lua dbsize; 0 a exec":                    "dbsize any,exec any,fcall any,",
		"0 a sort x by w:*; 0 a sort_ro x; 0 a georadius g 0 0 1 m store h":   "georadius 2,sort any,",
	} {
		got, largest := "", sampleOf(calls).Largest
		for _, name := range slices.Sorted(maps.Keys(largest)) {
			if keys := largest[name].Keys; keys >= anyKeys {
				got += name + " any,"
			} else if keys > 1 {
				got += fmt.Sprintf("%s %d,", name, keys)
			}
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", calls, got, want)
		}
	}
}

func TestSpreadIsNamedOnlyWithEvidence(t *testing.T) {
	const (
		small = iota // 1,000 keys of 100 bytes
		many         // 300,000 of them
		large        // a sorted set of 200,000 members besides the small keys
	)
	sum := fmt.Sprintf("%X", sha1.Sum([]byte("s")))
	for _, c := range []struct {
		commands, calls string
		data            int
		scripts         int64
		replica         bool
		doubt           string // empty: spread suffices
	}{
		{commands: "set del mget rename exec keys blpop sort sunionstore script|load"},
		{commands: "set get zadd keys flushdb watch", data: large},
		{commands: "rename lmove georadius", data: many},
		{doubt: "no writes"},
		{commands: "info scan type strlen memory|usage get", doubt: "no writes"},
		{commands: "set", replica: true, doubt: "check its master"},

		{commands: "rename", data: large, doubt: `RENAME (it may use 2 keys with 35 MiB, such as "board")`},
		{commands: "rename", calls: "0 a rename x y", data: large, doubt: "RENAME (it may use 2 keys"},
		{commands: "del", calls: "0 a del board", data: large},
		{commands: "georadius", data: large, doubt: "GEORADIUS"},
		{commands: "del", data: many, doubt: "DEL (until --monitor shows a call, it may use 300000 keys with 44 MiB"},
		{commands: "del mset", calls: "0 a del x y", data: many, doubt: ": MSET (until --monitor"},
		{commands: "del mset", calls: "0 a del x y; 0 a mset x 1 y 2", data: many},
		{commands: "del", calls: "0 a del" + strings.Repeat(" x y", 60_000), doubt: "DEL (it may use 120000 keys"},
		{commands: "mset", calls: "0 a mset x 1 y " + strings.Repeat("v", 17<<20), doubt: "MSET (it may use 2 keys with 17 MiB"},
		{commands: "mset", calls: "0 a mset x v...~(5000~more~bytes)", doubt: "left out arguments"},
		{commands: "del", calls: "0 a del x ...~(5000~more~arguments)", doubt: "left out arguments"},
		{commands: "set exec", calls: "0 a set x 1; 0 a exec", data: many, doubt: "EXEC (until --monitor"},
		{commands: "set exec", calls: "0 a multi; 0 a scan 0; 0 a exec", data: many, doubt: "EXEC (it may use 300000 keys"},
		{commands: "sort", calls: "0 a sort x by w*", data: many, doubt: "SORT (it may use 300000 keys"},

		{commands: "eval", scripts: 1, doubt: "EVAL (its keys are unknown until --monitor"},
		{commands: "eval", calls: "0 a eval s 1 x", doubt: "only 0 of 1 scripts"},
		{commands: "eval", calls: "0 a eval s 1 x; 0 lua get y", scripts: 1},
		{commands: "eval", calls: "0 a eval s 1 x; 0 lua get y", scripts: 1, data: large, doubt: "EVAL (it may use 2 keys"},
		{commands: "eval evalsha", calls: "0 a eval s 0; 0 lua get x; 0 a evalsha " + sum + " 0; 0 lua get x", scripts: 2, doubt: "only 1 of 2 scripts"},
		{commands: "eval fcall", calls: "0 a eval s 0; 0 lua get x; 0 a fcall f 0; 0 lua get x", scripts: 2},
	} {
		f := factsOf(c.commands, c.calls)
		f.Scripts, f.Replica, f.Scanned = c.scripts, c.replica, 1000
		if c.data == many {
			f.Scanned = 300_000
		}
		for range f.Scanned {
			f.Sizes.add(&key{name: []byte("key"), kind: keystore.KindString}, 100)
		}
		if c.data == large {
			f.Sizes.add(&key{name: []byte("board"), kind: keystore.KindSorted, length: 200_000}, 36*200_000)
		}
		want := Undecided
		if c.doubt == "" {
			want = proto.LayoutSpread
		}
		if layout, reason := Conclude(f); layout != want || !strings.Contains(reason, c.doubt) {
			t.Errorf("%s with %.80q: got %s: %s; want %s: %s", c.commands, c.calls, layout, reason, want, c.doubt)
		}
	}
}

func factsOf(commands, calls string) *Facts {
	f := &Facts{Scanned: 1, Commands: map[string]Use{}}
	for name := range strings.FieldsSeq(commands) {
		f.Commands[name] = Use{Calls: 1, Data: true}
	}
	if calls != "" {
		f.Sample = sampleOf(calls)
	}
	return f
}

func TestLayoutFindingsFollowTheTables(t *testing.T) {
	const single, spread = proto.LayoutSingle, proto.LayoutSpread
	for _, c := range []struct {
		commands, calls string
		tables          []string // layouts, by database
		want            string
	}{
		{commands: "rename exec keys blpop sort_ro xread", tables: []string{spread}},
		{commands: "brpop eval", calls: "0 a brpop x y 0; 0 a eval s 1 x; 0 lua keys *", tables: []string{spread}},
		{commands: "evalsha", tables: []string{single, spread}, want: "warning EVALSHA,"},
		{commands: "evalsha", tables: []string{single}},
		{commands: "rename", want: "problem RENAME,"},
		{commands: "rename", tables: []string{spread, ""}, want: "problem RENAME,"},
		{commands: "brpop", calls: "0 a brpop x y 0", tables: []string{""}},
		{commands: "eval", calls: "0 a eval s 1 x; 0 lua get y", want: "warning EVAL,"},
	} {
		target := Target{Tables: map[int]Table{}}
		for db, layout := range c.tables {
			target.Tables[db] = Table{Layout: layout}
		}
		var all findings
		all.layout(factsOf(c.commands, c.calls), target)
		got := ""
		for _, finding := range all {
			got += fmt.Sprintf("%s %s,", finding.Level, finding.Subject)
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestRedisClusterGetsTheSlotLayout(t *testing.T) {
	f := factsOf("eval", "")
	f.Cluster = true
	if layout, reason := Conclude(f); layout != proto.LayoutSlots {
		t.Errorf("got %s: %s", layout, reason)
	}
}
