package redis

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

func TestExpiryIsExact(t *testing.T) {
	for _, create := range []string{"set k 1 px %d", "psetex k %d 1", "set k 1;pexpire k %d;incr k", "rpush k e;pexpire k %d;rpush k f",
		"hset k f v;pexpire k %d", "set {k}x 1 px %d;rename {k}x k", "hset k f v;hpexpire k %d fields 1 f"} {
		for _, start := range []int64{0, 1, 500, 999} {
			for _, ttl := range []int64{1, 100, 1000, 1500, 600_000} {
				b := newClockedBench(t)
				b.advance(start)
				for line := range strings.SplitSeq(fmt.Sprintf(create, ttl), ";") {
					b.do(line)
				}
				b.advance(ttl - 1)
				before := b.do("exists k")
				b.advance(1)
				after, added := b.do("exists k"), b.do("sadd k m")
				b.do("del k")
				if again := b.do("exists k"); before != ":1" || after != ":0" || added != ":1" || again != ":0" {
					t.Errorf("%s at %d for %d: exists %s, then %s; sadd %s; after del %s", create, start, ttl, before, after, added, again)
				}
			}
		}
	}
}

func TestLongExpiryCostsNoRecord(t *testing.T) {
	b := newClockedBench(t)
	b.script(`
		wait 300
		set k v ex 3600 => +OK
		ttl k => :3600
		pttl k => :3600000`)
	if n := len(b.liveRecords()); n != 1 {
		t.Errorf("%d records", n)
	}
	// The exact deadline of an earlier value falls into the same second.
	b.script(`
		set k v px 100001 => +OK
		wait 500
		set k w ex 100 => +OK
		wait 99999
		get k => $1 w
		wait 201
		get k => $-1`)
}

func TestPointsExpireWithTheirRecord(t *testing.T) {
	newClockedBench(t).script(`
		ifstill k 0 "" set k v px 100 => +OK
		wait 999
		exists k => :1
		wait 1
		exists k => :0`)
}

func TestFieldExpiry(t *testing.T) {
	newClockedBench(t).script(`
		hset s user ann token t => :2
		expire s 3 => :1
		hexpire s 4 fields 1 token => *1 :1
		httl s fields 2 token user => *2 :4 :-1
		wait 2000
		expire s 3 => :1
		wait 1999
		hincrby s token 1 => -ERR hash value is not an integer
		wait 1
		hgetall s => *2 $4 user $3 ann
		hgetdel s fields 2 user user => *2 $3 ann $-1
		exists s => :0`)
}

func TestExpiredHashIsAbsent(t *testing.T) {
	for line, want := range map[string]string{
		"get k": "$-1", "incr k": ":1", "rpush k x": ":1", "zadd k 1 x": ":1", "llen k": ":0", "set k x nx": "+OK", "set k x get": "$-1",
		"setnx k x": ":1", "msetnx k x": ":1", "append k x": ":1", "zunion 1 k": "*0", "hset k g v": ":1", "del k": ":0",
	} {
		for _, plain := range []bool{false, true} {
			b := newClockedBench(t)
			if plain {
				b.nativePut("k", testNow+100, "\x00h", "hash")
				b.nativePut("k", testNow+1, "f", "v")
			} else {
				b.script("hset k f v => :1\nexpire k 100 => :1\nhexpire k 1 fields 1 f => *1 :1")
			}
			b.advance(1000)
			if got, ttl := b.do(line), b.do("ttl k"); got != want || ttl[1] != '-' {
				t.Errorf("%s, plain %t: got %q and the TTL %s, want %q", line, plain, got, ttl, want)
			}
		}
	}
}

func TestPlainGetDefersInTheLastSecond(t *testing.T) {
	args := AppendStringArg(nil, []byte("t"), []byte("{t}k"))
	raw, err := proto.DecodeBlobArg(args)
	if err != nil || string(raw) != string(native("{t}k", "")) || !IsStringArg(args, raw) || IsStringArg(proto.AppendBlobArg(nil, raw), raw) {
		t.Errorf("%q is decoded as %q, %v", args, raw, err)
	}
	env := &newBench(t).env
	for expire, want := range map[uint32]bool{0: false, testNow + 1: true, testNow + 2: false} {
		if keystore.Uncertain(env, engine.AppendValueHeader(nil, expire, 0)) != want {
			t.Errorf("a string that expires at %d: want %t", expire, want)
		}
	}
}

func TestSetIfEqual(t *testing.T) {
	newClockedBench(t).script(`
		set k a ifeq a => $-1
		set k a ifne a => +OK
		set k b ifne a get => $1 a
		set k b ifeq a => +OK
		set k c ifeq a => $-1
		get k => $1 b
		set k c ifeq b nx => -ERR syntax error
		set k c ifeq => -ERR syntax error
		sadd s m => :1
		set s c ifne a => -` + wrongType)
}
