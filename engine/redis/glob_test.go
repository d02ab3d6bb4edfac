package redis

import (
	"math/rand/v2"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

// matchByDefinition keeps the set of the name's prefixes that match the pattern so far.
func matchByDefinition(pattern, name []byte) bool {
	reached := make([]bool, len(name)+1)
	for reached[0] = true; len(pattern) > 0; {
		next, size := make([]bool, len(name)+1), 1
		for n := range next {
			if pattern[0] == '*' {
				next[n] = reached[n] || n > 0 && next[n-1]
			} else if n > 0 {
				size, next[n] = matchOne(pattern, name[n-1])
				next[n] = next[n] && reached[n-1]
			}
		}
		reached, pattern = next, pattern[size:]
	}
	return reached[len(name)]
}

func TestMatchAgreesWithItsDefinition(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t), 10))
	random := func(most int, parts ...string) (text []byte) {
		for range 1 + r.IntN(most) {
			text = append(text, strings.Repeat(parts[r.IntN(len(parts))], 1+r.IntN(most*most/8+1))...)
		}
		return text
	}
	outcomes := map[bool]int{}
	for i := range 20_000 {
		pattern := random(6, "a", "b", "*", "*", "?", "[ab]", "[^a]", `\*`, "[*", `\`, "]")
		name := random(4, "a", "b", "*", "]")
		if i%40 == 0 { // segments of several words, which often match in part
			pattern = []byte("*" + string(random(20, "a", "?", "[ab]", "?", "*")) + "b*")
			name = random(40, "a", "a", "a", "b", "c")
		}
		want := matchByDefinition(pattern, name)
		outcomes[want]++
		if Match(pattern, name) != want {
			t.Fatalf("%q against %q: want %v", pattern, name, want)
		}
	}
	if outcomes[true] < 500 {
		t.Errorf("too few matches: %v", outcomes)
	}
}

func TestMatchCostIsLinearInTheName(t *testing.T) {
	name := []byte(strings.Repeat("a", 65_000) + "b")
	for pattern, most := range map[string]int{
		"*" + strings.Repeat("a", 1000) + "b":  3000,
		"*" + strings.Repeat("a", 1000) + "b*": 2 * len(name),
		"*" + strings.Repeat("?a", 500) + "b*": 17 * len(name),
		strings.Repeat("*?a", 300) + "*[^a]*":  2 * len(name),
	} {
		if matches, steps := MatchCounting([]byte(pattern), name); !matches || steps > most {
			t.Errorf("%.20s: %v after %d steps, want a match within %d", pattern, matches, steps, most)
		}
	}
}
