package writepath

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rowcache"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/request/lookup"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/internal/request/session"
)

// warmStore has all records in memory.
type warmStore struct{ *replica }

func (w warmStore) Store() engine.Store { return w.store.Store }

func newWarmReplica(t *testing.T) *replica {
	r := newReplica(t, rand.New(rand.NewPCG(1, 1)))
	r.w.Replica, r.w.Shard.MaxMutation = warmStore{r}, 1<<20
	return r
}

func (r *replica) send(words ...string) {
	var all [][]byte
	for _, w := range words {
		all = append(all, []byte(w))
	}
	m := proto.RedisRequest{HashKey: keystore.HashKey(all[1]), Commands: resp.AppendCommand(nil, all...)}
	r.w.Write(new(session.Call), proto.CodeRedisWrite, m.AppendArgs(nil))
}

// finish completes all writes and returns the number of turns that this took.
func (r *replica) finish() (turns int) {
	for ; !r.w.Quiet(); turns++ {
		r.w.Evaluate()
		r.Propose()
		r.runLaneJobs()
		for len(r.proposed) > 0 {
			r.commit()
		}
	}
	return turns
}

func numbers(n int) (all []string) {
	for i := range n {
		all = append(all, strconv.Itoa(i))
	}
	return all
}

func TestLongCommandLeavesTheLoopAndKeepsItsPlace(t *testing.T) {
	r := newWarmReplica(t)
	many := numbers(10_000)
	r.send("rpush", "l", "first")
	r.send(append([]string{"rpush", "l"}, many...)...)
	r.send("rpush", "l", "last")
	r.w.Evaluate()
	r.Propose()
	if len(r.lane) > 0 || r.w.Queue.Len() != 2 {
		t.Fatalf("with a mutation in flight, %d jobs run and %d writes wait", len(r.lane), r.w.Queue.Len())
	}
	r.commit()
	r.w.Evaluate()
	if len(r.lane) != 1 || !r.lane[0].(readlane.Heavy).Heavy() {
		t.Fatal("the command was not handed to the lane for heavy jobs")
	}
	r.runLaneJobs()
	r.w.Evaluate()
	if r.w.Queue.Len() != 1 || r.w.Tracked() {
		t.Errorf("%d writes wait for the long one; its records are indexed: %v", r.w.Queue.Len(), r.w.Tracked())
	}
	r.finish()
	if got := r.list("l"); !slices.Equal(got, slices.Concat([]string{"first"}, many, []string{"last"})) {
		t.Errorf("the list has %d elements, from %s to %s", len(got), got[0], got[len(got)-1])
	}
}

func TestManyCommandsTakeSeveralTurns(t *testing.T) {
	r := newWarmReplica(t)
	for range 100 {
		r.send(append([]string{"rpush", "l"}, numbers(200)...)...)
	}
	if turns, n := r.finish(), len(r.list("l")); turns < 3 || n != 100*200 || r.w.Shard.ColdReads > 0 {
		t.Errorf("%d elements after %d turns and %d evaluations off the loop", n, turns, r.w.Shard.ColdReads)
	}
}

func TestWriteThatTheLogCannotTakeIsRefusedAlone(t *testing.T) {
	r := newWarmReplica(t)
	r.send(append([]string{"sadd", strings.Repeat("k", 60_000)}, numbers(300)...)...)
	r.w.Evaluate()
	r.runLaneJobs()
	r.w.Evaluate()
	if r.w.Current == nil || len(r.w.Current.Ops) != 1 || r.w.Current.Builder.Count() > 0 {
		t.Errorf("the mutation is %+v, want an answer without records", r.w.Current)
	}
}

// Records of one hash key must not share a chain, or every lookup would pass all of them.
func TestOverlayChainsAreShort(t *testing.T) {
	r := newWarmReplica(t)
	r.send(append([]string{"sadd", "s"}, numbers(500)...)...)
	r.w.Evaluate()
	if o := r.w.overlay; len(o.entries) < 500 || longestChain(o) > 16 {
		t.Errorf("%d records with %d in one chain", len(o.entries), longestChain(o))
	}
}

// cachingReplica has a row cache, and counts the lookups in its store.
type cachingReplica struct {
	*replica
	counted *countingStore
	gets    lookup.Gets[int]
	source  lookup.Source
}

type countingStore struct {
	engine.Store
	lookups, scans int
}

func (s *countingStore) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	s.scans++
	return s.Store.NewIterator(o)
}

func (s *countingStore) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	s.lookups += b.Len()
	s.Store.MultiGet(b, tier)
}

func (c *cachingReplica) Store() engine.Store                 { return c.counted }
func (c *cachingReplica) Cached(s engine.Store) engine.Reader { return c.gets.Reader(&c.source, s) }

// withCache gives a replica a row cache.
func (r *replica) withCache() *cachingReplica {
	rows, err := rowcache.New(1 << 20)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = rows.Close() })
	c := &cachingReplica{replica: r, counted: &countingStore{Store: r.store.Store}}
	c.gets.Rows, r.w.Replica = rows, c
	c.source.Allow(true, c.counted)
	return c
}

// turn commits the queued writes as one mutation.
func (c *cachingReplica) turn() *Mutation {
	m := c.launch()
	c.commit()
	c.source.Changed(c.gets.Rows, [][]byte{m.Batch()}, true)
	return m
}

func TestWritesToHotKeysDoNotReadTheStore(t *testing.T) {
	r := newRedisReplica(t)
	r.fillBoard()
	c := r.withCache()
	for round, score := range []string{"100.1", "100.2", "100.3", "100.4"} {
		c.counted.lookups = 0
		r.send("set", "s", score)
		r.send("hset", "h", "field", score)
		r.send("zadd", "k", score, "m100")
		r.send("rpush", "l", score)
		c.turn()
		if warm := round >= 2; warm != (c.counted.lookups == 0) {
			t.Errorf("round %d: %d lookups in the store", round, c.counted.lookups)
		}
	}
}

func TestIncrementsOfAHotCounterDoNotReadTheStore(t *testing.T) {
	c := newRedisReplica(t).withCache()
	args := (&proto.IncrRequest{Key: counterKey, Increment: 100}).AppendArgs(nil)
	for round := range 9 {
		c.counted.lookups = 0
		c.w.Write(new(session.Call), proto.CodeIncr, args)
		r := engine.ReadBatch(c.turn().Batch())
		if !r.Next() || string(r.Record().Value[engine.ValueHeaderLen:]) != strconv.Itoa(100*(round+1)) {
			t.Fatalf("round %d: the record is %q", round, r.Record().Value)
		}
		if round >= 2 && c.counted.lookups > 0 {
			t.Errorf("round %d: %d lookups in the store", round, c.counted.lookups)
		}
	}
}

// Elements that change after they were loaded are popped with their new values.
func TestPopsLoadTheNextElementsTogether(t *testing.T) {
	const n, pops, perTurn = 1000, 640, 16
	for _, end := range []struct{ push, pop, fifth string }{{"rpush", "lpop", "5"}, {"lpush", "rpop", "-6"}} {
		r := newRedisReplica(t)
		want := numbers(n)
		r.send(append([]string{end.push, "l"}, want...)...)
		r.finish()
		c := r.withCache()
		for done := 0; done < pops; done += perTurn {
			want[done+5] = "changed"
			r.send("lset", "l", end.fifth, "changed")
			c.turn()
			for range perTurn {
				r.send(end.pop, "l")
			}
			for i, op := range c.turn().Ops {
				if got := op.Reply.Append(nil, &r.env, 0); !bytes.Contains(got, []byte("\r\n"+want[done+i]+"\r\n")) {
					t.Fatalf("%s %d: got %q, want %s", end.pop, done+i, got, want[done+i])
				}
			}
		}
		if s := c.counted; s.lookups > pops/8 || s.scans > pops/64+1 {
			t.Errorf("%s: %d lookups and %d scans for %d pops", end.pop, s.lookups, s.scans, pops)
		}
	}
}
