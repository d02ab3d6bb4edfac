package redis

import (
	"strings"
	"testing"
)

func TestFieldsOfHSetExExpire(t *testing.T) {
	b := newBench(t)
	for step := range strings.SplitSeq(strings.TrimSpace(`
hsetex h px 1500 fields 2 a 1 b 2 => :1
hsetex h keepttl fields 2 a 3 c 4 => :1
hgetex h ex 3 fields 1 b => *1 $1 2
hpttl h fields 3 a b c => *3 :1500 :3000 :-1
later
hmget h a b c => *3 $-1 $1 2 $1 4
hsetex h fxx fields 1 a 5 => :0
hlen h => :2
hgetex h px 1 fields 1 c => *1 $1 4
later
exists h => :0
hsetex h fnx keepttl fields 1 b 6 => :1
hpttl h fields 1 b => *1 :-1
hlen h => :1`), "\n") {
		if line, want, _ := strings.Cut(step, " => "); line == "later" {
			b.env.NowEpoch += 2
		} else if got := b.do(line); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}

func TestLCSLimit(t *testing.T) {
	b := newBench(t)
	b.do("mset {t}a " + strings.Repeat("ab", 8192) + " {t}b " + strings.Repeat("ba", 8192))
	if got := b.do("lcs {t}a {t}b len"); got != ":16383" {
		t.Errorf("at the limit: %s", got)
	}
	b.do("append {t}a x")
	if got := b.do("lcs {t}a {t}b len"); !strings.Contains(got, "exceeds the limit of LCS") {
		t.Errorf("above the limit: %s", got)
	}
}
