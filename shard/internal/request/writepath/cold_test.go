package writepath

import (
	"math/rand/v2"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/request/session"
)

// deposableReplica is a replica whose store has no record in memory, and that can lose its role.
type deposableReplica struct {
	*replica
	reign int
}

func (d *deposableReplica) Reign() int { return d.reign }

func newDeposableReplica(t *testing.T) *deposableReplica {
	d := &deposableReplica{replica: newReplica(t, rand.New(rand.NewPCG(1, 1)))}
	d.store.Store = mem.New(mem.Options{WouldBlock: func([]byte) bool { return true }})
	d.w.Replica = d
	return d
}

var counterKey = engine.AppendKey(nil, []byte("k"), nil)

// increments are the two kinds of write that read a record first.
var increments = map[proto.Code][]byte{
	proto.CodeIncr: (&proto.IncrRequest{Key: counterKey, Increment: 1}).AppendArgs(nil),
	proto.CodeRedisWrite: (&proto.RedisRequest{
		HashKey: []byte("k"), Commands: resp.AppendCommand(nil, []byte("incr"), []byte("k")),
	}).AppendArgs(nil),
}

// storeCounter writes to the store directly, as the mutation of another primary does.
func (d *deposableReplica) storeCounter(value string) {
	var b engine.BatchBuilder
	b.Put(counterKey, 0, 1, []byte(value))
	if err := d.store.Apply(d.store.AppliedDecree()+1, b.Bytes()); err != nil {
		d.t.Fatal(err)
	}
}

// finalCounter completes all writes and returns the counter.
func (d *deposableReplica) finalCounter() string {
	for turn := 0; !d.w.Quiet(); turn++ {
		if turn == 100 {
			d.t.Fatal("the write makes no progress")
		}
		d.w.Evaluate()
		d.Propose()
		d.runLaneJobs()
		for len(d.proposed) > 0 {
			d.commit()
		}
	}
	var b engine.GetBatch
	b.Add(counterKey)
	d.store.MultiGet(&b, engine.TierAll)
	v, err := engine.ParseValue(engine.DataV1, b.Value(0))
	if err != nil {
		d.t.Fatal(err)
	}
	return string(v.User)
}

// A record that was read before another primary changed it must be read again.
func TestStorageReadOfAnEarlierReignIsDiscarded(t *testing.T) {
	for code, args := range increments {
		d := newDeposableReplica(t)
		d.storeCounter("10")
		d.w.Write(new(session.Call), code, args)
		d.w.Evaluate()
		read := d.lane[0]
		d.lane = nil
		read.Run(0)
		d.reign++
		d.storeCounter("20")
		read.Finish()
		if got := d.finalCounter(); got != "21" {
			t.Errorf("%v: the counter is %s, want 21", code, got)
		}
	}
}

func TestStorageReadOutlivesItsRefusedWrite(t *testing.T) {
	for code, args := range increments {
		d := newDeposableReplica(t)
		d.storeCounter("10")
		d.w.Write(new(session.Call), code, args)
		d.w.Evaluate()
		d.w.Queue.Drop(1)
		d.runLaneJobs()
		d.w.Write(new(session.Call), code, args)
		if got := d.finalCounter(); got != "11" {
			t.Errorf("%v: the counter is %s, want 11", code, got)
		}
	}
}

// A queue that is never empty must reuse its buffer, or it ends up refusing every write.
func TestBusyQueueReusesItsBuffer(t *testing.T) {
	var q Queue
	args := make([]byte, maxQueueBytes/64)
	for i := range 100 {
		if !q.Add(new(session.Call), proto.CodeIncr, args, 10) {
			t.Fatalf("write %d is refused while %d wait", i, q.Len())
		}
		q.Drop(q.Len() - 1)
	}
}

func TestOlderDuplicateLosesAlthoughTheReignChangesDuringItsRead(t *testing.T) {
	for _, changes := range []int{0, 1} {
		d := newDeposableReplica(t)
		put := proto.PutRequest{Key: counterKey, Value: []byte("new")}
		d.w.Write(new(session.Call), proto.CodePut, put.AppendArgs(nil))
		older := d.w.Current.Timestamp - 5e6
		d.finalCounter()

		put.Value = []byte("old")
		var m proto.DuplicateRequest
		m.Entries.AddDuplicateEntry(&proto.DuplicateEntry{Timestamp: older, ClusterID: 7, Code: proto.CodePut, Args: put.AppendArgs(nil)})
		d.w.Merge(new(session.Call), m.AppendArgs(nil), older)
		d.w.Evaluate()
		if !d.w.Queue.Reading {
			t.Fatal("the record is not read in a lane")
		}
		d.reign += changes
		d.runLaneJobs()
		if got := d.finalCounter(); got != "new" || d.w.Queue.Len() > 0 {
			t.Errorf("after %d changes of reign: %q with %d queued writes, want new", changes, got, d.w.Queue.Len())
		}
	}
}
