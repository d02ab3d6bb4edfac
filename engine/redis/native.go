package redis

import (
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// NativeWrite evaluates a native write in a partition that has Redis collections, whose heads it
// must respect. It is reused, and allocates nothing for keys without a head.
type NativeWrite struct {
	Reply rrdb.Reply
	// Malformed is set if the arguments do not decode.
	Malformed error

	verdict keystore.NativeVerdict
	records engine.BatchBuilder // the effect of the write on its own
	key     []byte
}

// Evaluate runs a write in w. As with Work.Evaluate, the result is invalid if w is Blocked or has
// failed with Err.
func (n *NativeWrite) Evaluate(w *Work, code proto.Code, args []byte, copies *keystore.RawCopies) {
	w.begin(nil)
	w.AllowWrites(len(args))
	if n.records.Len() > maxKept {
		n.records = engine.BatchBuilder{}
	}
	n.records.Reset()
	n.evaluate(w, code, args, copies)
	if _, limited := w.Err.(keystore.LimitError); !w.Blocked && (limited || w.Err == nil && n.verdict == keystore.NativeRefused) {
		w.discard()
		n.records.Reset()
		n.Reply = n.Reply.Refusal()
	}
}

func (n *NativeWrite) evaluate(w *Work, code proto.Code, args []byte, copies *keystore.RawCopies) {
	w.Enter()
	defer w.Leave()
	n.verdict = keystore.NativeUnrelated
	if !code.IsAtomic() {
		n.Reply, n.Malformed = rrdb.Encode(&n.records, w.Env, code, args)
	} else if n.key, n.Malformed = rrdb.AtomicKey(n.key[:0], code, args); n.Malformed == nil {
		outcome, stored := engine.NotFound, []byte(nil)
		if len(n.key) > 0 {
			if value, exist := w.NativeRecord(n.key, copies); exist {
				outcome, stored = engine.Found, value
			}
		}
		n.Reply, n.Malformed = rrdb.Eval(&n.records, w.Env, code, args, outcome, stored)
	}
	n.verdict = w.WriteNative(n.records.Bytes(), copies)
}

// Size estimates the size of the writes in bytes.
func (n *NativeWrite) Size(w *Work) int { return max(n.records.Len(), w.Size()) }

// Flush appends the writes to a batch, with the timestamp of w.Env.
func (n *NativeWrite) Flush(w *Work, b *engine.BatchBuilder, copies *keystore.RawCopies) {
	w.Flush(b)
	switch {
	case n.verdict == keystore.NativeAdopted:
		return
	case n.records.HasRedisKeys():
		copies.NoteHead(w.Env.TimestampUS)
	case n.verdict == keystore.NativeCopied:
		copies.NoteElement(w.Env.TimestampUS)
	}
	for r := engine.ReadBatch(n.records.Bytes()); r.Next(); {
		record := r.Record()
		if v, _ := engine.ParseValue(engine.DataV1, record.Value); record.Delete || engine.TimetagDeleted(v.Timetag) {
			w.Env.Remove(b, record.Key)
		} else {
			w.Env.Put(b, record.Key, v.User, v.Expire)
		}
	}
}

// Native evaluates fn, which reads and writes native records in w. size is the bytes of its input.
// The writes are discarded unless fn returns true. limited means that it has exceeded a limit, and
// is discarded too.
func (w *Work) Native(size int, fn func() (keep bool)) (limited bool) {
	w.begin(nil)
	w.AllowWrites(size)
	defer w.memory.release()
	keep := w.Spend(size/keystore.BytesPerUnit) && w.guarded(fn)
	if _, limited = w.Err.(keystore.LimitError); !w.Blocked && (limited || w.Err == nil && !keep) {
		w.discard()
	}
	return limited
}

// NativeRoom returns the memory for the records that a function of Native reads. It is released
// when that function returns.
func (w *Work) NativeRoom() rrdb.Room {
	w.memory.newClaim = w.Env.NewClaim
	return &w.memory
}

func (w *Work) guarded(fn func() bool) bool {
	w.Enter()
	defer w.Leave()
	return fn()
}
