//go:build system

package redis

import (
	"math/rand/v2"
	"testing"

	"pegasus/engine/redis/redistest"
)

// The expiries are absolute, because the clocks of the store and of Redis differ.
const (
	futureExpiry = " pxat 4000000000000|4000000000123|4100000000999 "
)

func TestFieldOptionsLikeRedis(t *testing.T) {
	t.Parallel()
	compareFieldOptions(t, inMemory)
}

func compareFieldOptions(t *testing.T, newTarget targetMaker) {
	const option = " fnx|fxx|keepttl|persist|x "
	compareWith(t, redistest.StartNewest(t), newTarget(t), "del K", "set {t}c V", "hset K F V", "hdel K F", "hlen K", "exists K",
		"hpexpiretime K fields 4 a b c d", "hmget K a b c d", "pexpireat K 4200000000000", "pexpiretime K",
		"hsetex K fields 2 F V F V", "hsetex K"+futureExpiry+"fields 2 F V F V", "hsetex K fnx|fxx"+futureExpiry+"fields 1 F V",
		"hsetex K fields 1 F V keepttl", "hsetex K exat|pxat 0|1|-1|x|9223372036854775807 fields 2 F V F V",
		"hsetex K"+option+option+"fields 0|1|2|x F V", "hsetex K fields 1 F V"+option+"ex|fields", "hsetex K fnx exat 4000000000 x|fxx",
		"hgetex K fields 2 F F", "hgetex K"+futureExpiry+"fields 2 F F", "hgetex K fields 2 F F persist", "hgetex K ex 0|-1|x fields 2 F F",
		"hgetex K"+option+option+"fields 0|1|2|x F", "hgetex K fields 1 F px|fields", "hgetex K pxat 70368744177664 fields 1 F")
}

func TestMSetExLikeRedis(t *testing.T) {
	t.Parallel()
	compareMSetEx(t, inMemory)
}

func compareMSetEx(t *testing.T, newTarget targetMaker) {
	compareWith(t, redistest.StartNewest(t), newTarget(t), "del K", "hset K F V", "rpush {t}c V", "mget K K K", "type K", "pexpiretime K",
		"msetex 2 K V K V", "msetex 2 K V K V nx|xx|keepttl|get", "msetex 1 K V nx|xx"+futureExpiry, "msetex 2 K V K V"+futureExpiry,
		"msetex 0|-1|2|x K V", "msetex 1 K V nx|xx nx|xx", "msetex 2 K V K V exat 1|0|-1|x|9223372036854775807",
		"msetex 1 K V keepttl ex 100", "msetex 1 K V ex")
}

func TestDelIfEqLikeValkey(t *testing.T) {
	t.Parallel()
	compareDelIfEq(t, inMemory)
}

func compareDelIfEq(t *testing.T, newTarget targetMaker) {
	socket := redistest.StartValkey(t)
	compareWith(t, socket, newTarget(t), "set K 1|2", "rpush K V", "del K", "delifeq K 1|2", "delifeq K", "exists K")
	compareNotifications(t, socket, newTarget, "set a 1;delifeq a 2;delifeq a 1;delifeq a 1")
}

func TestNotificationsOfRedis8Commands(t *testing.T) {
	t.Parallel()
	compareRedis8Notifications(t, inMemory)
}

func compareRedis8Notifications(t *testing.T, newTarget targetMaker) {
	compareNotifications(t, redistest.StartNewest(t), newTarget, `hsetex h fields 2 a 1 b 2;hsetex h ex 100 fields 1 c 3;hsetex h fnx fields 1 a 2
hsetex h keepttl fields 1 c 4;hgetex h fields 1 a;hgetex h ex 100 fields 1 a;hgetex h persist fields 1 b;hgetex h persist fields 1 a
hgetex h ex 100 fields 1 none;hgetex h ex 0 fields 1 a;hsetex h ex 0 fields 1 b 1;hsetex h exat 1 fields 1 c 1
hsetex g px 100000 fields 1 a 1;hgetex g pxat 1 fields 1 a;hset g a 1 b 2;hexpire g 100 fields 1 a;hexpire g 0 fields 1 a;hpexpireat g 1 fields 1 b
msetex 2 a 1 b 2;msetex 2 a 1 c 2 ex 100;msetex 1 a 1 nx;msetex 1 a 1 keepttl;msetex 1 ex ex`)
}

func TestLCSLikeRedis(t *testing.T) {
	t.Parallel()
	compareLCS(t, inMemory)
}

func compareLCS(t *testing.T, newTarget targetMaker) {
	socket := redistest.Start(t)
	compareWith(t, socket, newTarget(t), "set K V", "append K V", "del K", "rpush {t}c V", "lcs K K", "lcs K K len|idx|x len|withmatchlen|minmatchlen",
		"lcs K K idx minmatchlen I|x")

	original, b, r := redistest.Dial(t, socket), newTarget(t), rand.New(rand.NewPCG(3, 4))
	original.Do("hello 3")
	for range b.rounds(300) {
		letters := 1 + r.IntN(6)
		text := func() string {
			s := make([]byte, 1+r.IntN(300)) // several words of the table
			for i := range s {
				s[i] = byte('a' + r.IntN(letters))
			}
			return string(s)
		}
		fill := "mset {t}a " + text() + " {t}b " + text()
		for _, line := range []string{fill, "lcs {t}a {t}b", "lcs {t}a {t}b idx withmatchlen", "lcs {t}a {t}b idx minmatchlen 3"} {
			if got, want := replyOf(t, b, true, line), shown(original.Do(line)); got != want {
				t.Fatalf("%s\n%s\n got %s\nwant %s", fill, line, got, want)
			}
		}
	}
}
