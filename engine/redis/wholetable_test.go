package redis

import (
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// Matching cannot be interrupted, and takes the product of the lengths of the pattern and the name.
func TestLuaKeysBoundsItsMatching(t *testing.T) {
	b := newBench(t)
	b.env.RedisSingle = true
	b.doSingle("set " + strings.Repeat("a", 20_000) + " v")
	evaluate := func(tier engine.Tier, patternBytes string) *Work {
		req := evalRequest("eval", `return redis.call("keys", "*" .. ("a"):rep(`+patternBytes+`) .. "b")`)
		req.HashKey = singleHashKey
		w := &Work{Tx: keystore.Tx{Env: &b.env}}
		w.Store, w.Tier = b.store, tier
		w.Evaluate(req)
		return w
	}
	if w := evaluate(engine.TierAll, "1000"); string(w.Out.B) != "*0\r\n" {
		t.Errorf("a pattern within the limit: %q", w.Out.B)
	}
	if w := evaluate(engine.TierAll, "10000"); !strings.HasPrefix(string(w.Out.B), "-ERR the pattern is longer") {
		t.Errorf("a long pattern: %q", w.Out.B)
	}
}

func TestTransactionThatListsKeysTooLongHasNoEffect(t *testing.T) {
	b := newBench(t)
	b.env.RedisSingle = true
	b.env.ScriptTime = -time.Second
	req := request(t, true, "set a 1", "dbsize")
	req.HashKey = keystore.Layout{Single: true}.HashKey(nil)
	if got := b.run(req); got != "-"+listingTooSlow+"\r\n" || !b.work.Idle() {
		t.Errorf("got %q, idle: %v", got, b.work.Idle())
	}
}

func TestFlushInATransactionSendsNoNotifications(t *testing.T) {
	b := newBench(t)
	classes, _ := ParseEventClasses("KEA")
	b.env.RedisSingle, b.env.RedisEvents = true, uint16(classes)
	b.doSingle("rpush l a")
	req := request(t, true, flushKeys, "dbsize")
	req.HashKey = keystore.Layout{Single: true}.HashKey(nil)
	if got, events := b.run(req), b.work.TakeEvents(); got != "*2\r\n+OK\r\n:0\r\n" || len(events) > 0 {
		t.Errorf("got %q and the events %v", got, events)
	}
}
