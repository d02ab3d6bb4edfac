package writepath

import (
	"math/rand/v2"
	"testing"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/request/session"
)

// emptyReplica finds every key absent, in memory.
type emptyReplica struct{ *replica }

func (e emptyReplica) Store() engine.Store { return e.store.Store }

// setTurn returns a function that takes 16 SETs through the write path, up to their commit.
func setTurn() func() {
	r := newReplica(nil, rand.New(rand.NewPCG(1, 1)))
	r.w.Replica, r.w.Shard.MaxMutation = emptyReplica{r}, 1<<20
	var requests [][]byte
	for i := range byte(16) {
		key := []byte{'k', 'e', 'y', 'a' + i}
		m := proto.RedisRequest{HashKey: key, Commands: resp.AppendCommand(nil, []byte("set"), key, make([]byte, 100))}
		requests = append(requests, m.AppendArgs(nil))
	}
	var c session.Call
	return func() {
		for _, args := range requests {
			r.w.Write(&c, proto.CodeRedisWrite, args)
		}
		r.w.Evaluate()
		m, _ := r.w.Launch()
		r.w.Land(m.Tokens[0])
		r.w.Shard.Put(m)
	}
}

func TestSetAllocations(t *testing.T) {
	if n := testing.AllocsPerRun(100, setTurn()) / 16; n > 3 {
		t.Errorf("%.1f allocations per SET", n)
	}
}

func BenchmarkSet16(b *testing.B) {
	b.ReportAllocs()
	for turn := setTurn(); b.Loop(); {
		turn()
	}
}
