package apply

import (
	"errors"
	"testing"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// deferringStore is stalled from the first Defer of a decree on, until the test clears the error.
type deferringStore struct {
	engine.Store
	member   *member
	deferred proto.Decree
}

func (s *deferringStore) Defer(decree proto.Decree, _ []byte) {
	if s.deferred != decree {
		s.deferred, s.member.err = decree, engine.ErrStalled
	}
}

func TestLargeMutationIsWrittenOffTheLoop(t *testing.T) {
	m := newMember(t)
	store := &deferringStore{Store: m.store, member: m}
	m.q.Put(store)
	var b engine.BatchBuilder
	for range largeRecords {
		b.Delete([]byte("\x00\x01k"))
	}
	m.commit(1, true)
	m.q.Commit([]consensus.Mutation{{Decree: 2, Batch: b.Bytes(), Tokens: []uint64{2}}}, m.now)
	m.next++
	m.commit(1, true)
	if err := m.process(AnswerFirst); !errors.Is(err, engine.ErrStalled) || store.deferred != 2 {
		t.Fatalf("%v; deferred decree %d", err, store.deferred)
	}
	m.want("during the write", 1, 1)
	if !m.q.Ingests() || !m.q.Readable() || m.q.Surprised() {
		t.Errorf("off the loop: %v, readable: %v, reported as a stall: %v", m.q.Ingests(), m.q.Readable(), m.q.Surprised())
	}
	m.err = nil
	if done, err := m.q.Resume(m); !done || err != nil || m.q.Ingests() {
		t.Fatalf("Resume: %v, %v", done, err)
	}
	m.want("after the write", 3, 3)
}
