package redis

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// wideCommands have a width n, and run on the keys of wideKeys with n elements. A part in brackets
// is repeated n times with # counting, N is n, and ; separates the commands of a transaction.
var wideCommands = strings.Split(strings.TrimSpace(`
mset [@k# v]
msetnx [@k# v]
mget [@k#]
del [@k#]
exists [@k#]
bitop or @x @str [@k#]
bitfield @str [incrby u8 # 1]
pfadd @x [e#]
pfcount [@k#]
pfmerge @x [@k#]
hset @h [new# v]
hmget @h [e#]
hdel @h [e#]
hgetdel @h fields N [e#]
hexpire @h 100 fields N [e#]
hgetex @h ex 100 fields N [e#]
hsetex @h ex 100 fields N [new# v]
msetex N [@k# v] ex 100
httl @h fields N [e#]
hpersist @h fields N [e#]
hgetall @h
hscan @h 0 match *1* count N
hrandfield @h -N withvalues
sadd @s [new#]
srem @s [e#]
smismember @s [e#]
smembers @s
spop @s N
srandmember @s N
sinter @s [@k#]
sunionstore @x @s [@k#]
sdiffstore @x @s [@k#]
sintercard 2 @s @s
zadd @z [# new#]
zadd @z [-# e#]
zrem @z [e#]
zmscore @z [e#]
zrangestore @x @z 0 -1
zrangebylex @z - +
zrevrangebyscore @z +inf -inf withscores
zpopmin @z N
zmpop 1 @z max count N
zremrangebyrank @z 1 -1
zremrangebyscore @z 1 +inf
zrandmember @z N withscores
zunionstore @x 2 @z @s
zinterstore @x 2 @z @s
zdiffstore @x 2 @z @s
zunion N [@k#]
zcount @z -inf +inf
geoadd @x [13.# 38.# p#]
geopos @z [e#]
georadius @z -179.9 -85 100 km asc
rpush @l [e#]
lpop @l N
lrange @l 0 -1
ltrim @l 0 0
lrem @l 0 same
linsert @l before middle x
lpos @l same count 0
sort @l alpha get @k* store @x
sort @s by @h->* desc
xadd @x * [f# v]
expire @z 100
rename @z @x
copy @h @x
del @h @s @z @l
memory usage @z
[sadd @x# e;]
[hset @h new# v; hexists @h e#;]
[zadd @z -# new#; zrange @z 0 0;]
[rpush @l e; lpop @l; lrange @l 0 1;]
[zpopmin @z;]
[xadd @x * f v; xrevrange @x + - count 1;]
`), "\n")

var wideKeys = []string{"hset @h [e# v]", "sadd @s [e#]", "zadd @z [# e#]", "rpush @l [same] middle [e#]", "setrange @str N x"}

// widen builds the request for a template, or returns nil if it has an unknown command.
func widen(template string, n int) *proto.RedisRequest {
	var text []byte
	for rest := strings.NewReplacer("N", strconv.Itoa(n), "@", "{t}").Replace(template); rest != ""; {
		var plain, repeated string
		plain, rest, _ = strings.Cut(rest, "[")
		repeated, rest, _ = strings.Cut(rest, "]")
		text = append(text, plain...)
		for i := 0; i < n && repeated != ""; i++ {
			text = append(append(text, strings.ReplaceAll(repeated, "#", strconv.Itoa(i+1))...), ' ')
		}
	}
	req := &proto.RedisRequest{HashKey: []byte("t"), Together: strings.Contains(template, ";")}
	for command := range bytes.SplitSeq(text, []byte(";")) {
		if words := bytes.Fields(command); len(words) > 0 {
			if Find(words[0]) == nil {
				return nil
			}
			req.Commands = resp.AppendCommand(req.Commands, words...)
		}
	}
	return req
}

func wideBench(t testing.TB, n int) *bench {
	b := newBench(t)
	for _, template := range wideKeys {
		b.run(widen(template, n))
	}
	return b
}

// evaluateOnly evaluates a request that must succeed, and stores nothing.
func (b *bench) evaluateOnly(req *proto.RedisRequest) {
	b.t.Helper()
	if b.work.Evaluate(req); b.work.Err != nil || bytes.HasPrefix(b.work.Out.B, []byte("-")) {
		b.t.Fatalf("%.60q: %.100q, %v", req.Commands, b.work.Out.B, b.work.Err)
	}
}

// Work is counted as units of the budget, which cover every record access, and as allocated bytes.
// Quadratic growth would multiply either by 100.
func TestCostIsLinear(t *testing.T) {
	const n = 200
	benches := map[int]*bench{n: wideBench(t, n), 10 * n: wideBench(t, 10*n)}
	for _, template := range wideCommands {
		if widen(template, 1) == nil {
			continue
		}
		measure := func(width int) (units int, allocated uint64) {
			b, req := benches[width], widen(template, width)
			b.work = Work{Tx: keystore.Tx{Stored: keystore.Stored{Store: b.store, Tier: engine.TierAll}, Env: &b.env}}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			b.evaluateOnly(req)
			runtime.ReadMemStats(&after)
			return b.work.Spent, after.TotalAlloc - before.TotalAlloc
		}
		units, allocated := measure(n)
		wideUnits, wideAllocated := measure(10 * n)
		if wideUnits > 20*units || wideAllocated > 30*allocated+1<<20 {
			t.Errorf("%s: %d units and %d bytes, ten times as wide %d and %d", template, units, allocated, wideUnits, wideAllocated)
		}

		// The budget is charged for a batch of rows at a time.
		w, req := &benches[10*n].work, widen(template, 10*n)
		w.Tier, w.Budget = engine.TierCache, 100
		if w.Evaluate(req); w.Blocked != (wideUnits > w.Budget) || w.Spent > w.Budget+2*wantMaxRows {
			t.Errorf("%s: on the loop it spends %d of %d units; blocked: %v", template, w.Spent, wideUnits, w.Blocked)
		}
	}
}

// Requests whose cost is a product of two lengths are refused before they use that much memory.
func TestProductsAreBounded(t *testing.T) {
	b := newBench(t)
	b.do("setrange {t}big 8000000 x")
	key := "{t}" + strings.Repeat("k", 60_000)
	for template, want := range map[string]string{
		"mget [@big]":             "ERR " + keystore.ErrReplyTooLarge.Error(),
		"[get @big;]":             "ERR " + keystore.ErrReplyTooLarge.Error(),
		"sadd " + key + " [e#]":   TooLarge,
		"get " + key + key + " ;": "ERR the key is longer than 65534 bytes",
	} {
		if got := b.run(widen(template, 5000)); !strings.HasSuffix(got, "-"+want+"\r\n") || !b.work.Idle() {
			t.Errorf("%.20s: %.100q, want %s", template, got, want)
		}
	}
}

// BenchmarkWideCommands reports the time per element, which must be about the same at both widths.
func BenchmarkWideCommands(b *testing.B) {
	for _, n := range []int{6_000, 60_000} {
		keys := wideBench(b, n)
		for _, template := range slices.DeleteFunc(slices.Clone(wideCommands), func(s string) bool { return widen(s, 1) == nil }) {
			b.Run(fmt.Sprintf("%s/%d", template, n), func(b *testing.B) {
				req := widen(template, n)
				for keys.t = b; b.Loop(); {
					keys.evaluateOnly(req)
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*n), "ns/element")
			})
		}
	}
}
