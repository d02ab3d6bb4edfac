package redis

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
)

const year9999 = 253402300799_000

// farDeadlines lie around and beyond the last second that a record's header can hold.
var farDeadlines = []int64{
	keystore.LastRounded, keystore.LastRounded + 1, keystore.LastRounded + 1000, keystore.LastRounded + 2000,
	year9999, year9999 + 1, math.MaxInt64 / 1000 * 1000, math.MaxInt64,
}

func (b *bench) expectDeadline(name string, want int64, context string) {
	b.t.Helper()
	if got := b.do("pexpiretime " + name); got != fmt.Sprint(":", want) {
		b.t.Errorf("%s: the deadline of %s is %s, want %d", context, name, got, want)
	}
}

func TestEveryCommandKeepsAFarExpiry(t *testing.T) {
	for _, at := range farDeadlines {
		for _, line := range []string{
			"set k 1 pxat $ms", "set k 1 px $inMS", "psetex k $inMS 1", "getex k pxat $ms", "pexpireat k $ms", "pexpire k $inMS",
			"pexpireat k $ms gt", "msetex 1 k 1 pxat $ms", `ifstill k 1 0 set k 1 pxat $ms`,
			"set k 1 exat $s", "set k 1 ex $inS", "getex k exat $s", "getex k ex $inS", "expireat k $s", "expire k $inS",
		} {
			if inSeconds := strings.HasSuffix(line, "$s") || strings.HasSuffix(line, "$inS"); inSeconds && at%1000 != 0 {
				continue
			}
			b := newClockedBench(t)
			if !strings.HasPrefix(line, "msetex") {
				b.env.Version = clusterversion.FilterPasses - 1 // the format is not new
			}
			b.script("set k 0 ex 1000 => +OK")
			line = strings.NewReplacer("$ms", fmt.Sprint(at), "$s", fmt.Sprint(at/1000),
				"$inMS", fmt.Sprint(at-b.now()), "$inS", fmt.Sprint((at-b.now())/1000)).Replace(line)
			b.do(line)
			b.expectDeadline("k", at, line)
			for _, keeping := range []string{"incr k", "set k 2 keepttl", "setbit k 100000 1", "set k 3 keepttl"} {
				b.do(keeping)
				b.expectDeadline("k", at, line+", then "+keeping)
			}
			b.script(fmt.Sprintf("pttl k => :%d\npersist k => :1\nttl k => :-1", at-b.now()))
			if at%1000 == 0 {
				b.script(fmt.Sprintf("expireat k %d => :1\nexpiretime k => :%[1]d\nttl k => :%d", at/1000, (at-b.now())/1000))
			}
			b.script("del k => :1")
			b.requireNothingLeft(line, "k")
		}
	}
}

func TestFarExpiryMovesWithItsKey(t *testing.T) {
	for as := keystore.KindString; as <= keystore.KindStream; as++ {
		for size, deadlines := range map[int][]int64{3: farDeadlines, 1100: {year9999}} {
			for _, at := range deadlines {
				context := fmt.Sprintf("%v of %d", as, size)
				b, other := newClockedBench(t), newClockedBench(t)
				b.fillKey("k", as, size)
				b.command("pexpireat", "k", at)
				b.command("copy", "k", "{k}copy")
				b.command("rename", "{k}copy", "{k}renamed")
				b.command("restore", "absolute", at, b.dump(t, "k"), "absttl")
				b.command("restore", "relative", at-b.now(), b.dump(t, "k"))
				b.copyKeyTo(other, "k")
				b.reapAll()
				for _, name := range []string{"k", "{k}renamed", "absolute", "relative"} {
					b.expectDeadline(name, at, context)
					b.requireWellFormed(name, context)
				}
				other.expectDeadline("k", at, context+" in pieces")
			}
		}
	}
}

func TestFarExpiryOfAField(t *testing.T) {
	const lastInPayload = 1<<48 - 1
	for _, at := range append([]int64{lastInPayload, lastInPayload + 1}, farDeadlines...) {
		b := newClockedBench(t)
		want := fmt.Sprintf("fields 2 f g => *2 :%d :-1", at)
		b.script(fmt.Sprintf(`
			hset k f 1 g 2 => :2
			pexpireat k %d => :1
			hpexpireat k %d fields 1 f => *1 :1
			hincrby k f 1 => :2
			rename k {k}renamed => +OK
			hpexpiretime {k}renamed %s`, year9999+5000, at, want))
		b.expectDeadline("{k}renamed", year9999+5000, "beside a field")
		if at > lastInPayload {
			b.script("dump {k}renamed => -ERR the key cannot be dumped: a field expires after the year 10889, and Redis loads no such field")
			continue
		}
		b.command("restore", "k", 0, b.dump(t, "{k}renamed"))
		b.script("hpexpiretime k " + want)
	}
}

// Native clients and files have the last second of a header, and the deadline in a second record.
func TestFarExpiryInRecords(t *testing.T) {
	b := newClockedBench(t)
	b.command("set", "k", "v", "pxat", year9999)
	var get engine.GetBatch
	get.Add(native("k", ""))
	b.store.MultiGet(&get, engine.TierAll)
	if v, _ := b.live(get.Outcome(0), get.Value(0)); v.Expire != engine.LastExpiry {
		t.Errorf("the header has %d", v.Expire)
	}
	exact, _ := b.nativeGet("k", "\x00e")
	if at := keystore.ExactExpiry([]byte(exact), keystore.LastRounded/1000); at != year9999 {
		t.Errorf("an import reads the deadline %d", at)
	}
}
