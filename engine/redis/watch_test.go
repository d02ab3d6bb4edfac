package redis

import (
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
)

func TestWatchNoticesEveryChange(t *testing.T) {
	first := element(0)
	changes := map[keystore.Kind][]string{
		keystore.KindNone:   {"set k v;del k", "rpush k e;lpop k", "set k v px 5", "hset k f v;hpexpire k 5 fields 1 f"},
		keystore.KindHash:   {"hset k " + element(1999) + " v", "hdel k " + first, "hpexpire k 90000 fields 1 " + first, "expire k 100"},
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
				before := b.do("watched k")
				if b.script("set other v => +OK\ndel other => :1"); b.do("watched k") != before {
					t.Errorf("a %s has changed by itself", as.String())
				}
				for line := range strings.SplitSeq(lines, ";") {
					b.do(line)
				}
				if b.advance(10); b.do("watched k") == before {
					t.Errorf("%s on a %s of %d elements went unnoticed", lines, as.String(), size)
				}
			}
		}
	}
}
