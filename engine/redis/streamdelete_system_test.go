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

// The placeholders are those of streamTemplates; R is an option for references.
var deletionTemplates = strings.Split(strings.ReplaceAll(`xadd t X f v, xadd t X f v, xadd t X f v, xadd t X f v, xadd t R maxlen 2N X f v
xadd t minid I R X f v, xadd t R R X f v, xtrim t R maxlen 1N, xtrim t minid I R, xtrim t R R maxlen 5, xtrim t R limit 5, xdel t I
xgroup create t G I mkstream, xgroup setid t G I, xgroup delconsumer t G C
xreadgroup group G C count N streams t >, xreadgroup group G C count 3 streams t >, xreadgroup group G C count 1 noack streams t >
xdelex t ids 2 I I, xdelex t R ids 3 I I I, xdelex t ids 1 I R, xdelex t R R ids 1 I, xdelex t ids N I I, xdelex t R ids 2 I bad
xdelex t R R ids, xdelex t ids x I, xdelex t ids 1 I ids 1 I, xdelex none ids 2 I bad, xdelex text ids 1 I
xackdel t G ids 2 I I, xackdel t G R ids 4 I I I I, xackdel t G R ids 4 I I I I, xackdel t G ids 1 I bad, xackdel t G ids 2 I bad
xackdel t none R ids 1 bad, xackdel none G ids 1 I, xackdel text G bad 1 I
xrange t - +, xlen t, xpending t G, xpending t G - + 100, xpending t G - + 100 C, xinfo stream t`, "\n", ", "), ", ")

func TestDeletionWithReferencesLikeRedis(t *testing.T) {
	t.Parallel()
	compareStreamDeletions(t, inMemory)
}

func compareStreamDeletions(t *testing.T, newTarget targetMaker) {
	original, b := redistest.Dial(t, redistest.StartNewest(t)), newTarget(t)
	both := func(line string) {
		t.Helper()
		if got, want := maskStreamReply(replyOf(t, b, false, line)), maskStreamReply(shown(original.Do(line))); got != want {
			t.Fatalf("%s\n got %s\nwant %s", line, got, want)
		}
	}
	both("set text v")
	r, newest := rand.New(rand.NewPCG(67, 1)), 30
	placeholder := regexp.MustCompile(`[GCINXR]`)
	for step := range b.rounds(8000) {
		template := deletionTemplates[r.IntN(len(deletionTemplates))]
		if r.IntN(200) == 0 {
			template = "xgroup destroy t G"
		}
		both(placeholder.ReplaceAllStringFunc(template, func(letter string) string {
			switch letter {
			case "G", "C":
				return fmt.Sprint(strings.ToLower(letter), r.IntN(2))
			case "N":
				return fmt.Sprint(r.IntN(10))
			case "R":
				return []string{"keepref", "delref", "acked", "acked"}[r.IntN(4)]
			case "X":
				newest++
				return fmt.Sprint(newest)
			}
			return fmt.Sprint(newest - r.IntN(20))
		}))
		if store, ok := b.(*bench); ok && step%100 == 0 {
			store.requireWellFormed("t", fmt.Sprint("step ", step))
		}
	}
}

func TestNotificationsOfStreamDeletions(t *testing.T) {
	t.Parallel()
	compareStreamNotifications(t, inMemory)
}

func compareStreamNotifications(t *testing.T, newTarget targetMaker) {
	compareNotifications(t, redistest.StartNewest(t), newTarget, `xadd s 1 f v;xadd s 2 f v;xadd s 3 f v;xadd s 4 f v;xadd s 5 f v
xgroup create s g 0;xgroup createconsumer s g c;xreadgroup group g c streams s >;xdelex s acked ids 1 1;xdelex s ids 2 1 9
xdelex s delref ids 1 1;xackdel s g ids 1 2;xackdel s g ids 1 2;xgroup create s h 0;xackdel s g acked ids 1 3
xtrim s acked maxlen 0;xadd s acked maxlen 0 6 f v;xtrim s delref maxlen 2;xadd s delref maxlen 1 7 f v`)
}

func TestEntriesReadIsCapped(t *testing.T) {
	t.Parallel()
	original, b := redistest.Dial(t, redistest.StartNewest(t)), newBench(t)
	for line := range strings.SplitSeq(`xgroup create s g 0 mkstream entriesread 5;xadd s 1 f v;xadd s 2 f v;xadd s 3 f v
xgroup create s h 1 entriesread 100;xgroup setid s g 2 entriesread 4;xgroup setid s g 2 entriesread 2;xgroup setid s h 2 entriesread -1`, ";") {
		for _, line := range append(strings.Split(line, "\n"), "xinfo groups s") {
			if got, want := b.do(line), shown(original.Do(line)); got != want {
				t.Fatalf("%s\n got %s\nwant %s", line, got, want)
			}
		}
	}
}
