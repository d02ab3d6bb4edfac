package writepath

import (
	"bytes"
	"hash/crc32"
	"testing"

	"pegasus/engine"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

var largeValue = bytes.Repeat([]byte("0123456789"), 300_000)

// largeWrites store largeValue under the key k, each on another path.
var largeWrites = map[string]func(*replica){
	"put": func(r *replica) {
		r.w.Write(new(session.Call), proto.CodePut, (&proto.PutRequest{Key: counterKey, Value: largeValue}).AppendArgs(nil))
	},
	"check_and_set": func(r *replica) {
		m := proto.CheckAndSetRequest{HashKey: []byte("k"), SetValue: largeValue}
		r.w.Write(new(session.Call), proto.CodeCheckAndSet, m.AppendArgs(nil))
	},
	"SET": func(r *replica) { r.send("set", "k", string(largeValue)) },
	"put beside a collection": func(r *replica) {
		r.env.Version, r.env.RedisHeads = clusterversion.CheckedNativeWrites, true
		r.w.Write(new(session.Call), proto.CodePut, (&proto.PutRequest{Key: counterKey, Value: largeValue}).AppendArgs(nil))
	},
}

func (r *replica) stored(key []byte) engine.Value {
	r.t.Helper()
	var b engine.GetBatch
	b.Add(key)
	r.store.MultiGet(&b, engine.TierAll)
	v, err := engine.ParseValue(engine.DataV1, b.Value(0))
	if err != nil {
		r.t.Fatal(err)
	}
	return v
}

func TestLargeWriteIsEncodedAndDigestedInALane(t *testing.T) {
	for name, write := range largeWrites {
		r := newWarmReplica(t)
		write(r)
		r.send("rpush", "later", "element")
		r.w.Evaluate()
		if r.w.Current != nil || len(r.lane) != 1 {
			t.Fatalf("%s: the loop has encoded the write", name)
		}
		complete := r.w.CompleteUntil()
		r.runLaneJobs()
		r.w.Evaluate()
		r.Propose()
		m := r.proposed[0]
		d := m.Digest()
		if want := crc32.Checksum(m.Batch()[:d.Len], crc32.MakeTable(crc32.Castagnoli)); d.Len < len(largeValue) || d.CRC != want {
			t.Errorf("%s: the digest is %+v, want a CRC of %d over all records", name, d, want)
		}
		inFlight := r.w.StampedUntil()
		r.commit()
		if at := engine.TimetagTimestamp(r.stored(counterKey).Timetag); int64(at) <= max(complete, inFlight) {
			t.Errorf("%s: the record has the time %d, but writes were complete until %d and %d", name, at, complete, inFlight)
		}
		r.finish()
		if !bytes.Equal(r.stored(counterKey).User, largeValue) || len(r.list("later")) != 1 {
			t.Errorf("%s: the value has %d bytes", name, len(r.stored(counterKey).User))
		}
	}
}

// A backup or a copy may rely on the promise that no earlier write is left.
func TestLargeWriteKeepsAPromiseMadeWhileItIsEncoded(t *testing.T) {
	for name, write := range largeWrites {
		r := newWarmReplica(t)
		write(r)
		r.w.Evaluate()
		promise := r.w.Floor() + 1e6
		r.w.Promise(promise)
		r.finish()
		if v := r.stored(counterKey); !bytes.Equal(v.User, largeValue) || int64(engine.TimetagTimestamp(v.Timetag)) <= promise {
			t.Errorf("%s: %d bytes at %d, want a time after %d", name, len(v.User), engine.TimetagTimestamp(v.Timetag), promise)
		}
	}
}

func TestLargeWriteOfAnEarlierReignIsEvaluatedAgain(t *testing.T) {
	d := newDeposableReplica(t)
	m := proto.CheckAndSetRequest{HashKey: []byte("k"), CheckType: proto.CheckNotExist, SetValue: largeValue}
	d.w.Write(new(session.Call), proto.CodeCheckAndSet, m.AppendArgs(nil))
	d.w.Evaluate()
	d.runLaneJobs()
	d.reign++
	d.storeCounter("other")
	if got := d.finalCounter(); got != "other" {
		t.Errorf("the check has passed for a record that exists: %.10s", got)
	}
}
