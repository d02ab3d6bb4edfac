package redis

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// unconvertible is a number of elements beyond those that a command converts in passing.
const unconvertible = 6*wantLargeCount + 1

// newCompactingBench returns a bench whose compactions follow its clock.
func newCompactingBench(t testing.TB, l keystore.Layout) *bench {
	b := newLayoutBench(t, l)
	b.store.Close()
	b.store = mem.New(mem.Options{Now: func() uint32 { return b.env.NowEpoch }})
	return b
}

// outlive passes some seconds without background work, and drops the expired records.
func (b *bench) outlive(seconds int64) {
	b.t.Helper()
	b.advance(1000 * seconds)
	if err := b.store.Compact(engine.CompactOptions{}); err != nil {
		b.t.Fatal(err)
	}
}

// requireElements reads the elements of a key, because its count is in the head.
func (b *bench) requireElements(name string, as keystore.Kind, n int, context string) {
	b.t.Helper()
	words := map[keystore.Kind][]string{
		keystore.KindHash: {"hkeys", name}, keystore.KindSet: {"smembers", name},
		keystore.KindSorted: {"zrange", name, "0", "-1"}, keystore.KindList: {"lrange", name, "0", "-1"},
	}[as]
	if got := len(b.onKey(words...).Items); got != n {
		b.t.Fatalf("%s, %v %s: %d of %d elements are left", context, as, name, got, n)
	}
	b.requireWellFormed(name, context)
}

// addition returns a command that adds the elements from one number up to another.
func addition(name string, as keystore.Kind, from, to int) string {
	var line strings.Builder
	line.WriteString(map[keystore.Kind]string{
		keystore.KindHash: "hset ", keystore.KindSet: "sadd ", keystore.KindSorted: "zadd ", keystore.KindList: "rpush ",
	}[as] + name)
	for i := from; i < to; i++ {
		if as == keystore.KindHash || as == keystore.KindSorted {
			fmt.Fprint(&line, " ", i)
		}
		line.WriteString(" " + element(i))
	}
	return line.String()
}

// together runs commands on keys with the tag t as a transaction, or from a script.
func (b *bench) together(scripted bool, lines ...string) {
	b.t.Helper()
	req := request(b.t, true, lines...)
	if scripted {
		const source = "for _, line in ipairs(ARGV) do local words = {} for w in line:gmatch('%S+') do " +
			"words[#words+1] = w if #words == 2002 then redis.call(unpack(words)) words = {words[1], words[2]} end end " +
			"if #words > 2 or words[1] == 'persist' then redis.call(unpack(words)) end end"
		words := [][]byte{[]byte("eval"), []byte(source), []byte("1"), []byte("{t}")}
		for _, line := range lines {
			words = append(words, []byte(line))
		}
		req = &proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)}
	}
	req.HashKey = b.work.HashKeyOf([]byte("{t}"))
	if reply := b.run(req); reply[0] == '-' || strings.Contains(reply, "\n-") {
		b.t.Fatalf("%.200q", reply)
	}
}

func TestKeysThatGrowTogetherAreConvertedAtOnce(t *testing.T) {
	for layout, l := range layouts {
		b := newCompactingBench(t, l)
		b.work.Env = &b.env
		var create, grow []string
		for _, as := range collections {
			name := "{t}" + as.String()
			create = append(create, addition(name, as, 0, 1), "expire "+name+" 15")
			grow = append(grow, addition(name, as, 1, unconvertible))
		}
		b.together(false, create...)
		b.together(layout == "single", grow...)
		for _, as := range collections {
			if got := b.onKey("persist", "{t}"+as.String()).Int(); got != 1 || b.cost() > 8 {
				t.Errorf("%s, %v: PERSIST answers %d after %d records", layout, as, got, b.cost())
			}
		}
		b.outlive(20)
		for _, as := range collections {
			b.requireElements("{t}"+as.String(), as, unconvertible, layout)
		}
	}
}

func TestLaterExpiryNeedsNoBackgroundWork(t *testing.T) {
	for _, lines := range [][]string{
		{"persist K"},
		{"expire K 100"},
		{"pexpire K 5000", "pexpire K 100000"},
		{"rename K {t}other", "rename {t}other K", "persist K"},
		{"copy K {t}other replace", "persist {t}other", "copy {t}other K replace"},
	} {
		for _, scripted := range []bool{false, true} {
			b := newCompactingBench(t, keystore.Layout{})
			b.work.Env = &b.env
			var all []string
			for _, as := range collections {
				b.plant("{t}"+as.String(), as, unconvertible, testNow+10)
				for _, line := range lines {
					all = append(all, strings.ReplaceAll(line, "K", "{t}"+as.String()))
				}
			}
			b.together(scripted, all...)
			b.outlive(99)
			for _, as := range collections {
				b.requireElements("{t}"+as.String(), as, unconvertible, fmt.Sprint(lines))
			}
		}
	}
}

func TestRestoredKeyIsProlongedWithoutBackgroundWork(t *testing.T) {
	for _, as := range collections {
		b := newCompactingBench(t, keystore.Layout{})
		b.plant("source", as, unconvertible, 0)
		payload := string(b.onKey("dump", "source").Text)
		b.onKey("restore", "k", "5000", payload)
		b.script("persist k => :1")
		if b.cost() > 8 {
			t.Errorf("%v: PERSIST costs %d records", as, b.cost())
		}
		b.outlive(10)
		b.requireElements("k", as, unconvertible, "restored")
	}
}

func TestConversionKeepsTheExpiriesOfFields(t *testing.T) {
	b := newCompactingBench(t, keystore.Layout{})
	b.plant("k", keystore.KindHash, unconvertible, testNow+10)
	native, prolonged, persistent := element(unconvertible-1), element(unconvertible-2), element(unconvertible-3)
	b.nativePut("k", testNow+5, native, "v", persistent, "v")
	b.script(`
		hexpire k 50 fields 1 ` + prolonged + ` => *1 :1
		hpersist k fields 1 ` + persistent + ` => *1 :1
		persist k => :1`)
	b.outlive(49)
	b.requireElements("k", keystore.KindHash, unconvertible-1, "after the native expiry")
	b.outlive(1)
	b.requireElements("k", keystore.KindHash, unconvertible-2, "after the expiry of HEXPIRE")
}

func TestKeyBeyondOneWriteIsProlongedByRepeating(t *testing.T) {
	const n = keystore.MaxWriteBytes/2>>20 + 8
	b := newCompactingBench(t, keystore.Layout{})
	b.plant("k", keystore.KindHash, 0, testNow+10)
	value := strings.Repeat("v", 1<<20)
	for i := range n {
		b.nativePut("k", testNow+10, element(i), value)
	}
	b.script("persist k => -" + partlyConverted)
	if b.work.Modifies() {
		t.Error("the refused command counts as a change")
	}
	b.script("ttl k => :10\npersist k => :1")
	b.outlive(20)
	b.requireElements("k", keystore.KindHash, n, "after the repetition")
}

// plantHalfConverted stores a key as release 1.6.0 does when it answers PERSIST.
func (b *bench) plantHalfConverted(name string, as keystore.Kind, expire uint32) {
	b.t.Helper()
	const tagExpiresAt = 4
	b.plant(name, as, unconvertible, expire)
	b.command("pexpireat", name, unixMillis(expire))
	if !b.converting(name) {
		b.t.Fatal("the key is converted")
	}
	text, _ := b.nativeGet(name, "\x00h")
	head := []byte(text)
	for at := 2; ; {
		size, n := binary.Uvarint(head[at+1:])
		end := at + 1 + n + int(size)
		if head[at] == tagExpiresAt {
			b.nativePut(name, 0, "\x00h", string(slices.Delete(head, at, end)))
			return
		}
		at = end
	}
}

func TestHalfConvertedKeyOfAnEarlierReleaseIsCompleted(t *testing.T) {
	for _, as := range collections {
		for _, step := range []string{"reap", "persist k => :0", "expire k 100 => :1"} {
			b := newCompactingBench(t, keystore.Layout{})
			b.plantHalfConverted("k", as, testNow+10)
			b.script("ttl k => :-1\n" + step)
			b.outlive(20)
			b.requireElements("k", as, unconvertible, step)
		}
	}
}

func TestHalfConvertedKeyExpiresAsAWhole(t *testing.T) {
	b := newClockedBench(t)
	b.plantHalfConverted("k", keystore.KindSet, testNow+2)
	b.script("wait 2000\nexists k => :0\nreap")
	if left := b.liveRecords(); len(left) > 0 {
		t.Errorf("%d records are left", len(left))
	}
}

func TestConversionDoesNotUndoTheWritesOfAnotherCluster(t *testing.T) {
	all := newSites(t)
	all[0].plant("k", keystore.KindSet, unconvertible, testNow+100)
	all[0].script("expire k 90 => :1")
	all[0].sendTo(all[1])
	all.advance(10)
	all[1].script("srem k " + element(unconvertible-1) + " => :1")
	all.advance(10)
	all[0].script("persist k => :1")
	all.settle()
	all.advance(200_000)
	all.requireEqual("", "k")
	all[1].requireElements("k", keystore.KindSet, unconvertible-1, "in the other cluster")
}
