package lookup

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rowcache"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/readlane"
)

// replica owns a store of which some records have to be read from storage.
type replica struct {
	engine.Store
	refs, asked int
	away        bool
	cold        map[string]bool
}

func (r *replica) Readable() engine.Store {
	if r.away {
		return nil
	}
	return r
}
func (r *replica) Hold()    { r.refs++ }
func (r *replica) Release() { r.refs-- }

func (r *replica) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	r.Store.MultiGet(b, tier)
	for i := range b.Len() {
		r.asked++
		if tier == engine.TierCache && r.cold[string(b.Key(i))] {
			b.SetOutcome(i, engine.WouldBlock, nil)
		}
	}
}

func (r *replica) set(t testing.TB, key, value string) {
	t.Helper()
	var b engine.BatchBuilder
	b.Put([]byte(key), 0, 0, []byte(value))
	if err := r.Apply(r.AppliedDecree()+1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
}

// desk is a loop with gets, and a lane that the test steps.
type desk struct {
	Gets[string] // the name under which a get is answered
	rows         *rowcache.Cache
	answers      map[string]string
	lane         []readlane.Job
	now          int64
}

func newDesk(t testing.TB, cached bool) *desk {
	d := &desk{answers: map[string]string{}}
	if cached {
		var err error
		if d.rows, err = rowcache.New(rowcache.MinBytes); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = d.rows.Close() })
	}
	d.Config = Config[string]{
		Rows: d.rows, Clock: func() int64 { d.now++; return d.now },
		Congested: func() bool { return false },
		Cost:      func(*string) time.Duration { return 0 },
		Lane:      func(j readlane.Job) { d.lane = append(d.lane, j) },
		Answer: func(b *Batch[string]) (bytes int) {
			for i, name := range b.Calls {
				switch b.Outcome(i) {
				case engine.WouldBlock:
					b.Defer(&d.Gets, i)
				case engine.Found:
					v, err := engine.ParseValue(engine.DataV1, b.Value(i))
					if err != nil {
						t.Error(err)
					}
					d.answers[name] = string(v.User)
					bytes += len(b.Value(i))
				default:
					d.answers[name] = "-"
				}
			}
			return bytes
		},
		Refuse: func(name *string, code proto.ErrCode) { d.answers[*name] = code.String() },
	}
	return d
}

// work has the lane do what it was given.
func (d *desk) work() {
	jobs := d.lane
	d.lane = nil
	for _, j := range jobs {
		j.Hold()
		j.Run(0)
		j.Finish()
		j.Release()
	}
}

func TestColdGetsOfLargeValuesGetSmallJobs(t *testing.T) {
	d := newDesk(t, false)
	d.Flow = func(*string) *fairshare.Flow { return nil }
	d.Cost = func(name *string) time.Duration { return map[string]time.Duration{"large": jobCost / 2}[*name] }
	var b Batch[string]
	source := &Source{Owner: &replica{Store: mem.New(mem.Options{})}}
	for i, name := range []string{"large", "small", "large", "large", "small"} {
		b.add(source, []byte(name), name)
		b.Defer(&d.Gets, i)
	}
	var jobs []string
	for _, job := range d.cold {
		jobs = append(jobs, fmt.Sprint(job.Calls, job.Bulky()))
	}
	if got, want := fmt.Sprint(jobs), "[[large large] true [small small] false [large] true]"; got != want {
		t.Errorf("the jobs are %s, want %s", got, want)
	}
}

// Gets of several replicas find what was written last, whether it is cached, in memory or on
// storage, while writes go on.
func TestGetsFindWhatWasWrittenLast(t *testing.T) {
	for _, cached := range []bool{false, true} {
		t.Run(fmt.Sprint("rows=", cached), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, 2))
			d := newDesk(t, cached)
			replicas, sources := make([]*replica, 3), make([]Source, 3)
			want := map[string]string{}
			for i := range replicas {
				replicas[i] = &replica{Store: mem.New(mem.Options{}), cold: map[string]bool{}}
				sources[i].Owner = replicas[i]
				sources[i].Allow(cached, replicas[i])
			}
			asked := 0
			for range 300 {
				expected := map[string]string{}
				for range rng.IntN(20) {
					r := rng.IntN(3)
					key := "k" + strconv.Itoa(rng.IntN(10))
					id := strconv.Itoa(r) + key
					if rng.IntN(5) == 0 && len(d.Waiting()) == 0 {
						value := strconv.Itoa(rng.IntN(1e6))
						var b engine.BatchBuilder
						b.Put([]byte(key), 0, 0, []byte(value))
						replicas[r].set(t, key, value)
						sources[r].Changed(d.rows, [][]byte{b.Bytes()}, rng.IntN(2) == 0)
						replicas[r].cold[key] = rng.IntN(2) == 0
						want[id] = value
					}
					name := strconv.Itoa(asked)
					asked++
					d.Add(&sources[r], []byte(key), name)
					expected[name] = want[id]
					if want[id] == "" {
						expected[name] = "-"
					}
				}
				n := len(d.Waiting())
				if got := d.Run(1); got != n {
					t.Fatalf("%d gets were run, %d waited", got, n)
				}
				d.work()
				for name, value := range expected {
					if d.answers[name] != value {
						t.Fatalf("get %s: %q, want %q", name, d.answers[name], value)
					}
				}
				clear(d.answers)
			}
			for i, r := range replicas {
				if r.refs != 0 {
					t.Errorf("replica %d is held %d times", i, r.refs)
				}
			}
			if stats := d.rows.Stats(); cached && stats.Hits == 0 {
				t.Error("no get was answered from the cache")
			}
		})
	}
}

// A replica that has left, or settings under which rows may change by themselves, end what is
// cached.
func TestRowsOfASourceEnd(t *testing.T) {
	d := newDesk(t, true)
	r := &replica{Store: mem.New(mem.Options{})}
	s := Source{Owner: r}
	s.Allow(true, r)
	r.set(t, "k", "old")
	get := func() string {
		d.Add(&s, []byte("k"), "it")
		d.Run(1)
		return d.answers["it"]
	}
	for range 3 {
		if got := get(); got != "old" {
			t.Fatalf("%q", got)
		}
	}
	if r.asked != 1 {
		t.Errorf("the store was asked %d times", r.asked)
	}
	r.set(t, "k", "new") // by a compaction, say: nobody told the cache
	s.Allow(false, r)
	if got := get(); got != "new" {
		t.Errorf("%q without a cache", got)
	}
	s.Allow(true, r)
	if got := get(); got != "new" {
		t.Errorf("%q with a new one", got)
	}
}

// Large values make the next batch smaller, and refused gets are answered.
func TestLimitFollowsValues(t *testing.T) {
	d := newDesk(t, false)
	r := &replica{Store: mem.New(mem.Options{}), cold: map[string]bool{"cold": true}}
	s := Source{Owner: r}
	r.set(t, "large", string(make([]byte, getBytes/16)))
	r.set(t, "small", "v")
	r.set(t, "cold", "v")
	for _, tc := range []struct {
		key   string
		limit int
	}{{"small", 8}, {"small", 16}, {"small", 32}, {"large", 15}, {"small", 30}} {
		d.Add(&s, []byte(tc.key), tc.key)
		d.Run(1)
		if d.Limit != tc.limit {
			t.Errorf("after a %s value the limit is %d, want %d", tc.key, d.Limit, tc.limit)
		}
	}
	if kept := d.Kept(); kept > engine.MaxKept {
		t.Errorf("%d bytes kept", kept)
	}
	d.Add(&s, []byte("cold"), "cold")
	d.Run(1)
	d.lane[0].Refuse(proto.ErrBusy)
	if d.answers["cold"] != proto.ErrBusy.String() {
		t.Errorf("refused: %q", d.answers["cold"])
	}
}

func TestGetsAllocateNothing(t *testing.T) {
	d := newDesk(t, false)
	d.Answer = func(b *Batch[string]) int {
		for i := range b.Calls {
			if b.Outcome(i) == engine.WouldBlock {
				b.Defer(&d.Gets, i)
			}
		}
		return 0
	}
	r := &replica{Store: mem.New(mem.Options{}), cold: map[string]bool{"cold": true}}
	s := Source{Owner: r}
	r.set(t, "warm", "v")
	r.set(t, "cold", "v")
	key := [][]byte{[]byte("warm"), []byte("cold")}
	turn := func() {
		for i := range 16 {
			d.Add(&s, key[i%2], "")
		}
		d.Run(1)
		for _, j := range d.lane {
			j.Hold()
			j.Run(0)
			j.Finish()
			j.Release()
		}
		d.lane = d.lane[:0]
	}
	turn()
	if n := testing.AllocsPerRun(100, turn); n > 0 {
		t.Errorf("%v allocations per turn", n)
	}
}
