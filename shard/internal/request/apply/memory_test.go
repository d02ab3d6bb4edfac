package apply

import (
	"bytes"
	"testing"

	"pegasus/consensus"
	"pegasus/engine"
)

// A batch that was answered before it is applied outlives the mutation that it came with, whose
// memory is used for the next one.
func TestAnsweredBatchesAreKept(t *testing.T) {
	m := newMember(t)
	key := engine.AppendKey(nil, []byte("k"), nil)
	var b engine.BatchBuilder
	b.Put(key, 0, 0, []byte("value"))
	m.q.Commit([]consensus.Mutation{{Decree: 1, Batch: b.Bytes(), Tokens: []uint64{1}}}, m.now)
	if err := m.process(AnswerFirst); err != nil || len(m.told) != 1 || m.q.Len() != 1 {
		t.Fatalf("%d answered, %d wait, %v", len(m.told), m.q.Len(), err)
	}
	clear(b.Bytes())
	if _, err := m.q.Settled(m); err != nil {
		t.Fatal(err)
	}
	var get engine.GetBatch
	get.Add(key)
	m.store.MultiGet(&get, engine.TierAll)
	if v, err := engine.ParseValue(engine.DataV1, get.Value(0)); err != nil || string(v.User) != "value" {
		t.Errorf("the record is %q, %v", v.User, err)
	}
}

// The memory of a batch is given out again when it is applied, but for that of a mutation whose
// clients are answered then: that has another owner.
func TestWhoseMemoryIsUsedAgain(t *testing.T) {
	for _, owed := range []bool{false, true} {
		m := newMember(t)
		var b engine.BatchBuilder
		b.Put(engine.AppendKey(nil, []byte("k"), nil), 0, 0, make([]byte, 1000))
		batch := bytes.Clone(b.Bytes())
		c := consensus.Mutation{Decree: 1, Batch: batch}
		if owed {
			c.Tokens = []uint64{1}
		}
		m.q.Commit([]consensus.Mutation{c}, m.now)
		if taken := m.shard.Get(len(batch)); &taken[:1][0] == &batch[0] {
			t.Error("the memory of a batch that waits is given out")
		}
		if err := m.process(Now); err != nil {
			t.Fatal(err)
		}
		if taken := m.shard.Get(len(batch)); (&taken[:1][0] == &batch[0]) == owed {
			t.Errorf("a client waits: %v; its memory is used again: %v", owed, owed)
		}
	}
}
