//go:build system

package redis

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/redistest"
)

var stringSeeds = flag.Int("string-seeds", 4, "the number of seeds of TestStringsInChunksLikeRedis")

// stringTemplates are commands on strings. Besides the placeholders of fill, O is an offset in
// bytes, B one in bits, P an end of a range, and D data.
var stringTemplates = []string{
	"append K D", "append K D", "setrange K O D", "setrange K O D", "setbit K B 1", "setbit K B 1", "setbit K B 0",
	"getbit K B", "getrange K P P", "strlen K", "get K", "mget K K",
	"bitcount K", "bitcount K P P", "bitcount K B B bit", "bitpos K 0", "bitpos K 1", "bitpos K 0 P", "bitpos K 1 P",
	"bitpos K 0 P P", "bitpos K 1 P P", "bitpos K 0 B B bit", "bitpos K 1 B B bit",
	"bitfield K set i64 B I get u63 B", "bitfield K overflow fail incrby u2 B N set u13 B 0 get i9 B", "bitfield_ro K get i64 B",
	"bitop and K K K", "bitop and K K K K", "bitop or K K K", "bitop xor K K K K", "bitop not K K",
	"set K D", "set K D get", "set K D keepttl", "set K D nx", "set K D xx", "setnx K D", "getset K D", "getdel K", "msetnx K D",
	"getex K exat 4000000000", "getex K persist", "pexpireat K 4000000000123", "persist K", "pexpiretime K",
	"del K", "type K", "exists K", "rename K K", "copy K K replace", "incr K", "incrbyfloat K 1", "pfadd K a", "pfcount K",
	"lpush K V", "hset K F V", "hlen K", "sadd K F", "zcard K",
}

func TestStringsInChunksLikeRedis(t *testing.T) {
	original := redistest.Dial(t, redistest.Start(t))
	names := []string{"{t}a", "{t}b", "{t}c", "t"}
	for seed := range uint64(*stringSeeds) {
		r := rand.New(rand.NewPCG(seed, 2))
		b := newClockedBench(t)
		size := 200
		if b.env.RedisChunkAbove = []int{8, 1, 19, 0}[seed%4]; b.env.RedisChunkAbove == 0 {
			size = 3 * keystore.ChunkAbove
		}
		b.env.Tombstones = seed%3 == 2 // deletions are left to the background
		original.Do("flushall")
		history := []string{fmt.Sprint("seed ", seed)}
		chunked := 0
		for step := range 2000 {
			line := fillStringTemplate(stringTemplates[r.IntN(len(stringTemplates))], r, size)
			if !compareStringCommand(t, b, original, line, &history) {
				continue
			}
			if name := names[step%len(names)]; b.isChunked(name) {
				chunked++
				b.requireWellFormed(name, line)
			}
			if r.IntN(20) == 0 {
				b.reap(1)
			}
			if r.IntN(200) == 0 {
				b.requireNativeView(original, names)
			}
		}
		if chunked < 200 {
			t.Errorf("seed %d: only %d steps met a string in chunks", seed, chunked)
		}
		b.env.Tombstones = false
		b.advance(4000000001000 - b.now()) // the due index may still list the expiries
		b.requireNothingLeft(fmt.Sprint("seed ", seed), names...)
	}
}

// compareStringCommand adds a command to a history, or returns false for one that it leaves out.
func compareStringCommand(t *testing.T, b target, original *redistest.Conn, line string, history *[]string) bool {
	t.Helper()
	if strings.HasPrefix(line, "pfadd") && replyOf(t, b, false, "exists "+strings.Fields(line)[1]) == ":0" {
		return false // the bytes of a HyperLogLog differ in the cached count
	}
	if strings.HasPrefix(line, "incr") && replyOf(t, b, false, "strlen "+strings.Fields(line)[1]) == ":0" {
		return false // without a layout, an empty string is 0
	}
	lines := append(*history, fmt.Sprintf("%.200s", line))
	if got, want := comparable(line, b.run(request(t, false, line))), comparable(line, original.Do(line)); got != want {
		t.Fatalf("%s:\n got %.300q\nwant %.300q\nafter\n%s", lines[0], got, want, strings.Join(lines[max(1, len(lines)-15):], "\n"))
	}
	*history = lines
	return true
}

// requireNativeView compares the strings that native clients read with those of Redis.
func (b *bench) requireNativeView(original *redistest.Conn, names []string) {
	b.t.Helper()
	for _, name := range names {
		want, isString := "", original.Do("type "+name) == "+string\r\n"
		if isString {
			reply := original.Do("get " + name)
			want = reply[strings.Index(reply, "\n")+1 : len(reply)-2]
		}
		b.requireNativeString(name, want, isString)
	}
}
