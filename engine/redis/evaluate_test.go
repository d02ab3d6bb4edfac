package redis

import (
	"cmp"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/keycache"
	"pegasus/engine/mem"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/engine/watch"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// bench evaluates commands on a store in memory, as a partition does.
type bench struct {
	t      testing.TB
	store  *mem.Store
	env    rrdb.Env
	work   Work
	decree proto.Decree
	v3     bool
	logged func(*engine.BatchBuilder) // if set, gets every mutation
	reader engine.Reader              // if set, run reads through it
}

const testNow = 300_000_000

func newBench(t testing.TB) *bench {
	b := &bench{t: t, store: mem.New(mem.Options{}), decree: 1}
	b.env = rrdb.Env{NowEpoch: testNow, TimestampUS: 1e15, PartitionVersion: -1, DataVersion: b.store.DataVersion(), Version: clusterversion.Latest}
	b.env.ScriptTime = time.Minute
	b.env.Watches = new(watch.Table).NewSet(1, func(watch.Key) bool { return false })
	b.env.KeyCache = keycache.New()
	t.Cleanup(func() { b.store.Close() })
	return b
}

// request builds a request from command lines.
func request(t testing.TB, together bool, lines ...string) *proto.RedisRequest {
	t.Helper()
	req := &proto.RedisRequest{Together: together}
	for _, line := range lines {
		words, ok := resp.Split(nil, []byte(line))
		if !ok {
			t.Fatalf("%q: quotes", line)
		}
		if cmd := Find(words[0]); req.HashKey == nil && cmd != nil {
			cmd.EachKey(words, func(i int) bool {
				req.HashKey = keystore.HashKey(words[i])
				return false
			})
		}
		req.Commands = resp.AppendCommand(req.Commands, words...)
	}
	return req
}

func (b *bench) run(req *proto.RedisRequest) string {
	b.t.Helper()
	b.work.Env, b.work.Store, b.work.Tier = &b.env, cmp.Or[engine.Reader](b.reader, b.store), engine.TierAll
	b.work.Evaluate(req)
	if b.work.Err != nil {
		b.t.Fatal(b.work.Err)
	}
	reply := string(b.work.Out.B)
	b.flush()
	return reply
}

// flush stores what was written.
func (b *bench) flush() {
	b.t.Helper()
	var batch engine.BatchBuilder
	b.work.Flush(&batch)
	b.apply(&batch)
}

func (b *bench) apply(batch *engine.BatchBuilder) {
	b.t.Helper()
	b.decree++
	b.env.TimestampUS++
	if b.logged != nil {
		b.logged(batch)
	}
	if err := b.store.Apply(b.decree, batch.Bytes()); err != nil {
		b.t.Fatal(err)
	}
	b.env.KeyCache.Changed([][]byte{batch.Bytes()}, true)
}

func (b *bench) do(line string) string {
	b.t.Helper()
	req := request(b.t, false, line)
	req.V3 = b.v3
	return shown(b.run(req))
}

func shown(reply string) string {
	return strings.TrimSuffix(strings.ReplaceAll(reply, "\r\n", " "), " ")
}

// TestScript covers error-prone cases and those in which Redis behaves differently.
func TestScript(t *testing.T) {
	b := newBench(t)
	for _, step := range strings.Split(strings.TrimSpace(`
set a 1 => +OK
incr a => :2
set a 010 => +OK
incr a => :9
set a x ex 1.5 => -ERR value is not an integer or out of range
set a x px 2000 => +OK
pttl a => :2000
append a y => :2
ttl a => :2
set a z xx get => $2 xy
ttl a => :-1
expire a 9223370399119966 => -ERR invalid expire time in 'expire' command
pexpire a 9223372036854770000 => -ERR invalid expire time in 'pexpire' command
bitpos a x => -ERR value is not an integer or out of range
bitpos a 2 => -ERR The bit argument must be 1 or 0.
hset a f v => -WRONGTYPE Operation against a key holding the wrong kind of value
hset h f v "" e "\x00s" z => :3
hgetall h => *6 $0  $1 e $2 `+"\x00"+`s $1 z $1 f $1 v
type h => +hash
expire h 100 => :1
hset h late 1 => :1
ttl h => :100
hexpire h 50 fields 2 f none => *2 :1 :-2
httl h fields 2 f late => *2 :50 :-1
persist h => :1
httl h fields 2 f late => *2 :50 :-1
hdel h f late "" "\x00s" => :4
exists h => :0
ttl h => :-2
sadd s a b a => :2
scard s => :2
set s str => +OK
get s => $3 str
del s => :1
smembers s => *0
zadd z 1 a 2 b 1.5 c => :3
zrange z 0 -1 withscores => *6 $1 a $1 1 $1 c $3 1.5 $1 b $1 2
zrangebyscore z (1 2 => *2 $1 c $1 b
zadd z -inf a => :0
zrange z 0 0 => *1 $1 a
zrange z 2 2 => *1 $1 b
zrange z (a [c bylex => *2 $1 b $1 c
zrevrangebylex z (c - limit 0 1 => *1 $1 b
zlexcount z - + => :3
zadd z 1`+strings.Repeat("0", 308)+`.0 b => :0
zscore z b => $6 1e+308
zunion 0 z => -ERR at least 1 input key is needed for 'zunion' command
hincrbyfloat h f +inf => -ERR value is NaN or Infinity
zrem z a b c => :3
type z => +none
rpush l a b c => :3
lpush l z => :4
linsert l after a x => :5
lrange l 0 -1 => *5 $1 z $1 a $1 x $1 b $1 c
lrem l 0 x => :1
lpop l 10 => *4 $1 z $1 a $1 b $1 c
exists l => :0
set {t}a 1 => +OK
rename {t}a {t}b => +OK
rename {t}b t => +OK
get t => $1 1
rename t other => -CROSSSLOT Keys in request don't hash to the same slot; give them one hash tag, or use a table created with redis.layout=spread or redis.layout=single
hset "" f v => -ERR the empty key holds a string only
set "" v => +OK
get "" => $1 v
nonsense a => -ERR unknown command 'nonsense'
get => -ERR wrong number of arguments for 'get' command
ttl => -ERR wrong number of arguments for 'ttl'
`), "\n") {
		line, want, _ := strings.Cut(step, " => ")
		if got := b.do(line); got != want {
			t.Errorf("%s\n got %q\nwant %q", line, got, want)
		}
	}
}

// TestTransaction shows that later commands of a transaction see earlier ones, and that one that
// fails leaves the others alone.
func TestTransaction(t *testing.T) {
	b := newBench(t)
	got := shown(b.run(request(t, true, "set {k}1 a", "append {k}1 b", "lpush {k}1 x", "hset {k} f 1", "hincrby {k} f 2", "hgetall {k}", "get {k}1")))
	want := "*7 +OK :2 -WRONGTYPE Operation against a key holding the wrong kind of value :1 :3 *2 $1 f $1 3 $2 ab"
	if got != want {
		t.Errorf("got %q\nwant %q", got, want)
	}
	digest := b.run(request(t, false, "watched {k}1"))
	digest = digest[strings.Index(digest, "\r\n")+2 : len(digest)-2]
	guarded := func() string {
		req := request(t, true, "set {k}2 done")
		req.Commands = append(resp.AppendCommand(nil, []byte(Watched), []byte("{k}1"), []byte(digest)), req.Commands...)
		return shown(b.run(req))
	}
	if got := guarded(); got != "*1 +OK" {
		t.Errorf("unchanged: %q", got)
	}
	b.do("set {k}1 ab")
	if got := guarded(); got != "*-1" {
		t.Errorf("changed: %q", got)
	}
}

// TestOthersSeeTheRecords pins the layout, which other clients read.
func TestOthersSeeTheRecords(t *testing.T) {
	b := newBench(t)
	for _, line := range []string{"set s v", "hset h f 1", "sadd m x", "zadd z 2.5 y", "rpush l e", "set {t}k v"} {
		b.do(line)
	}
	it, err := b.store.NewIterator(engine.IterOptions{Tier: engine.TierAll})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	var rows engine.Rows
	if _, _, err := it.Next(&rows, engine.SliceLimit{MaxRows: 100}); err != nil {
		t.Fatal(err)
	}
	var got []string
	rows.Each(func(key, value []byte) bool {
		hash, sort, _ := engine.SplitKey(key)
		v, _ := engine.ParseValue(b.env.DataVersion, value)
		got = append(got, string(hash)+"/"+string(sort)+"="+string(v.User))
		return true
	})
	want := []string{
		"h/\x00h=hash", "h/f=1", "l/\x00h=list 0 1", "l/\x00l\x80\x00\x00\x00\x00\x00\x00\x00=e", "m/\x00h=set 1", "m/x=", "s/=v",
		"t/\x00{\x00\x04{t}k=v", "z/\x00h=zset 1", "z/\x00s\xc0\x04\x00\x00\x00\x00\x00\x00y=", "z/y=2.5",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%q\nwant\n%q", got, want)
	}
}

// TestNotInMemory makes random records miss the cache, and evaluations exceed their budget. The
// result of the repeated evaluation must be the same as without interruptions.
func TestNotInMemory(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	cold, warm := newBench(t), newBench(t)
	missing := 0
	cold.store.Close()
	cold.store = mem.New(mem.Options{WouldBlock: func([]byte) bool {
		missing++
		return r.IntN(3) == 0
	}})
	for i := range 5000 {
		line := fill(templates[r.IntN(len(templates))], r)
		if strings.HasPrefix(line, "spop") || i%4 == 0 {
			line = "del " + fill("K", r)
		}
		req := request(t, false, line)
		want := warm.run(req)
		w := &cold.work
		w.Env, w.Store, w.Tier = &cold.env, cold.store, engine.TierCache
		w.Budget = 1 + r.IntN(100)
		w.Evaluate(req)
		if w.Blocked {
			w.Tier = engine.TierAll
			w.Evaluate(req)
		}
		if got := string(w.Out.B); w.Err != nil || got != want {
			t.Fatalf("%s: %q, %v; want %q", line, got, w.Err, want)
		}
		cold.flush()
	}
	if missing == 0 {
		t.Error("nothing was missing")
	}
}

// TestOddWords gives every command arbitrary arguments. A panic would end the server, and a failed
// command must not write.
func TestOddWords(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	odd := []string{
		"", "0", "1", "2", "-1", "5", "-5", "9223372036854775807", "-9223372036854775808", "9223372036854775808", "1e300", "-inf", "+inf", "inf", "nan", "0x10",
		"-", "+", "(", "[", "(1", "[a", "{t}a", "{t}b", "{t}c", "t", "a", "\x00", "\x00~", "\x00{", "*", "[a-", "ex", "px", "exat", "persist", "keepttl", "get", "nx", "xx",
		"gt", "lt", "ch", "incr", "fields", "limit", "byscore", "bylex", "rev", "withscores", "withscore", "withvalues", "weights", "aggregate", "sum", "min", "max",
		"count", "match", "novalues", "left", "right", "before", "after", "rank", "maxlen", "and", "or", "xor", "not", "bit", "byte", "encoding", "usage", "replace", "@a", "@",
	}
	b := newBench(t)
	for range 60_000 {
		cmd := &table[r.IntN(len(table))]
		n := cmd.Arity
		if n < 0 {
			n = -n + r.IntN(6)
		}
		if cmd.Name == Wipe || !cmd.AcceptsArity(n) {
			continue
		}
		words := [][]byte{[]byte(cmd.Name)}
		for len(words) < n {
			words = append(words, []byte(odd[r.IntN(len(odd))]))
		}
		req := &proto.RedisRequest{HashKey: []byte("t"), Commands: resp.AppendCommand(nil, words...), V3: r.IntN(2) == 0}
		if cmd.EachKey(words, func(i int) bool {
			if r.IntN(8) > 0 {
				words[i] = []byte([]string{"{t}a", "{t}b", "{t}c", "t"}[r.IntN(4)])
			}
			return true
		}) {
			req.Commands = resp.AppendCommand(nil, words...)
		}
		w := &b.work
		Reads(req.AppendArgs(nil), nil, w, func([]byte) {})
		w.Env, w.Store, w.Tier, w.MaxRecords = &b.env, b.store, engine.TierAll, 10_000
		w.Evaluate(req)
		reply := string(w.Out.B)
		if w.Err != nil || resp.Size(w.Out.B) != len(reply) || len(reply) == 0 {
			t.Fatalf("%q: %q, %v", words, reply, w.Err)
		}
		if reply[0] == '-' && !w.Idle() {
			t.Fatalf("%q failed with %q and has written", words, reply)
		}
		b.flush()
	}
}
