package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/keycache"
	"pegasus/engine/redis/redistest"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func TestOnlyReadsOfNamedKeysGoToSecondaries(t *testing.T) {
	var allowed []string
	for _, line := range redistest.Samples("t") {
		if AtSecondary(request(t, false, line)) {
			allowed = append(allowed, strings.Fields(line)[0])
		}
	}
	for name := range strings.FieldsSeq("get hgetall lrange smembers zrange zunion xrange xread xinfo pfcount geosearch pttl dump") {
		if !slices.Contains(allowed, name) {
			t.Errorf("%s needs the primary", name)
		}
	}
	for name := range strings.FieldsSeq("set getex sort_ro hscan eval_ro evalsha_ro fcall_ro watch scan dbsize spublish xreadgroup blpop") {
		if slices.Contains(allowed, name) {
			t.Errorf("%s is allowed", name)
		}
	}
	for name, change := range map[string]func(*proto.RedisRequest){
		"a tracked read":    func(r *proto.RedisRequest) { r.Tracker.Client = 1 },
		"a blocked command": func(r *proto.RedisRequest) { r.Waiter = 1 },
		"several tags":      func(r *proto.RedisRequest) { r.CrossTag = true },
		"a watched key":     func(r *proto.RedisRequest) { *r = *request(t, true, "get k", Watched+" k token") },
		"a later write":     func(r *proto.RedisRequest) { *r = *request(t, true, "get k", "del k") },
	} {
		req := request(t, true, "get k", "hlen k")
		if !AtSecondary(req) {
			t.Fatal("a transaction of reads needs the primary")
		}
		change(req)
		if AtSecondary(req) {
			t.Errorf("%s is allowed", name)
		}
	}
}

// tagStore fails a test that reads outside the hash key "t".
type tagStore struct {
	engine.Store
	t *testing.T
}

func (s tagStore) check(raw []byte) {
	if hashKey, _, _ := engine.SplitKey(raw); string(hashKey) != "t" {
		s.t.Errorf("%q is read", raw)
	}
}

func (s tagStore) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	for i := range b.Len() {
		s.check(b.Key(i))
	}
	s.Store.MultiGet(b, tier)
}

func (s tagStore) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	s.check(o.Lower)
	return s.Store.NewIterator(o)
}

// readAsSecondary evaluates a request by an earlier time, without the state of a primary.
func (b *bench) readAsSecondary(t *testing.T, req *proto.RedisRequest, lag int64) (reply string, liveUntil int64) {
	env, store := b.env, tagStore{b.store, t}
	env.SetNow(b.now() - lag)
	env.Lag, env.Watches, env.KeyCache = lag, nil, keycache.Cache{}
	r, err := NewRead(store, store, &env, req.AppendArgs(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if state, err := r.Run(engine.TierAll, engine.SliceLimit{}); state != rrdb.Done {
		t.Fatal(state, err)
	}
	return string(r.(*read).work.Out.B), r.(rrdb.Expiring).LiveUntil()
}

// A secondary judges expiry by an earlier time than the primary, even than that of the last write.
// Unless its result is known to end in between, it must be that of the primary.
func TestResultOfAnEarlierTimeHoldsUntilLiveUntil(t *testing.T) {
	rng, b := testenv.Rand(t), newClockedBench(t)
	reads := redistest.CommandList("xpending @x g - + 10; xinfo consumers @x g; xinfo stream @x full; pttl @s; pttl @l; "+
		"hpttl @h fields 2 f g; hexists @h g; exists @h; dump @h; strlen @big; getrange @big 70000 70009; pttl @big", "t")
	for _, line := range redistest.Samples("t") {
		if AtSecondary(request(t, false, line)) && !strings.Contains(line, "rand") {
			reads = append(reads, line)
		}
	}
	writes := redistest.CommandList(redistest.SampleData+`
		set @s 11 px MS; setrange @big 70000 chunks; hset @h g 2 i 3; persist @h; hpersist @h fields 1 f; del @h
		hpexpire @h MS fields 1 f; hpexpire @h MS fields 1 g; hpexpire @h MS fields 2 f i
		hsetex @h px MS fields 1 j 4`, "t")[2:] // without the script and the library
	for key := range strings.FieldsSeq("s h e l z p g x big") {
		writes = append(writes, "pexpire {t}"+key+" MS")
	}
	compared, ending := 0, 0
	for step := range testenv.Rounds(1200) {
		b.do(strings.Replace(writes[rng.IntN(len(writes))], "MS", fmt.Sprint(1+rng.IntN(6000)), 1))
		b.advance(rng.Int64N(300))
		if rng.IntN(8) == 0 {
			b.reap(4)
		}
		lag := rng.Int64N(2500)
		for _, line := range reads {
			req := request(t, false, line)
			got, liveUntil := b.readAsSecondary(t, req, lag)
			if liveUntil != 0 && liveUntil <= b.now() {
				ending++
				continue
			}
			compared++
			if want := b.run(req); got != want {
				t.Fatalf("step %d, %s, %d ms earlier: %.200q, want %.200q", step, line, lag, got, want)
			}
		}
	}
	if ending == 0 || compared < ending {
		t.Errorf("%d results were compared, and %d had ended", compared, ending)
	}
}
