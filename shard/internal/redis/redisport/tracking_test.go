package redisport

import (
	"testing"

	"pegasus/engine"
	"pegasus/netcore/access"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/tracking"
	"pegasus/shard/internal/request/writepath"
)

// A client with NOLOOP caches its own write, so it needs the expiry in addition to the change.
func TestExpiryBeforeCommitIsReported(t *testing.T) {
	const writtenMillis, committedMillis = 1_800_000_000_000, 1_800_000_005_000
	key := engine.AppendKey(nil, []byte("key"), nil)
	expiringAt := func(millis int64) func(*engine.BatchBuilder) {
		return func(b *engine.BatchBuilder) { b.Put(key, engine.EpochSeconds(millis*1e3), 0, []byte("v")) }
	}
	for name, c := range map[string]struct {
		write    func(*engine.BatchBuilder)
		expiries int
	}{
		"expired during replication": {expiringAt(writtenMillis + 1000), 1},
		"expired when written":       {expiringAt(writtenMillis - 1000), 0},
		"live":                       {expiringAt(committedMillis + 1000), 0},
		"tombstone":                  {func(b *engine.BatchBuilder) { b.Tombstone(key, 0) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			caches := Caches{tracking.NewTable(&access.Table{}, membudget.Account{})}
			poll, invalidations := tracking.Request{Operation: tracking.Poll}, 0
			caches.Serve(&tracking.Request{Operation: tracking.Open, Prefixes: []string{"k"}}, 0, func(r *tracking.Response) { poll.Session = r.Session })
			count := func(r *tracking.Response) { poll.Received, invalidations = poll.Received+1, len(r.Keys) }

			m := &writepath.Mutation{Earliest: writtenMillis * 1e3}
			c.write(&m.Builder)
			m.Ops = []writepath.Op{{End: int32(m.Builder.Len())}}
			caches.Serve(&poll, 0, count)
			caches.Committed(m, committedMillis)
			if invalidations != 1 {
				t.Fatalf("%d invalidations for the write, want 1", invalidations)
			}

			invalidations = 0
			caches.Serve(&poll, 0, count)
			caches.Sweep(0, committedMillis, true)
			if invalidations != c.expiries {
				t.Errorf("%d invalidations for the expiry, want %d", invalidations, c.expiries)
			}
		})
	}
}
