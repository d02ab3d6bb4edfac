package apply

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"unsafe"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/proto"
)

// member is a replica with a store that fails on demand. Decrees are written under their own
// number as the key.
type member struct {
	t       *testing.T
	q       Queue
	shard   Shard
	now     int64
	store   *mem.Store
	err     error // of the next writes
	next    proto.Decree
	told    []uint64 // tokens that were answered
	failed  []uint64 // tokens that were notified of a failure
	changed int      // batches
}

func newMember(t *testing.T) *member {
	m := &member{t: t, next: 1, now: 1}
	m.store = mem.New(mem.Options{Fail: func(op mem.Op) error {
		if op == mem.OpApply {
			return m.err
		}
		return nil
	}})
	m.shard.Clock = func() int64 { return m.now }
	m.q.Shard = &m.shard
	m.q.Put(m.store)
	return m
}

func (m *member) Answer(c *Mutation, _ int64, err error) {
	if err != nil {
		m.failed = append(m.failed, c.Token)
	} else {
		m.told = append(m.told, c.Token)
	}
}

func (m *member) Changed(batches [][]byte, _ bool) { m.changed += len(batches) }

// commit commits n mutations; a client waits for each if owed is set. Their tokens are in memory
// that is used again, as those of consensus are.
func (m *member) commit(n int, owed bool) {
	var list []consensus.Mutation
	tokens := make([]uint64, n)
	for i := range n {
		var b engine.BatchBuilder
		b.Put(engine.AppendKey(nil, []byte("k"), fmt.Append(nil, m.next)), 0, 0, make([]byte, 100))
		c := consensus.Mutation{Decree: m.next, Batch: b.Bytes()}
		if owed {
			tokens[i] = uint64(m.next)
			c.Tokens = tokens[i : i+1]
		}
		list = append(list, c)
		m.next++
	}
	m.q.Commit(list, m.now)
	clear(tokens)
}

func (m *member) process(d Demand) error { return m.q.Process(m, d, m.now) }

// want checks how far clients and the store are, and that the counts of the shard are right.
func (m *member) want(what string, told int, applied proto.Decree) {
	m.t.Helper()
	if len(m.told) != told || m.store.AppliedDecree() != applied {
		m.t.Errorf("%s: %d answered and decree %d applied, want %d and %d", what, len(m.told), m.store.AppliedDecree(), told, applied)
	}
	if !slices.IsSorted(m.told) {
		m.t.Errorf("%s: answered out of order: %v", what, m.told)
	}
	n, bytes := m.shard.Gathered()
	if m.q.Stalled() {
		n, bytes = n+m.q.Len(), bytes+m.shard.keptBytes
	}
	if n != m.q.Len() || bytes != m.q.Bytes() || m.q.Len() != int(m.next-1-applied) {
		m.t.Errorf("%s: %d wait with %d bytes, the shard counts %d with %d", what, m.q.Len(), m.q.Bytes(), n, bytes)
	}
}

func TestDemand(t *testing.T) {
	for _, tc := range []struct {
		name  string
		owed  bool
		d     Demand
		plain bool
		told  int
		done  proto.Decree
	}{
		{"a secondary gathers", false, Later, false, 0, 0},
		{"a primary answers first", true, AnswerFirst, false, 3, 0},
		{"a primary that must not applies first", true, Later, false, 3, 3},
		{"somebody looks at the store of a secondary", false, Now, false, 0, 3},
		{"somebody looks at the store of a primary", true, Now, false, 3, 3},
		{"plain secondary", false, Later, true, 0, 3},
		{"plain primary", true, AnswerFirst, true, 3, 3},
	} {
		m := newMember(t)
		m.shard.Plain = tc.plain
		m.commit(3, tc.owed)
		if err := m.process(tc.d); err != nil {
			t.Error(err)
		}
		m.want(tc.name, tc.told, tc.done)
		if m.q.Owes() || m.q.Due() {
			t.Errorf("%s: a client waits", tc.name)
		}
	}
}

// Batched mutations are applied together when they reach the limit of the replica or the shard, or
// the age limit.
func TestGatherLimits(t *testing.T) {
	for name, until := range map[string]func(m *member){
		"mutations": func(m *member) { m.commit(GatherMutations-1, false) },
		"bytes": func(m *member) {
			m.q.Commit([]consensus.Mutation{{Decree: m.next, Batch: make([]byte, 0, 8)}}, m.now)
			m.next++
			m.q.bytes += GatherBytes
		},
		"time":             func(m *member) { m.now += GatherTime },
		"mutations of all": func(m *member) { m.shard.mutations += MaxGathered },
		"bytes of all":     func(m *member) { m.shard.bytes += MaxGatheredBytes },
	} {
		m := newMember(t)
		m.commit(1, false)
		if err := m.process(Later); err != nil || m.q.Len() != 1 {
			t.Fatalf("%s: %d wait, %v", name, m.q.Len(), err)
		}
		until(m)
		if err := m.process(Later); err != nil || m.q.Len() != 0 {
			t.Errorf("%s: %d wait, %v", name, m.q.Len(), err)
		}
	}
}

// A stalled store is resumed in parts, and its clients are answered then. Early answers stay off
// for a while.
func TestStall(t *testing.T) {
	m := newMember(t)
	m.commit(1, true)
	_ = m.process(AnswerFirst)
	m.store.Stall()
	if _, err := m.q.Settled(m); !errors.Is(err, engine.ErrStalled) || !m.q.Surprised() {
		t.Fatal(err)
	}
	if m.q.Readable() {
		t.Error("a read misses what was answered")
	}
	const more = 2*resumeCount + 5
	m.commit(more, true)
	if err := m.process(AnswerFirst); err != nil {
		t.Error(err)
	}
	m.want("stalled", 1, 0)
	if m.q.Blocked() || m.q.Due() {
		t.Error("it takes no more, or is due")
	}
	m.store.Resume()
	rounds := 1
	for ; ; rounds++ {
		done, err := m.q.Resume(m)
		if err != nil {
			t.Fatal(err)
		}
		if done {
			break
		}
	}
	m.want("resumed", 1+more, 1+more)
	if rounds != 3 {
		t.Errorf("%d rounds", rounds)
	}
	m.commit(1, true)
	_ = m.process(AnswerFirst)
	m.want("soon after a stall", 2+more, 2+more)
	m.now += stallCooldown
	m.commit(1, true)
	_ = m.process(AnswerFirst)
	m.want("long after it", 3+more, 2+more)
}

// The backlog of a stalled store is bounded, and does not keep other replicas from batching.
func TestStallIsBounded(t *testing.T) {
	m := newMember(t)
	m.store.Stall()
	m.commit(1, false)
	_, _ = m.q.Settled(m)
	for !m.q.Overfull() {
		m.commit(64, false)
		if m.q.Len() > MaxKept+64 {
			t.Fatalf("%d are kept", m.q.Len())
		}
	}
	if n, bytes := m.shard.Gathered(); n != 0 || bytes != 0 || !m.q.Blocked() {
		t.Errorf("%d of %d bytes count as gathered", n, bytes)
	}
	m.q.Clear()
	if m.shard.keptBytes != 0 || m.q.Blocked() {
		t.Errorf("%d bytes are kept of nothing", m.shard.keptBytes)
	}
}

// On a full disk all mutations wait in order, and no client is answered until Retry.
func TestNoSpace(t *testing.T) {
	m := newMember(t)
	m.err = engine.ErrNoSpace
	m.commit(2, true)
	if err := m.process(Now); !errors.Is(err, engine.ErrNoSpace) || !m.q.NoSpace() || !m.q.Blocked() {
		t.Fatal(err)
	}
	m.commit(2, true)
	early := m.process(AnswerFirst)
	if _, err := m.q.Settled(m); early != nil || err != nil {
		t.Error(early, err)
	}
	m.want("full", 0, 0)
	m.err = nil
	m.q.Retry()
	if _, err := m.q.Settled(m); err != nil {
		t.Error(err)
	}
	m.want("with space", 4, 4)
}

// When the store fails nothing waits any more, and clients are not told that they were refused.
func TestFailure(t *testing.T) {
	m := newMember(t)
	m.commit(2, true)
	m.err = engine.ErrIO
	if err := m.process(Now); !errors.Is(err, engine.ErrIO) {
		t.Error(err)
	}
	if len(m.told) > 0 || len(m.failed) != 2 || m.q.Len() != 0 {
		t.Errorf("%v answered, %v failed, %d wait", m.told, m.failed, m.q.Len())
	}
}

// A new primary reads and evaluates nothing before its inherited mutations are applied.
func TestInherit(t *testing.T) {
	m := newMember(t)
	m.commit(2, false)
	_, _ = m.q.Settled(m)
	m.q.Inherit(3)
	if m.q.CaughtUp(2) || !m.q.CaughtUp(3) {
		t.Error("caught up before what was inherited is committed")
	}
	m.err = engine.ErrNoSpace
	m.commit(1, false)
	_ = m.process(Now)
	if m.q.Readable() || m.q.CaughtUp(3) {
		t.Error("readable without what was inherited")
	}
}

// The unapplied mutations of a closing replica are written when its store is closed.
func TestRest(t *testing.T) {
	m := newMember(t)
	if r := m.q.Rest(); !r.Empty() || r.Apply(m.store) != nil {
		t.Error("there is something")
	}
	m.commit(3, false)
	r := m.q.Rest()
	m.q.Clear()
	if err := r.Apply(m.store); err != nil || m.store.AppliedDecree() != 3 {
		t.Errorf("decree %d, %v", m.store.AppliedDecree(), err)
	}
}

// Warm reads from each cache line, wherever the queue begins.
func TestWarm(t *testing.T) {
	var q Queue
	read := []uintptr{unsafe.Offsetof(q.store), unsafe.Offsetof(q.bytes), unsafe.Offsetof(q.answered), unsafe.Offsetof(q.TimeOf)}
	for begin := uintptr(0); begin < 64; begin += 8 {
		for at := uintptr(0); at < unsafe.Sizeof(q); at += 8 {
			if !slices.ContainsFunc(read, func(f uintptr) bool { return (begin+f)/64 == (begin+at)/64 }) {
				t.Errorf("a queue at %d: no field is read of the line at %d", begin, at)
			}
		}
	}
}

func TestSteadyStateAllocatesNothing(t *testing.T) {
	m := newMember(t)
	batch, tokens := make([]byte, 100), []uint64{1}
	list := []consensus.Mutation{{Batch: batch, Tokens: tokens}}
	m.q.Put(&nothing{m.store})
	round := func() {
		list[0].Decree++
		m.q.Commit(list, m.now)
		_ = m.process(AnswerFirst)
		m.told = m.told[:0]
	}
	for range 3 * GatherMutations {
		round()
	}
	if n := testing.AllocsPerRun(10*GatherMutations, round); n != 0 {
		t.Errorf("%v allocations per mutation", n)
	}
}

// nothing is a store that takes everything.
type nothing struct{ engine.Store }

func (*nothing) TryApply(proto.Decree, ...[]byte) error { return nil }
