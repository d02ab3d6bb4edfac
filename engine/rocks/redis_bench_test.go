package rocks_test

import (
	"fmt"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// redisStore evaluates Redis commands on a store and applies their writes, without replication.
type redisStore struct {
	store *rocks.Store
	env   rrdb.Env
	work  redis.Work
	batch engine.BatchBuilder
	ahead time.Duration // of the system's clock
}

func newRedisStore(b testing.TB, o rocks.Options) *redisStore {
	r := &redisStore{store: mustOpen(b, b.TempDir(), o)}
	b.Cleanup(func() { r.store.Close() })
	r.env = rrdb.Env{PartitionVersion: -1, DataVersion: engine.DataV1, Limits: rrdb.DefaultLimits}
	return r
}

// evaluate runs a request without applying its writes.
func (r *redisStore) evaluate(b testing.TB, req *proto.RedisRequest) {
	now := time.Now().Add(r.ahead).UnixMicro()
	r.env.NowEpoch, r.env.NowMillis = uint32(now/1e6-engine.EpochOffset), uint16(now/1e3%1e3)
	r.env.TimestampUS = max(now, r.env.TimestampUS+1)
	r.work.Env, r.work.Store, r.work.Tier = &r.env, r.store, engine.TierAll
	r.work.Evaluate(req)
	if r.work.Err != nil || r.work.Out.B[0] == '-' {
		b.Fatalf("%.60q: %s, %v", req.Commands, r.work.Out.B, r.work.Err)
	}
}

func (r *redisStore) run(b testing.TB, req *proto.RedisRequest) {
	r.evaluate(b, req)
	if r.work.Idle() {
		return
	}
	r.batch.Reset()
	r.work.Flush(&r.batch)
	if err := r.store.Apply(r.store.AppliedDecree()+1, r.batch.Bytes()); err != nil {
		b.Fatal(err)
	}
}

// redisCommand builds a request whose second word is its key.
func redisCommand(words ...any) *proto.RedisRequest {
	all := make([][]byte, len(words))
	for i, w := range words {
		all[i] = fmt.Append(nil, w)
	}
	return &proto.RedisRequest{HashKey: all[1], Commands: resp.AppendCommand(nil, all...)}
}

func BenchmarkRedisLargeKey(b *testing.B) {
	const members = 1_000_000
	r := newRedisStore(b, rocks.Options{})
	score := func(i int) int { return i * 7919 % members }
	for from := 0; from < members; from += 10_000 {
		words := []any{"zadd", "z"}
		for i := from; i < from+10_000; i++ {
			words = append(words, score(i), i)
		}
		r.run(b, redisCommand(words...))
	}
	for _, words := range [][]any{
		{"del", "z"}, {"expire", "z", 100}, {"set", "z", "v"}, {redis.Watched, "z"},
		{"zrank", "z", 123_456}, {"zcount", "z", 1234, 876_543}, {"zrange", "z", 400_000, 400_009},
	} {
		b.Run(words[0].(string), func(b *testing.B) {
			for req := redisCommand(words...); b.Loop(); {
				r.evaluate(b, req)
			}
		})
	}
	b.Run("zadd", func(b *testing.B) {
		for i := members; b.Loop(); i++ {
			r.run(b, redisCommand("zadd", "z", score(i), i))
		}
	})
	r.run(b, redisCommand("del", "z"))
	began := time.Now()
	for due := r.work.NextDue(); due != 0 && due <= time.Now().UnixMilli(); due = r.work.NextDue() {
		var req proto.RedisRequest
		if err := req.DecodeArgs(redis.ReapArgs(due)); err != nil {
			b.Fatal(err)
		}
		r.run(b, &req)
	}
	b.Logf("reclaimed in %v", time.Since(began))
}
