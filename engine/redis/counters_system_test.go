//go:build system

package redis

import (
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

func TestTablesWithALayoutParseNumbersLikeRedis(t *testing.T) {
	original := redistest.Dial(t, redistest.Start(t))
	numbers := []string{
		"5", "-5", "0", "-0", "+5", "010", "0x10", `" 5"`, `"5 "`, `""`, "1.5", "text", "3000000000",
		"9223372036854775807", "-9223372036854775808", "9223372036854775808",
	}
	lines := []string{"INCR", "incr k 1", "decr", "incrby k", "decrby k", "TTL", "pttl k k", "setex k 1"}
	for _, n := range numbers {
		for _, template := range []string{
			"set k N;incr k", "set k N;decr k", "set k 1;incrby k N", "set k -2;decrby k N", "set k N;incrby k N",
			"setex k N v", "psetex k N v", "set k v ex N", "set k v px N", "set k v;getex k ex N",
		} {
			lines = append(lines, strings.Split(strings.ReplaceAll(template, "N", n), ";")...)
		}
	}
	lines = append(lines, `set k ""`, "incrbyfloat k 1")
	for _, layout := range []keystore.Layout{{Single: true}, {BySlot: true}} {
		b := newBench(t)
		b.env.RedisSingle, b.env.RedisSlots = layout.Single, layout.BySlot
		for _, line := range lines {
			want, req := original.Do(line), &proto.RedisRequest{HashKey: layout.HashKey([]byte("k"))}
			req.Commands = resp.AppendCommand(nil, splitWords(line)...)
			if got := b.run(req); got != want {
				t.Errorf("%+v %s: got %q, want %q", layout, line, got, want)
			}
		}
	}
}
