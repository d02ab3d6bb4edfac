//go:build system

package redis

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// Each command must abort the transactions that it aborts in Redis, and no others.
func TestWatchLikeRedis(t *testing.T) {
	t.Parallel()
	compareWatch(t, inMemory)
}

func compareWatch(t *testing.T, newTarget targetMaker) {
	socket := redistest.StartNewest(t)
	original := redistest.Dial(t, socket)
	names := []string{"{t}a", "{t}b", "{t}c", "t", "{t}g", "{t}h"}
	var watchers []*redistest.Conn
	for range names {
		watchers = append(watchers, redistest.Dial(t, socket))
	}
	all := slices.Concat(templates, []string{
		"pfadd K F", "pfadd K", "pfmerge K K", "bitfield K set u8 0 N", "bitfield K set u1 0 0",
		"bitfield K get u8 0", `setrange K N ""`,
		"hgetdel K fields 1 F", "hgetex K persist fields 1 F", "hgetex K fields 1 F", "hsetex K fnx fields 1 F V", "sort K alpha store K",
		"zincrby K 0 F", "lpop K 0", "spop K 0", "zpopmin K 0", "lmpop 2 K K left", "zmpop 2 K K min", "delex K ifeq V",
		"xadd K 1-* f v", "xadd K 1-* f v", "xdel K 1-0", "xtrim K maxlen N", "xsetid K 1-99", "xgroup create K g 0",
		"xgroup createconsumer K g F", "xgroup delconsumer K g F", "xgroup setid K g 0", "xgroup destroy K g",
		"xreadgroup group g F streams K >", "xack K g 1-0", "xclaim K g F 0 1-0", "xautoclaim K g F 0 0",
	})
	r, b := rand.New(rand.NewPCG(testenv.Seed(t), 87)), newTarget(t)
	tokens, reported := make([][]byte, len(names)), map[string]bool{}
	for range b.rounds(20_000) {
		template := all[r.IntN(len(all))]
		if r.IntN(8) == 0 {
			template = "del K"
		}
		line := fill(template, r)
		for i, name := range names {
			if slices.Contains(strings.Fields(line), name) {
				watchers[i].Do("watch " + name)
				tokens[i] = b.watch(name)
			}
		}
		expected, reply := original.Do(line), replyOf(t, b, false, line)
		// Redis counts these even without a change, and INCR accepts more numbers here.
		differs := b.mayBeUnchanged() && (strings.HasPrefix(line, "ltrim") || strings.HasPrefix(line, "getex")) ||
			expected[0] == '-' && reply[0] != '-'
		for i, name := range names {
			if tokens[i] == nil {
				continue
			}
			watchers[i].Do("multi")
			got, want := b.commits(name, tokens[i]), watchers[i].Do("exec") == "*0\r\n"
			tokens[i] = nil
			if got != want && !differs && !reported[template] {
				reported[template] = true
				t.Errorf("%s => %q: a watcher of %s commits: %v, in Redis: %v", line, reply, name, got, want)
			}
			if differs {
				original.Do("del " + name)
				replyOf(t, b, false, "del "+name)
			}
		}
	}
}
