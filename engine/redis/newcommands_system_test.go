//go:build system

package redis

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
)

// compareRandomly runs random commands here and on a real Redis. Besides the placeholders of fill,
// a word "a|b" stands for one of its alternatives.
func compareRandomly(t *testing.T, b target, templates ...string) {
	compareWith(t, redistest.Start(t), b, templates...)
}

// compareWith is compareRandomly with a given server.
func compareWith(t *testing.T, socket string, b target, templates ...string) {
	original := redistest.Dial(t, socket)
	r := rand.New(rand.NewPCG(1, 7))
	var history []string
	for range b.rounds(3000) {
		words := strings.Fields(templates[r.IntN(len(templates))])
		for i, word := range words {
			choices := strings.Split(word, "|")
			words[i] = choices[r.IntN(len(choices))]
		}
		line := fill(strings.Join(words, " "), r)
		history = append(history, line)
		req := request(t, false, line)
		if got, want := b.run(req), original.Do(line); got != want {
			t.Fatalf("%s\n got %q\nwant %q\nafter\n%s", line, got, want, strings.Join(history[max(0, len(history)-15):], "\n"))
		}
	}
}

func TestBitfieldLikeRedis(t *testing.T) { compareBitfields(t, inMemory) }

func compareBitfields(t *testing.T, newTarget targetMaker) {
	const (
		field    = " u1|i1|u5|i5|u8|i8|i33|u63|i64|u64|x|i0 0|3|#1|#2|70|-1 "
		number   = "0|1|-1|100|-100|255|9223372036854775807|-4611686018427387904|4611686018427387904|x"
		overflow = " overflow wrap|sat|sat|fail|fail|x"
	)
	compareRandomly(t, newTarget(t), "del K", "get K", "set K V", "lpush {t}c V", "bitfield K", "bitfield K get u8", "bitfield K get"+field,
		"bitfield K"+overflow+" set|incrby"+field+number, "bitfield K"+overflow+" set|incrby i64|u63|i8|u8 0 "+number,
		"bitfield K set u8 #1 I get i16 4 incrby i5 N I", "bitfield_ro K get"+field, "bitfield_ro K set u8 0 1",
		"bitfield K overflow wrap|sat|fail incrby i64|u63 0 -9223372036854775808", "bitop and|or|xor K K K K")
}

func TestSortLikeRedis(t *testing.T) { compareSort(t, inMemory) }

func compareSort(t *testing.T, newTarget targetMaker) {
	compareRandomly(t, newTarget(t), "del K", "set {t}c V", "rpush K 1|2|3 4|5|10", "rpush K 2.5|-3|abc|1e3", "sadd K N N", "zadd K S N S N", "lrange K 0 -1",
		"set {t}w1|{t}w2|{t}w3|{t}w4 S", "set {t}w5 abc|7", "hset {t}h1|{t}h2|{t}h10 f N", "del {t}w5",
		"sort|sort_ro K", "sort K asc|desc|alpha|x", "sort K alpha desc limit I I", "sort K limit I x", "sort K by {t}w*|{t}h*->f|{t}h*-> asc|desc",
		"sort K alpha get # get {t}w*|{t}h*->f|{t}h*|constant", "sort K alpha store K", "sort K get {t}w* store K", "sort_ro K store K",
		"rpush {t}l V", "ltrim {t}l -5 -1", "zadd {t}z S F", "sort {t}l|{t}z by nosort asc|desc limit I I", "sort {t}l by nosort store K")
}

func TestHyperLogLogLikeRedis(t *testing.T) { compareHyperLogLog(t, inMemory) }

func compareHyperLogLog(t *testing.T, newTarget targetMaker) {
	compareRandomly(t, newTarget(t), "del K", "set K V", "sadd {t}c F", "pfadd K", "pfadd K N", "pfadd K F X Y", "pfcount K", "pfcount K K",
		"pfmerge K", "pfmerge K K K", "exists K", "strlen K")
}

// Values of both encodings give the same count here and in Redis, whichever of the two made them.
func TestHyperLogLogMovesToAndFromRedis(t *testing.T) {
	original := redistest.Dial(t, redistest.Start(t))
	b := newBench(t)
	here := func(line string) string { return b.run(request(t, false, line)) }
	quoted := func(reply string) string {
		_, value, _ := strings.Cut(strings.TrimSuffix(reply, "\r\n"), "\r\n")
		var q strings.Builder
		for i := range len(value) {
			fmt.Fprintf(&q, `\x%02x`, value[i])
		}
		return `"` + q.String() + `"`
	}
	added := 0
	for _, total := range []int{1, 100, 1000, 3000, 100_000} {
		add := []byte("pfadd h")
		for ; added < total; added++ {
			add = fmt.Appendf(add, " %s%d", "element-number-"[:added%16], added)
		}
		here(string(add))
		original.Do(string(add))
		here("set stale " + quoted(original.Do("get h")))
		want := original.Do("pfcount h")
		here("set cached " + quoted(original.Do("get h")))
		original.Do("set exported " + quoted(here("get h")))
		for i, got := range []string{here("pfcount h"), here("pfcount stale"), here("pfcount cached"), original.Do("pfcount exported")} {
			if got != want {
				t.Errorf("%d elements: count %d is %q, want %q", total, i, got, want)
			}
		}
		if got, want := here("strlen h"), original.Do("strlen h"); got != want {
			t.Errorf("%d elements: the length is %q, want %q", total, got, want)
		}
	}
}
