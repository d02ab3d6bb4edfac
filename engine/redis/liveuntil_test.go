package redis

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// wantLiveUntil checks the last evaluation against the deadline that it has relied on.
func (b *bench) wantLiveUntil(what string, deadline int64) {
	b.t.Helper()
	earliest := deadline
	if deadline-b.now() > 1000-int64(b.env.NowMillis) {
		earliest = max(deadline-999, b.now()+1)
	}
	if got := b.work.LiveUntil(); got < earliest || got > deadline {
		b.t.Errorf("%s: live for %d ms, want %d to %d", what, got-b.now(), earliest-b.now(), deadline-b.now())
	}
}

func TestLiveUntilIsTheDeadlineThatACommandReliesOn(t *testing.T) {
	var fields, names strings.Builder
	for i := range 1500 {
		fmt.Fprintf(&fields, " f%d v", i)
		fmt.Fprintf(&names, " f%d", i)
	}
	for _, c := range []struct{ create, commands string }{
		{"set k 1 px 2500", "get k;exists k;incr k;persist k;pexpire k 9000;getex k persist;set k 2 nx;set k 2 keepttl;del k;lpush k e"},
		{"rpush k e;pexpire k 2500", "llen k;rpush k f;persist k;rename k {k}2"},
		{"sadd k" + names.String() + ";pexpire k 2500", "scard k;sadd k m;pexpire k 9000;type k"},
		{"hset k f v g v;hpexpire k 2500 fields 1 f", "hget k f;hlen k;hgetall k;hpersist k fields 1 f;hset k f w;hdel k f"},
		{"hset k f v;hpexpire k 2500 fields 1 f", "exists k;expire k 100;hset k g v"},
		{"hset k" + fields.String() + ";hpexpire k 2500 fields 1 f700", "hlen k;hpexpire k 9000 fields 1 f700"},
	} {
		for line := range strings.SplitSeq(c.commands, ";") {
			for _, wait := range []int64{0, 1999, 2000, 2499} {
				b := newClockedBench(t)
				deadline := b.now() + 2500
				for step := range strings.SplitSeq(c.create, ";") {
					b.do(step)
				}
				b.advance(wait)
				b.do(line)
				b.wantLiveUntil(fmt.Sprintf("%.30s, after %d ms %s", c.create, wait, line), deadline)
			}
		}
	}
}

func TestLiveUntilIgnoresOwnAndPastDeadlines(t *testing.T) {
	b := newClockedBench(t)
	b.script("set {k}old v px 10 => +OK\nset {k}long v ex 100 => +OK\nwait 1000\nget {k}long => $1 v")
	b.run(request(t, true, "get {k}old", "set {k}s v px 1", "get {k}s", "hset {k}h f v", "hpexpire {k}h 1 fields 1 f",
		"hget {k}h f", "pexpire {k}h 2", "hlen {k}h"))
	if got := b.work.LiveUntil(); got != 0 {
		t.Errorf("live for %d ms", got-b.now())
	}
}

func TestLiveUntilCoversNativeRecordsAndDiscardedEvaluations(t *testing.T) {
	for _, wait := range []int64{0, 2000, 2999} {
		c := newNativeClient(t)
		deadline := c.now() + 3000
		c.nativePut("k", testNow+3, "n", "1")
		c.advance(wait)
		c.incr(native("k", "n"))
		c.wantLiveUntil("incr", deadline)
		c.work.Env, c.work.Store, c.work.Tier = &c.env, c.store, engine.TierAll
		c.work.Native(0, func() (keep bool) {
			c.work.ReadNative(native("k", "n"), &keystore.RawCopies{})
			return false
		})
		c.wantLiveUntil("a read", deadline)
	}
}

func TestLiveUntilCoversWatchedFields(t *testing.T) {
	b := newClockedBench(t)
	deadline := b.now() + 5000
	b.nativePut("k", 0, "a", "v")
	b.nativePut("k", testNow+5, "z", "v")
	token := b.watch("k")
	b.do("hget k z")
	if !b.commits("k", token) {
		t.Fatal("aborted before the expiry")
	}
	b.wantLiveUntil("exec", deadline)
}
