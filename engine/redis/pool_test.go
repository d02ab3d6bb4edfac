package redis

import (
	"slices"
	"testing"

	"pegasus/engine/keycache"
	"pegasus/engine/redis/keystore"
)

// newPool returns a bench with a set "pool" that has been popped until its members are listed.
func newPool(t *testing.T, size int) *bench {
	b := newClockedBench(t)
	b.add("pool", keystore.KindSet, 0, size, 0)
	for range 10 {
		b.command("sadd", "pool", b.command("spop", "pool")[0])
	}
	return b
}

func TestPopFromAPoolWalksNothing(t *testing.T) {
	for _, size := range []int{20, 1000, 20_000} {
		b := newPool(t, size)
		seen := map[string]bool{}
		for i := size; i < size+100; i++ {
			b.command("sadd", "pool", element(i), "\x00"+element(i))
			b.command("srem", "pool", "\x00"+element(i))
			name := b.command("spop", "pool")[0]
			if b.work.Visited() > 0 || seen[name] || b.command("sismember", "pool", name)[0] != ":0" {
				t.Fatalf("%d members: pop %d returns %q after %d rows", size, i-size, name, b.work.Visited())
			}
			seen[name] = true
		}
		if rest := b.command("spop", "pool", size-1); len(slices.Compact(slices.Sorted(slices.Values(rest)))) != size-1 {
			t.Errorf("%d members: %d are popped at once", size, len(rest))
		}
		b.requireWellFormed("pool", "after the pops")
	}
}

// The newest member must be as likely as any other, also if the list has missed its addition.
func TestPopFromAPoolIsUniform(t *testing.T) {
	const size, draws = 20, 4000
	for way, add := range map[string]func(b *bench, name string) string{
		"command": func(b *bench, name string) string {
			b.command("sadd", "pool", name)
			return b.command("spop", "pool")[0]
		},
		"transaction": func(b *bench, name string) string {
			return bulks(b.run(request(t, true, "sadd pool "+name, "spop pool")))[0]
		},
		"another cluster": func(b *bench, name string) string {
			cache := b.env.KeyCache
			b.env.KeyCache = keycache.Cache{}
			b.command("sadd", "pool", name)
			b.env.KeyCache = cache
			return b.command("spop", "pool")[0]
		},
	} {
		b := newPool(t, size-1)
		members := b.command("smembers", "pool")
		var byAge [size]float64
		for i := range draws {
			b.work.UseSeed(uint64(i + 1))
			members = append(members, element(size+i))
			at := slices.Index(members, add(b, element(size+i)))
			members, byAge[at] = slices.Delete(members, at, at+1), byAge[at]+1
		}
		chiSquare := 0.0
		for _, n := range byAge {
			chiSquare += (n - draws/size) * (n - draws/size) / (draws / size)
		}
		if chiSquare > 45 { // p = 0.0007
			t.Errorf("%s: draws by age: %v", way, byAge)
		}
	}
}

func TestPopFromAPoolThatWasReplacedUnnoticed(t *testing.T) {
	b := newPool(t, 50)
	cache := b.env.KeyCache
	b.env.KeyCache = keycache.Cache{}
	b.command("del", "pool")
	b.add("pool", keystore.KindSet, 100, 150, 0)
	b.env.KeyCache = cache
	want := b.command("smembers", "pool")
	var got []string
	for range want {
		got = append(got, b.command("spop", "pool")...)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("popped %q", got)
	}
}
