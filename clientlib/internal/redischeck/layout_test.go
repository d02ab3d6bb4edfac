package redischeck

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

// sampleOf takes calls of the form "DB CLIENT WORD...", separated by semicolons. Database 9 is
// skipped.
func sampleOf(calls string) *Sample {
	s := newSampler([]int{9})
	for call := range strings.SplitSeq(calls, ";") {
		words := strings.Fields(call)
		line := fmt.Sprintf("+1.5 [%s %s]", words[0], words[1])
		for _, word := range words[2:] {
			line += " " + strconv.Quote(word)
		}
		s.take(line + "\r\n")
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

func TestSampleHasTheCallsThatSpreadRefuses(t *testing.T) {
	for calls, want := range map[string]string{
		"0 a multi; 0 a rename x y; 0 a blpop x y 0; 0 b keys *; 0 a exec; 0 a dbsize":     "",
		"0 a blmove x y left left 0; 0 a brpoplpush x y 0; 0 a blpop {t}x {t}y t 0":        "",
		"0 a xread streams x y 0 0; 0 a xread block 0 streams x 0; 0 a blpop; 9 a keys *":  "",
		"0 a eval s 2 x {t}y; 0 lua mset {x}1 v t v; 0 a fcall f 0; 0 lua rename {u}1 u":   "",
		"0 a sort x by nosort get # get {x}:*->f store by; 0 lua get y; 9 a blpop x y 0":   "",
		"0 a BLPOP x {x}1 y 0; 0 b blpop v w 0; 1 a blpop x y 0":                           `blpop 0 2 "x" and "y",blpop 1 1 "x" and "y",`,
		"0 a bzmpop 0 2 x y min; 0 a xreadgroup group g c block 5 streams x y > >":         `bzmpop 0 1 "x" and "y",xreadgroup 0 1 "x" and "y",`,
		"0 a evalsha s 1 x; 0 lua get x; 0 lua get y; 0 lua get z":                         `evalsha 0 1 "y",`,
		"0 a fcall f 0; 0 lua get x; 0 lua get y":                                          `fcall 0 1 "y",`,
		"0 a multi; 0 a eval s 0; 0 lua keys *; 0 a flushdb; 0 a dbsize; 0 a exec":         "eval 0 1 KEYS,exec 0 1 FLUSHDB,",
		"0 a sort x by w:*; 0 a sort_ro {t}x get {t*}; 0 a eval s 1 x; 0 lua sort x get *": `sort 0 2 "w:*",sort_ro 0 1 "{t*}",`,
	} {
		got := ""
		for _, r := range sampleOf(calls).Refusals {
			got += fmt.Sprintf("%s %d %d %s,", r.Command, r.DB, r.Count, r.Example)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", calls, got, want)
		}
	}
}

func TestLayoutFindingsAndConclusion(t *testing.T) {
	const single, spread = proto.LayoutSingle, proto.LayoutSpread
	for _, c := range []struct {
		commands, calls  string
		tables           []string // layouts, by database
		cluster          bool
		findings, layout string
		reason           string
	}{
		{commands: "rename exec scan blmove brpoplpush msetnx script|load", tables: []string{spread}, layout: spread, reason: "spread suffices"},
		{commands: "rename", findings: "problem RENAME,", layout: spread},
		{commands: "rename", tables: []string{spread, ""}, findings: "problem RENAME,", layout: spread},
		{commands: "keys", tables: []string{spread, single}, layout: spread},
		{
			commands: "blpop evalsha exec keys sort_ro xread", tables: []string{spread},
			findings: "warning BLPOP,warning EVALSHA,warning EXEC,warning SORT_RO,warning XREAD,",
			layout:   Undecided, reason: "BLPOP, EVALSHA, EXEC, SORT_RO, XREAD; --monitor",
		},
		{commands: "brpop", layout: Undecided},
		{commands: "brpop eval", calls: "0 a brpop x 0", tables: []string{spread}, findings: "warning EVAL,", layout: Undecided, reason: "of EVAL; they were not called"},
		{commands: "brpop eval", calls: "0 a brpop x 0; 0 a eval s 0", tables: []string{spread}, layout: spread, reason: "monitored calls"},
		{commands: "brpop", calls: "0 a brpop x y 0; 1 a brpop x y 0", tables: []string{single, spread}, findings: "problem BRPOP,", layout: single, reason: "calls of BRPOP"},
		{commands: "brpop", calls: "0 a brpop x y 0", tables: []string{""}, layout: single},
		{commands: "eval", calls: "0 a eval s 1 x; 0 lua get y", findings: "problem EVAL,", layout: single},
		{commands: "eval", cluster: true, layout: proto.LayoutSlots},
		{layout: Undecided, reason: "no command statistics"},
	} {
		f, target := &Facts{Scanned: 1, Cluster: c.cluster, Commands: map[string]Use{}}, Target{Tables: map[int]Table{}}
		for name := range strings.FieldsSeq(c.commands) {
			f.Commands[name] = Use{Calls: 1, Data: true}
		}
		if c.calls != "" {
			f.Sample = sampleOf(c.calls)
		}
		for db, layout := range c.tables {
			target.Tables[db] = Table{Layout: layout}
		}
		var all findings
		all.layout(f, target)
		got := ""
		for _, finding := range all {
			got += fmt.Sprintf("%s %s,", finding.Level, finding.Subject)
		}
		if layout, reason := Conclude(f); got != c.findings || layout != c.layout || !strings.Contains(reason, c.reason) {
			t.Errorf("%+v: got %q, %s: %s", c, got, layout, reason)
		}
	}
}
