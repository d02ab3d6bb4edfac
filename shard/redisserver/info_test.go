package redisserver

import (
	"fmt"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

func TestStatisticsCoverAllServersAndDoNotFall(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	admin, ann := f.connect(0, "admin"), f.connect(1, "ann")
	ann.lastReply("set a 1;ping")
	ann.lastReply("get a")
	want := fmt.Sprintf("total_net_input_bytes:%d .*keyspace_hits:1 ", len(encode("set a 1", "ping", "get a")))
	admin.expect([][2]string{{"info stats", want}})
	f.silent[1] = true
	admin.expect([][2]string{{"info", "connected_clients:1 .*keyspace_hits:1 "}})
	f.silent[1], f.loops[1] = false, newInspection("server:2", hubLoop{f.fakeHost})
	ann = f.connect(1, "ann")
	ann.expect([][2]string{{"get a", "1"}, {"config resetstat", "^-NOPERM"}})
	admin.expect([][2]string{
		{"info stats", "total_connections_received:3 .*keyspace_hits:2 "},
		{"config resetstat;info stats", "total_connections_received:0 .*keyspace_hits:0 "},
	})
}

// countingPartition is a partition with the single layout, and the tally of its loop.
type countingPartition struct {
	*partition
	keystore.Tally
	t *testing.T
}

func newCountingPartition(t *testing.T) *countingPartition {
	p := &countingPartition{partition: newPartition(t), t: t}
	p.env.RedisSingle = true
	return p
}

func (p *countingPartition) do(lines ...string) {
	for _, line := range lines {
		req := proto.RedisRequest{HashKey: keystore.Layout{Single: true}.HashKey(nil), Commands: encode(line)}
		_, batch := p.evaluate(p.t, p.store, &req)
		p.Add(p.work.Lookups())
		p.apply(p.t, p.store, batch)
	}
}

func TestLookupsOfScriptsAndOfNativeHashesAreCounted(t *testing.T) {
	t.Parallel()
	p := newCountingPartition(t)
	p.do("hset h f v", `eval "redis.call('set', 'a', 1) redis.call('get', 'a') redis.call('get', 'b')" 0`)
	if p.Hits != 1 || p.Misses != 1 {
		t.Errorf("a script: %d hits and %d misses", p.Hits, p.Misses)
	}
	var b engine.BatchBuilder
	b.Delete(p.work.Locate(keystore.Layout{Single: true}.HashKey(nil), []byte("h")).Head())
	p.apply(t, p.store, b.Bytes())
	p.do("hget h f", "hgetall h", "exists h")
	if p.Hits != 4 || p.Misses != 1 {
		t.Errorf("a hash without a head: %d hits and %d misses", p.Hits, p.Misses)
	}
}

func TestExpiredKeyIsCountedOnce(t *testing.T) {
	t.Parallel()
	p := newCountingPartition(t)
	p.do("set a 1 px 1500", "set b 1 ex 1", "sadd s x", "expire s 1", "xadd x * f v", "expire x 1",
		"set replaced 1 ex 1", "set replaced 2", "set deleted 1 ex 1", "del deleted", "zadd emptied 1 x", "zpopmin emptied")
	const read = "exists a b s x replaced deleted emptied"
	for _, step := range []struct {
		seconds, millis int
		want            int64
	}{{0, 0, 0}, {1, 0, 3}, {1, 600, 4}, {1000, 0, 4}} {
		p.env.NowEpoch, p.env.NowMillis = 300_000_000+uint32(step.seconds), uint16(step.millis)
		p.do(read, read)
		if p.Expired != step.want {
			t.Errorf("after %d.%03d s: %d expired keys, want %d", step.seconds, step.millis, p.Expired, step.want)
		}
	}
	p.do("sadd s y", "xadd x * f v", "set a 1 ex 1")
	p.env.NowEpoch += 2
	p.do(read)
	if p.Expired != 5 {
		t.Errorf("%d expired keys after one has expired again", p.Expired)
	}
}
