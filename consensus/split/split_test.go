package split

import (
	"slices"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

var (
	one, two = proto.NodeID{0: 1}, proto.NodeID{0: 2}
	parent   = proto.GPID{App: 1, Part: 1}
)

// group is a parent of two members of which every write so far is committed.
type group struct {
	t *testing.T
	v View
	s *Parent
}

func begin(t *testing.T) *group {
	t.Helper()
	g := &group{t: t, v: View{Now: int64(time.Hour), Primary: true, Ballot: 3, Prepared: 10, Committed: 10}}
	var out Effects
	g.s = Begin(g.v, parent, one, []proto.NodeID{two}, 4, 8, &out)
	if g.s == nil || !slices.Equal(out.Order, []proto.NodeID{two, one}) {
		t.Fatalf("%v orders %v", g.s, out.Order)
	}
	return g
}

func (g *group) done(from proto.NodeID) (out Effects) {
	g.s.Done(from, g.v.Ballot, g.s.Order().Decree, g.v.Now, &out)
	return out
}

func (g *group) advance() (out Effects) {
	g.s.Advance(g.v, &out)
	return out
}

func (g *group) look(later time.Duration) (out Effects) {
	g.v.Now += int64(later)
	g.s.Look(g.v, &out)
	return out
}

// mark brings the split to where members make the child.
func (g *group) mark() {
	g.t.Helper()
	g.done(one)
	g.done(two)
	if !g.advance().Mark {
		g.t.Fatal("no mark although nothing is in flight")
	}
	g.v.Prepared++
	g.s.Marked(g.v.Prepared)
	if out := g.advance(); out.Order != nil {
		g.t.Fatalf("orders %v before the mark is committed", out.Order)
	}
	g.v.Committed++
	if out := g.advance(); len(out.Order) != 2 || g.s.Order().Decree != 11 {
		g.t.Fatalf("orders %v for decree %d", out.Order, g.s.Order().Decree)
	}
}

// holds lists which requests wait: writes and reads of the parent's half, of the child's, and
// without a hash.
func (g *group) holds() (waits [6]bool) {
	for i := range waits {
		waits[i] = g.s.Holds(i < 3, []uint64{9, 13, 0}[i%3])
	}
	return waits
}

func (g *group) expect(want [6]bool) {
	g.t.Helper()
	if got := g.holds(); got != want {
		g.t.Errorf("%v wait, want %v", got, want)
	}
}

var (
	nobody  = [6]bool{}
	writers = [6]bool{true, true, true}
	ofChild = [6]bool{false, true, true, false, true, true}
)

func TestSplitIsWhole(t *testing.T) {
	g := begin(t)
	g.expect(nobody)
	if out := g.done(two); out.Order != nil || g.advance().Mark {
		t.Fatal("goes on before all have flushed")
	}
	g.expect(nobody)
	g.done(one)
	g.expect(writers)
	g.v.Writing = true
	if g.advance().Mark {
		t.Fatal("marks before a write that was admitted")
	}
	g.v.Writing = false
	g.mark()
	g.expect(writers)
	if g.done(two).Ask {
		t.Fatal("asks for a child that one member lacks")
	}
	if out := g.look(Retry); !slices.Equal(out.Order, []proto.NodeID{one}) {
		t.Fatalf("repeats its order to %v", out.Order)
	}
	if !g.done(one).Ask {
		t.Fatal("does not ask")
	}
	g.expect(ofChild)
	u := g.s.Registration()
	want := proto.PartitionConfig{GPID: proto.GPID{App: 1, Part: 5}, Ballot: 4, Primary: one, Secondaries: []proto.NodeID{two}}
	if u.Decree != 11 || u.From != one || u.Config.GPID != want.GPID || u.Config.Ballot != 4 || u.Config.Primary != one || !slices.Equal(u.Config.Secondaries, want.Secondaries) {
		t.Errorf("asks for %+v", u)
	}
	if out := g.look(time.Hour); !out.Ask || out.Ended != "" {
		t.Errorf("after an hour without an answer: %+v", out)
	}
	if !g.s.Overdue(g.v.Now) {
		t.Error("requests wait for more than an hour")
	}
}

// The register may still accept a later copy of a refused request, until the ballot has changed.
func TestRefusedChildIsWithdrawn(t *testing.T) {
	g := begin(t)
	g.mark()
	g.done(one)
	g.done(two)
	var out Effects
	g.s.Refused(proto.GPID{App: 1, Part: 9}, &out)
	if out.Renew {
		t.Error("takes the refusal of another child")
	}
	g.s.Refused(g.s.Child(), &out)
	if !out.Renew || out.Ended != "" {
		t.Fatalf("refused: %+v", out)
	}
	g.expect(ofChild)
	if out := g.look(time.Minute); !out.Renew || out.Ask || out.Ended != "" {
		t.Errorf("while the ballot stands: %+v", out)
	}
	g.v.Ballot++
	if g.look(Retry).Ended == "" {
		t.Error("goes on under another ballot")
	}
}

func TestSplitIsGivenUp(t *testing.T) {
	late, replaced, deposed := begin(t), begin(t), begin(t)
	if late.look(flushTime-1).Ended != "" || late.look(1).Ended == "" {
		t.Error("does not wait for members for as long as it should")
	}
	replaced.mark()
	replaced.v.Ballot++
	if replaced.advance().Ended == "" {
		t.Error("goes on under another ballot")
	}
	deposed.v.Primary = false
	if deposed.look(0).Ended == "" {
		t.Error("goes on without being primary")
	}
	slow := begin(t)
	slow.mark()
	if slow.look(holdTime).Ended == "" {
		t.Error("lets writes wait without an end")
	}
	for _, c := range []struct{ partitions, table int32 }{{4, 4}, {Unknown, 8}, {0, 0}, {8, 8}} {
		if s := Begin(slow.v, parent, one, nil, c.partitions, c.table, new(Effects)); s != nil {
			t.Errorf("splits a partition of %d in a table of %d", c.partitions, c.table)
		}
	}
}

// Answers for another ballot or another mark are ignored.
func TestLateWordsDoNotCount(t *testing.T) {
	g := begin(t)
	var out Effects
	g.s.Done(one, 2, 0, g.v.Now, &out)
	g.s.Done(two, 3, 0, g.v.Now, &out)
	g.expect(nobody)
	g.mark()
	g.s.Done(one, 3, 0, g.v.Now, &out)
	g.s.Done(two, 3, 0, g.v.Now, &out)
	if out.Ask {
		t.Error("takes a flush for a child")
	}
}

func TestMemberObeys(t *testing.T) {
	var m Member
	order := func(begun, at proto.Decree) *proto.ReplMessage {
		return &proto.ReplMessage{Type: proto.ReplSplit, Ballot: 3, Committed: begun, Decree: at}
	}
	for i, c := range []struct {
		order   *proto.ReplMessage
		applied proto.Decree
		want    Duty
		well    bool
	}{
		{order(10, 0), 8, Clear, true},
		{order(10, 11), 10, Nothing, false}, // the mark is not applied
		{order(10, 11), 12, Nothing, false}, // it is too late
		{order(10, 11), 11, Make, false},
		{order(10, 11), 11, Make, true},
		{order(10, 11), 15, Answer, false},
		{order(10, 0), 15, Nothing, false}, // it was given before the child was made
		{order(15, 0), 15, Clear, true},
		{order(15, 0), 15, Clear, true},
	} {
		got := m.Ordered(c.order, c.applied)
		if got != c.want {
			t.Errorf("order %d: duty %d, want %d", i, got, c.want)
		}
		if got == Clear || got == Make {
			if busy := m.Ordered(c.order, c.applied); busy != Nothing {
				t.Errorf("order %d: duty %d while it is busy", i, busy)
			}
			m.Finished(c.order, c.well)
		}
	}
	mark := order(10, 11)
	if !Behind(mark, 10) || Behind(mark, 11) {
		t.Error("a member does not know when it is behind")
	}
	if !Obeys(consensus.Secondary, 3, one, one, mark) || Obeys(consensus.Secondary, 4, one, one, mark) ||
		Obeys(consensus.Secondary, 3, two, one, mark) || Obeys(consensus.Learner, 3, one, one, mark) {
		t.Error("a member obeys somebody else than its primary")
	}
}
