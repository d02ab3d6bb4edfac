package redis

import (
	"strconv"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"pegasus/netcore/testenv"
)

// TestClientSideCaching has unmodified libraries keep local caches.
func TestClientSideCaching(t *testing.T) {
	if !allFrameworks() {
		t.Skip("`make interop` runs it")
	}
	for _, layout := range everyLayout {
		t.Run(layout, func(t *testing.T) {
			c := startCluster(t, layout, 3)
			t.Run("rueidis", func(t *testing.T) { useRueidis(t, c.target, nil) })
			t.Run("rueidis with prefixes", func(t *testing.T) { useRueidis(t, c.target, []string{"PREFIX", "go:", "BCAST"}) })
			t.Run("redis-py", func(t *testing.T) { runProgram(t, c.target, installPython(t), "bin/python", source(t, "caching.py")) })
			if layout != slots {
				t.Run("node-redis", func(t *testing.T) {
					dir := install(t, "node-redis-6.4.0", []string{"npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", ".", "redis@6.4.0"})
					runProgram(t, c.target, dir, "node", source(t, "caching.js"))
				})
			}
		})
	}
}

func useRueidis(t *testing.T, at target, trackingOptions []string) {
	dial := func(o rueidis.ClientOption) (client rueidis.Client) {
		o.InitAddress = []string{at.address}
		testenv.Succeeds(t, "rueidis connects", func() (err error) {
			client, err = rueidis.NewClient(o)
			return err
		})
		t.Cleanup(client.Close)
		return client
	}
	cached, writer := dial(rueidis.ClientOption{ClientTrackingOptions: trackingOptions}), dial(rueidis.ClientOption{DisableCache: true})
	ctx, keys := t.Context(), []string{"go:a", "go:b", "go:c"}
	for price := range 10 {
		want := strconv.Itoa(price)
		for _, key := range keys {
			must(t, writer.Do(ctx, writer.B().Set().Key(key).Value(want).Build()).Error())
		}
		testenv.Eventually(t, "the cache serves "+want, func() bool {
			all, err := rueidis.MGetCache(cached, ctx, time.Hour, keys)
			must(t, err)
			for _, reply := range all {
				if got, _ := reply.ToString(); got != want || !reply.IsCacheHit() {
					return false
				}
			}
			return true
		})
	}
	must(t, writer.Do(ctx, writer.B().Del().Key(keys[0]).Build()).Error())
	testenv.Eventually(t, "the cache forgets the deleted key", func() bool {
		return rueidis.IsRedisNil(cached.DoCache(ctx, cached.B().Get().Key(keys[0]).Cache(), time.Hour).Error())
	})
}
