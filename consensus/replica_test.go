package consensus

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

func primary(t testing.TB, limits Limits) *Replica {
	t.Helper()
	r := NewReplica(proto.GPID{App: 1}, me, limits, Restored{})
	var out Effects
	r.Step(&Event{Kind: EventConfigure, Config: Config{Ballot: 1, Primary: me}}, &out)
	if r.Role() != Primary {
		t.Fatal("not primary")
	}
	return r
}

// TestRenew: the ballot moves on the driver's word, which it may repeat.
func TestRenew(t *testing.T) {
	r := primary(t, Limits{})
	asks := 0
	for range 3 {
		var out Effects
		r.Step(&Event{Kind: EventRenew}, &out)
		for _, a := range out.Asks {
			if asks++; a.Type != proto.CTPrimaryForceUpdateBallot || a.Config.Ballot != 2 || a.Config.Primary != me {
				t.Errorf("asks for %+v", a)
			}
		}
	}
	if asks != 1 {
		t.Errorf("%d asks", asks)
	}
	var out Effects
	r.Step(&Event{Kind: EventConfigure, Config: Config{Ballot: 2, Primary: me}}, &out)
	if r.Role() != Primary || len(out.Asks) > 0 {
		t.Errorf("role %v under the new ballot, asks %v", r.Role(), out.Asks)
	}
}

func TestWindowTakesOneLargeBatchAtATime(t *testing.T) {
	r := primary(t, Limits{Bytes: 100, Largest: 1000})
	propose := func(size int, want proto.ErrCode) {
		t.Helper()
		var out Effects
		r.Step(&Event{Kind: EventPropose, Timestamp: int64(r.Prepared()) + 1, Batch: make([]byte, size), Tokens: []uint64{1}}, &out)
		got := proto.ErrOK
		if len(out.Rejects) > 0 {
			got = out.Rejects[0].Err
		}
		if got != want {
			t.Errorf("a batch of %d bytes: %v, want %v", size, got, want)
		}
	}
	propose(1001, proto.ErrInvalidData)
	propose(60, proto.ErrOK)
	propose(60, proto.ErrBusy)
	propose(1000, proto.ErrOK)
	propose(101, proto.ErrBusy)
	propose(1, proto.ErrBusy)
	r.Step(&Event{Kind: EventLogSynced, Decree: r.Prepared()}, new(Effects))
	propose(101, proto.ErrOK)
}

// pipeline proposes depth mutations and then reports them synced, over and over.
type pipeline struct {
	r      *Replica
	out    Effects
	ev     Event
	tokens []uint64
	depth  int
	clock  int64
	acked  int
}

func (p *pipeline) round() {
	for range p.depth {
		p.clock++
		p.ev = Event{Kind: EventPropose, Timestamp: p.clock, Batch: p.ev.Batch, Tokens: p.tokens}
		p.r.Step(&p.ev, &p.out)
		p.out.Reset()
	}
	p.ev = Event{Kind: EventLogSynced, Decree: p.r.Prepared(), Batch: p.ev.Batch}
	p.r.Step(&p.ev, &p.out)
	for i := range p.out.Commit {
		p.acked += len(p.out.Commit[i].Tokens)
	}
	p.out.Reset()
}

func newPipeline(t testing.TB, depth int) *pipeline {
	return &pipeline{r: primary(t, Limits{}), tokens: []uint64{1, 2, 3, 4}, depth: depth, ev: Event{Batch: make([]byte, 400)}}
}

func TestProposeAndCommitAllocateNothing(t *testing.T) {
	p := newPipeline(t, 16)
	for range 16 {
		p.round()
	}
	if n := testing.AllocsPerRun(1000, p.round); n != 0 {
		t.Fatalf("%v allocations per round", n)
	}
}

func BenchmarkStep(b *testing.B) {
	for _, depth := range []int{1, 16, 256} {
		b.Run(fmt.Sprintf("depth=%d", depth), func(b *testing.B) {
			p := newPipeline(b, depth)
			b.ReportAllocs()
			for b.Loop() {
				p.round()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*depth), "ns/mutation")
		})
	}
}

// TestEveryTokenIsAnsweredOnce drives random events and compares with a plain model: each token ends in exactly one commit or
// reject, commits are gap free and in order, and a mutation commits only after its sync.
func TestEveryTokenIsAnsweredOnce(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 3))
		r := primary(t, Limits{Mutations: 1 + rng.IntN(40), Bytes: 1000})
		answered := map[uint64]string{}
		var out Effects
		var token uint64
		var clock int64
		var committed, synced proto.Decree
		ballot := proto.Ballot(1)
		step := func(ev *Event) {
			r.Step(ev, &out)
			answer := func(how string, ts []uint64) {
				for _, tok := range ts {
					if was, ok := answered[tok]; ok {
						t.Fatalf("seed %d: token %d answered as %s and %s", seed, tok, was, how)
					}
					answered[tok] = how
				}
			}
			for _, m := range out.Commit {
				if m.Decree != committed+1 || m.Decree > synced {
					t.Fatalf("seed %d: commit %d after %d, synced %d", seed, m.Decree, committed, synced)
				}
				committed = m.Decree
				answer("commit", m.Tokens)
			}
			for _, x := range out.Rejects {
				answer(x.Err.String(), x.Tokens)
			}
			out.Reset()
		}
		for range 400 {
			switch k := rng.IntN(100); {
			case k < 60:
				var ts []uint64
				for range rng.IntN(4) {
					token++
					ts = append(ts, token)
				}
				clock++
				step(&Event{Kind: EventPropose, Timestamp: clock, Batch: make([]byte, rng.IntN(100)), Tokens: ts})
			case k < 90:
				if d := r.Prepared(); d > synced && !r.State().LogFailed {
					synced += 1 + proto.Decree(rng.Int64N(int64(d-synced)))
					step(&Event{Kind: EventLogSynced, Decree: synced})
				}
			case k < 98:
				ballot++
				p := me
				if rng.IntN(3) == 0 {
					p = other
				}
				step(&Event{Kind: EventConfigure, Config: Config{Ballot: ballot, Primary: p}})
			case k == 98 && rng.IntN(5) == 0:
				step(&Event{Kind: EventLogFailed})
			}
		}
		step(&Event{Kind: EventLogFailed})
		if len(answered) != int(token) {
			t.Fatalf("seed %d: %d of %d tokens answered", seed, len(answered), token)
		}
	}
}

// Meta proposes a node that has just started, before it has had leases with the primary: it is
// invited all the same, though not for ever.
func TestLearnerWithoutLeases(t *testing.T) {
	c := newTrio(t, 1)
	late := trioNode(7)
	c.leases[0].Watch([]proto.NodeID{trioNode(0), trioNode(1), trioNode(2), late}, 0)
	timing := DefaultTiming()
	c.now += 2 * int64(timing.Grace)
	if !c.leases[0].Lost(late, c.now) {
		t.Fatal("the newcomer has leases")
	}
	c.mail, c.from = nil, nil
	c.ev = Event{Kind: EventAddLearner, Node: late}
	c.step(0)
	invited := func() (n int) {
		for _, s := range c.mail {
			if s.To == late && s.Message.Type == proto.ReplLearnInvite {
				n++
			}
		}
		return n
	}
	for range 2 * inviteTries {
		c.now += int64(timing.Retry)
		c.ev = Event{Kind: EventTick}
		c.step(0)
	}
	if n := invited(); n != inviteTries || c.nodes[0].peer(late) != nil {
		t.Errorf("%d invitations, want %d; still there: %v", n, inviteTries, c.nodes[0].peer(late) != nil)
	}
}

// Meta proposes no other node while one learns, so it has to hear of every learner that comes or
// goes, whatever the reason.
func TestLearnersAreReported(t *testing.T) {
	learner := trioNode(7)
	ask := Event{Kind: EventMessage, Node: learner, Message: &proto.ReplMessage{Type: proto.ReplLearnRequest, Ballot: 1, Decree: 99}}
	for name, events := range map[string][]Event{
		"lost":    {{Kind: EventTick, Now: 10 * int64(DefaultTiming().Grace)}},
		"removed": {{Kind: EventRemove, Node: learner}},
		"absent":  {{Kind: EventMessage, Node: learner, Message: &proto.ReplMessage{Type: proto.ReplAbsent, Ballot: 1}}},
		"installs nothing": append(
			slices.Repeat([]Event{ask, {Kind: EventCheckpointSent, Node: learner}}, maxCheckpoints), ask),
	} {
		c := newTrio(t, 1)
		c.leases[0].Watch([]proto.NodeID{trioNode(0), trioNode(1), trioNode(2), learner}, 0)
		r := c.nodes[0]
		var told []proto.NodeID
		step := func(ev Event) {
			var out Effects
			if ev.Message != nil {
				ev.Message.GPID = r.GPID()
			}
			if r.Step(&ev, &out); out.LearnersChanged || out.StateChanged {
				told = r.Report().Learners
			}
		}
		step(Event{Kind: EventAddLearner, Node: learner})
		for _, ev := range events {
			if !slices.Equal(told, []proto.NodeID{learner}) {
				t.Errorf("%s: while it learns meta knows of %v", name, told)
			}
			step(ev)
		}
		if len(told) > 0 {
			t.Errorf("%s: in the end meta knows of %v", name, told)
		}
	}
}

// A replica that begins with nothing in the place of another one follows no ballot that was over
// for that one.
func TestNewReplicaRefusesWhatTheFormerOneWould(t *testing.T) {
	g, self, primary := proto.GPID{App: 1}, proto.NodeID{1}, proto.NodeID{2}
	former := NewReplica(g, self, Limits{}, Restored{Ballot: 7})
	r := NewReplica(g, self, Limits{}, Restored{Promises: NewReplica(g, self, Limits{}, Restored{Promises: former.Promises()}).Promises()})
	r.Attach(NewLeases(self, 1, DefaultTiming(), 1), DefaultTiming())
	for _, c := range []struct {
		ballot proto.Ballot
		answer proto.ReplType
	}{{5, proto.ReplRefuse}, {7, proto.ReplLearnRequest}} {
		var out Effects
		r.Step(&Event{Kind: EventMessage, Now: 1, Node: primary, Message: &proto.ReplMessage{
			Type: proto.ReplLearnInvite, Learner: true, GPID: g, Ballot: c.ballot, Primary: primary,
		}}, &out)
		if len(out.Sends) != 1 || out.Sends[0].Message.Type != c.answer || out.Sends[0].Message.Ballot != 7 {
			t.Errorf("an invitation under ballot %d is answered with %+v", c.ballot, out.Sends)
		}
	}
}

// After a restart the one replica of a partition waits for leases that it may have granted, unless
// there is nobody to have granted any to.
func TestSoleServerServesAtOnce(t *testing.T) {
	g, self := proto.GPID{App: 1}, proto.NodeID{1}
	for _, sole := range []bool{true, false} {
		r := NewReplica(g, self, Limits{}, Restored{Ballot: 3})
		r.Attach(NewLeases(self, 1, DefaultTiming(), 1), DefaultTiming())
		for _, b := range []proto.Ballot{3, 4} { // it asks for a new ballot first
			r.Step(&Event{Kind: EventConfigure, Now: 1, Config: Config{Ballot: b, Primary: self}, Sole: sole}, new(Effects))
		}
		if now, later := r.MayRead(2), r.MayRead(int64(2*DefaultTiming().Lease)); now != sole || !later {
			t.Errorf("sole %v: it reads at once %v, after two leases %v", sole, now, later)
		}
	}
}
