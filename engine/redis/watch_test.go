package redis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/watch"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// watch sends the read of a WATCH and returns its token.
func (b *bench) watch(name string) []byte {
	b.t.Helper()
	r, err := NewRead(b.store, b.store, &b.env, request(b.t, false, Watched+" "+quoted(name)).AppendArgs(nil))
	if err == nil {
		defer r.Close()
		_, err = r.Run(engine.TierAll, engine.SliceLimit{})
	}
	if err != nil {
		b.t.Fatal(err)
	}
	token, _, _ := resp.Cut(r.(*read).work.Out.B)
	return slices.Clone(token.Text)
}

// commits reports whether an EXEC with a watched key is executed.
func (b *bench) commits(name string, token []byte) bool {
	b.t.Helper()
	commands := resp.AppendCommand(nil, []byte(Watched), []byte(name), token)
	return b.run(&proto.RedisRequest{HashKey: keystore.HashKey([]byte(name)), Together: true, Commands: commands}) == "*0\r\n"
}

func TestWatchNoticesEveryChange(t *testing.T) {
	first := element(0)
	changes := map[keystore.Kind][]string{
		keystore.KindNone: {"set k v;del k", "rpush k e;lpop k", "set k v px 5", "hset k f v;hpexpire k 5 fields 1 f"},
		keystore.KindHash: {
			"hset k " + element(1999) + " v", "hdel k " + first, "hpexpire k 90000 fields 1 " + first, "expire k 100",
			"hset k voucher v;hdel k voucher",
		},
		keystore.KindSet:    {"sadd k x;srem k x"},
		keystore.KindSorted: {"zincrby k 1 " + first, "zadd k 7 " + first},
		keystore.KindList:   {"lset k 0 x", "rpush k x;rpop k"},
	}
	for as, all := range changes {
		for _, lines := range all {
			for _, size := range []int{5, 2000} {
				b := newClockedBench(t)
				if as != keystore.KindNone {
					b.plant("k", as, size, 0)
				}
				token := b.watch("k")
				b.script("set other v => +OK\ndel other => :1")
				if !b.commits("k", token) {
					t.Errorf("a %s has changed by itself", as.String())
				}
				for line := range strings.SplitSeq(lines, ";") {
					b.do(line)
				}
				b.advance(10)
				if b.commits("k", token) {
					t.Errorf("%s on a %s of %d elements went unnoticed", lines, as.String(), size)
				}
			}
		}
	}
}

func TestWatchCostDoesNotDependOnTheKeySize(t *testing.T) {
	for _, as := range collections {
		for _, expiring := range []bool{false, true} {
			if expiring && as != keystore.KindHash {
				continue
			}
			for _, size := range []int{100, 3000} {
				b := newClockedBench(t)
				b.plant("k", as, size, 0)
				if expiring {
					words := []any{"hexpire", "k", 100, "fields", size}
					for i := range size {
						words = append(words, element(i))
					}
					b.command(words...)
				}
				b.do("watched k")
				atWatch := b.cost()
				b.commits("k", b.watch("k"))
				t.Logf("%s of %d, expiring %v: %d records at WATCH, %d at EXEC", as, size, expiring, atWatch, b.cost())
				if most := map[bool]int{false: 2, true: 20}[expiring]; atWatch > most || b.cost() > 2 {
					t.Error("too many records")
				}
			}
		}
	}
}

func TestWatchEndsWhenAFieldOfANativeClientExpires(t *testing.T) {
	for _, line := range []string{"hget k z", "hexists k z", "hgetall k", "hlen k", "hscan k 0", "hsetnx k z v", "dump k"} {
		b := newClockedBench(t)
		b.nativePut("k", 0, "a", "v")
		b.nativePut("k", testNow+5, "z", "v")
		token := b.watch("k")
		b.do(line)
		b.advance(4999)
		if !b.commits("k", token) {
			t.Errorf("%s: aborted before the expiry", line)
		}
		b.advance(1)
		if b.commits("k", token) || !b.commits("k", b.watch("k")) {
			t.Errorf("%s: the expiry must end the first watch only", line)
		}
	}
}

func TestWatchIgnoresBackgroundWork(t *testing.T) {
	for _, before := range []string{"del k", "persist k", "pexpire k 1"} {
		b := newClockedBench(t)
		b.plant("k", keystore.KindHash, 10_000, testNow+1000)
		b.do(before)
		b.advance(5)
		token := b.watch("k")
		if steps := b.reap(1000); steps == 0 || !b.commits("k", token) {
			t.Errorf("after %s: aborted, or no work in %d steps", before, steps)
		}
	}
}

func TestWatchRejectsTheTokenOfAnEarlierRelease(t *testing.T) {
	b := newBench(t)
	token := b.watch("k")
	for _, other := range [][]byte{nil, append(token, make([]byte, 32-len(token))...)} {
		if b.commits("k", other) {
			t.Errorf("%q is accepted", other)
		}
	}
}

// modifyingCommands have a key K, and modify it unless they fail or give one of the replies after
// the arrow. "*" stands for any reply.
var modifyingCommands = []string{
	"set K v", "set K v px 700", "set K v nx => $-1", "append K v", "getdel K => $-1", "get K => *", "del K => :0", "del K => :0",
	"pexpire K 700 => :0", "persist K => :0", "ttl K => *", "dump K => *", "getex K => *",
	"hset K F v", "hsetnx K F v => :0", "hdel K F => :0", "hincrby K n 0", "hgetall K => *", "hpexpire K 400 fields 1 F => *1 :-2",
	"sadd K F => :0", "srem K F => :0", "spop K => $-1", "zadd K ch 1 F => :0", "zadd K ch 2 F => :0", "zrem K F => :0",
	"rpush K v", "lpop K => $-1", "lpushx K v => :0", "lrem K 0 absent => *", "lset K 0 v",
	"xgroup create K g 0 => *", "xadd K * f v", "xtrim K maxlen 0 => :0", "xreadgroup group g c streams K > => *", "xack K g 1-1 => *",
	`eval "redis.call('hset',KEYS[1],'u',1) return redis.call('hdel',KEYS[1],'u')" 1 K`,
	`eval "return redis.call('exists',KEYS[1])" 1 K => *`,
}

// A transaction must abort exactly if its key was modified or has expired, or the primary has
// changed.
func TestWatchAgainstAModel(t *testing.T) {
	type watcher struct {
		name     string
		token    []byte
		modified bool
	}
	r, b := rand.New(rand.NewPCG(testenv.Seed(t), 87)), newClockedBench(t)
	names := []string{"{t}a", "{t}b", "t", "u"}
	var watchers [6]watcher
	modify := func(name string) {
		for i := range watchers {
			watchers[i].modified = watchers[i].modified || watchers[i].name == name
		}
	}
	contents := func(name string) string { return b.do("exists "+name) + b.do("hlen "+name) }
	// pass runs a step that modifies only the keys from which it removes something.
	pass := func(step func()) {
		var before []string
		for _, name := range names {
			before = append(before, contents(name))
		}
		step()
		for i, name := range names {
			if contents(name) != before[i] {
				modify(name)
			}
		}
	}
	var history []string
	outcomes := map[bool]int{}
	for step := range testenv.Rounds(40_000) {
		name, event := names[r.IntN(len(names))], ""
		switch n := r.IntN(200); {
		case n < 60:
			w := &watchers[r.IntN(len(watchers))]
			if w.token != nil {
				outcomes[w.modified]++
				if b.commits(w.name, w.token) == w.modified {
					t.Fatalf("%s modified: %v, but not for EXEC, after\n%s", w.name, w.modified, strings.Join(history[max(0, step-60):], "\n"))
				}
			}
			*w, event = watcher{name: name, token: b.watch(name)}, "watch "+name
		case n < 70:
			ms := r.Int64N(300)
			pass(func() { b.advance(ms) })
			event = fmt.Sprint("wait ", ms)
		case n < 73:
			b.reapAll()
			event = "reap"
		case n == 73:
			pass(func() { b.wipe(func() {}) })
			event = "flushdb"
		case n == 74:
			b.env.Watches = new(watch.Table).NewSet(uint64(step+2), func(watch.Key) bool { return false })
			for _, name := range names {
				modify(name)
			}
			event = "failover"
		default:
			line, idle, _ := strings.Cut(modifyingCommands[r.IntN(len(modifyingCommands))], " => ")
			line = strings.NewReplacer(" K", " "+name, " F", " f"+fmt.Sprint(r.IntN(2))).Replace(line)
			reply := b.do(line)
			if reply[0] != '-' && reply != idle && idle != "*" {
				modify(name)
			}
			event = line + " => " + reply
		}
		history = append(history, event)
	}
	if min(outcomes[true], outcomes[false]) < 500 {
		t.Errorf("too few of either outcome: %v", outcomes)
	}
}
