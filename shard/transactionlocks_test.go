package shard

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/disk"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/nodetest/fixture"
)

// lockRig is a txnRig whose cluster time the test sets, with intents whose home does not answer.
type lockRig struct {
	*txnRig
	expiry *expiryRig
	serial uint64
}

func newLockRig(t *testing.T) *lockRig {
	s := newSoloWithClock(t, clustertime.New(), disk.NewMem(1), "/log")
	r := &lockRig{txnRig: newTxnRigOn(s, 1, mem.New(mem.Options{}), mem.New(mem.Options{}))}
	r.expiry = &expiryRig{reaperRig: &reaperRig{solo: s, t: t}, deadline: time.Now().Add(time.Hour).Truncate(time.Second)}
	r.expiry.jump(-time.Minute)
	r.do(func() { r.home.env.RedisSpread, r.other.env.RedisSpread = true, true })
	return r
}

// run sends a request, and returns its value.
func (r *lockRig) run(code proto.Code, p *partition, args func([]byte) []byte) string {
	r.t.Helper()
	seq := r.send(code, p, args)
	r.expiry.await(seq)
	return r.value(seq)
}

func (r *lockRig) redis(p *partition, key, line string) string {
	r.t.Helper()
	return r.run(proto.CodeRedisWrite, p, fixture.RedisArgs(key, strings.Fields(line)...))
}

func (r *lockRig) step(request txn.Request, allowed ...txn.Status) (response txn.Response) {
	r.t.Helper()
	request.Hash = uint64(r.other.gpid.Part)
	seq := r.send(proto.CodeTransactionStep, r.other, request.Append)
	r.expiry.await(seq)
	err := response.Decode(r.replies[seq].Body)
	if err != nil || response.Status != txn.OK && !slices.Contains(allowed, response.Status) {
		r.t.Fatalf("step %d: %+v, %v", request.Kind, response, err)
	}
	return response
}

func (r *lockRig) absentHome() int32 { return r.other.gpid.Part ^ 1 }

// prepare leaves an intent on a key of the other partition, and returns a function that aborts it.
func (r *lockRig) prepare(key string) (abort func()) {
	return r.prepareWrites(key, txnwire.Ops(nil).Append(&txnwire.Op{Kind: txnwire.Put, Key: fixture.RawKey(key, "intent")}))
}

// prepareWrites repeats its attempt like a coordinator. A participant releases a lock without an
// intent as soon as its first query to the absent home fails, which a busy machine lets happen.
func (r *lockRig) prepareWrites(key string, writes txnwire.Ops) (abort func()) {
	locks := []txn.Lock{{Hash: proto.KeyHash([]byte(key)), Write: true}}
	var id txn.ID
	testenv.Eventually(r.t, "the intent is prepared", func() bool {
		r.serial++
		id = txn.ID{Term: 1, Serial: r.serial}
		locked := r.step(txn.Request{Kind: txn.KindLock, ID: id, Count: txnPartitions, Home: r.absentHome(), Locks: locks})
		return r.step(txn.Request{Kind: txn.KindPrepare, ID: id, Token: locked.Token, Payload: writes}, txn.Retry).Status == txn.OK
	})
	return func() { r.step(txn.Request{Kind: txn.KindAbort, ID: id}) }
}

func scanOf(start, stop []byte, prefix string) func([]byte) []byte {
	return (&proto.GetScannerRequest{
		Start: start, Stop: stop, StartInclusive: true, BatchSize: 10, HashFilterType: proto.FilterPrefix, HashFilter: []byte(prefix),
	}).AppendArgs
}

func TestRequestsWaitOnlyForTheLocksOfTheirKeys(t *testing.T) {
	t.Parallel()
	keyed := func(key string) map[string]expiryRequest {
		var duplicated proto.DuplicateRequest
		duplicated.Entries.AddDuplicateEntry(&proto.DuplicateEntry{Timestamp: 1000, ClusterID: 7, Code: proto.CodePut, Args: fixture.PutArgs(key, "", "v")(nil)})
		var b engine.BatchBuilder
		b.Put(fixture.RawKey(key, ""), 0, 0, []byte("v"))
		return map[string]expiryRequest{
			"duplication": {proto.CodeDuplicate, duplicated.AppendArgs},
			"load":        {proto.CodeBulkLoad, (&proto.LoadRequest{Since: proto.LoadNow, Records: b.Bytes()}).AppendArgs},
			"scan":        {proto.CodeGetScanner, scanOf(fixture.RawKey(key, ""), engine.AppendNextHashKey(nil, []byte(key)), "")},
		}
	}
	r := newLockRig(t)
	abort := r.prepare(r.b)
	free := keyed(txnKey("free", r.other.gpid.Part))
	free["PUBLISH"] = expiryRequest{proto.CodeRedisWrite, fixture.RedisArgs("", "publish", "channel", "message")}
	free["script without keys"] = expiryRequest{proto.CodeRedisWrite, fixture.RedisArgs("", "eval", "return 1", "0")}
	for _, q := range free {
		seq := r.send(q.code, r.other, q.args)
		r.expiry.await(seq)
		r.want(seq, proto.ErrOK)
	}
	waiting := map[string]int32{}
	for name, q := range keyed(r.b) {
		waiting[name] = r.send(q.code, r.other, q.args)
	}
	r.redis(r.other, "", "publish channel behind")
	for name, seq := range waiting {
		if r.answeredSoFar(seq) {
			t.Errorf("%s has not waited for its key", name)
		}
	}
	abort()
	for _, seq := range waiting {
		r.expiry.await(seq)
		r.want(seq, proto.ErrOK)
	}
}

func (r *lockRig) stored(key string) (records int) {
	r.do(func() {
		it, _ := r.other.settled().NewIterator(engine.IterOptions{
			Lower: fixture.RawKey(key, ""), Upper: engine.AppendNextHashKey(nil, []byte(key)), Tier: engine.TierAll,
		})
		defer it.Close()
		var rows engine.Rows
		_, _, _ = it.Next(&rows, engine.SliceLimit{MaxRows: 100})
		records = rows.Len()
	})
	return records
}

func TestReaperGoesAroundALockedKeyAndThenTakesItsTurn(t *testing.T) {
	t.Parallel()
	r := newLockRig(t)
	keys := []string{r.b}
	for i := range 100 { // more than a step
		keys = append(keys, txnKey(fmt.Sprint("free", i, "-"), r.other.gpid.Part))
	}
	for _, key := range keys { // only the reaper removes a stream
		r.redis(r.other, key, "xadd "+key+" * f v")
		r.redis(r.other, key, fmt.Sprint("pexpireat ", key, " ", r.expiry.deadline.UnixMilli()))
	}
	abort := r.prepareWrites(r.b, nil)
	before := r.stored(r.b)
	r.expiry.jump(time.Minute)
	reaped := func(keys []string) {
		for _, key := range keys {
			testenv.Eventually(t, key+" is reaped", func() bool {
				r.turn(func() { r.other.reaper.Tick(false) })
				r.sync()
				r.expiry.deliver()
				return r.stored(key) == 0
			})
		}
	}
	reaped(keys[1:])
	if r.stored(r.b) != before || before == 0 {
		t.Fatalf("the locked key has %d of %d records", r.stored(r.b), before)
	}
	abort()
	reaped(keys[:1])
}

// sendLate is send for a request whose deadline has come.
func (r *lockRig) sendLate(code proto.Code, args func([]byte) []byte) []byte {
	r.turn(func() {
		r.seq++
		now := r.sh.turnStart()
		req := proto.Request{Framing: proto.FramingTHFT0, Code: code, GPID: r.other.gpid, Seq: uint64(r.seq), Args: args(nil)}
		r.sh.admit(session.Dest{Ref: loop.Ref{Slot: 1, Gen: 1}, Shard: 1, At: now, Until: now + 1}, &req, false)
	})
	r.expiry.await(r.seq)
	r.want(r.seq, proto.ErrOK)
	return r.replies[r.seq].Body
}

func TestWalkNamesTheKeysInDoubtThatItNeeds(t *testing.T) {
	t.Parallel()
	r := newLockRig(t)
	free := txnKey("free", r.other.gpid.Part)
	r.redis(r.other, free, "set "+free+" v")
	r.prepare(r.b)
	keys := func(pattern string) func([]byte) []byte {
		return fixture.RedisArgs("", "keyscan", "", "100", pattern, "")
	}
	all := func(prefix string) func([]byte) []byte { return scanOf([]byte{0, 0}, []byte{0xff, 0xff}, prefix) }
	if listed := r.run(proto.CodeRedisRead, r.other, keys("free*")); !strings.Contains(listed, free) {
		t.Errorf("KEYS has found %q", listed)
	}
	scan := r.send(proto.CodeGetScanner, r.other, all("free"))
	r.expiry.await(scan)
	var batch proto.ScanResponse
	if err := batch.DecodeResult(r.replies[scan].Body); err != nil || batch.KVs.N != 1 {
		t.Errorf("the scan has found %+v, %v", batch, err)
	}
	want := fmt.Sprintf("a transaction on %q is in doubt until partition 1.%d answers", r.b, r.absentHome())
	for name, q := range map[string]expiryRequest{
		"KEYS":   {proto.CodeRedisRead, keys("k*")},
		"DBSIZE": {proto.CodeRedisRead, fixture.RedisArgs("", "keycount", "")},
		"scan":   {proto.CodeGetScanner, all("")},
	} {
		if reply := r.sendLate(q.code, q.args); !strings.Contains(string(reply), want) {
			t.Errorf("%s: got %q", name, reply)
		}
	}
}

// The stores are copied during a transaction, and then served by one of three members.
func TestLastMemberEndsItsIntents(t *testing.T) {
	t.Parallel()
	for want, decided := range map[string]bool{"new": true, "": false} {
		stores := [2]*mem.Store{mem.New(mem.Options{}), mem.New(mem.Options{})}
		r := newTxnRig(t, stores[0], stores[1])
		seq := r.set("new", r.a, r.b)
		if decided {
			r.decide(seq)
		} else {
			r.sync()
		}
		var copies [2]engine.Store
		r.do(func() {
			r.home.settle()
			r.other.settle()
			copies = [2]engine.Store{copyOfStore(t, stores[0]), copyOfStore(t, stores[1])}
		})
		last := &lockRig{txnRig: newTxnRigOn(newSolo(t, disk.NewMem(1), "/log"), 3, copies[0], copies[1])}
		last.expiry = &expiryRig{reaperRig: &reaperRig{solo: last.solo, t: t}}
		if got := last.run(proto.CodeGet, last.other, fixture.KeyArgs(r.b, "")); got != want {
			t.Errorf("read %q, want %q", got, want)
		}
		both := txnwire.Request{}
		for _, key := range []string{r.a, r.b} {
			both.Then = both.Then.Append(&txnwire.Op{Kind: txnwire.Get, Key: fixture.RawKey(key, "")})
		}
		if got := last.run(proto.CodeTransactionRead, last.home, both.AppendArgs); want != "" && strings.Count(got, want) != 2 {
			t.Errorf("a transaction has read %q", got)
		}
		put := last.send(proto.CodePut, last.other, fixture.PutArgs(r.b, "", "refused"))
		last.expiry.await(put)
		last.want(put, proto.ErrNotEnoughMember)
		last.do(func() {
			if kept := len(last.home.txns.Doubts(0)) == 1; kept != decided {
				t.Errorf("the home keeps a decision: %v", kept)
			}
		})
	}
}

func TestAbandonedTransactionDoesNotWaitForItsLocks(t *testing.T) {
	t.Parallel()
	r := newLockRig(t)
	abort := r.prepare(r.b)
	seq := r.set("old", r.a, r.b)
	r.do(func() { r.sh.replies.Abandon(&session.Dest{Ref: loop.Ref{Slot: 1, Gen: 1}, Shard: 1}, uint64(seq)) })
	r.expiry.await(seq)
	r.want(seq, proto.ErrBusy)
	abort()
	r.settle()
	if values := r.value(r.get(r.home, r.a)) + r.value(r.get(r.other, r.b)); values != "" {
		t.Errorf("%q was written", values)
	}
}

// ifLease returns transactions that write "held" to a key if a lease in the home exists.
func (r *lockRig) ifLease(lease, key string) map[string]expiryRequest {
	var native txnwire.Request
	native.If = native.If.Append(&txnwire.Op{Kind: txnwire.Check, Check: proto.CheckExist, Key: fixture.RawKey(lease, "")})
	native.Then = native.Then.Append(&txnwire.Op{Kind: txnwire.Put, Key: fixture.RawKey(key, ""), Value: []byte("held")})
	native.Else = native.Else.Append(&txnwire.Op{Kind: txnwire.Get, Key: fixture.RawKey(r.b, "")})
	var script proto.RedisRequest
	source := "if redis.call('exists', KEYS[1]) == 1 then redis.call('set', KEYS[2], 'held') end"
	_ = script.DecodeArgs(fixture.RedisArgs(lease, "eval", source, "3", lease, key, r.b)(nil))
	script.CrossTag = true
	return map[string]expiryRequest{"Txn": {proto.CodeTransaction, native.AppendArgs}, "script": {proto.CodeRedisWrite, script.AppendArgs}}
}

// The lease expires before each step of the transaction in turn. A client that has seen the expiry,
// and then the old value, must never see the new one.
func TestTransactionDoesNotCommitAfterAnExpiryWasSeen(t *testing.T) {
	t.Parallel()
	for _, client := range []string{"Txn", "script"} {
		for _, written := range []string{"participant", "home", "lease"} {
			for steps := -1; steps < 3; steps++ { // -1: it waits for a lock
				t.Run(fmt.Sprint(client, " writes ", written, " after ", steps), func(t *testing.T) { testExpiryInTransaction(t, client, written, steps) })
			}
		}
	}
}

// proposed returns the number of mutations that both partitions have proposed.
func (r *lockRig) proposed() (n proto.Decree) {
	r.do(func() { n = r.home.replica.Prepared() + r.other.replica.Prepared() })
	return n
}

func testExpiryInTransaction(t *testing.T, client, written string, steps int) {
	r := newLockRig(t)
	p, key := r.other, r.b
	if written != "participant" {
		p, key = r.home, map[string]string{"home": txnKey("data", r.home.gpid.Part), "lease": r.a}[written]
	}
	r.redis(r.home, r.a, fmt.Sprint("set ", r.a, " lease pxat ", r.expiry.deadline.UnixMilli()))
	abort := func() {}
	if steps < 0 {
		abort = r.prepare(r.b)
	}
	q := r.ifLease(r.a, key)[client]
	before := r.proposed()
	seq := r.send(q.code, r.home, q.args)
	if steps >= 0 { // a slow script continues in a lane
		testenv.Eventually(t, "the first step is proposed", func() bool {
			r.expiry.deliver()
			return r.proposed() > before
		})
	}
	for range steps {
		r.sync()
	}
	r.expiry.jump(time.Minute)
	lease, seen := r.get(r.home, r.a), r.get(p, key)
	abort()
	r.expiry.await(seq)
	r.want(seq, proto.ErrOK)
	r.settle()
	final := r.value(r.get(p, key))
	if expired := r.value(lease) == ""; expired && final != r.value(seen) {
		t.Errorf("after the expiry the key was %q, and then %q", r.value(seen), final)
	}
	if committed := final == "held"; committed != (steps > 0) {
		t.Errorf("the key ends as %q", final)
	}
}

// Another replica may have a renewal in its log that a further failover would commit.
func TestNewPrimaryCommitsAMutationBeforeItsFirstRead(t *testing.T) {
	t.Parallel()
	for name, q := range map[string]expiryRequest{
		"get":                  getOf("k", ""),
		"write without effect": {proto.CodeRedisWrite, fixture.RedisArgs("k", "persist", "k")},
	} {
		var b engine.BatchBuilder
		b.Put(fixture.RawKey("old", ""), 0, 0, nil)
		store := mem.New(mem.Options{})
		testenv.Must(t, store.Apply(1, b.Bytes()))
		r := newTxnRigOn(newSolo(t, disk.NewMem(1), "/log"), 3, store, mem.New(mem.Options{}))
		r.finish()
		idle := r.home.replica.Prepared()
		first := r.send(q.code, r.home, q.args)
		if r.answeredSoFar(first) {
			t.Errorf("%s has not waited", name)
		}
		r.finish()
		r.want(first, proto.ErrOK)
		r.want(r.send(q.code, r.home, q.args), proto.ErrOK)
		if idle != 1 || r.home.replica.Prepared() != 2 {
			t.Errorf("%s: the decree is %d while idle, and then %d", name, idle, r.home.replica.Prepared())
		}
	}
}
