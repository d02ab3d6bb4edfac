package shard

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// txnRig has two partitions on one loop. Each call of sync commits one step of a transaction.
type txnRig struct {
	*solo
	home, other *partition
	a, b        string // hash keys of home and other
	replicas    int32  // that the table wants; it has one
}

const txnPartitions = 4

func newTxnRig(t *testing.T, home, other engine.Store) *txnRig {
	return newTxnRigOn(newSolo(t, disk.NewMem(1), "/log"), 1, home, other)
}

func newTxnRigOn(s *solo, replicas int32, home, other engine.Store) *txnRig {
	r, t := &txnRig{solo: s, replicas: replicas}, s.t
	r.node.cluster.Raise(clusterversion.Latest)
	self := proto.NewHostPort("self", 1)
	table := routes.New(t.Context(), func(context.Context, string) (*proto.QueryCfgResponse, error) {
		resp := &proto.QueryCfgResponse{AppID: 1, PartitionCount: txnPartitions}
		for i := range int32(txnPartitions) {
			resp.Partitions = append(resp.Partitions, proto.PartitionConfiguration{PID: proto.GPID{App: 1, Part: i}, Ballot: 1, HPPrimary: self})
		}
		return resp, nil
	})
	testenv.Eventually(t, "routes", func() bool { return table.Table("").View().Map != nil })
	r.do(func() { r.sh.transactions.Routes, r.sh.transactions.Address = table, "self:1" })
	first := int32(proto.Placement(solo1, 2)) // this and the next but one are on shard 0
	r.home, r.a = r.openPart(first, home)
	r.other, r.b = r.openPart(first+2, other)
	return r
}

func (r *txnRig) openPart(index int32, store engine.Store) (p *partition, hashKey string) {
	p = newPartition(r.sh, proto.GPID{App: 1, Part: index}, datadir.Replica{})
	r.turn(func() {
		p.configureTable(&proto.AppInfo{Status: proto.AppAvailable, AppID: 1, PartitionCount: txnPartitions, MaxReplicaCount: r.replicas})
		r.sh.partitions[p.gpid] = p
		p.tasks.open(store, consensus.Restored{Durable: store.AppliedDecree(), Committed: store.AppliedDecree()})
		p.assigned.Restore(1)
		p.assigned.Assign(consensus.Config{Ballot: 1, Primary: r.node.id})
		p.assigned.adopt()
	})
	return p, txnKey("k", index)
}

func txnKey(prefix string, index int32) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint(prefix, i); proto.KeyHash([]byte(key))%txnPartitions == uint64(index) {
			return key
		}
	}
}

func newMemTxnRig(t *testing.T) *txnRig {
	return newTxnRig(t, mem.New(mem.Options{}), mem.New(mem.Options{}))
}

func (r *txnRig) send(code proto.Code, p *partition, args func([]byte) []byte) (seq int32) {
	r.turn(func() { seq = r.request(code, p.gpid, args) })
	return seq
}

// set starts a transaction that gives a value to some hash keys.
func (r *txnRig) set(value string, keys ...string) int32 {
	var req txnwire.Request
	for _, key := range keys {
		req.Then = req.Then.Append(&txnwire.Op{Kind: txnwire.Put, Key: fixture.RawKey(key, ""), Value: []byte(value)})
	}
	return r.send(proto.CodeTransaction, r.home, req.AppendArgs)
}

func (r *txnRig) get(p *partition, key string) int32 {
	return r.send(proto.CodeGet, p, fixture.KeyArgs(key, ""))
}

func (r *txnRig) value(seq int32) string {
	r.t.Helper()
	r.want(seq, proto.ErrOK)
	var resp proto.ReadResponse
	if err := resp.DecodeResult(r.replies[seq].Body); err != nil {
		r.t.Fatal(err)
	}
	return string(resp.Value)
}

// decide commits the steps of a transaction until its client has the reply. The participant still
// has its intent then.
func (r *txnRig) decide(seq int32) {
	r.t.Helper()
	for range 3 {
		r.sync()
		if r.answeredSoFar(seq) {
			break
		}
	}
	r.want(seq, proto.ErrOK)
	r.do(func() {
		if !r.other.hasOpenIntents() {
			r.t.Error("the intent is resolved already")
		}
	})
}

// settle waits until no slot is in use, and all memory is returned.
func (r *txnRig) settle() {
	r.t.Helper()
	testenv.Eventually(r.t, "the end of all transactions", func() (idle bool) {
		r.sync()
		for r.deliverOne() {
		}
		r.do(func() {
			idle = r.sh.transactions.Budget.Usage(membudget.Requests).Held == 0 && r.sh.unquiet() == ""
			for _, p := range r.sh.partitions {
				var slot engine.GetBatch
				slot.Add(engine.TransactionKey(1))
				p.settled().MultiGet(&slot, engine.TierCache)
				idle = idle && slot.Outcome(0) == engine.NotFound && (p.txns == nil || p.txns.Idle())
			}
		})
		return idle
	})
	r.finish()
}

func TestTransactionInOnePartitionIsOneMutation(t *testing.T) {
	t.Parallel()
	r := newMemTxnRig(t)
	second := txnKey("second", r.home.gpid.Part)
	seq := r.set("v", r.a, second)
	r.finish()
	r.want(seq, proto.ErrOK)
	if decree := r.home.replica.Committed(); decree != 1 || r.value(r.get(r.home, second)) != "v" {
		t.Errorf("%d mutations", decree)
	}
}

func TestReadTransactionWritesNoLog(t *testing.T) {
	t.Parallel()
	r := newMemTxnRig(t)
	var req txnwire.Request
	for _, key := range []string{r.a, r.b} {
		req.Then = req.Then.Append(&txnwire.Op{Kind: txnwire.Get, Key: fixture.RawKey(key, "")})
	}
	r.want(r.send(proto.CodeTransactionRead, r.home, req.AppendArgs), proto.ErrOK)
	r.settle()
	if r.home.replica.Prepared()+r.other.replica.Prepared() != 0 {
		t.Error("a mutation was proposed")
	}
}

func TestRequestsWaitForAnIntent(t *testing.T) {
	t.Parallel()
	r := newMemTxnRig(t)
	r.decide(r.set("new", r.a, r.b))
	scan := proto.GetScannerRequest{Start: []byte{0, 0}, Stop: []byte{0xff, 0xff}, StartInclusive: true, BatchSize: 10}
	waiting := map[string]int32{
		"get":   r.get(r.other, r.b),
		"scan":  r.send(proto.CodeGetScanner, r.other, scan.AppendArgs),
		"Redis": r.send(proto.CodeRedisWrite, r.other, fixture.RedisArgs(r.b, "append", r.b, "er")),
	}
	r.want(r.get(r.other, txnKey("free", r.other.gpid.Part)), proto.ErrOK)
	for name, seq := range waiting {
		if r.answeredSoFar(seq) {
			t.Errorf("%s has not waited", name)
		}
	}
	r.settle()
	if before, after := r.value(waiting["get"]), r.value(r.get(r.other, r.b)); before != "new" || after != "newer" {
		t.Errorf("read %q and then %q", before, after)
	}
}

// The stores are copied while the participant has an intent, as by a backup or a crash.
func TestNewPrimariesFinishTransactions(t *testing.T) {
	t.Parallel()
	for name, decided := range map[string]bool{"decided": true, "undecided": false} {
		t.Run(name, func(t *testing.T) {
			stores := [2]*mem.Store{mem.New(mem.Options{}), mem.New(mem.Options{})}
			r, want := newTxnRig(t, stores[0], stores[1]), ""
			seq := r.set("new", r.a, r.b)
			if decided {
				r.decide(seq)
				want = "new"
			} else {
				r.sync()
			}
			var copies [2]engine.Store
			r.do(func() {
				waiting, awaited := r.other, r.home
				if decided {
					waiting, awaited = awaited, waiting
				}
				if doubts := waiting.txns.Doubts(0); len(doubts) != 1 || doubts[0].Partition != awaited.gpid.Part {
					t.Errorf("in doubt: %+v", doubts)
				}
				r.home.settle()
				r.other.settle()
				copies = [2]engine.Store{copyOfStore(t, stores[0]), copyOfStore(t, stores[1])}
			})
			next := newTxnRig(t, copies[0], copies[1])
			early := next.get(next.other, next.b)
			if next.answeredSoFar(early) {
				t.Error("the read has not waited for the inherited intent")
			}
			next.settle()
			if a, b := next.value(next.get(next.home, next.a)), next.value(early); a != want || b != want {
				t.Errorf("values %q and %q, want %q", a, b, want)
			}
		})
	}
}

func copyOfStore(t *testing.T, from engine.Store) engine.Store {
	to := mem.New(mem.Options{})
	it, _ := from.NewIterator(engine.IterOptions{Tier: engine.TierAll})
	defer it.Close()
	var rows engine.Rows
	var b engine.BatchBuilder
	_, _, _ = it.Next(&rows, engine.SliceLimit{MaxRows: 100})
	rows.Each(func(key, value []byte) bool {
		v, _ := engine.ParseValue(engine.DataV1, value)
		b.Put(key, v.Expire, v.Timetag, v.User)
		return true
	})
	if err := to.Apply(1, b.Bytes()); err != nil {
		t.Error(err)
	}
	return to
}

// A block must not let half a transaction into a table that is being replaced.
func TestBlockedTableEndsIntentsAndTakesNoNewOnes(t *testing.T) {
	t.Parallel()
	r := newMemTxnRig(t)
	r.decide(r.set("before", r.a, r.b))
	r.do(func() {
		r.other.settings.Deny.Writes = true
		if (featureReplica{r.other}).IntentsResolved(0) {
			t.Error("a change feed could end before the intent")
		}
	})
	r.settle()
	refused := r.set("after", r.a, r.b)
	r.settle()
	r.want(refused, proto.ErrInvalidState)
	if a, b := r.value(r.get(r.home, r.a)), r.value(r.get(r.other, r.b)); a != "before" || b != "before" {
		t.Errorf("values %q and %q", a, b)
	}
}

// A restore to a time between the two timestamps would otherwise have only the participant's write.
func TestEffectsFollowADecisionWithAFutureTimestamp(t *testing.T) {
	t.Parallel()
	r := newMemTxnRig(t)
	r.archive()
	seq := r.set("new", r.a, r.b)
	future := r.jumpAhead(r.home) // the prepare is in flight
	r.decide(seq)
	r.settle()
	r.do(func() {
		if effects := r.other.replica.Timestamp(); effects <= future {
			t.Errorf("the effects are %d µs before the decision", future-effects)
		}
	})
}

func TestFutureTimestampFailsAnUndecidedTransaction(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"home", "participant"} {
		t.Run(name, func(t *testing.T) {
			r := newMemTxnRig(t)
			r.archive()
			ahead, correct := r.home, r.other
			if name == "participant" {
				ahead, correct = correct, ahead
			}
			future := r.jumpAhead(ahead)
			seq := r.set("new", r.a, r.b)
			r.settle()
			var reply txnwire.Reply
			if err := reply.Decode([]byte(r.value(seq))); err != nil || reply.Outcome != txnwire.ClockSkew {
				t.Errorf("reply %+v, %v", reply, err)
			}
			if values := r.value(r.get(r.home, r.a)) + r.value(r.get(r.other, r.b)); values != "" {
				t.Errorf("%q was written", values)
			}
			r.do(func() {
				if correct.writes.Floor() >= future {
					t.Error("the timestamp has spread")
				}
			})
		})
	}
}

func (r *txnRig) archive() {
	r.do(func() { r.home.settings.Archive, r.other.settings.Archive = "local", "local" })
}

// jumpAhead gives the next mutations of a partition timestamps after the one that it returns.
func (r *txnRig) jumpAhead(p *partition) int64 {
	future := time.Now().Add(time.Hour).UnixMicro()
	r.do(func() { p.writes.Restore(future) })
	return future
}

// Otherwise it could see a write that follows the transaction, but not the transaction.
func TestBatchGetInALaneIsRepeatedAfterAnIntent(t *testing.T) {
	t.Parallel()
	cold := newColdStore(func(key []byte) bool { return bytes.Contains(key, []byte("cold")) }, true)
	r := newTxnRig(t, mem.New(mem.Options{}), cold)
	r.set("old", r.a, r.b)
	r.settle()
	var keys proto.List
	for _, key := range []string{r.b, txnKey("cold", r.other.gpid.Part)} {
		keys.AddFullKey(proto.FullKey{HashKey: []byte(key)})
	}
	seq := r.send(proto.CodeBatchGet, r.other, (&proto.BatchGetRequest{Keys: keys}).AppendArgs)
	cold.begun(t)
	r.decide(r.set("new", r.a, r.b))
	close(cold.reads)
	m := next[*laneRead](r.solo)
	r.turn(func() { m.deliver(r.sh) })
	if r.answeredSoFar(seq) {
		t.Fatal("the read has passed a decided transaction")
	}
	r.settle()
	r.want(seq, proto.ErrOK)
}

func TestNewPrimaryWithAColdStoreServesAfterItsLookup(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	p := s.open(solo1, mem.New(mem.Options{WouldBlock: always}))
	seq := s.put("k", "v")
	s.finish()
	s.want(seq, proto.ErrOK)
	s.do(func() {
		if p.txns != nil {
			t.Error("a partition without transactions keeps their state")
		}
	})
}

func TestTransactionsNeedTheirClusterVersion(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	s.node.cluster.Raise(clusterversion.Transactions - 1)
	r := &txnRig{solo: s, home: s.open(solo1, mem.New(mem.Options{}))}
	r.want(r.set("v", "k"), proto.ErrHandlerNotFound)
}

func TestThrottleCountsTransactions(t *testing.T) {
	t.Parallel()
	r := newMemTxnRig(t)
	r.do(func() {
		app := r.home.app
		app.Envs = map[string]string{"replica.write_throttling_by_size": "1*reject*0"}
		r.home.configureTable(&app)
	})
	r.want(r.set("v", r.a, r.b), proto.ErrBusy)
}
