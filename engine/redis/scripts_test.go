package redis

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

var tooLarge = fmt.Sprintf("-"+scriptTooLarge, 512)

func evalCommand(name, source string, rest ...string) []byte {
	words := [][]byte{[]byte(name), []byte(source)}
	for _, word := range rest {
		words = append(words, []byte(word))
	}
	return resp.AppendCommand(nil, words...)
}

// evalRequest runs a script with the key {t}a.
func evalRequest(name, source string) *proto.RedisRequest {
	return &proto.RedisRequest{HashKey: []byte("t"), Commands: evalCommand(name, source, "1", "{t}a")}
}

func TestLuaEffects(t *testing.T) {
	const set = `redis.call("set", KEYS[1], "new") `
	for _, c := range []struct{ command, source, reply, value string }{
		{"eval", set + `return redis.call("get", KEYS[1])`, "$3 new", "new"},
		{"eval", set + `error("late")`, "-ERR user_script:1: late", "new"},
		{"eval", set + `return redis.call("get", "other")`, "-" + scriptStrayKey, "new"},
		{"eval", set + `pcall(string.rep, "x", 1e9)`, tooLarge, "old"},
		{"eval", set + `local s = ("x"):rep(1e6) for i = 1, 300 do redis.call("set", KEYS[1], s) end`, "-" + TooLarge, "old"},
		{"eval", set + `return redis.call("get", "{t}" .. ("k"):rep(70000))`, "-ERR the key is longer", "new"},
		{"eval", `return redis.call("time")`, "*2 $10 1751606400 $1 0", "old"},
		{"eval", "#!lua flags=no-cluster\n" + set, "-ERR Can not run script on cluster", "old"},
		{"eval", `redis.call("rpush", "{t}l", "e") return {redis.call("blpop", "{t}l", 0), redis.call("blpop", "{t}l", 0)}`, "*2 *2 $4 {t}l $1 e $-1", "old"},
		{"eval_ro", set, "-" + scriptWrites, "old"},
		{"eval_ro", "#!lua\nreturn 1", "-" + scriptMayWrite, "old"},
		{"evalsha", strings.Repeat("0", 40), "-" + NoScript, "old"},
	} {
		b := newBench(t)
		b.do("set {t}a old")
		if got := shown(b.run(evalRequest(c.command, c.source))); !strings.HasPrefix(got, c.reply) {
			t.Errorf("%s: got %q, want %q", c.source, got, c.reply)
		}
		if got := b.do("get {t}a"); got != "$3 "+c.value {
			t.Errorf("%s: the key holds %q, want %q", c.source, got, c.value)
		}
	}
}

func TestLuaStopUndoesItsTransaction(t *testing.T) {
	b := newBench(t)
	reply := b.run(request(t, true, "set {t}a 1", `eval "string.rep('x', 1e9)" 0`, "set {t}b 1"))
	if got := b.do("exists {t}a {t}b"); shown(reply) != tooLarge || got != ":0" {
		t.Errorf("EXEC replied %q, and EXISTS %q", reply, got)
	}
}

func TestLuaPublishesUnlessStopped(t *testing.T) {
	const publish = `redis.call("publish", "news", "text") `
	for source, want := range map[string]int{publish: 1, publish + `string.rep("x", 1e9)`: 0} {
		b := newBench(t)
		b.run(evalRequest("eval", source))
		if events := b.work.TakeEvents(); len(events) != want || want == 1 && string(events[0].Text) != "text" {
			t.Errorf("%s: got the events %v", source, events)
		}
	}
}

func TestLuaLeavesTheLoop(t *testing.T) {
	b := newBench(t)
	for _, source := range []string{"while true do end", "while true do pcall(string.rep, 'x', 1e6) end", "return 1" + strings.Repeat(" ", 2000)} {
		w := Work{Tx: keystore.Tx{Env: &b.env}}
		w.Store, w.Tier = b.store, engine.TierCache
		w.Evaluate(evalRequest("eval", source))
		if !w.Blocked || w.Err != nil {
			t.Errorf("%.50s: Blocked is %v, Err is %v", source, w.Blocked, w.Err)
		}
	}
}

func TestLuaWithoutKeysNamesItsFirstKey(t *testing.T) {
	b := newBench(t)
	req := &proto.RedisRequest{Commands: evalCommand("eval", `pcall(redis.call, "set", ARGV[1], 1) return 1`, "0", "a\r\n\xff")}
	key, ok := ScriptKey([]byte(b.run(req)))
	if !ok || string(key) != "a\r\n\xff" {
		t.Fatalf("got the key %q, %v", key, ok)
	}
	req.HashKey = key
	if got := b.run(req) + b.do(`get "a\r\n\xff"`); got != ":1\r\n$1 1" {
		t.Errorf("got %q", got)
	}
}

func TestLuaStoredScripts(t *testing.T) {
	b := newBench(t)
	loaded, kept := ScriptSHA([]byte("return 1")), ScriptSHA([]byte("return 2"))
	step := func(args, want string) {
		t.Helper()
		if got := b.do(`scriptstore "\x00scripts" ` + args); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
	status := "status " + loaded + " " + kept
	step(`check "return 1"`, "$40 "+loaded)
	step(`load "return ("`, "-ERR Error compiling script")
	step(status, "*2 :0 :0")
	step(`load "return 1"`, "$40 "+loaded)
	step(`keep "return 1"`, "$40 "+loaded)
	step(`keep "return 2"`, "$40 "+kept)
	if got := b.do(`keyscan "" 10 "" ""`); strings.Contains(got, "scripts") {
		t.Errorf("a scan finds %q", got)
	}
	b.do("wipe")
	step(status, "*2 :1 :1")
	b.env.NowEpoch += keptScriptSeconds * 3 / 4
	step(status, "*2 :1 :2")
	b.env.NowEpoch += keptScriptSeconds
	step(status, "*2 :1 :0")
	step("get "+loaded, "$8 return 1")
	step("flush", "+OK")
	step(status, "*2 :0 :0")
}

func BenchmarkLuaUnlock(b *testing.B) {
	bench := newBench(b)
	bench.do("set {t}a token")
	req := evalRequest("eval", `if redis.call("get", KEYS[1]) == "token" then return redis.call("del", KEYS[1]) end return 0`)
	b.ReportAllocs()
	for b.Loop() {
		bench.work.Evaluate(req)
	}
}
