package shard

import (
	"encoding/hex"
	"encoding/json"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest/fixture"
)

// order is what the writes of a test are ordered by: those of long ago, then the local ones, each
// behind all later ones of other clusters that came before it.
type order struct {
	of    map[string]int // by key, of what is there or was deleted
	later int            // the highest of those later than the local clock
}

func (o *order) local(op modelOp, k string) modelOp {
	run := op.run
	op.run = func(m model) string {
		o.of[k] = o.later + 1
		return run(m)
	}
	return op
}

// incoming is a write of another cluster to two keys; v empty: a deletion. at below 0 is long ago,
// above 0 almost as far ahead as is accepted, so that the local clock does not pass it in a round.
func (o *order) incoming(now time.Time, at int, v string, keys ...string) modelOp {
	stamp := now.Add(maxAhead - 100*time.Millisecond + time.Duration(at)*time.Millisecond).UnixMicro()
	if at < 0 {
		stamp = int64(1000 + at)
	}
	var m proto.DuplicateRequest
	for _, k := range keys {
		e := proto.DuplicateEntry{Timestamp: stamp, ClusterID: 7}
		if v == "" {
			e.Code, e.Args = proto.CodeRemove, proto.AppendBlobArg(nil, fixture.RawKey("h", k))
		} else {
			e.Code, e.Args = proto.CodePut, fixture.PutArgs("h", k, v)(nil)
		}
		m.Entries.AddDuplicateEntry(&e)
	}
	return modelOp{"duplicate", proto.CodeDuplicate, m.AppendArgs, func(there model) string {
		rank := at * 10
		for _, k := range keys {
			if was, ok := o.of[k]; ok && was > rank {
				continue
			}
			o.of[k] = rank
			if v == "" {
				delete(there, k)
			} else {
				there[k] = v
			}
		}
		o.later = max(o.later, rank)
		return "OK"
	}}
}

// Whatever the order in which writes of two clusters come, and wherever records lie, the newest of
// each key is there in the end.
func TestNewestWriteWins(t *testing.T) {
	t.Parallel()
	rounds := 150
	if testing.Short() || fixture.RaceEnabled {
		rounds = 30
	}
	s := newSolo(t, disk.NewMem(1), "/log", func(o *Options) { o.Limits.MaxMutation = 600 })
	for round := range rounds {
		rng := rand.New(rand.NewPCG(uint64(round), 9))
		keys := []string{"a", "b", "c"}
		o, now := &order{of: map[string]int{}}, time.Now()
		var ops []modelOp
		for i := range 20 + rng.IntN(30) {
			k, v := keys[rng.IntN(len(keys))], strconv.Itoa(i)
			if rng.IntN(4) == 0 {
				v = ""
			}
			switch rng.IntN(4) {
			case 0:
				if v == "" {
					ops = append(ops, o.local(opRemove(k), k))
				} else {
					ops = append(ops, o.local(opPut(k, v), k))
				}
			case 1:
				ops = append(ops, o.incoming(now, 1+rng.IntN(20), v, k))
			default:
				ops = append(ops, o.incoming(now, -1-rng.IntN(50), v, k, keys[rng.IntN(len(keys))]))
			}
		}
		word := make([]byte, 4*len(ops))
		for i := range word {
			word[i] = "ooOOOlrd"[rng.IntN(8)]
		}
		flips := rand.New(rand.NewPCG(uint64(round), 10)) // asked on the loop only
		play(t, s, proto.GPID{App: int32(round) + 1}, func([]byte) bool { return flips.IntN(3) > 0 }, ops, string(word))
		if t.Failed() {
			t.Fatalf("round %d", round)
		}
	}
}

// Traffic that Apache Pegasus servers sent to another cluster yields the records that they had,
// even where their own follower kept an empty record instead of a deletion.
func TestIncomingRecorded(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/duplicate.json")
	if err != nil {
		t.Fatal(err)
	}
	var recorded struct {
		Requests []struct {
			Partition int32
			Body      string
		}
		Answer  string
		Records map[string]string
	}
	if err := json.Unmarshal(text, &recorded); err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, 2)
	c.Table(1, 2, nil)
	cl := c.Dial()
	for range 2 { // repeats are what a sender is expected to do
		for _, r := range recorded.Requests {
			args, err := hex.DecodeString(r.Body)
			if err != nil {
				t.Fatal(err)
			}
			reply := cl.Call(proto.CodeDuplicate, proto.GPID{App: 1, Part: r.Partition}, 0, func(b []byte) []byte { return append(b, args...) })
			if got := hex.EncodeToString(reply.Body); reply.Code() != proto.ErrOK || got != recorded.Answer {
				t.Fatalf("answered %v %s, want %s", reply.Code(), got, recorded.Answer)
			}
		}
	}
	there := map[string]string{}
	for part := range int32(2) {
		onPartition(c.Node, proto.GPID{App: 1, Part: part}, func(p *partition) any {
			p.settle()
			it, err := p.settled().NewIterator(engine.IterOptions{Tier: engine.TierAll})
			if err != nil {
				t.Fatal(err)
			}
			defer it.Close()
			var rows engine.Rows
			if more, _, err := it.Next(&rows, engine.SliceLimit{MaxRows: 1000}); more || err != nil {
				t.Fatal(more, err)
			}
			rows.Each(func(key, value []byte) bool {
				if v, live, _ := p.FreshEnv().Live(engine.Found, value); live {
					there[hex.EncodeToString(key)] = hex.EncodeToString(v.User)
				}
				return true
			})
			return nil
		})
	}
	if len(there) != len(recorded.Records) {
		t.Errorf("%d records, want %d", len(there), len(recorded.Records))
	}
	for k, v := range recorded.Records {
		if there[k] != v {
			t.Errorf("record %s is %q, want %q", k, there[k], v)
		}
	}
}

// A write that cannot be accepted is rejected with an error on which the sender retries, and on
// which Apache Pegasus servers do not stop.
func TestIncomingRefused(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 2, nil)
	cl := c.Dial()
	g, h := fixture.PartOf(1, 2, "k")
	entry := func(change func(*proto.DuplicateEntry)) func([]byte) []byte {
		e := proto.DuplicateEntry{Timestamp: 1000, ClusterID: 7, Code: proto.CodePut, Args: fixture.PutArgs("k", "", "v")(nil)}
		change(&e)
		var m proto.DuplicateRequest
		m.Entries.AddDuplicateEntry(&e)
		return m.AppendArgs
	}
	onPartition(c.Node, g, func(p *partition) any { p.env.ClusterID = 3; return nil })
	for _, tc := range []struct {
		name string
		args func([]byte) []byte
		want proto.ErrCode
	}{
		{"a plain one", entry(func(*proto.DuplicateEntry) {}), proto.ErrOK},
		{"of a cluster with this one's ID", entry(func(e *proto.DuplicateEntry) { e.ClusterID = 3 }), proto.ErrOperationDisabled},
		{"of another kind", entry(func(e *proto.DuplicateEntry) { e.Code = proto.CodeIncr }), proto.ErrOperationDisabled},
		{"without a key", entry(func(e *proto.DuplicateEntry) { e.Args = fixture.PutArgs("", "", "v")(nil)[:9] }), proto.ErrOperationDisabled},
		{"from tomorrow", entry(func(e *proto.DuplicateEntry) { e.Timestamp = time.Now().Add(24 * time.Hour).UnixMicro() }), proto.ErrBusy},
	} {
		if r := cl.Call(proto.CodeDuplicate, g, h, tc.args); r.Code() != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, r.Code(), tc.want)
		}
	}
}

// A primary that finds nothing in its log, because the store had all of it, writes behind what
// other clusters wrote, however late by its own clock that was.
func TestWritesFollowIncomingAfterARestart(t *testing.T) {
	t.Parallel()
	for _, shared := range []bool{true, false} {
		s := newSolo(t, disk.NewMem(1), "/log")
		g, store := proto.GPID{App: 1}, mem.New(mem.Options{})
		there := time.Now().Add(maxAhead - time.Second).UnixMicro()
		var b engine.BatchBuilder
		b.Put(fixture.RawKey("h", "s"), 0, engine.Timetag(there, 7, false), []byte("theirs"))
		if err := store.Apply(1, b.Bytes()); err != nil {
			t.Fatal(err)
		}
		s.do(func() { s.sh.tables[g.App] = proto.TableSettings{AppID: g.App, Shared: shared, ClusterID: 1} })
		p := s.open(g, store)
		s.turn(func() { s.request(proto.CodePut, g, fixture.PutArgs("h", "s", "ours")) })
		s.sync()
		var get engine.GetBatch
		s.do(func() {
			p.settle()
			get.Add(fixture.RawKey("h", "s"))
			store.MultiGet(&get, engine.TierAll)
		})
		v, err := engine.ParseValue(engine.DataV1, get.Value(0))
		if err != nil || string(v.User) != "ours" {
			t.Fatalf("%q, %v", v.User, err)
		}
		if later := engine.TimetagTimestamp(v.Timetag) > there; later != shared {
			t.Errorf("table of several clusters %v: written at %d, after %d", shared, engine.TimetagTimestamp(v.Timetag), there)
		}
		s.finish()
	}
}
