package redischeck

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

func TestCommandsAreAssessedByTheTableAndTheLayout(t *testing.T) {
	single := Target{Tables: map[int]Table{0: {Layout: proto.LayoutSingle}}}
	for _, c := range []struct {
		commands string
		facts    Facts
		target   Target
		want     string
	}{
		{commands: "get mget del blpop dump restore scan client|setname xgroup|create xinfo|stream config|get script|load watch"},
		{commands: "client|tracking client|caching client|kill function|load slowlog|get acl|whoami module|list waitaof hgetex"},
		{commands: "move client|pause client|reply memory|doctor", want: "problem CLIENT PAUSE,problem MEMORY DOCTOR,problem MOVE,"},
		{commands: "rename exec sinter zunionstore", facts: Facts{Scanned: 1}, want: "problem RENAME,problem ZUNIONSTORE,warning EXEC,warning SINTER,"},
		{commands: "rename evalsha", facts: Facts{Scanned: 2, Tagged: 1}, want: "warning EVALSHA,warning RENAME,"},
		{commands: "rename exec", facts: Facts{Scanned: 1}, target: single},
		{commands: "rename exec", facts: Facts{Cluster: true}, want: "note cluster-enabled,"},
		{commands: "flushdb", want: "note FLUSHDB,"},
		{want: "warning all,"},
	} {
		c.facts.Commands = map[string]Use{}
		for name := range strings.FieldsSeq(c.commands) {
			c.facts.Commands[name] = Use{Calls: 1, Data: true}
		}
		got := ""
		for _, f := range Assess(&c.facts, c.target) {
			got += fmt.Sprintf("%s %s,", f.Level, f.Subject)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.commands, got, c.want)
		}
	}
}

func TestInfoIsParsed(t *testing.T) {
	f := parseFacts(resp.Reply{Text: []byte("module:name=ReJSON,ver=1\r\nmodule:name=bf,ver=2\r\nmaxmemory:0\r\nmaxmemory_policy:allkeys-lru\r\n" +
		"cmdstat_JSON.GET:calls=3,usec=1\r\ncmdstat_lcs:calls=0,rejected_calls=1\r\ndb2:keys=7,expires=0\r\n")})
	if got := fmt.Sprint(f.Modules, f.Commands, f.Keys, f.Eviction); got != "[ReJSON bf] map[json.get:{3 false false}] map[2:7]" {
		t.Error(got)
	}
}
