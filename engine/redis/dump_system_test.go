//go:build system

package redis

import (
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
	"pegasus/engine/redis/redistest"
)

// encodings creates keys in each encoding of Redis.
var encodings = []string{
	`set k ""`, "set k -12", "set k 70000", "set k " + strings.Repeat("ab", 20_000),
	`rpush k 1 "" -5000 a`, "rpush k " + strings.Repeat("abcdefgh ", 2000) + strings.Repeat("v", 9000),
	"sadd k 1 -70000", "sadd k a b", "sadd k " + strings.Repeat("m", 100),
	"hset k f 1 2 v", "hset k f " + strings.Repeat("v", 100),
	"zadd k -inf a 0.1 b 5e-324 c 1e300 d inf e", "zadd k 1.5 " + strings.Repeat("m", 100),
	"xgroup create k g 0 mkstream", "xadd k 1-1 a b", "xadd k maxlen 0 1-1 a b",
	"xadd k 1-9 a 1 b 2;xadd k 2-0 a 3 b 4;xadd k 70000-1 b 5;xadd k 18446744073709551615-0 c " + strings.Repeat("v", 99) +
		";xgroup create k g 0;xreadgroup group g ann count 1 streams k >;xreadgroup group g bob streams k >;xdel k 2-0",
}

func TestPayloadsGoToRedisAndBack(t *testing.T) {
	t.Parallel()
	real := redistest.Dial(t, redistest.StartWith(t, "--enable-debug-command", "yes", "--sanitize-dump-payload", "yes"))
	b := newClockedBench(t)
	describe := func() string {
		return real.Do("debug digest-value k") + real.Do("xinfo groups k") + real.Do("xpending k g")
	}
	for _, lines := range encodings {
		real.Do("del k")
		for line := range strings.SplitSeq(lines, ";") {
			real.Do(line)
		}
		want := describe()
		b.script("restore k 0 " + quoted(bulkOf(t, real.Do("dump k"))) + " replace => +OK")
		if got := real.Do("restore k 0 "+quoted(b.dump(t, "k"))+" replace") + describe(); got != "+OK\r\n"+want {
			t.Errorf("%.60s:\n got %q\nwant %q", lines, got, want)
		}
	}
}

func TestRestoreRepliesAsRedisDoes(t *testing.T) {
	t.Parallel()
	real, b := redistest.Dial(t, redistest.Start(t)), newClockedBench(t)
	b.do("set k v")
	good := b.dump(t, "k")
	b.do("del k")
	payloads := strings.NewReplacer("GOOD", quoted(good), "DAMAGED", quoted("\x00\x01w"+good[3:]), "FUTURE", quoted("\x00\x01v\x63"+good[4:]))
	for line := range strings.SplitSeq(`dump k;restore k 0 DAMAGED;restore k 0 FUTURE;restore k 0 short;restore k -1 GOOD
		;restore k x GOOD;restore k 0 GOOD other;restore k 0 GOOD idletime;restore k 0 GOOD idletime -1;restore k 0 GOOD freq x
		;restore k 0 GOOD freq 256;restore k 0 GOOD freq 1 idletime 1;restore k 0 GOOD idletime 1 freq 1;exists k
		;restore k 0 GOOD IDLETIME 5;ttl k;restore k -1 short;restore k 0 DAMAGED replace;get k
		;restore k 9000000000123 GOOD absttl replace freq 255;pexpiretime k;restore k 0 GOOD replace absttl;ttl k
		;restore k 1 GOOD absttl;restore k 1 GOOD absttl replace;exists k;restore k 1 GOOD absttl;exists k`, ";") {
		full := payloads.Replace(strings.TrimSpace(line))
		if got, want := b.do(full), shown(real.Do(full)); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestMutatedPayloadsGiveAnErrorOrASoundKey(t *testing.T) {
	real, b := redistest.Dial(t, redistest.Start(t)), newClockedBench(t)
	var seeds []string
	for _, lines := range encodings {
		real.Do("del k")
		for line := range strings.SplitSeq(lines, ";") {
			real.Do(line)
		}
		seeds = append(seeds, bulkOf(t, real.Do("dump k")))
	}
	for as := keystore.KindString; as <= keystore.KindStream; as++ {
		b.do("del k")
		b.fillKey("k", as, 3)
		seeds = append(seeds, b.dump(t, "k"))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	const rounds = 4000
	r, accepted := rand.New(rand.NewPCG(1, 2)), 0
	for range rounds {
		seed := seeds[r.IntN(len(seeds))]
		value := []byte(seed[:len(seed)-10])
		for range 1 + r.IntN(3) {
			at := r.IntN(len(value))
			value[at] = []byte{value[at] ^ 1<<r.IntN(8), value[at] + 1, byte(r.IntN(29)), 0x80, 0x81, 0xc3, 0xff}[r.IntN(7)]
		}
		b = newClockedBench(t)
		reply := b.command("restore", "k", 0, unchecked(string(value)))
		if !b.work.Idle() {
			accepted++
			b.mustBeSound(t, value)
		} else if len(b.liveRecords()) > 0 {
			t.Fatalf("%q: %q, and records were written", value, reply)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / rounds; each > 1<<20 || accepted < rounds/20 || accepted > rounds*9/10 {
		t.Errorf("%d bytes allocated for each payload, %d accepted", each, accepted)
	}
}

// mustBeSound checks that the key k, if it exists, has consistent records and a valid payload.
func (b *bench) mustBeSound(t *testing.T, from []byte) {
	b.transact("k", func(tx *keystore.Tx) {
		if problems := tx.Check([]byte("k")); len(problems) > 0 {
			t.Fatalf("%q: %q", from, problems)
		}
	})
	if b.do("exists k") == ":0" { // all its fields had expired
		return
	}
	if _, err := rdb.DecodePayload([]byte(b.dump(t, "k"))); err != nil {
		t.Fatalf("%q: %v", from, err)
	}
}
