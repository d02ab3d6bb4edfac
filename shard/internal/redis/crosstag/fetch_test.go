package crosstag

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// followChain finds each key in the previous one, and returns their number.
const followChain = "local n, key = 0, 'link0' while key do n, key = n + 1, redis.call('get', key) end return n - 1"

func (r *rig) makeChain(n int) {
	var pairs strings.Builder
	for i := range n {
		fmt.Fprintf(&pairs, " link%d link%d", i, i+1)
	}
	r.do("MSET" + pairs.String())
}

func (r *rig) locksTable() bool {
	return slices.ContainsFunc(r.parts, func(part txn.Part) bool { return part.Locks[0] == txn.WholePartition })
}

// newPatientRig returns a rig whose scripts outlast any load on the machine.
func newPatientRig(t *testing.T) *rig {
	r := newRig(t)
	r.envs[0].ScriptTime = time.Hour
	return r
}

func TestLoopsOverKeysAndMembersNeedFewRoundTrips(t *testing.T) {
	const n = 3000
	r := newPatientRig(t)
	r.do("SADD ids"+numbered("%d", n), "MSET"+numbered("weight%d 1", n), "SADD few"+numbered("%d5", 200))
	for _, c := range []struct {
		commands []byte
		want     string
	}{
		{script("for _, id in ipairs(redis.call('smembers', KEYS[1])) do redis.call('hset', 'item' .. id, 'f', id) end return 1", "ids"), ":1\r\n"},
		{script("local n = 0 for i = 0, 2999 do n = n + #redis.call('hgetall', 'item' .. i) end return n"), ":6000\r\n"},
		{script("local n = 0 for i = 1, 2999, 7 do n = n + redis.call('sismember', KEYS[1], i) end return n", "ids"), ":429\r\n"},
		{script("local n = 0 for i = 0, 2999 do n = n + redis.call('hget', 'item' .. i, 'f') * redis.call('get', 'weight' .. i) end return n"), ":4498500\r\n"},
		{script("local i = 0 while redis.call('exists', 'item' .. i) == 1 do i = i + 1 end return i"), ":3000\r\n"},
		{encode("SINTERCARD 2 few ids"), ":199\r\n"},
		{encode("SORT ids BY weight* GET item*->f DESC LIMIT 0 1"), "*1\r\n$3\r\n999\r\n"},
		{script("local n = 0 for i = 0, 2999 do n = n + redis.call('del', 'item' .. i) end return n"), ":3000\r\n"},
	} {
		got := r.run(c.commands, false)
		if got != c.want || r.rounds > 15 || r.attempts != 1 {
			t.Errorf("%.90q: got %.80q after %d round trips and %d attempts, want %q", c.commands, got, r.rounds, r.attempts, c.want)
		}
	}
}

func TestChainOfKeysCostsLinearWork(t *testing.T) {
	workPerKey := func(n int) int {
		r := newPatientRig(t)
		r.makeChain(n)
		allocations := testing.AllocsPerRun(1, func() {
			got := r.run(script(followChain), false)
			if got != fmt.Sprintf(":%d\r\n", n) || r.rounds > n+2 {
				t.Errorf("%d keys: got %q after %d round trips", n, got, r.rounds)
			}
		})
		return int(allocations) / n
	}
	short, long := workPerKey(300), workPerKey(3000)
	if long > 2*short {
		t.Errorf("a key costs %d allocations in a long chain, and %d in a short one", long, short)
	}
}

func TestWrongGuessesLeaveNoTrace(t *testing.T) {
	r := newPatientRig(t)
	r.do("MSET flag 1 n 41")
	for source, want := range map[string]string{
		"while not redis.call('get', 'flag') do end return 1":                                      ":1\r\n",
		"if not redis.call('get', 'flag') then redis.call('set', 'wrong', 1) end return 2":         ":2\r\n",
		"if not redis.call('get', 'flag') then return redis.call('keys', '*') end return 3":        ":3\r\n",
		"if not redis.call('get', 'flag') then redis.call('publish', 'news', 'lost') end return 4": ":4\r\n",
		"return redis.call('get', 'n') + 1":                                                        ":42\r\n",
	} {
		got := r.run(script(source), false)
		if got != want || len(r.events) > 0 || r.locksTable() || r.direct("EXISTS wrong") != ":0\r\n" {
			t.Errorf("%s: got %q and the events %v after %d attempts", source, got, r.events, r.attempts)
		}
	}
}

func TestGuessesDoNotExhaustTheReadLimit(t *testing.T) {
	r, value := newPatientRig(t), strings.Repeat("v", 1<<20)
	for i := range redis.MaxCrossTagReadBytes>>20 + 8 {
		r.direct(fmt.Sprint("SET page", i, " ", value))
	}
	got := r.run(script("for i = 0, 200 do if redis.call('exists', 'page' .. i) == 1 then return i end end"), false)
	if got != ":0\r\n" {
		t.Errorf("got %.200q", got)
	}
}

func TestConflictsEndInAFewAttempts(t *testing.T) {
	r := newPatientRig(t)
	r.makeChain(1000)
	r.isTaken = func(txn.Lock) bool { return true }
	r.do("RPUSH ids" + numbered("%d", 50))
	got := r.do("SORT ids BY link* ALPHA LIMIT 0 1")
	if got != "*1\r\n$1\r\n0\r\n" || r.attempts != 2 || r.locksTable() {
		t.Errorf("independent keys: got %q after %d attempts", got, r.attempts)
	}
	got = r.run(script(followChain), false)
	if got != ":1000\r\n" || r.attempts != maxLockingAttempts+1 || !r.locksTable() {
		t.Errorf("a chain: got %q after %d attempts", got, r.attempts)
	}
}

func TestSortPatternsTakeSharedLocks(t *testing.T) {
	r := newRig(t)
	r.do("RPUSH l 1 2", "MSET w1 2 w2 1")
	got := r.do("SORT l BY w* STORE sorted", "LRANGE sorted 0 -1")
	shared := txn.Lock{Hash: proto.KeyHash([]byte("w1"))}
	if got != "*2\r\n:2\r\n*2\r\n$1\r\n2\r\n$1\r\n1\r\n" || !slices.ContainsFunc(r.parts, func(p txn.Part) bool { return slices.Contains(p.Locks, shared) }) {
		t.Errorf("got %q with the parts %v", got, r.parts)
	}
}

// A participant must not answer for the keys of a pattern that another partition has.
func TestSortPatternWithTheTagOfAnotherCommand(t *testing.T) {
	r := newRig(t)
	for _, tag := range []string{"a", "b", "c", "d"} {
		r.do("DEL l", "RPUSH l 1", "SET {"+tag+"}1 v")
		got := r.do("EXISTS {"+tag+"}x", "SORT l GET {"+tag+"}*")
		if got != "*2\r\n:0\r\n*1\r\n$1\r\nv\r\n" {
			t.Errorf("tag %s: got %q", tag, got)
		}
	}
}

func TestUndeclaredKeyExpiresByTheClockOfItsPartition(t *testing.T) {
	r, name := newRig(t), "a"
	for partitionOf(name) == 0 || partitionOf(name) == partitionOf("home") {
		name += "a"
	}
	r.direct("SET " + name + " 1 EX 10")
	r.envs[partitionOf(name)].NowEpoch += 11
	got := r.run(script("return redis.call('persist', '"+name+"')"), false)
	if got != ":0\r\n" {
		t.Errorf("got %q", got)
	}
}

func TestCommandsOnTheWholeTable(t *testing.T) {
	const n = 1500
	r := newPatientRig(t)
	r.do("MSET"+numbered("s%d v", n)+" {t}1 v gone v", "SADD large"+numbered("%d", 5000), "RPUSH {large}list a")
	r.run(script("for i = 1, 1500 do redis.call('hset', 'h' .. i, 'f', 1, 'g', 2) end"), false)
	r.direct("SET brief v EX 1")
	for i := range r.envs {
		r.envs[i].NowEpoch += 2
	}
	other := r.work((partitionOf("left") + 1) % partitions) // as after a split
	other.Evaluate(&proto.RedisRequest{HashKey: keystore.HashKey([]byte("left")), Commands: encode("SET left v")})
	flush(t, other, r.stores[other.Env.GPID.Part])

	total := strconv.Itoa(2*n + 4)
	got := r.do("DEL gone", "SET new v", "DBSIZE", "KEYS {*", "KEYS n*")
	if got != "*5\r\n:1\r\n+OK\r\n:"+total+"\r\n*2\r\n$4\r\n{t}1\r\n$11\r\n{large}list\r\n*1\r\n$3\r\nnew\r\n" || r.rounds > 60 || !r.locksTable() {
		t.Errorf("got %q after %d round trips", got, r.rounds)
	}
	got = r.run(script(`local n, cursor = 0, '0'
		repeat local step = redis.call('scan', cursor, 'count', 100) cursor, n = step[1], n + #step[2] until cursor == '0'
		return n`), false)
	if got != ":"+total+"\r\n" {
		t.Errorf("SCAN: got %q", got)
	}
	var drawn [partitions]int
	for range 60 {
		reply, _ := resp.Decode([]byte(r.do("RANDOMKEY")))
		drawn[partitionOf(string(reply.Text))]++
	}
	if slices.Contains(drawn[:], 0) {
		t.Errorf("RANDOMKEY has drawn the partitions %v times", drawn)
	}
	got = r.run(script("return #redis.call('keys', '{t}*')"), false)
	if got != ":1\r\n" || r.locksTable() {
		t.Errorf("KEYS within a hash tag: got %q after %d attempts", got, r.attempts)
	}
	got = r.do("flushkeys", "SET after v", "KEYS *")
	if got != "*3\r\n+OK\r\n+OK\r\n*1\r\n$5\r\nafter\r\n" || r.rounds > 60 || r.do("DBSIZE") != ":1\r\n" {
		t.Errorf("FLUSHDB: got %.200q after %d round trips", got, r.rounds)
	}
}

// The time limit passes during each run off the loop in turn, and during the wait for the locks.
func TestTimeLimitStopsARunAtItsNextRead(t *testing.T) {
	const limit = time.Hour
	r := newPatientRig(t)
	r.do("RPUSH ids" + numbered("%d", 400))
	commands := encode("SET first 1", "SORT ids"+numbered("GET {w}%d:*", 100))
	var x *Transaction
	r.afterRound = func(current *Transaction) bool {
		x = current
		if r.rounds == 1 {
			r.advance(2 * limit)
		}
		return true
	}
	for late := 1; ; late++ {
		var stopped *attempt
		runs, misses := 0, 0
		r.beforeRun = func() {
			if a := x.attempt; a != nil && a.misses > minGuesses {
				if runs++; runs == late {
					stopped, misses = a, a.misses
					r.advance(limit)
				}
			}
		}
		got := r.run(commands, true)
		if stopped == nil {
			if late < 3 || !strings.HasPrefix(got, "*2\r\n+OK\r\n*40000\r\n") {
				t.Errorf("got %.100q after %d long runs", got, runs)
			}
			return
		}
		if got != string(errorReply(tooSlowError)) || stopped.misses != misses || r.direct("EXISTS first") != ":0\r\n" {
			t.Fatalf("run %d: got %.100q after %d further misses", late, got, stopped.misses-misses)
		}
	}
}

func TestTimeLimitCoversAllAttempts(t *testing.T) {
	r := newPatientRig(t)
	r.makeChain(100)
	r.roundTime = 25 * time.Second // two attempts exceed the limit of an hour, and one does not
	r.isTaken = func(txn.Lock) bool { return r.attempts == 0 && r.rounds == 90 }
	if got := r.run(script(followChain), false); got != string(errorReply(tooSlowError)) || r.attempts != 2 {
		t.Errorf("got %q after %d attempts", got, r.attempts)
	}
}
