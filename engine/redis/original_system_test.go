//go:build system

package redis

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
)

// unordered commands answer in whatever order: groups of so many replies are sorted.
var unordered = map[string]int{
	"hgetall": 2, "hkeys": 1, "hvals": 1, "smembers": 1, "sinter": 1, "sunion": 1, "sdiff": 1, "spop": 1, "sscan": 1, "hscan": 2, "zscan": 2,
}

// comparable normalizes a reply: errors keep only their code, and times become a placeholder.
func comparable(line, reply string) string {
	name, _, _ := strings.Cut(line, " ")
	if strings.HasPrefix(reply, "-") {
		code, _, _ := strings.Cut(reply, " ")
		return code
	}
	if strings.Contains(name, "ttl") || name == "expiretime" {
		lines := strings.Split(reply, "\r\n")
		for i, l := range lines {
			if len(l) > 2 && l[0] == ':' && l[1] != '-' {
				lines[i] = ":time"
			}
		}
		return strings.Join(lines, " ")
	}
	size := unordered[name]
	if size == 0 {
		return reply
	}
	lines := strings.Split(strings.TrimSuffix(reply, "\r\n"), "\r\n")
	head := 1
	if strings.HasSuffix(name, "scan") {
		head = 4
	}
	var groups []string
	for i := head; i < len(lines); i += 2 * size {
		groups = append(groups, strings.Join(lines[i:min(i+2*size, len(lines))], " "))
	}
	slices.Sort(groups)
	return strings.Join(append(lines[:min(head, len(lines))], groups...), " ")
}

// knownTemplates leaves out the templates that an older Redis does not know.
func knownTemplates(original *redistest.Conn) []string {
	return slices.DeleteFunc(slices.Clone(templates), func(line string) bool {
		name, _, _ := strings.Cut(line, " ")
		return strings.HasSuffix(original.Do("command info "+name), "-1\r\n")
	})
}

// TestLikeTheOriginal has a real Redis answer the same commands.
func TestLikeTheOriginal(t *testing.T) { compareAllTypes(t, inMemory) }

func compareAllTypes(t *testing.T, newTarget targetMaker) {
	original := redistest.Dial(t, redistest.Start(t))
	seed, known := uint64(1), knownTemplates(original)
	for _, v3 := range []bool{false, true} {
		if v3 {
			original.Do("hello 3")
		}
		r := rand.New(rand.NewPCG(seed, 1))
		b := newTarget(t)
		original.Do("flushall")
		var history []string
		for range b.rounds(5000) {
			line := fill(known[r.IntN(len(known))], r)
			if r.IntN(4) == 0 { // so that keys are often what a command wants
				line = "del " + fill("K", r)
			}
			history = append(history, line)
			req := request(t, false, line)
			req.V3 = v3
			got, want := comparable(line, b.run(req)), comparable(line, original.Do(line))
			if got != want {
				t.Fatalf("%s\n got %q\nwant %q\nafter\n%s", line, got, want, strings.Join(history[max(0, len(history)-15):], "\n"))
			}
		}
	}
}
