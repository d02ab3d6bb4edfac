package shard

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/txnwire"
	"pegasus/shard/nodetest/fixture"
)

// expiryRig is a primary whose log waits for finish, and whose keys expire at deadline.
type expiryRig struct {
	*reaperRig
	gated    *gatedStore
	deadline time.Time
}

// gatedStore sends all reads to a lane while it is cold, and stops the next one there.
type gatedStore struct {
	*mem.Store
	cold          atomic.Bool
	stopped, goOn chan struct{}
}

func (s *gatedStore) wait() {
	if s.cold.CompareAndSwap(true, false) {
		s.stopped <- struct{}{}
		<-s.goOn
	}
}

// MultiGet stops after the lookup of one key. Other reads stop before they have their view.
func (s *gatedStore) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	if tier == engine.TierAll && b.Len() > 1 {
		s.wait()
	}
	s.Store.MultiGet(b, tier)
	if tier == engine.TierAll {
		s.wait()
	}
}

func (s *gatedStore) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	if o.Tier == engine.TierAll {
		s.wait()
	}
	return s.Store.NewIterator(o)
}

func (s *gatedStore) Snapshot() (engine.Snapshot, error) {
	s.wait()
	return s.Store.Snapshot()
}

func newExpiryRig(t *testing.T) *expiryRig {
	s := newSoloWithClock(t, clustertime.New(), disk.NewMem(1), "/log", func(o *Options) { o.Rows = 0 })
	s.node.cluster.Raise(clusterversion.Latest)
	g := &gatedStore{stopped: make(chan struct{}, 1), goOn: make(chan struct{})}
	g.Store = mem.New(mem.Options{
		WouldBlock: func([]byte) bool { return g.cold.Load() },
		Now:        func() uint32 { return engine.EpochSeconds(s.node.clock.Read().Micros) },
	})
	t.Cleanup(func() { close(g.goOn) })
	r := &expiryRig{reaperRig: &reaperRig{solo: s, t: t, store: g.Store}, gated: g}
	r.p, r.deadline = s.open(solo1, g), time.Now().Add(time.Hour).Truncate(time.Second)
	return r
}

// jump sets the cluster time relative to the deadline.
func (r *expiryRig) jump(to time.Duration) {
	r.setTime(time.Until(r.deadline)+to, proto.ClockConfirmed)
	var now int64
	testenv.Eventually(r.t, "the loop has the time", func() bool {
		r.do(func() { now = r.sh.loop.WallMicros() })
		return now >= r.deadline.Add(to-time.Second).UnixMicro()
	})
}

type expiryRequest struct {
	code proto.Code
	args func([]byte) []byte
}

// command returns a Redis command on the hash key k. @ stands for the deadline.
func (r *expiryRig) command(code proto.Code, line string) expiryRequest {
	words := strings.Fields(strings.ReplaceAll(line, "@", fmt.Sprint(r.deadline.UnixMilli())))
	return expiryRequest{code, fixture.RedisArgs("k", words...)}
}

func (r *expiryRig) write(line string) expiryRequest { return r.command(proto.CodeRedisWrite, line) }
func (r *expiryRig) read(line string) expiryRequest  { return r.command(proto.CodeRedisRead, line) }

func (r *expiryRig) putExpiring(hashKey, sortKey string) expiryRequest {
	m := proto.PutRequest{Key: fixture.RawKey(hashKey, sortKey), Value: []byte("1"), Expire: int32(engine.EpochSeconds(r.deadline.UnixMicro()))}
	return expiryRequest{proto.CodePut, m.AppendArgs}
}

func (r *expiryRig) send(q expiryRequest) (seq int32) {
	r.turn(func() { seq = r.request(q.code, solo1, q.args) })
	return seq
}

// propose sends a write, and returns when it waits for the log. It may need a lane first.
func (r *expiryRig) propose(q expiryRequest) (seq int32) {
	seq = r.send(q)
	testenv.Eventually(r.t, "the write is evaluated", func() (done bool) {
		r.deliver()
		r.do(func() { done = r.p.writes.Queue.Len() == 0 })
		return done
	})
	return seq
}

// run sends requests and completes each.
func (r *expiryRig) run(list ...expiryRequest) (last int32) {
	r.t.Helper()
	for _, q := range list {
		last = r.send(q)
		r.await(last)
		r.want(last, proto.ErrOK)
	}
	return last
}

func (r *expiryRig) answered(seq int32) (ok bool) {
	r.do(func() { _, ok = r.replies[seq] })
	return ok
}

// await completes log writes and lane jobs until a request is answered.
func (r *expiryRig) await(seq int32) {
	r.t.Helper()
	testenv.Eventually(r.t, "a reply", func() bool {
		r.sync()
		r.deliver()
		return r.answered(seq)
	})
}

func (r *expiryRig) deliver() {
	for len(r.box) > 0 {
		if m := <-r.box; !r.aside(m) {
			r.turn(func() { m.deliver(r.sh) })
		}
	}
}

// sendCold sends a request, and returns when it has stopped in a lane.
func (r *expiryRig) sendCold(q expiryRequest) (seq int32) {
	r.turn(func() {
		r.p.settle()
		r.gated.cold.Store(true)
		seq = r.request(q.code, solo1, q.args)
	})
	<-r.gated.stopped
	return seq
}

func (r *expiryRig) resume() { r.gated.goOn <- struct{}{} }

func (r *expiryRig) heldReads() (n int) {
	r.do(func() {
		if r.p.held != nil {
			n = len(r.p.held.list)
		}
	})
	return n
}

func (r *expiryRig) value(seq int32) string {
	r.t.Helper()
	r.want(seq, proto.ErrOK)
	var m proto.ReadResponse
	if err := m.DecodeResult(r.replies[seq].Body); err != nil {
		r.t.Fatal(err)
	}
	return strings.Join(strings.Fields(string(m.Value)), " ")
}

func getOf(hashKey, sortKey string) expiryRequest {
	return expiryRequest{proto.CodeGet, fixture.KeyArgs(hashKey, sortKey)}
}

func scanOfK(batch int32) expiryRequest {
	m := proto.GetScannerRequest{Start: fixture.RawKey("k", ""), StartInclusive: true, Stop: engine.AppendNextHashKey(nil, []byte("k")), BatchSize: batch}
	return expiryRequest{proto.CodeGetScanner, m.AppendArgs}
}

// nativeReads returns every kind of native read of the hash key k.
func nativeReads() map[string]expiryRequest {
	keys := proto.MultiGetRequest{HashKey: []byte("k")}
	keys.SortKeys.AddBlob(nil)
	keys.SortKeys.AddBlob([]byte("f"))
	var batch proto.BatchGetRequest
	for _, key := range [][2]string{{"other", ""}, {"k", ""}, {"k", "f"}} {
		batch.Keys.AddFullKey(proto.FullKey{HashKey: []byte(key[0]), SortKey: []byte(key[1])})
	}
	return map[string]expiryRequest{
		"get":             getOf("k", ""),
		"ttl":             {proto.CodeTTL, fixture.KeyArgs("k", "")},
		"multi_get":       {proto.CodeMultiGet, keys.AppendArgs},
		"multi_get range": {proto.CodeMultiGet, (&proto.MultiGetRequest{HashKey: []byte("k"), StartInclusive: true}).AppendArgs},
		"batch_get":       {proto.CodeBatchGet, batch.AppendArgs},
		"sortkey_count":   {proto.CodeSortkeyCount, func(b []byte) []byte { return proto.AppendBlobArg(b, []byte("k")) }},
		"scan":            scanOfK(100),
	}
}

// ifKExists is a transaction that writes k/f if k exists.
func ifKExists() expiryRequest {
	var m txnwire.Request
	m.If = m.If.Append(&txnwire.Op{Kind: txnwire.Check, Key: fixture.RawKey("k", ""), Check: proto.CheckExist})
	m.Then = m.Then.Append(&txnwire.Op{Kind: txnwire.Put, Key: fixture.RawKey("k", "f"), Value: []byte("2")})
	return expiryRequest{proto.CodeTransaction, m.AppendArgs}
}

// persistK is an incr that removes the expiry of k.
func persistK() expiryRequest {
	return expiryRequest{proto.CodeIncr, (&proto.IncrRequest{Key: fixture.RawKey("k", ""), Increment: 1, Expire: -1}).AppendArgs}
}

func TestReadsWaitForAWriteThatHasFoundTheirKeyAlive(t *testing.T) {
	t.Parallel()
	redisCase := func(lines ...string) func(*expiryRig) []expiryRequest {
		return func(r *expiryRig) (list []expiryRequest) {
			for _, line := range lines {
				list = append(list, r.write(line))
			}
			return list
		}
	}
	nativeCase := func(list ...expiryRequest) func(*expiryRig) []expiryRequest {
		return func(r *expiryRig) []expiryRequest { return append([]expiryRequest{r.putExpiring("k", "")}, list...) }
	}
	mutate := proto.CheckAndMutateRequest{HashKey: []byte("k"), CheckType: proto.CheckExist}
	mutate.Mutations.AddMutation(proto.Mutation{Op: proto.MutatePut, SortKey: []byte("f"), Value: []byte("2")})
	withHeads := expiryRequest{proto.CodeRedisWrite, fixture.RedisArgs("set", "sadd", "set", "m")}
	for name, writes := range map[string]func(*expiryRig) []expiryRequest{
		"string":           redisCase("set k 1 pxat @", "getex k persist"),
		"set":              redisCase("sadd k f", "pexpireat k @", "persist k"),
		"stream":           redisCase("xadd k 1 f v", "pexpireat k @", "persist k"),
		"field":            redisCase("hset k f 1 g 1", "hpexpireat k @ fields 1 f", "hpersist k fields 1 f"),
		"lease":            redisCase("set k 1 pxat @", "eval return(redis.call('get','k')and(redis.call('set','{k}x',1))) 1 k"),
		"incr":             nativeCase(persistK()),
		"incr beside sets": nativeCase(withHeads, persistK()),
		"check_and_set":    nativeCase(expiryRequest{proto.CodeCheckAndSet, fixture.CasArgs("k", "", "1", "2")}),
		"check_and_mutate": nativeCase(expiryRequest{proto.CodeCheckAndMutate, mutate.AppendArgs}),
		"transaction":      nativeCase(ifKExists()),
	} {
		t.Run(name, func(t *testing.T) {
			r := newExpiryRig(t)
			list, reads := writes(r), nativeReads()
			var get txnwire.Request
			get.Then = get.Then.Append(&txnwire.Op{Kind: txnwire.Get, Key: fixture.RawKey("k", "")})
			reads["transaction"] = expiryRequest{proto.CodeTransactionRead, get.AppendArgs}
			reads["exists"], reads["write without effect"] = r.read("exists k {k}x"), r.write("exists k {k}x")
			reads["key count"] = expiryRequest{proto.CodeRedisRead, fixture.RedisArgs("", "keycount", "")}
			reads["string"] = expiryRequest{proto.CodeGet, func(b []byte) []byte { return redis.AppendStringArg(b, []byte("k"), []byte("k")) }}
			r.run(list[:len(list)-1]...)
			r.propose(list[len(list)-1])
			r.jump(time.Minute)
			sent := map[string]int32{}
			for kind, q := range reads {
				if sent[kind] = r.send(q); r.answered(sent[kind]) {
					t.Errorf("%s is answered before the write is committed", kind)
				}
			}
			for kind, seq := range sent {
				r.await(seq)
				again := r.run(reads[kind])
				if got, want := r.replies[seq].Body, r.replies[again].Body; !bytes.Equal(got, want) {
					t.Errorf("%s returns %q, and later %q", kind, got, want)
				}
			}
		})
	}
}

func TestReadsOfOtherKeysSeeTheirExpiryWithoutWaiting(t *testing.T) {
	t.Parallel()
	for _, write := range []expiryRequest{persistK(), ifKExists(), {proto.CodeRedisWrite, fixture.RedisArgs("k", "persist", "k")}} {
		r := newExpiryRig(t)
		r.run(r.putExpiring("k", ""), r.putExpiring("other", ""))
		r.jump(-9 * time.Second)
		r.propose(write)
		if got := r.value(r.send(getOf("k", ""))); got != "1" {
			t.Errorf("%v: before the deadline the key has %q", write.code, got)
		}
		r.jump(time.Minute)
		if r.answered(r.send(getOf("k", ""))) {
			t.Errorf("%v: the read of its key has not waited", write.code)
		}
		if got := r.value(r.send(getOf("other", ""))); got != "" {
			t.Errorf("%v: the expired key has %q", write.code, got)
		}
	}
}

func TestReadDoesNotWaitForLaterWrites(t *testing.T) {
	t.Parallel()
	r := newExpiryRig(t)
	r.run(r.write("set k 1 pxat @"))
	r.propose(r.write("pexpire k 7200000"))
	r.jump(time.Minute)
	get, exists := r.send(getOf("k", "")), r.send(r.read("exists k"))
	renewal := r.propose(r.write("persist k"))
	r.jump(2 * time.Hour)
	r.turn(func() { r.written() })
	if r.answered(renewal) || r.value(get) != "1" || r.value(exists) != ":1" {
		t.Errorf("the second renewal is answered: %v; the reads return %q and %q", r.answered(renewal), r.value(get), r.value(exists))
	}
}

func TestHeldReadEndsAtItsDeadlineOrWithThePrimary(t *testing.T) {
	t.Parallel()
	r := newExpiryRig(t)
	r.run(r.putExpiring("k", ""))
	r.propose(persistK())
	r.jump(time.Minute)
	impatient, patient := r.send(getOf("k", "")), r.send(getOf("k", ""))
	if r.heldReads() != 2 {
		t.Fatal("the reads do not wait")
	}
	r.turn(func() {
		r.p.held.list[0].dest.Until = 1
		r.p.resumeReads()
	})
	r.want(impatient, proto.ErrBusy)
	r.turn(func() {
		r.p.assigned.Restore(2)
		r.p.assigned.Assign(consensus.Config{Ballot: 2, Primary: proto.NodeID{9}})
		r.p.assigned.adopt()
	})
	r.await(patient)
	r.want(patient, proto.ErrInvalidState)
	r.do(func() {
		if !r.sh.delayed.Empty() {
			t.Error("the reads keep their memory")
		}
	})
}

func TestEvaluationInALaneIsRepeatedAfterItsKeyWasSeenExpired(t *testing.T) {
	t.Parallel()
	for witness, want := range map[string]string{"nobody": ":1", "a read of another key": ":1", "a read": ":0", "a compaction": ":0"} {
		r := newExpiryRig(t)
		r.run(r.write("set k 1 pxat @"))
		write := r.sendCold(r.write("persist k"))
		r.jump(time.Minute)
		switch witness {
		case "a read":
			if got := r.value(r.send(getOf("k", ""))); got != "" {
				t.Errorf("the expired key has %q", got)
			}
		case "a read of another key":
			r.value(r.send(getOf("other", "")))
		case "a compaction":
			if err := r.store.Compact(engine.CompactOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		r.resume()
		r.await(write)
		if got, exists := r.value(write), r.value(r.run(r.read("exists k"))); got != want || exists != want {
			t.Errorf("with %s as a witness PERSIST returns %s and EXISTS %s, want %s", witness, got, exists, want)
		}
	}
}

func TestReadsWaitForARepeatedEvaluation(t *testing.T) {
	t.Parallel()
	r := newExpiryRig(t)
	r.run(r.write("set k 1 pxat @"))
	r.sendCold(r.write("persist k"))
	r.jump(time.Minute)
	r.send(getOf("k", ""))
	r.resume()
	first := <-r.box
	for r.aside(first) {
		first = <-r.box
	}
	r.gated.cold.Store(true)
	r.turn(func() { first.deliver(r.sh) })
	<-r.gated.stopped
	r.jump(time.Hour)
	get := r.send(getOf("k", ""))
	if r.answered(get) {
		t.Error("the read may spoil the evaluation again")
	}
	r.resume()
	r.await(get)
}

func TestColdGetDoesNotMissARenewedKey(t *testing.T) {
	t.Parallel()
	r := newExpiryRig(t)
	r.run(r.putExpiring("k", ""))
	get := r.sendCold(getOf("k", ""))
	r.run(persistK())
	r.jump(time.Minute)
	r.resume()
	r.await(get)
	if r.value(get) != "1" {
		t.Errorf("the key has %q, although it has never expired", r.value(get))
	}
}

// readsOfSeveralRecords returns the reads that take a view of the store in their lane.
func (r *expiryRig) readsOfSeveralRecords() map[string]expiryRequest {
	reads := nativeReads()
	delete(reads, "get")
	delete(reads, "ttl")
	reads["exists"] = r.read("exists k {k}x")
	return reads
}

func TestColdReadShowsNoExpiredRecordBesideALaterWrite(t *testing.T) {
	t.Parallel()
	for kind := range new(expiryRig).readsOfSeveralRecords() {
		r := newExpiryRig(t)
		read, later := r.readsOfSeveralRecords()[kind], expiryRequest{proto.CodePut, fixture.PutArgs("k", "f", "2")}
		if kind == "exists" {
			later = r.write("set {k}x 2")
		}
		r.run(r.putExpiring("k", ""))
		seq := r.sendCold(read)
		r.jump(time.Minute)
		r.run(later)
		r.do(r.p.settle)
		r.resume()
		r.await(seq)
		again := r.run(read)
		if got, want := r.replies[seq].Body, r.replies[again].Body; !bytes.Equal(got, want) {
			t.Errorf("%s returns %q, want %q", kind, got, want)
		}
	}
}

func TestColdReadIsRefusedAfterACompactionHasDroppedARenewedRecord(t *testing.T) {
	t.Parallel()
	for kind := range new(expiryRig).readsOfSeveralRecords() {
		r := newExpiryRig(t)
		r.run(r.putExpiring("k", ""))
		seq := r.sendCold(r.readsOfSeveralRecords()[kind])
		r.propose(persistK())
		r.jump(time.Minute)
		if err := r.store.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
		r.resume()
		testenv.Eventually(t, "the read returns or is repeated", func() bool {
			r.deliver()
			return r.answered(seq) || r.heldReads() > 0
		})
		if reply, answered := r.replies[seq]; answered && reply.Code() != proto.ErrInvalidState {
			t.Errorf("%s returns %v, %q", kind, reply.Code(), reply.Body)
		}
		if got := r.value(r.run(getOf("k", ""))); got != "2" {
			t.Errorf("%s: the renewed key has %q", kind, got)
		}
	}
}

func TestScanReturnsARecordThatWasRenewedAfterItsSnapshot(t *testing.T) {
	t.Parallel()
	r := newExpiryRig(t)
	r.run(r.putExpiring("k", "a"), r.putExpiring("k", "expired"), r.putExpiring("k", "renewed"))
	var batch proto.ScanResponse
	if err := batch.DecodeResult(r.replies[r.run(scanOfK(1))].Body); err != nil {
		t.Fatal(err)
	}
	r.run(expiryRequest{proto.CodeCheckAndSet, fixture.CasArgs("k", "renewed", "1", "2")})
	r.jump(time.Minute)
	var got []string
	for batch.Context > 0 {
		next := r.run(expiryRequest{proto.CodeScan, func(b []byte) []byte { return proto.AppendScanArgs(b, batch.Context) }})
		if err := batch.DecodeResult(r.replies[next].Body); err != nil {
			t.Fatal(err)
		}
		for list, i := batch.KVs.Reader(), 0; i < batch.KVs.N; i++ {
			kv := list.KeyValue()
			got = append(got, fmt.Sprintf("%s=%s", kv.Key[len(fixture.RawKey("k", "")):], kv.Value))
		}
	}
	if fmt.Sprint(got) != "[renewed=2]" {
		t.Errorf("the later batches have %v", got)
	}
}

func TestSmallStepBackOfTheClockRevivesNoKey(t *testing.T) {
	t.Parallel()
	r := newExpiryRig(t)
	r.run(r.putExpiring("k", ""))
	r.jump(time.Millisecond)
	testenv.Eventually(t, "the key expires", func() bool { return r.value(r.run(getOf("k", ""))) == "" })
	r.node.clock.Update(func(now clustertime.Reading, k *clustertime.Keeper) {
		at := k.Time(now).Micros - (900 * time.Millisecond).Microseconds()
		*k = clustertime.Keeper{}
		k.Follow(now, &proto.ClockReport{Wall: at, Time: at, Status: proto.ClockConfirmed, Echo: now.Mono})
	})
	for range 3 {
		if got := r.value(r.run(getOf("k", ""))); got != "" {
			t.Fatalf("the expired key has %q", got)
		}
	}
}
