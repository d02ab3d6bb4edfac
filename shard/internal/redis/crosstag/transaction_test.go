package crosstag

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/fairshare"
)

func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, " "+format, i)
	}
	return b.String()
}

// In the templates, K is a key and N a number.
var templates = []string{
	"SET K vN", "SET K vN PX 90000N", "APPEND K N", "SETRANGE K 70000 N", "STRLEN K", "MSET K a K b", "MSETNX K a K b", "MGET K K K",
	"DEL K K", "EXISTS K K", "RENAME K K", "RENAMENX K K", "COPY K K REPLACE", "EXPIRE K 5000N", "PERSIST K", "PTTL K", "TYPE K",
	"HSET K fN vN", "HSET K" + numbered("f%d v", 200), "HDEL K fN", "HLEN K", "HEXPIRE K 900 FIELDS 1 fN", "HTTL K FIELDS 1 fN",
	"SADD K N N", "SADD K" + numbered("%d", 400), "SMOVE K K N", "SUNIONSTORE K K K", "SINTERSTORE K K K", "SDIFFSTORE K K K",
	"SINTERCARD 2 K K", "SORT K LIMIT 0 5 STORE K", "RPUSH K N", "RPUSH K" + numbered("%d", 300), "LMOVE K K LEFT RIGHT",
	"LMPOP 2 K K RIGHT COUNT 3", "LRANGE K -3 -1", "LINSERT K BEFORE N x", "LREM K -2 N", "ZADD K N mN", "ZADD K" + numbered("%d m%[1]d", 400),
	"ZUNIONSTORE K 2 K K", "ZINTER 2 K K WITHSCORES", "ZRANGESTORE K K 3 40 REV", "ZMPOP 2 K K MAX COUNT 2", "ZREVRANK K mN",
	"BITOP XOR K K K", "PFADD K N", "PFMERGE K K K", "PFCOUNT K K", "XADD K N-* f v", "XREAD COUNT 2 STREAMS K K 0 0",
	"SORT K BY *1 GET {a}* GET *->f1 LIMIT 0 40", "DBSIZE", "SDIFF K K", "LINDEX K 2N", "ZMSCORE K mN m3N", "RPUSH K a b c",
	"GEOADD K 13.N 52.N pN", "GEORADIUS K 13 52 500 km STORE K",
}

func randomCommand(random *rand.Rand) string {
	keys := []string{"a", "b", "c", "d", "e", "{a}1", "{b}1"}
	words := strings.Fields(templates[random.IntN(len(templates))])
	for i, word := range words[1:] {
		if word == "K" {
			words[1+i] = keys[random.IntN(len(keys))]
		} else if strings.HasSuffix(word, "N") || strings.HasPrefix(word, "N-") {
			words[1+i] = strings.Replace(word, "N", fmt.Sprint(1+random.IntN(30)), 1)
		}
	}
	return strings.Join(words, " ")
}

// inScripts puts each command into a script that declares no key.
func inScripts(lines []string) (commands []byte) {
	for _, line := range lines {
		words := [][]byte{[]byte("eval"), []byte("return redis.pcall(unpack(ARGV))"), []byte("0")}
		commands = resp.AppendCommand(commands, append(words, bytes.Fields([]byte(line))...)...)
	}
	return commands
}

func TestRepliesAndEventsEqualThoseOfOnePartition(t *testing.T) {
	for seed := range uint64(4) {
		random, r := rand.New(rand.NewPCG(seed, 1)), newRig(t)
		env, store := testEnv(), mem.New(mem.Options{})
		classes, _ := redis.ParseEventClasses("KEAn")
		env.RedisSingle, env.RedisEvents = true, uint16(classes)*uint16(seed%2)
		for i := range r.envs {
			r.envs[i].RedisEvents = env.RedisEvents
		}
		for range 200 {
			lines := make([]string, 1+random.IntN(4))
			for i := range lines {
				lines[i] = randomCommand(random)
			}
			commands := encode(lines...)
			if random.IntN(2) == 0 {
				commands = inScripts(lines)
			}
			var w redis.Work
			w.Env, w.Store, w.Tier = &env, store, engine.TierAll
			w.Evaluate(&proto.RedisRequest{HashKey: w.HashKeyOf(nil), Commands: commands, Together: len(lines) > 1})
			flush(t, &w, store)
			if got := r.run(commands, len(lines) > 1); got != string(w.Out.B) {
				t.Fatalf("seed %d: %.60q: got %.300q, want %.300q", seed, lines, got, w.Out.B)
			}
			if got, want := fmt.Sprint(r.events), fmt.Sprint(w.TakeEvents()); got != want {
				t.Fatalf("seed %d: %.60q: got the events %s, want %s", seed, lines, got, want)
			}
		}
	}
}

func TestCommandsNeedFewRoundTrips(t *testing.T) {
	r := newRig(t)
	r.do("SET s v PX 5000", "HSET h f v", "RPUSH l 1 2 3", "ZADD z 1 a", "SADD few"+numbered("%d0", 1000), "SADD many"+numbered("%d", 10_000))
	for _, c := range []struct {
		commands  []byte
		together  bool
		maxRounds int
	}{
		{encode("MGET s h absent" + numbered("k%d", 100)), false, 1},
		{encode("MSET" + numbered("k%d v", 1000)), false, 1},
		{encode("DEL" + numbered("k%d", 2000)), false, 1},
		{encode("HSET h g w", "HGETALL h", "RPUSH new 1", "ZADD z 2 b", "ZRANGE z 0 -1", "INCR n", "EXPIRE h 100", "SCARD many"), true, 1},
		{encode("LMOVE l l2 LEFT RIGHT"), false, 1},
		{encode("RENAME h h2"), false, 1},
		{script("redis.call('hset', KEYS[1], 'x', redis.call('get', KEYS[2])) return redis.call('zadd', KEYS[3], 3, 'c')", "h2", "s", "z"), false, 1},
		{encode("SINTERCARD 2 few many"), false, 6}, // a thousand lookups
		{encode("RENAME many other"), false, 20},
	} {
		if reply := r.run(c.commands, c.together); reply[0] == '-' || r.rounds > c.maxRounds {
			t.Errorf("%.80q: reply %.40q after %d round trips, want at most %d", c.commands, reply, r.rounds, c.maxRounds)
		}
	}
}

func TestRehearsalContinuesAfterAFullResult(t *testing.T) {
	r, value := newRig(t), strings.Repeat("v", 10<<10)
	r.do("MSET" + numbered("k%d "+value, 1000))
	want := "*1000\r\n" + strings.Repeat(fmt.Sprintf("$%d\r\n%s\r\n", len(value), value), 1000)
	if got := r.do("MGET" + numbered("k%d", 1000)); got != want || r.rounds < 2 || r.rounds > 4 {
		t.Errorf("a reply of %d bytes after %d round trips, want %d bytes after 2 to 4", len(got), r.rounds, len(want))
	}
}

func TestRepeatedReadsOfLargeKeysStayWithinTheLimit(t *testing.T) {
	const size, repeats = 1 << 20, redis.MaxCrossTagReadBytes >> 20
	r, value := newRig(t), strings.Repeat("v", size)
	r.do("MSET {a}1 " + value + " {a}2 " + value)
	got := r.do(slices.Repeat([]string{"STRLEN {a}1", "STRLEN {a}2"}, repeats)...)
	want := fmt.Sprintf("*%d\r\n", 2*repeats) + strings.Repeat(fmt.Sprintf(":%d\r\n", size), 2*repeats)
	if got != want {
		t.Errorf("got %.200q after %d round trips", got, r.rounds)
	}
}

func TestValuesStayWithTheirOwnersUnlessTheyAreNeeded(t *testing.T) {
	r, value := newRig(t), strings.Repeat("v", 50_000)
	r.do("MSET a "+value+" b "+value+" {a}1 "+value, "SET c "+value)
	r.memoryLimit = 60_000
	if got := r.do("EXISTS a b {a}1", "DEL a {a}1", "SET b 1 NX"); got != "*3\r\n:3\r\n:2\r\n$-1\r\n" {
		t.Errorf("got %.100q", got)
	}
	r.memoryLimit = 0
	if got := r.do("DEL b", "SET c 1 GET"); !strings.HasSuffix(got, value+"\r\n") {
		t.Errorf("got %.100q", got)
	}
}

func TestWatchIsCheckedByTheOwnerOfTheKey(t *testing.T) {
	r := newRig(t)
	exec := func(change func()) string {
		token, _, _ := resp.Cut([]byte(r.direct("watched w")))
		change()
		return r.run(append(resp.AppendCommand(nil, []byte(redis.Watched), []byte("w"), token.Text), encode("INCR n")...), true)
	}
	r.direct("SET w 1 EX 10")
	if got := exec(func() { r.direct("SET other 1") }); got != "*1\r\n:1\r\n" {
		t.Errorf("unchanged: %q", got)
	}
	if got := exec(func() { r.direct("SET w 1 EX 10") }); got != "*-1\r\n" {
		t.Errorf("written again: %q", got)
	}
	if got := exec(func() { r.envs[partitionOf("w")].NowEpoch += 11 }); got != "*-1\r\n" {
		t.Errorf("expired by the clock of its owner: %q", got)
	}
	if got := r.direct("GET n"); got != "$1\r\n1\r\n" {
		t.Errorf("the aborted transactions have left %q", got)
	}
}

func TestRefusalsHaveNoEffect(t *testing.T) {
	const finalize = "finalize_upgrade"
	oldCluster := func(r *rig) { r.envs[0].Version = clusterversion.FurtherLocks - 1 }
	after := func(command []byte) []byte { return append(encode("SET first 1"), command...) }
	for _, c := range []struct {
		name, want string
		commands   []byte
		prepare    func(*rig)
	}{
		{"undeclared key in an old cluster", finalize, after(script("redis.pcall('get', 'other') return 1", "a", "b")), oldCluster},
		{"whole table in an old cluster", finalize, after(script("return redis.pcall('keys', '*')", "a")), oldCluster},
		{"pattern in an old cluster", finalize, after(encode("SORT l BY w*")), oldCluster},
		{"internal command without keys", "internal command", after(encode("keyscan 0 1 * none")), nil},
		{"undeclared reserved key", redis.ReservedKey, after(script(`return redis.pcall('get', '\0pegasus:transactions\0')`, "a")), nil},
		{"reserved key", redis.ReservedKey, after(encode("GET \x00pegasus:transactions\x00")), nil},
		{"hidden write", "does not declare", after(encode("ifstill a 0 x SET other 1")), nil},
		{
			"collection without a name", redis.EmptyKey, after(resp.AppendCommand(nil, []byte("rename"), []byte("h"), nil)),
			func(r *rig) { r.do("HSET h f v") },
		},
		{"memory", redis.NoMemory, after(encode("GET s")), func(r *rig) {
			r.do("SET s " + strings.Repeat("v", 50_000))
			r.memoryLimit = 60_000
		}},
		{"time", "3 seconds", after(script(followChain, "a")), func(r *rig) {
			r.makeChain(200)
			r.roundTime = 40 * time.Millisecond
		}},
	} {
		r := newRig(t)
		if c.prepare != nil {
			c.prepare(r)
		}
		if got := r.run(c.commands, true); got[0] != '-' || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %.200q, want an error with %q", c.name, got, c.want)
		}
		if got := r.direct("EXISTS first"); got != ":0\r\n" {
			t.Errorf("%s: the first command was executed", c.name)
		}
	}
}

func TestScriptMayUseTheTagsOfItsKeys(t *testing.T) {
	r := newRig(t)
	source := "redis.call('set', '{a}x', 1) return redis.call('copy', '{a}x', '{b}y')"
	if got := r.run(script(source, "a", "{b}1"), false); got != ":1\r\n" || r.direct("GET {b}y") != "$1\r\n1\r\n" {
		t.Errorf("got %q", got)
	}
}

func TestLongScriptTakesAWorker(t *testing.T) {
	r := newRig(t)
	r.workers, r.envs[0].ScriptTime = &fairshare.Workers{Shared: 1}, time.Hour
	busy := 0
	r.afterRound = func(*Transaction) bool {
		busy = max(busy, r.workers.Running())
		return true
	}
	r.direct("SET a 1")
	source := "local n = 0 for i = 1, 1e6 do n = n + 1 end return redis.call('incrby', '{a}n', n)"
	if got := r.run(script(source, "a", "b"), false); got != ":1000000\r\n" || busy != 1 || r.workers.Running() != 0 {
		t.Errorf("got %q; workers in use: %d at its read, %d afterwards", got, busy, r.workers.Running())
	}
}

func TestLongScriptWaitsForAWorker(t *testing.T) {
	for name, cancelled := range map[string]bool{"granted": false, "cancelled": true} {
		r := newRig(t)
		r.workers, r.envs[0].ScriptTime = &fairshare.Workers{Shared: 1}, time.Hour
		other := r.workers.Request(r.account, 0)
		const checks = 3 // of its locks, while it waits
		r.afterRound = func(x *Transaction) bool {
			if r.rounds != 1+checks {
				return true
			}
			if cancelled {
				x.Cancel()
			}
			r.workers.Release(other, 0)
			return !cancelled
		}
		got, want := r.run(script("local n = 0 for i = 1, 1e6 do n = n + 1 end return n", "a", "b"), false), ":1000000\r\n"
		if cancelled {
			want = ""
		}
		if got != want || r.rounds != 1+checks || r.workers.Running() != 0 {
			t.Errorf("%s: got %q after %d rounds, with %d workers in use", name, got, r.rounds, r.workers.Running())
		}
	}
}

func TestEvaluationIsStaleIfACompactionMayHaveDroppedItsRecords(t *testing.T) {
	for name, tc := range map[string]struct {
		passed  uint32 // seconds, between its first and its second fetch
		compact bool
		want    string
	}{
		"compaction after the expiry":  {20, true, ":0\r\n"},
		"compaction before the expiry": {5, true, ":9000\r\n"},
		"expiry without a compaction":  {20, false, ":9000\r\n"},
	} {
		r := newRig(t)
		r.do("SADD many"+numbered("%d", 9000), "EXPIRE many 10")
		r.afterRound = func(*Transaction) bool {
			if r.rounds == 2 && r.attempts == 0 {
				for i := range r.envs {
					r.envs[i].NowEpoch += tc.passed
				}
				if tc.compact {
					r.droppedExpiry = r.envs[0].NowEpoch
				}
			}
			return true
		}
		if got := r.do("SUNIONSTORE copy many"); got != tc.want {
			t.Errorf("%s: got %q after %d rounds", name, got, r.rounds)
		}
	}
}

func TestCancelEndsAPausedEvaluation(t *testing.T) {
	r := newRig(t)
	r.do("SADD many" + numbered("%d", 5000))
	var paused *attempt
	r.afterRound = func(x *Transaction) bool {
		if a := x.attempt; a.stop != nil {
			paused = a
			x.Cancel()
		}
		return paused == nil
	}
	r.do("RENAME many other")
	if paused == nil {
		t.Fatal("the evaluation has not paused")
	}
	if _, running := paused.next(); running || paused.work != nil {
		t.Error("the evaluation has not ended")
	}
}

func TestClientCachesAreTrackedByTheOwners(t *testing.T) {
	r := newRig(t)
	r.tracker = proto.Tracker{Subscription: 7, Client: 9, Reads: true}
	r.do("SET a 1", "MGET a b c d", "SET b 2")
	var want [partitions][]string
	for _, name := range []string{"a", "b", "c", "d"} {
		want[partitionOf(name)] = append(want[partitionOf(name)], fmt.Sprint(name, " ", name == "b"))
	}
	if fmt.Sprint(r.tracked) != fmt.Sprint(want) {
		t.Errorf("tracked %v, want %v", r.tracked, want)
	}
	if len(r.writers) < 2 || slices.ContainsFunc(r.writers, func(by proto.Tracker) bool { return by != r.tracker }) {
		t.Errorf("the effects name the writers %v", r.writers)
	}
}

func TestMalformedPayloadsAreHarmless(t *testing.T) {
	random, r := rand.New(rand.NewPCG(1, 2)), newRig(t)
	r.do("HSET h f v")
	fetch := (&query{lower: keystore.AppendStringKey(nil, []byte("h"), []byte("h")), upper: []byte{0xff}, rowLimit: 5}).append([]byte{payloadMarker, kindFetch, 1})
	for _, valid := range [][]byte{append([]byte{payloadMarker, kindRehearse}, encode("HGETALL h", "h")...), fetch, {payloadMarker, kindTrack, 1, 1, 1, 0, 1, 'h', 0, 0}} {
		for range 500 {
			payload := slices.Clone(valid)[:1+random.IntN(len(valid))]
			payload[random.IntN(len(payload))] = byte(random.Uint32())
			w := r.work(partitionOf("h"))
			result, _ := Read(w, payload)
			if w.Err != nil || !w.Idle() || !new(recordCache).load(result[headerLen:]) {
				t.Fatalf("%q: error %v, result %q", payload, w.Err, result)
			}
			result[random.IntN(len(result))] = byte(random.Uint32())
			new(recordCache).load(result[headerLen:])
		}
	}
}
