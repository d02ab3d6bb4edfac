package shard

import (
	"math"
	"strconv"
	"testing"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/netcore/access"
	"pegasus/netcore/disk"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/nodetest/fixture"
)

// quietStore answers every get with one value and takes every write, without a thought and without memory.
type quietStore struct {
	*coldStore
	value []byte
	last  proto.Decree
}

func newQuietStore() *quietStore {
	return &quietStore{coldStore: newColdStore(nil, false), value: engine.AppendValueHeader(nil, 0, 0)}
}

func (s *quietStore) MultiGet(b *engine.GetBatch, _ engine.Tier) {
	for i := range b.Len() {
		b.SetFound(i, s.value)
	}
}

func (s *quietStore) TryApply(d proto.Decree, _ ...[]byte) error {
	s.last = d
	return nil
}

func (s *quietStore) AppliedDecree() proto.Decree { return s.last }

// hot is a shard and the frames that go round in it.
type hot struct {
	*solo
	frames [][]byte
	req    proto.Request
	who    *access.Principal // of the client
}

// logIn has the client be somebody with rights, among many others.
func (h *hot) logIn() {
	b := &access.Snapshot{}
	for i := range 1000 {
		b.Grants = append(b.Grants, access.Grant{To: strconv.Itoa(i), On: "*", Rights: proto.RightRead | proto.RightWrite})
	}
	h.node.guard, h.who = access.NewGuard(access.Required, nil), &access.Principal{Name: "999"}
	h.node.guard.Install(b)
}

func newHot(t testing.TB, code proto.Code, args func([]byte) []byte, n int) *hot {
	h := &hot{solo: newSolo(t, disk.OS(), t.TempDir())}
	g := proto.GPID{App: 1}
	h.open(g, newQuietStore())
	for i := range n {
		frame, mark := proto.AppendRequest(nil, code, g, int32(i), noTimeout, 0)
		h.frames = append(h.frames, proto.FinishRequest(args(frame), mark))
	}
	// The log makes its first segment before anything is counted.
	h.turn(func() { h.request(proto.CodePut, g, fixture.PutArgs("h", "k", "v")) })
	h.finish()
	h.repeats = true
	return h
}

// serve takes the frames of one turn, from their bytes to those of the replies.
func (h *hot) serve() {
	for _, f := range h.frames {
		if n, _, err := proto.ParseTHFT(f, len(f), &h.req); err != nil || n != len(f) {
			h.t.Errorf("frame: %d, %v", n, err)
		}
		h.sh.serve(session.Dest{Ref: loop.Ref{Slot: 1, Gen: 1}, Shard: 1, At: h.sh.turnStart(), Who: h.who}, &h.req)
	}
	h.work()
}

// work is Shard.Turn up to the point where log and mailboxes take over.
func (h *hot) work() {
	h.sh.processTouched()
}

// synced says to consensus what the log would say after its write, like logWritten. It leaves out
// the look for chores, which is once per log write and costs the log an allocation whether there is
// one or not.
func (h *hot) synced() {
	w := h.sh.log.NextWrite()
	if err := w.Do(); err != nil {
		h.t.Error(err)
	}
	moved, err := h.sh.log.Complete(w)
	if err != nil {
		h.t.Error(err)
	}
	for _, d := range moved {
		h.sh.partitions[d.GPID].step(&consensus.Event{Kind: consensus.EventLogSynced, Decree: d.Decree})
	}
	h.work()
}

// replied empties the batch of replies and tells how many there were.
func (h *hot) replied() int {
	b := h.sh.replies.Take(1)
	if b == nil {
		return 0
	}
	n := 0
	for {
		if _, _, _, ok := b.Next(); !ok {
			break
		}
		n++
	}
	b.Release()
	return n
}

func TestServingAllocatesNothing(t *testing.T) {
	if fixture.RaceEnabled {
		t.Skip("the race detector allocates")
	}
	for _, tc := range []struct {
		name  string
		code  proto.Code
		args  func([]byte) []byte
		write bool
		login bool
	}{
		{"get", proto.CodeGet, fixture.KeyArgs("h", "k"), false, false},
		{"ttl", proto.CodeTTL, fixture.KeyArgs("h", "k"), false, false},
		{"put", proto.CodePut, fixture.PutArgs("h", "k", "some value"), true, false},
		{"remove", proto.CodeRemove, fixture.KeyArgs("h", "k"), true, false},
		{"incr", proto.CodeIncr, fixture.IncrArgs("h", "k", 1), true, false},
		{"get after a login", proto.CodeGet, fixture.KeyArgs("h", "k"), false, true},
		{"put after a login", proto.CodePut, fixture.PutArgs("h", "k", "some value"), true, true},
	} {
		for _, perTurn := range []int{1, 16} {
			h := newHot(t, tc.code, tc.args, perTurn)
			allocs := -1.0
			if tc.login {
				h.logIn()
			}
			h.do(func() {
				round := func() {
					h.serve()
					if tc.write {
						h.synced()
					}
					if n := h.replied(); n != perTurn {
						t.Errorf("%s: %d replies, want %d", tc.name, n, perTurn)
					}
				}
				for range 200 {
					round()
				}
				// Goroutines that earlier tests leave to end on their own are counted, too: what the path itself allocates it
				// allocates every time.
				allocs = math.MaxInt
				for range 5 {
					allocs = min(allocs, testing.AllocsPerRun(200, round))
				}
			})
			if allocs != 0 {
				t.Errorf("%s, %d per turn: %v allocations per turn", tc.name, perTurn, allocs)
			}
		}
	}
}
