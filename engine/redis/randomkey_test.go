package redis

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

var samplingTables atomic.Int32

// newSamplingBench returns a bench that shares no cached trie with another one.
func newSamplingBench(t *testing.T, single bool) *bench {
	b := newClockedBench(t)
	b.env.RedisSingle, b.env.GPID.App = single, 1000+samplingTables.Add(1)
	return b
}

// randomKey draws a key as the Redis port does; ok is false if there is none.
func (b *bench) randomKey(seed uint64) (name string, ok bool) {
	b.work.UseSeed(seed)
	step := resp.AppendCommand(nil, []byte(keystore.KeyScan), []byte(keystore.AtRandom), []byte("100"), nil, nil)
	reply, _ := resp.Decode([]byte(b.run(&proto.RedisRequest{Commands: step})))
	return string(reply.At(1).Text), reply.Count() == 2
}

func TestRandomKeyIsRoughlyUniform(t *testing.T) {
	const keys, draws = 150, 1500
	long := strings.Repeat("tenant:", 30)
	for shape, name := range map[string]func(i int) string{
		"numbers": func(i int) string { return fmt.Sprint("user:", i) },
		"long prefix": func(i int) string {
			return fmt.Sprintf("%s%08x", long, crc32.ChecksumIEEE([]byte{byte(i), byte(i >> 8)}))
		},
		"hash tags": func(i int) string { return fmt.Sprintf("{t%d}%d", i/110, i) },
		"skewed":    func(i int) string { return fmt.Sprintf("%s%04d", strings.Repeat("x", min(i, 25)), i) },
	} {
		for _, single := range []bool{false, true} {
			b, counts := newSamplingBench(t, single), map[string]int{}
			for i := range keys {
				words := []any{"set", name(i), "v", "px", 100_500}
				if i%10 == 0 { // the number of records must not matter
					words = []any{"rpush", name(i)}
					for range 100 {
						words = append(words, "e")
					}
				}
				var command [][]byte
				for _, w := range words {
					command = append(command, fmt.Append(nil, w))
				}
				b.run(&proto.RedisRequest{HashKey: keystore.Layout{Single: single}.HashKey(command[1]), Commands: resp.AppendCommand(nil, command...)})
				counts[name(i)] = 0
			}
			for i := range draws {
				drawn, _ := b.randomKey(uint64(i + 1))
				counts[drawn]++
			}
			var all []int
			for _, n := range counts {
				all = append(all, n)
			}
			slices.Sort(all)
			if len(all) != keys || all[1] == 0 || all[keys-1] > 3*draws/keys {
				t.Errorf("%s, single %v: %d names were drawn %v to %d times", shape, single, len(all), all[:3], slices.Max(all))
			}
		}
	}
}

func TestRandomKeyCostIsBounded(t *testing.T) {
	const keys, draws = 50_000, 100
	b := newSamplingBench(t, false)
	var batch engine.BatchBuilder
	for i := range keys {
		b.env.Put(&batch, native(fmt.Sprint("user:", i), ""), []byte("v"), 0)
	}
	b.apply(&batch)
	most, longest := 0, 0
	for i := range draws {
		b.advance(60_000) // the trie is forgotten
		name, _ := b.randomKey(uint64(i + 1))
		most = max(most, b.cost())
		if len(name) == len("user:10000") {
			longest++
		}
	}
	t.Logf("at most %d records", most)
	if most > 2500 || longest < 65 || longest > 92 {
		t.Errorf("up to %d records for a draw; %d %% are among the last 80 %% of the keys", most, longest)
	}
}

func TestRandomKeyReturnsOnlyLiveKeys(t *testing.T) {
	b := newSamplingBench(t, false)
	for i := range 300 {
		b.do(fmt.Sprintf("xadd k%d * f v", i))
		b.do(fmt.Sprintf("pexpire k%d 5", i))
	}
	b.randomKey(1)
	b.advance(10)
	if name, ok := b.randomKey(2); ok {
		t.Errorf("%q has expired", name)
	}
	for _, only := range []string{"", "k150x"} {
		b.do("set " + quoted(only) + " v")
		for seed := range uint64(10) {
			if name, ok := b.randomKey(seed + 1); !ok || name != only {
				t.Errorf("got %q, %v, want %q", name, ok, only)
			}
		}
		b.do("del " + quoted(only))
	}
}

// Native clients may write any record, also one that looks like a part of a key with a hash tag.
func TestRandomKeyAmongArbitraryRecords(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t), 4))
	text := func(most int) (s string) {
		for range r.IntN(most + 1) {
			s += []string{"\x00", "\xff", "a", "h", "\x00{", "\x00{\x00\x02", "\x00h"}[r.IntN(7)]
		}
		return s
	}
	for range 20 {
		b := newSamplingBench(t, false)
		b.do("set a v")
		for i := range uint64(20) {
			var batch engine.BatchBuilder
			for range 40 {
				b.env.Put(&batch, engine.AppendKey(nil, []byte(text(2)), []byte(text(4))), []byte("v"), 0)
			}
			b.apply(&batch)
			if name, ok := b.randomKey(i + 1); !ok || b.do("exists "+quoted(name)) != ":1" {
				t.Fatalf("got %q, %v", name, ok)
			}
		}
	}
}
