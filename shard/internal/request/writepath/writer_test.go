package writepath

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/internal/request/session"
)

// replica commits what it is proposed when it is told to.
type replica struct {
	t        *testing.T
	w        Writer
	env      rrdb.Env
	store    *coldStore
	refs     int
	lane     []readlane.Job
	proposed []*Mutation
	now      int64
	timer    func()
}

// coldStore has some of its records on storage.
type coldStore struct {
	engine.Store
	rng *rand.Rand
}

func (s *coldStore) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	s.Store.MultiGet(b, tier)
	for i := range b.Len() {
		if tier == engine.TierCache && s.rng.IntN(3) == 0 {
			b.SetOutcome(i, engine.WouldBlock, nil)
		}
	}
}

// NewIterator may find that the records of a range are on storage.
func (s *coldStore) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	it, err := s.Store.NewIterator(o)
	return coldIterator{it, o.Tier == engine.TierCache && s.rng.IntN(3) == 0}, err
}

type coldIterator struct {
	engine.Iterator
	cold bool
}

func (it coldIterator) Next(rows *engine.Rows, l engine.SliceLimit) (more bool, o engine.Outcome, err error) {
	if it.cold {
		return false, engine.WouldBlock, nil
	}
	return it.Iterator.Next(rows, l)
}

func newReplica(t *testing.T, rng *rand.Rand) *replica {
	r := &replica{t: t, store: &coldStore{mem.New(mem.Options{}), rng}}
	r.env = rrdb.Env{GPID: proto.GPID{App: 1}, DataVersion: engine.DataV1, PartitionVersion: -1, Limits: rrdb.DefaultLimits, NowEpoch: 1}
	now := int64(1e15)
	r.w = Writer{Replica: r, Flow: &fairshare.NewLedger(new(fairshare.Activity)).Account(1).Writes, Shard: &Shard{
		Yield: func(w *Writer, _ bool) { w.Resume() },
		Wall:  func() int64 { now++; return now }, Lane: func(j readlane.Job) { r.lane = append(r.lane, j) }, MaxMutation: 200, MaxQueued: 1000,
		Now: func() int64 { return r.now }, After: func(_ time.Duration, fn func()) { r.timer = fn },
	}}
	return r
}

func (r *replica) Propose() {
	if r.w.Current == nil {
		return
	}
	m, launched := r.w.Launch()
	if !launched {
		return
	}
	m.Tokens[0] = r.w.Shard.Token()
	r.proposed = append(r.proposed, m)
}

func (r *replica) Pending()                            {}
func (r *replica) Evaluable() (bool, proto.ErrCode)    { return true, proto.ErrOK }
func (r *replica) Applied(proto.Decree) bool           { return true }
func (r *replica) Stalled() bool                       { return false }
func (r *replica) Store() engine.Store                 { return r.store }
func (r *replica) Cached(s engine.Store) engine.Reader { return s }
func (r *replica) FreshEnv() *rrdb.Env                 { return &r.env }
func (r *replica) Timestamp() int64                    { return 0 }
func (r *replica) Reign() int                          { return 0 }
func (r *replica) StoreFailed(err error)               { r.t.Error(err) }
func (r *replica) Tell(*session.Call, *rrdb.Reply, *proto.RedisRequest, ...redis.Event) bool {
	return false
}
func (r *replica) TrackReads(*redis.Access) {}
func (r *replica) Fits(bytes int) bool      { return bytes <= 16<<20 }
func (r *replica) LacksSpace() bool         { return false }
func (r *replica) Due(int64)                {}
func (r *replica) Skipped([]redis.DueHash)  {}
func (r *replica) Hold()                    { r.refs++ }
func (r *replica) Release()                 { r.refs-- }

// commit applies the oldest mutation in flight.
func (r *replica) commit() {
	m := r.proposed[0]
	r.proposed = r.proposed[1:]
	if err := r.store.Apply(r.store.AppliedDecree()+1, m.Batch()); err != nil {
		r.t.Fatal(err)
	}
	if _, ok := r.w.Land(m.Tokens[0]); !ok {
		r.t.Fatalf("mutation %d is not the oldest", m.Tokens[0])
	}
}

func (r *replica) runLaneJobs() {
	jobs := r.lane
	r.lane = nil
	for _, j := range jobs {
		j.Hold()
		j.Run(0)
		j.Finish()
		j.Release()
	}
}

// Counters that are set and incremented come to what the same operations do one after the other,
// whatever of the records is in memory, on storage, or in mutations that are not committed yet.
func TestOperationsSeeWritesInFlight(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 3))
		r := newReplica(t, rng)
		want := map[string]int64{}
		var list []string
		var c session.Call
		run := func(key string, words ...string) {
			m := proto.RedisRequest{HashKey: []byte(key)}
			var all [][]byte
			for _, w := range words {
				all = append(all, []byte(w))
			}
			m.Commands = resp.AppendCommand(nil, all...)
			r.w.Write(&c, proto.CodeRedisWrite, m.AppendArgs(nil))
		}
		for range 500 {
			key := "k" + strconv.Itoa(rng.IntN(4))
			raw := engine.AppendKey(nil, []byte(key), nil)
			switch rng.IntN(9) {
			case 6:
				run(key, "incrby", key, "7")
				want[key] += 7
			case 7:
				v := strconv.Itoa(rng.IntN(5))
				run("list", "rpush", "list", v)
				list = append(list, v)
			case 8: // it reads all of the list
				v := strconv.Itoa(rng.IntN(5))
				run("list", "lrem", "list", "1", v)
				if i := slices.Index(list, v); i >= 0 {
					list = slices.Delete(list, i, i+1)
				}
			case 0:
				n := rng.Int64N(1000)
				put := proto.PutRequest{Key: raw, Value: strconv.AppendInt(nil, n, 10)}
				r.w.Write(&c, proto.CodePut, put.AppendArgs(nil))
				want[key] = n
			case 1, 2, 3:
				incr := proto.IncrRequest{Key: raw, Increment: rng.Int64N(9) + 1}
				r.w.Write(&c, proto.CodeIncr, incr.AppendArgs(nil))
				want[key] += incr.Increment
			case 4: // a turn ends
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
			r.runLaneJobs()
			for len(r.proposed) > 0 {
				r.commit()
			}
		}
		for key, n := range want {
			var b engine.GetBatch
			b.Add(engine.AppendKey(nil, []byte(key), nil))
			r.store.MultiGet(&b, engine.TierAll)
			v, err := engine.ParseValue(engine.DataV1, b.Value(0))
			if err != nil || string(v.User) != strconv.FormatInt(n, 10) {
				t.Errorf("seed %d: %s is %q (%v), want %d", seed, key, v.User, err, n)
			}
		}
		if got := r.list("list"); !slices.Equal(got, list) {
			t.Errorf("seed %d: the list is %q, want %q", seed, got, list)
		}
		if r.refs != 0 || r.w.Shard.ColdReads == 0 {
			t.Errorf("seed %d: held %d times, %d reads from storage", seed, r.refs, r.w.Shard.ColdReads)
		}
	}
}

// list returns the elements of a list of Redis.
func (r *replica) list(key string) (all []string) {
	m := proto.RedisRequest{HashKey: []byte(key), Commands: resp.AppendCommand(nil, []byte("lrange"), []byte(key), []byte("0"), []byte("-1"))}
	w := redis.Work{Tx: keystore.Tx{Stored: keystore.Stored{Store: r.store, Tier: engine.TierAll}, Env: &r.env}}
	w.Evaluate(&m)
	lines := strings.Split(strings.TrimSuffix(string(w.Out.B), "\r\n"), "\r\n")
	for i := 2; i < len(lines); i += 2 {
		all = append(all, lines[i])
	}
	return all
}

// Timestamps only grow, also after a merge that brought later ones and when the clock goes back.
func TestTimestampsOnlyGrow(t *testing.T) {
	r := newReplica(t, rand.New(rand.NewPCG(1, 1)))
	r.w.Restore(2e15)
	last := r.w.Stamp()
	if last != 2e15+1 {
		t.Errorf("after a restart that found 2e15: %d", last)
	}
	r.w.Write(&session.Call{}, proto.CodePut, (&proto.PutRequest{Key: engine.AppendKey(nil, []byte("k"), nil)}).AppendArgs(nil))
	if m := r.w.Current; m.Timestamp <= last || r.w.CompleteUntil() != m.Timestamp-1 {
		t.Errorf("mutation at %d after %d, complete until %d", m.Timestamp, last, r.w.CompleteUntil())
	}
}

// A merge of later writes raises the timestamp of a mutation, but not of the records already in it,
// which must still count as incomplete.
func TestCompleteUntilIgnoresATimestampRaisedByAMerge(t *testing.T) {
	r := newReplica(t, rand.New(rand.NewPCG(1, 1)))
	key := engine.AppendKey(nil, []byte("k"), nil)
	put := proto.PutRequest{Key: key, Value: []byte("v")}
	r.w.Write(&session.Call{}, proto.CodePut, put.AppendArgs(nil))
	local := r.w.Current.Timestamp
	e := proto.DuplicateEntry{Timestamp: local + 5e6, ClusterID: 7, Code: proto.CodePut, Args: put.AppendArgs(nil)}
	var m proto.DuplicateRequest
	m.Entries.AddDuplicateEntry(&e)
	r.w.Merge(&session.Call{}, m.AppendArgs(nil), e.Timestamp)
	if got := r.w.Current.Timestamp; got <= e.Timestamp {
		t.Errorf("the mutation is of %d, what was merged of %d", got, e.Timestamp)
	}
	if until := r.w.CompleteUntil(); until >= local {
		t.Errorf("complete until %d, with a write of %d under way", until, local)
	}
}
