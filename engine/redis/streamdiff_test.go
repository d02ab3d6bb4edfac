//go:build system

package redis

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
)

// streamTemplates are the commands of the comparison. K is a key, G a group, C a consumer, I a
// recent ID, B a range bound, N a small number, and X the next new ID. Approximate trimming depends
// on the layout of nodes, so it is compared separately.
var streamTemplates = strings.Split(strings.ReplaceAll(`xadd K X f N, xadd K X f N g "", xadd K X f v, xadd K X f v, xadd K X f v
xadd K X f v, xadd K X f v, xadd K I f v, xadd K nomkstream X f v, xadd K maxlen 3N X f v, xadd K minid = I X f v, xadd K 0-0 f v
xadd K X f v odd, xadd K maxlen -1 X f v, xadd K maxlen 5 limit 1 X f v, xadd K 1-x f v, xtrim K maxlen 2N, xtrim K minid I, xtrim K limit 5
xlen K, xrange K B B, xrange K - + count N, xrevrange K B B, xrevrange K + B count N, xrange K B + count, xdel K I, xdel K I I I
xread streams K I, xread count N streams K K I I, xread streams K 0, xread streams K >, xread noack streams K 0
xgroup create K G 0, xgroup create K G $ mkstream, xgroup create K G I mkstream entriesread N, xgroup create K G 0 bad, xgroup setid K G I
xgroup createconsumer K G C, xgroup delconsumer K G C, xgroup bad K G, xgroup destroy K, xgroup help me
xreadgroup group G C count N streams K >, xreadgroup group G C count 2 streams K >, xreadgroup group G C count 3 streams K >
xreadgroup group G C count 1 streams K >, xreadgroup group G C count 1 noack streams K >, xreadgroup group G C count 2 streams K K > >
xreadgroup group G C streams K 0, xreadgroup group G C count N streams K I, xreadgroup count 1 noack streams K >
xack K G I, xack K G I I I, xack K G I bad, xpending K G, xpending K G - + 100, xpending K G B B N, xpending K G B + 100 C
xpending K G idle 0 B B N C, xpending K G idle 99999999 - + 9, xpending K G - +
xclaim K G C 0 I I I, xclaim K G C 0 I I justid, xclaim K G C 0 I I force, xclaim K G C 0 I force retrycount N lastid I
xclaim K G C 99999999 I I, xclaim K G C x I, xclaim K G C 0 I bad, xclaim K G C 0 I idle x
xautoclaim K G C 0 B count N, xautoclaim K G C 0 I count 3 justid, xautoclaim K G C 99999999 0 count 1, xautoclaim K G C 0 (I
xinfo stream K, xinfo stream K full, xinfo stream K full count 0, xinfo stream K bad, xinfo groups K, xinfo consumers K G, type K, exists K`, "\n", ", "), ", ")

// rareStreamTemplates undo the work of many commands.
var rareStreamTemplates = []string{"del K", "xgroup destroy K G", "xtrim K maxlen 0", "rename K K", "copy K K replace", "xgroup setid K G 0"}

// streamMasks hide times, internals and the fields that have changed since Redis 7.0.
var streamMasks = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(` \$\d+ (inactive|active-time|idmp-\S+|[ip]ids-\S+|nacked-count) \S+`), ""},
	{regexp.MustCompile(`(idle|seen-time|radix-tree-keys|radix-tree-nodes|entries-read|lag) \S+`), "$1"},
	{regexp.MustCompile(`[*%]\d+ (\$4 name|\$6 length)`), "$1"},
	{regexp.MustCompile(`:\d{13}`), ":time"},
	{regexp.MustCompile(`(\*4 \$\d+ \d+-\d+ \$2 c\d) :\d+`), "$1"},
}

func maskStreamReply(reply string) string {
	for _, m := range streamMasks {
		reply = m.pattern.ReplaceAllString(reply, m.with)
	}
	return reply
}

func TestStreamsAgainstRedis(t *testing.T) {
	t.Parallel()
	compareStreams(t, inMemory)
}

func compareStreams(t *testing.T, newTarget targetMaker) {
	server := redistest.Dial(t, redistest.Start(t))
	b, v3 := newTarget(t), false
	both := func(line string) {
		t.Helper()
		if got, want := replyOf(t, b, v3, line), shown(server.Do(line)); got != want && maskStreamReply(got) != maskStreamReply(want) {
			t.Fatalf("%s (RESP3: %v)\n got %s\nwant %s", line, v3, maskStreamReply(got), maskStreamReply(want))
		}
	}
	for i := 1; i <= 700; i++ {
		both(fmt.Sprintf("xadd nodes maxlen ~ 450 %d-* f v", i))
		both("xlen nodes")
	}
	for _, line := range []string{
		"xdel nodes 250 310", "xtrim nodes minid ~ 300", "xtrim nodes minid ~ 301", "xtrim nodes maxlen ~ 0 limit 150",
		"xtrim nodes maxlen 250", "xtrim nodes maxlen ~ 200", "xinfo stream nodes", "xtrim nodes maxlen ~ 0", "xinfo stream nodes",
		"xsetid nodes 800 entriesadded 900 maxdeletedid 801", "xsetid nodes 800 entriesadded 900 maxdeletedid 400", "xadd nodes 801 f v",
		"xsetid nodes 500", "xsetid nodes 900 entriesadded 0", "xsetid none 1", "xinfo stream nodes",
		"set text v", "xadd text 1 f v", "xread streams text 0", "xgroup create text g 0 mkstream", "get nodes", "lpush nodes v",
	} {
		both(line)
	}

	r := rand.New(rand.NewPCG(49, 1))
	steps := b.rounds(8000)
	newest := 50
	recent := func() string { return fmt.Sprintf("%d-%d", newest-r.IntN(1+r.IntN(50)), r.IntN(8)/7) }
	placeholder := regexp.MustCompile(`[KGCIBNX]`)
	for step := range steps {
		if step == steps/2 {
			server.Do("hello 3")
			v3 = true
		}
		template := streamTemplates[r.IntN(len(streamTemplates))]
		if r.IntN(150) == 0 {
			template = rareStreamTemplates[r.IntN(len(rareStreamTemplates))]
		}
		line := placeholder.ReplaceAllStringFunc(template, func(letter string) string {
			switch letter {
			case "K":
				return []string{"t", "t", "t", "{t}k"}[r.IntN(4)]
			case "G":
				return fmt.Sprint("g", r.IntN(4)/3)
			case "C":
				return fmt.Sprint("c", r.IntN(3))
			case "B":
				return []string{"-", "+", recent(), recent(), "(" + recent(), fmt.Sprint(newest - r.IntN(20))}[r.IntN(6)]
			case "N":
				return fmt.Sprint(r.IntN(10))
			case "X":
				newest += min(r.IntN(8), 1)
				return fmt.Sprint(newest, []string{"", "-0", "-*"}[r.IntN(3)])
			}
			return recent()
		})
		// Redis 7.0 creates a consumer only when it gets an entry.
		switch w := strings.Fields(line); {
		case w[0] == "xclaim" || w[0] == "xautoclaim":
			both("xgroup createconsumer " + strings.Join(w[1:4], " "))
		case w[0] == "xreadgroup" && w[1] == "group":
			both("xgroup createconsumer t " + w[2] + " " + w[3])
			both("xgroup createconsumer {t}k " + w[2] + " " + w[3])
		}
		both(line)
	}
}
