package redis

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// site is a cluster that duplicates its table.
type site struct {
	*bench
	outbox [][]byte // DUPLICATE arguments, one for each mutation
}

// sites are two clusters with one clock.
type sites [2]*site

func newSites(t testing.TB) (all sites) {
	for i := range all {
		s := &site{bench: newClockedBench(t)}
		s.env.Tombstones, s.env.Sends, s.env.ClusterID = true, true, uint8(i+1)
		s.logged = s.collect
		all[i] = s
	}
	return all
}

// collect encodes the cluster's own records as package duplicate does.
func (s *site) collect(batch *engine.BatchBuilder) {
	var m proto.DuplicateRequest
	for r := engine.ReadBatch(batch.Bytes()); r.Next(); {
		v, err := engine.ParseValue(engine.DataV1, r.Record().Value)
		if err != nil {
			s.t.Fatal(err)
		}
		put := proto.PutRequest{Key: r.Record().Key, Value: v.User, Expire: int32(v.Expire)}
		e := proto.DuplicateEntry{
			Timestamp: engine.TimetagTimestamp(v.Timetag), ClusterID: engine.TimetagCluster(v.Timetag), Code: proto.CodePut, Args: put.AppendArgs(nil),
		}
		if engine.TimetagDeleted(v.Timetag) && !v.Weak() {
			e.Code, e.Args = proto.CodeRemove, proto.AppendBlobArg(nil, put.Key)
		}
		if e.ClusterID == s.env.ClusterID {
			m.Entries.AddDuplicateEntry(&e)
		}
	}
	if m.Entries.N > 0 {
		s.outbox = append(s.outbox, m.AppendArgs(nil))
	}
}

func (s *site) receive(args []byte) {
	w := &s.work
	w.Env, w.Store, w.Tier = &s.env, s.store, engine.TierAll
	stored, ready := w.Receive(args, s.env.TimestampUS)
	var batch engine.BatchBuilder
	w.Flush(&batch)
	if !ready {
		s.apply(&batch)
		s.receive(args)
		return
	}
	_, latest, err := rrdb.Merge(&batch, &s.env, args, stored)
	if err != nil || w.Stopped() {
		s.t.Fatal(err, w.Err)
	}
	s.env.TimestampUS = max(s.env.TimestampUS, latest)
	s.apply(&batch)
}

// sendTo delivers all waiting mutations, and reports whether there were any.
func (s *site) sendTo(other *site) bool {
	waiting := s.outbox
	s.outbox = nil
	for _, args := range waiting {
		other.receive(args)
	}
	return len(waiting) > 0
}

func (all sites) advance(ms int64) {
	for _, s := range all {
		s.advance(ms)
	}
}

// settle runs duplication and the background until both are idle for some seconds.
func (all sites) settle() {
	all[0].t.Helper()
	for idle, turn := 0, 0; idle < 4; turn++ {
		if turn == 100 {
			all[0].t.Fatal("the clusters do not come to rest")
		}
		idle++
		for i, s := range all {
			s.reapAll()
			if s.env.Sends && s.sendTo(all[1-i]) {
				idle = 0
			}
		}
		all.advance(1000)
	}
}

func (all sites) requireEqual(context string, names ...string) {
	t := all[0].t
	t.Helper()
	same := func(a, b nativeRecord) bool {
		return bytes.Equal(a.raw, b.raw) && bytes.Equal(a.User, b.User) && a.Expire == b.Expire && a.Timetag == b.Timetag
	}
	if a, b := all[0].liveRecords(), all[1].liveRecords(); !slices.EqualFunc(a, b, same) {
		t.Fatalf("%s: the clusters have %d and %d records that differ", context, len(a), len(b))
	}
	for _, name := range names {
		all[0].requireWellFormed(name, context)
	}
}

func TestFormerClusterSparesKeysThatLiveOn(t *testing.T) {
	for kind := keystore.KindHash; kind <= keystore.KindStream; kind++ {
		for _, n := range []int{10, 2000} {
			for _, twoWay := range []bool{true, false} {
				if testing.Short() && n > 10 && !twoWay {
					continue // slow; make test-system runs it
				}
				context := fmt.Sprint(kind, " of ", n, ", two-way ", twoWay)
				all := newSites(t)
				former, active := all[0], all[1]
				active.env.Sends = twoWay
				former.fillKey("k", kind, n)
				former.command("pexpire", "k", 60_000)
				all.settle()

				active.command("expire", "k", 30*86400)
				all.advance(60_000)
				active.reapAll()
				want := active.describe("k")
				former.reapAll() // before it hears of the new expiry
				former.sendTo(active)
				if got := active.describe("k"); got != want || !strings.HasPrefix(got, "+"+kind.String()) {
					t.Fatalf("%s:\n got %.300q\nwant %.300q", context, got, want)
				}
				for range 3 {
					all.settle()
					all.advance(engine.TombstoneLife.Milliseconds())
				}
				if active.describe("k") != want {
					t.Fatalf("%s: the key has changed", context)
				}
				if twoWay {
					all.requireEqual(context, "k")
				}
			}
		}
	}
}

func TestLargeValuesAreDefendedInSeveralWrites(t *testing.T) {
	all := newSites(t)
	for range 20 {
		all[0].command("xadd", "k", "*", "f", strings.Repeat("v", 500_000))
	}
	all[0].command("expire", "k", 10)
	all.settle()
	all[1].command("persist", "k")
	all.advance(10_000)
	all[0].reapAll()
	all[1].logged = func(b *engine.BatchBuilder) {
		all[1].collect(b)
		if b.Len() > 3<<20 {
			t.Errorf("a mutation has %d bytes", b.Len())
		}
	}
	all.settle()
	all.requireEqual("", "k")
	all[0].script("xlen k => :20")
}

func TestOnlyTheLastWriterCountsExpiredFields(t *testing.T) {
	all := newSites(t)
	all[0].add("k", keystore.KindHash, 0, 2000, 0)
	all[0].command("hexpire", "k", 30, "fields", 2, element(0), element(1))
	all.settle()
	all.advance(29_000 - (all[0].now() - unixMillis(testNow)))
	all[1].add("k", keystore.KindHash, 2000, 2010, 0)
	all.advance(2000)
	all[0].reapAll()
	all[0].sendTo(all[1])
	all[1].script("hlen k => :2008")
	all.settle()
	all.requireEqual("", "k")
	all[0].script("hlen k => :2008")
}

// Each line has the commands before the conflict, those of one cluster, the later ones of the
// other, and the outcome.
func TestConflictRules(t *testing.T) {
	for line := range strings.Lines(strings.TrimSpace(`
sadd k a | sadd k b | sadd k c | smembers k => *3 $1 a $1 b $1 c
sadd k a b | srem k a | sadd k c | smembers k => *2 $1 b $1 c
sadd k a | sadd k b | del k | exists k => :0
sadd k a | del k | sadd k b | smembers k => *1 $1 b
hset k a 1 | hset k b 2 | hset k a 3 | hgetall k => *4 $1 a $1 3 $1 b $1 2
zadd k 1 a | zadd k 2 a 5 b | zadd k 3 a | zrange k 0 -1 withscores => *4 $1 a $1 3 $1 b $1 5
rpush k a b c | rpop k | rpush k d | lrange k 0 -1 => *3 $1 a $1 b $1 d
rpush k a | rpush k b | rpush k c | lrange k 0 -1 => *2 $1 a $1 c
xadd k 1 f v | xadd k 3 f v | xadd k 2 f v | xlen k => :3
del k | sadd k a | hset k f v | hgetall k => *2 $1 f $1 v
del k | hset k f v | sadd k a | smembers k => *1 $1 a
del k | set k v | rpush k a | lrange k 0 -1 => *1 $1 a
del k | zadd k 1 a | set k v | get k => $1 v
del k | set k v | hset k f v | hgetall k => *2 $1 f $1 v
hset k a 1 | hset k b 2 | del k | hgetall k => *2 $1 b $1 2
sadd k a | sadd k b | expire k 10 | scard k => :2`)) {
		for first := range 2 {
			all, steps := newSites(t), strings.Split(strings.TrimSpace(line), " | ")
			all[0].do(steps[0])
			all.settle()
			all[first].do(steps[1])
			all.advance(5)
			all[1-first].do(steps[2])
			all.settle()
			all.requireEqual(line, "k")
			all[0].script(steps[3])
			all[0].requireNothingLeft(line, "k")
		}
	}
}

func TestTargetOfOneWayDuplicationRepairsItsOwnCopy(t *testing.T) {
	all := newSites(t)
	all[1].env.Sends = false
	all[1].do("sadd k a b")
	all.advance(5)
	all[0].do("sadd k c")
	all.settle()
	all[1].script("scard k => :3")
}

// copyTo delivers the cluster's records in the order of its store, as a full copy does. The other
// cluster's background runs while the link pauses.
func (s *site) copyTo(other *site, all sites) {
	var batch engine.BatchBuilder
	records := s.liveRecords()
	s.outbox = nil
	for i, r := range records {
		batch.Put(r.raw, r.Expire, r.Timetag, r.User)
		if i%400 == 0 || i == len(records)-1 || bytes.HasSuffix(r.raw, []byte("\x00h")) {
			s.collect(&batch)
			batch.Reset()
			s.sendTo(other)
			all.advance(3000)
			other.reapAll()
		}
	}
}

func TestRepairSparesAKeyThatIsStillArriving(t *testing.T) {
	for kind := keystore.KindHash; kind <= keystore.KindStream; kind++ {
		for variant := range 4 {
			all, source := newSites(t), newClockedBench(t)
			all[0].env.Sends = variant%2 == 0
			all[0].do("sadd k m") // leaves this cluster's tombstone in place of the head
			all[0].do("del k")
			all[0].sendTo(all[1])
			all.advance(5)
			source.fillKey("k", kind, []int{900, 2500}[variant/2])
			source.command("hpersist", "k", "fields", 1, element(0))
			source.copyKeyTo(all[1].bench, "k")
			all[1].reapAll()
			want := all[1].describe("k")
			all[1].copyTo(all[0], all)
			all.settle()
			for i, s := range all {
				if got := s.describe("k"); got != want {
					t.Fatalf("%v, variant %d, cluster %d:\n got %.300q\nwant %.300q", kind, variant, i+1, got, want)
				}
			}
		}
	}
}

func TestNativeValueBesideAHashIsNoConflict(t *testing.T) {
	all := newSites(t)
	all[0].do("hset k f v")
	all[0].nativePut("k", 0, "", "first")
	all.settle()
	all[1].nativePut("k", 0, "", "second", "\x00other", "")
	all.settle()
	for _, s := range all {
		value, _ := s.nativeGet("k", "")
		if field, _ := s.nativeGet("k", "f"); value != "second" || field != "v" {
			t.Errorf("value %q, field %q", value, field)
		}
	}
}

func TestReapPassesAnyNumberOfTombstones(t *testing.T) {
	b := newSites(t)[0]
	b.logged = nil
	b.script("xadd k 1 f v => $3 1-0\npexpire k 5 => :1\nwait 10")
	var batch engine.BatchBuilder
	for _, r := range b.liveRecords() {
		if bytes.Contains(r.raw, []byte("redis:due")) {
			for i := range 110_000 {
				b.env.Remove(&batch, fmt.Append(slices.Clone(r.raw), i))
			}
		}
	}
	b.apply(&batch)
	b.reap(3)
	if len(b.liveRecords()) > 0 {
		t.Error("the expired stream is left")
	}
}

var conflictSeeds = flag.Uint64("conflict-seeds", 150, "seeds of TestClustersConvergeOnWellFormedKeys")

// Clients write the same keys in both clusters, while the background and the links lag.
func TestClustersConvergeOnWellFormedKeys(t *testing.T) {
	for seed := range testenv.Rounds(*conflictSeeds) {
		r, all := rand.New(rand.NewPCG(seed, 2)), newSites(t)
		name, log := []string{"k", "{t}k"}[seed%2], fmt.Sprint("seed ", seed)
		for range 40 {
			i := r.IntN(2)
			s, step := all[i], ""
			switch op := r.IntN(20); {
			case op < 8:
				step = s.changeRandomly(r, name)
			case op < 10:
				kind, n := keystore.KindHash+keystore.Kind(r.IntN(5)), []int{3, 3, 3, 20, 20, 300, 1100, 4200}[r.IntN(7+int(seed%8/7))]
				step = fmt.Sprint("fill ", kind, n)
				if op == 8 {
					s.command("del", name)
					s.fillKey(name, kind, n)
					all[1-i].advance(s.now() - all[1-i].now())
				} else {
					source := newClockedBench(t)
					source.advance(s.now() - source.now())
					source.fillKey(name, kind, n)
					source.copyKeyTo(s.bench, name)
					step += " in pieces"
				}
			case op < 13:
				step = fmt.Sprint("reap ", s.reap([]int{1, 2, 1000}[r.IntN(3)]))
			case op < 15:
				all.advance(r.Int64N(3000))
				step = "wait"
			case op < 17:
				step = fmt.Sprint("send all ", s.sendTo(all[1-i]))
			case len(s.outbox) > 0: // out of order, and perhaps twice
				at := r.IntN(len(s.outbox))
				step = fmt.Sprint("send ", at)
				all[1-i].receive(s.outbox[at])
				if op > 17 {
					s.outbox = slices.Delete(s.outbox, at, at+1)
				}
			}
			all.advance(1)
			log += fmt.Sprintf("\n%d: %s", i+1, step)
		}
		all.settle()
		all.requireEqual(log, name)
		all[0].requireNothingLeft(log, name)
	}
}
