package writepath

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/request/session"
)

func redisRequest(words ...string) *proto.RedisRequest {
	all := make([][]byte, len(words))
	for i, w := range words {
		all[i] = []byte(w)
	}
	return &proto.RedisRequest{HashKey: all[1], Commands: resp.AppendCommand(nil, all...)}
}

// The first head may be queued or in flight, and any record may be on storage.
func TestNativeWritesRespectRedisKeysInFlight(t *testing.T) {
	const size = 1500 // such a hash has a count
	for seed := range uint64(8) {
		rng := rand.New(rand.NewPCG(seed, 4))
		r := newReplica(t, rng)
		r.env.Version = clusterversion.Latest
		var c session.Call
		fields := map[string]bool{}
		hset := []string{"hset", "hash"}
		for i := range size {
			hset, fields[strconv.Itoa(i)] = append(hset, strconv.Itoa(i), "1"), true
		}
		for _, words := range [][]string{hset, {"expire", "hash", "1000"}, {"sadd", "set", "m"}} {
			r.w.Write(&c, proto.CodeRedisWrite, redisRequest(words...).AppendArgs(nil))
		}
		for range 300 {
			field := strconv.Itoa(size - 10 + rng.IntN(20))
			raw := engine.AppendKey(nil, []byte("hash"), []byte(field))
			switch rng.IntN(6) {
			case 0:
				r.w.Write(&c, proto.CodePut, (&proto.PutRequest{Key: raw, Value: []byte("1")}).AppendArgs(nil))
				fields[field] = true
			case 1:
				r.w.Write(&c, proto.CodeIncr, (&proto.IncrRequest{Key: raw, Increment: 1}).AppendArgs(nil))
				fields[field] = true
			case 2:
				r.w.Write(&c, proto.CodeRemove, proto.AppendBlobArg(nil, raw))
				delete(fields, field)
			case 3:
				r.w.Write(&c, proto.CodePut, (&proto.PutRequest{Key: engine.AppendKey(nil, []byte("set"), []byte(field))}).AppendArgs(nil))
			case 4:
				r.w.Evaluate()
				r.Propose()
			case 5:
				r.runLaneJobs()
				if len(r.proposed) > 0 {
					r.commit()
				}
			}
		}
		for !r.w.Quiet() {
			r.w.Evaluate()
			r.Propose()
			for r.runLaneJobs(); len(r.proposed) > 0; {
				r.commit()
			}
		}
		var read redis.Work
		read.Env, read.Store, read.Tier = &r.env, r.store, engine.TierAll
		for want, words := range map[string][]string{
			":" + strconv.Itoa(len(fields)) + "\r\n": {"hlen", "hash"},
			"*1\r\n$1\r\nm\r\n":                      {"smembers", "set"},
		} {
			read.Evaluate(redisRequest(words...))
			if string(read.Out.B) != want {
				t.Errorf("seed %d: %s: %q, want %q", seed, words, read.Out.B, want)
			}
		}
	}
}

func TestNativeWritesAreCheckedFromVersion6(t *testing.T) {
	for version, want := range map[proto.ClusterVersion]int{clusterversion.CheckedNativeWrites - 1: 0, clusterversion.CheckedNativeWrites: 1} {
		r := newReplica(t, rand.New(rand.NewPCG(1, 4)))
		r.env.Version, r.env.RedisHeads = version, true
		r.w.Write(new(session.Call), proto.CodePut, (&proto.PutRequest{Key: engine.AppendKey(nil, []byte("set"), []byte("m"))}).AppendArgs(nil))
		if got := r.w.Queue.Len(); got != want {
			t.Errorf("version %d: %d writes wait for a check, want %d", version, got, want)
		}
	}
}
