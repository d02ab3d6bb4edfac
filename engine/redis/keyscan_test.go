package redis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

var layouts = map[string]keystore.Layout{"none": {}, "slots": {BySlot: true}, "single": {Single: true}}

func newLayoutBench(t testing.TB, l keystore.Layout) *bench {
	b := newClockedBench(t)
	b.env.RedisSlots, b.env.RedisSingle = l.BySlot, l.Single
	return b
}

// onKey runs a command under the hash key that the table's layout gives its first argument.
func (b *bench) onKey(words ...string) resp.Reply {
	b.t.Helper()
	var all [][]byte
	for _, word := range words {
		all = append(all, []byte(word))
	}
	hash := keystore.Layout{BySlot: b.env.RedisSlots, Single: b.env.RedisSingle}.HashKey(all[min(1, len(all)-1)])
	reply, err := resp.Decode([]byte(b.run(&proto.RedisRequest{HashKey: hash, Commands: resp.AppendCommand(nil, all...)})))
	if err != nil {
		b.t.Fatal(err)
	}
	return reply
}

// scanKeys runs a whole scan, and returns the sorted names and the number of rows that it has read.
func (b *bench) scanKeys(count int, pattern string) (names []string, rows int) {
	for from, more := "", true; more; more = from != "" {
		reply := b.onKey(keystore.KeyScan, from, strconv.Itoa(count), pattern, "")
		from, rows = string(reply.At(0).Text), rows+b.work.Visited()
		for _, name := range reply.Items[1:] {
			names = append(names, string(name.Text))
		}
	}
	slices.Sort(names)
	return names, rows
}

// mixedKeys stores strings and hashes, many of which are the hash tags of others.
func (b *bench) mixedKeys(r *rand.Rand, n int) (names []string) {
	parts := []string{"a", "b", "db", "{a}", "{db}", "{", "}", "*", "\x00", "\xff"}
	for len(names) < n {
		name := ""
		for range 1 + r.IntN(3) {
			name += parts[r.IntN(len(parts))]
		}
		if slices.Contains(names, name) {
			continue
		}
		names = append(names, name)
		if r.IntN(2) == 0 && name != "a" && name != "db" {
			b.onKey("set", name, "v")
			continue
		}
		words := []string{"hset", name}
		for i := range 1 + r.IntN(2)*50 {
			words = append(words, element(i), "v")
		}
		b.onKey(words...)
	}
	slices.Sort(names)
	return names
}

func TestKeyScanNamesEachMatchOnce(t *testing.T) {
	for name, l := range layouts {
		b := newLayoutBench(t, l)
		all := b.mixedKeys(rand.New(rand.NewPCG(1, 1)), 300)
		for _, pattern := range []string{"*", "a*", "ab", "a", "db*", "{a}*", "{a*", "b{db}?", "\xff*", "\xff\xff*", `\**`, `a\`, "[ab]*", "c*"} {
			want := slices.DeleteFunc(slices.Clone(all), func(key string) bool { return !Match([]byte(pattern), []byte(key)) })
			for _, count := range []int{1, 7, 300, 1000} {
				if got, _ := b.scanKeys(count, pattern); !slices.Equal(got, want) {
					t.Errorf("layout %s, %q, %d at a time:\n got %q\nwant %q", name, pattern, count, got, want)
				}
			}
		}
	}
}

func TestKeyScanOfAnEarlierClusterVersionReturnsRawKeys(t *testing.T) {
	b := newLayoutBench(t, keystore.Layout{})
	b.env.Version = clusterversion.KeyCounts - 1
	b.script("hset a f v => :1\nset {a}x v => +OK")
	if next := b.onKey(keystore.KeyScan, "", "1", "", "").At(0).Text; string(keystore.KeyOf(next)) != "{a}x" {
		t.Errorf("the position is %q", next)
	}
}

// fillKeys stores strings.
func (b *bench) fillKeys(n int, name func(i int) string) {
	l := keystore.Layout{BySlot: b.env.RedisSlots, Single: b.env.RedisSingle}
	var batch engine.BatchBuilder
	for i := range n {
		key := []byte(name(i))
		b.env.Put(&batch, keystore.AppendStringKey(nil, l.HashKey(key), key), []byte("v"), 0)
	}
	b.apply(&batch)
}

func userKey(i int) string { return fmt.Sprint("user:", i) }

func TestKeyScanWithAPrefixSkipsOtherKeys(t *testing.T) {
	for _, c := range []struct{ layout, prefix string }{{"single", "lock:"}, {"none", "{t}lock:"}, {"slots", "lock{t}:"}} {
		b := newLayoutBench(t, layouts[c.layout])
		b.fillKeys(10_000, userKey)
		b.fillKeys(10_000, func(i int) string { return "{t}" + userKey(i) })
		b.fillKeys(20, func(i int) string { return c.prefix + strconv.Itoa(i) })
		if names, rows := b.scanKeys(1000, c.prefix+"*"); len(names) != 20 || rows > 1500 {
			t.Errorf("%v: %d keys for %d rows", c, len(names), rows)
		}
	}
}

func TestScanInAScriptTakesSteps(t *testing.T) {
	b := newLayoutBench(t, layouts["single"])
	b.fillKeys(2500, userKey)
	b.onKey("sadd", "db", "member")
	script := func(source string) string {
		return shown(b.run(&proto.RedisRequest{HashKey: singleHashKey, Commands: evalCommand("eval", source, "0")}))
	}
	for source, want := range map[string]string{
		`return #redis.call("scan", 0)[2]`:                             ":10",
		`return #redis.call("scan", 12345, "count", 5)[2]`:             ":5",
		`return redis.call("scan", 0, "match", "lock:*", "count", 10)`: "*2 $1 0 *0",
	} {
		if got := script(source); got != want || b.work.Visited() > 500 {
			t.Errorf("%s: %s for %d rows", source, got, b.work.Visited())
		}
	}
	for _, version := range []proto.ClusterVersion{clusterversion.KeyCounts - 1, clusterversion.KeyCounts} {
		b.env.Version = version
		if got := script(`return {redis.call("dbsize"), #redis.call("scan", 0, "count", 1e6)[2]}`); got != "*2 :2501 :2501" {
			t.Errorf("version %d: %s", version, got)
		}
	}
	deleteAll := strings.Join([]string{
		`redis.call("set", "user:new", 1) local cursor, n = "0", 0`,
		`repeat local page = redis.call("scan", tonumber(cursor), "match", "user:*", "count", 100)`,
		`cursor = page[1] for _, key in ipairs(page[2]) do n = n + redis.call("del", key) end`,
		`until cursor == "0" return {n, redis.call("keys", "*")}`,
	}, "\n")
	if got := script(deleteAll); got != "*2 :2501 *1 $2 db" {
		t.Error(got)
	}
}
