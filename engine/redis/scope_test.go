package redis

import (
	"bytes"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

func requestOf(hashKey, commands string) *proto.RedisRequest {
	req := &proto.RedisRequest{HashKey: []byte(hashKey)}
	for line := range strings.SplitSeq(commands, ";") {
		req.Commands = resp.AppendCommand(req.Commands, bytes.Fields([]byte(line))...)
	}
	return req
}

func TestScopeOfARequest(t *testing.T) {
	for _, tc := range []struct {
		hashKey, commands string
		want              Scope
	}{
		{"", "PUBLISH c m", NoRecords},
		{"slot", "spublish c m;publish c m", NoRecords},
		{"", "keyestimate 4", NoRecords},
		{"k", "publish c m;set k v", OwnHashKey},
		{"", "eval source 0", OwnHashKey},
		{"", "fcall f 0;publish c m", OwnHashKey},
		{"", "publish c m;wipe", WholePartition},
		{"", "keyscan from 10 * string", WholePartition},
		{"", "keycount from", WholePartition},
		{"", "keycheck from 10", WholePartition},
		{"", "reap 0", WholePartition},
		{"", "filterstep from to", WholePartition},
		{"", "dbsize", WholePartition},
		{"", "unknown", WholePartition},
	} {
		req := requestOf(tc.hashKey, tc.commands)
		var got Scope
		if allocs := testing.AllocsPerRun(1, func() { got = ScopeOf(req) }); got != tc.want || allocs > 0 {
			t.Errorf("%s: scope %d with %v allocations, want %d", tc.commands, got, allocs, tc.want)
		}
	}
}

func TestListingDependsOnTheKeysThatMatch(t *testing.T) {
	lists := Lists(requestOf("", "keyscan from 10 user*:name string"))
	for name, want := range map[string]bool{"user1:name": true, "user{1}:name": true, "user1:mail": false, "{user}:name": false} {
		raw := keystore.AppendStringKey(nil, keystore.HashKey([]byte(name)), []byte(name))
		if lists(raw) != want {
			t.Errorf("%s: got %v", name, !want)
		}
	}
	if !lists(engine.AppendKey(nil, []byte("user1:name"), []byte("field"))) || Lists(requestOf("", "keycount from")) != nil {
		t.Error("a listing misses a field, or a count is taken for a listing")
	}
}
