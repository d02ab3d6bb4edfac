package consensus

import (
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

// leasedGroup is a trio whose secondaries may hold read leases. Messages arrive at once, and asks
// are collected.
type leasedGroup struct {
	*trio
	running []int // the nodes that have not died
	reading bool  // the secondaries renew their leases
	asks    []Ask
	sent    int
}

// newLeasedGroup returns a settled group. If leased is set, both secondaries have a fresh lease.
func newLeasedGroup(t *testing.T, leased bool) *leasedGroup {
	g := &leasedGroup{trio: settled(t), running: []int{0, 1, 2}, reading: leased}
	if leased {
		g.do(0, Event{Kind: EventOfferReadLeases})
	}
	for range 10 {
		g.advance()
	}
	for leased && g.nodes[0].grantedUntil() < g.nodes[0].ReadLeaseEnd(g.now) {
		g.advance()
	}
	if g.holds(1) != leased || g.holds(2) != leased {
		t.Fatalf("the secondaries hold read leases: %v and %v, want %v", g.holds(1), g.holds(2), leased)
	}
	return g
}

func (g *leasedGroup) holds(i int) bool {
	_, ok := g.nodes[i].ReadLease(g.now)
	return ok
}

// post steps a node, and leaves its messages in the mail.
func (g *leasedGroup) post(i int, ev Event) {
	g.ev = ev
	g.ev.Now = g.now
	out := &g.out[i]
	g.nodes[i].Step(&g.ev, out)
	for _, send := range out.Sends {
		g.mail, g.from = append(g.mail, send), append(g.from, i)
	}
	g.asks, g.sent = append(g.asks, out.Asks...), g.sent+len(out.Sends)
	out.Reset()
}

// hop delivers the messages that are in the mail, but not their answers.
func (g *leasedGroup) hop() {
	count := len(g.mail)
	for k := range count {
		g.message = g.mail[k].Message
		ev := Event{Kind: EventMessage, Node: trioNode(g.from[k]), Message: &g.message}
		if g.message.Type == proto.ReplReadLeaseRequest {
			ev.Kind, ev.Batch = EventGrantReadLease, g.batch
		}
		if to := int(g.mail[k].To[0]) - 1; slices.Contains(g.running, to) {
			g.post(to, ev)
		}
	}
	g.mail, g.from = slices.Delete(g.mail, 0, count), slices.Delete(g.from, 0, count)
}

// do steps a node, and delivers all that follows.
func (g *leasedGroup) do(i int, ev Event) {
	for g.post(i, ev); len(g.mail) > 0; {
		g.hop()
	}
}

// advance lets the longest interval between two ticks pass.
func (g *leasedGroup) advance() {
	g.now += 100 * ms
	for _, i := range g.running {
		g.talk(i, g.running...)
		g.do(i, Event{Kind: EventTick})
		if g.reading {
			g.do(i, Event{Kind: EventRequestReadLease})
		}
	}
}

// kill ends the process of a node, which the others notice at once.
func (g *leasedGroup) kill(dead int) {
	g.running = slices.Delete(g.running, dead, dead+1)
	for _, i := range g.running {
		g.leases[i].Died(trioNode(dead), g.now)
	}
}

// complete waits for the first ask, and then for its primary to serve. It returns the time taken.
func (g *leasedGroup) complete() int64 {
	began := g.now
	await := func(done func() bool) {
		for ; !done(); g.advance() {
			if g.now-began > 10_000*ms {
				g.t.Fatalf("the change does not complete; asks: %+v", g.asks)
			}
		}
	}
	await(func() bool { return len(g.asks) > 0 })
	config := g.asks[0].Config
	primary := int(config.Primary[0]) - 1
	g.do(primary, Event{Kind: EventConfigure, Config: config})
	await(func() bool { return g.nodes[primary].MayRead(g.now) })
	return g.now - began
}

func TestChangeWaitsOneRoundTripForReachableHolders(t *testing.T) {
	for name, kind := range map[string]EventKind{"hand-over": EventHandOver, "removal": EventRemove} {
		t.Run(name, func(t *testing.T) {
			g := newLeasedGroup(t, true)
			g.post(0, Event{Kind: kind, Node: trioNode(1)})
			g.hop()
			if len(g.asks) != 0 || g.holds(1) || g.holds(2) {
				t.Fatalf("after the revocations: asks %+v, leases %v and %v", g.asks, g.holds(1), g.holds(2))
			}
			g.hop()
			if len(g.asks) != 1 {
				t.Fatalf("asks %+v after the releases, want one", g.asks)
			}
			if took := g.complete(); took != 0 {
				t.Errorf("the new ballot serves after %d ms, want at once", took/ms)
			}
		})
	}
}

func TestRemovalOfDeadHolderWaitsForItsLease(t *testing.T) {
	g := newLeasedGroup(t, true)
	g.kill(2)
	if took := g.complete(); g.holds(2) || took > 550*ms {
		t.Errorf("removed after %d ms, want at most 550; its lease still runs: %v", took/ms, g.holds(2))
	}
}

func TestReadLeasesDoNotDelayFailover(t *testing.T) {
	with, without := newLeasedGroup(t, true), newLeasedGroup(t, false)
	for without.now < with.now { // the time depends on the last beacon
		without.advance()
	}
	with.kill(0)
	without.kill(0)
	if got, want := with.complete(), without.complete(); got != want {
		t.Errorf("the failover takes %d ms with read leases, and %d ms without", got/ms, want/ms)
	}
}

// The times of events may be stale, so the wait cannot start before the clock has been read anew.
func TestSuccessorWaitsFromANewerReadingOfTheClock(t *testing.T) {
	g := newLeasedGroup(t, true)
	exchanged := Config{Ballot: 2, Primary: trioNode(1), Secondaries: []proto.NodeID{trioNode(0), trioNode(2)}}
	g.do(1, Event{Kind: EventConfigure, Config: exchanged})
	g.do(1, Event{Kind: EventTick})
	g.now += 500 * ms // the process was paused before it received the answer of the former primary
	g.do(1, Event{Kind: EventTick})
	for end := g.now + 450*ms; g.now < end; g.advance() {
		if g.nodes[1].MayRead(g.now) {
			t.Fatalf("the successor serves %d ms early", (end-g.now)/ms)
		}
	}
	if !g.nodes[1].MayRead(g.now) {
		t.Error("the successor does not serve after the length of a lease")
	}
}

func TestLostRevocationIsRepeated(t *testing.T) {
	g := newLeasedGroup(t, true)
	g.post(0, Event{Kind: EventWithdrawReadLeases})
	g.mail, g.from = nil, nil
	g.do(0, Event{Kind: EventTick})
	if g.nodes[0].Calm() {
		t.Error("the primary is calm while withdrawn leases run")
	}
	g.advance()
	if g.holds(1) || g.holds(2) || g.nodes[0].ReadLeasesRun(g.now) {
		t.Error("read leases still run a tick later")
	}
}

func TestIdleGroupWithReadLeasesIsCalm(t *testing.T) {
	g := newLeasedGroup(t, true)
	g.reading, g.sent = false, 0
	for range 50 {
		g.advance()
		if i := slices.IndexFunc(g.nodes[:], func(r *Replica) bool { return !r.Calm() }); i >= 0 || g.sent > 0 {
			t.Fatalf("node %d is not calm, or %d messages were sent", i, g.sent)
		}
	}
}

func TestRenewalsAllocateNothing(t *testing.T) {
	g := newLeasedGroup(t, true)
	var beacons []LeaseSend
	allocations := testing.AllocsPerRun(100, func() {
		g.now += 200 * ms
		beacons = g.leases[0].Beacon(g.now, beacons[:0])
		for i := range beacons {
			b := &beacons[i]
			answer, _ := g.leases[b.To[0]-1].OnMessage(trioNode(0), &b.Message, g.now)
			g.leases[0].OnMessage(b.To, &answer, g.now)
		}
		g.do(1, Event{Kind: EventRequestReadLease, Batch: g.batch})
		if !g.holds(1) {
			t.Fatal("the lease was not renewed")
		}
	})
	if allocations != 0 {
		t.Errorf("%v allocations per renewal", allocations)
	}
}
