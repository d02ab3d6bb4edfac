package consensus

import (
	"testing"

	"pegasus/netcore/proto"
)

// exchangePair is a primary and its secondary, whose leases never lapse.
type exchangePair struct {
	replicas [2]*Replica
	leases   [2]*Leases
	now      int64
}

func newExchangePair() *exchangePair {
	p := &exchangePair{now: 1}
	for i := range p.replicas {
		p.leases[i] = NewLeases(trioNode(i), 1, DefaultTiming(), p.now)
		p.leases[i].Watch([]proto.NodeID{trioNode(1 - i)}, p.now)
		p.replicas[i] = NewReplica(proto.GPID{App: 1}, trioNode(i), Limits{}, Restored{})
		p.replicas[i].Attach(p.leases[i], DefaultTiming())
		p.replicas[i].SetMembers(2, 1)
		p.configure(i, 1, 0)
	}
	p.advance()
	p.deliver(1, p.deliver(0, p.step(0, Event{Kind: EventTick})))
	return p
}

func (p *exchangePair) step(node int, ev Event) []Send {
	var out Effects
	ev.Now = p.now
	p.replicas[node].Step(&ev, &out)
	return out.Sends
}

// configure tells a node the configuration, and loses the messages that it sends in response.
func (p *exchangePair) configure(node int, ballot proto.Ballot, primary int) {
	c := Config{Ballot: ballot, Primary: trioNode(primary), Secondaries: []proto.NodeID{trioNode(1 - primary)}}
	p.step(node, Event{Kind: EventConfigure, Config: c})
}

// deliver passes a node's messages to the other node, and returns the answers.
func (p *exchangePair) deliver(from int, sends []Send) (answers []Send) {
	for _, s := range sends {
		answers = append(answers, p.step(1-from, Event{Kind: EventMessage, Node: trioNode(from), Message: &s.Message})...)
	}
	return answers
}

// advance lets one announcement interval pass, and renews the leases.
func (p *exchangePair) advance() {
	p.now += int64(DefaultTiming().Announce)
	for i, l := range p.leases {
		for _, beacon := range l.Beacon(p.now, nil) {
			ack, _ := p.leases[1-i].OnMessage(trioNode(i), &beacon.Message, p.now)
			l.OnMessage(trioNode(1-i), &ack, p.now)
		}
	}
}

func TestDeposedPrimaryReleasesItsSuccessorWithoutAPing(t *testing.T) {
	p := newExchangePair()
	deposed, successor := p.replicas[0], p.replicas[1]
	p.configure(0, 2, 1)
	p.configure(1, 2, 1)
	var last []Send
	for end := p.now + int64(DefaultTiming().Grace); p.now < end; p.advance() {
		p.step(1, Event{Kind: EventTick})
		if last = p.step(0, Event{Kind: EventTick}); len(last) != 1 || deposed.Calm() {
			t.Fatalf("at %d ns the deposed primary sends %+v, calm: %v", p.now, last, deposed.Calm())
		}
	}
	if successor.acting() {
		t.Fatal("the successor commits although all messages were lost")
	}
	p.deliver(0, last)
	if !successor.acting() {
		t.Error("the successor still waits after the notice")
	}
	if sends := p.step(0, Event{Kind: EventTick}); len(sends) > 0 || !deposed.Calm() {
		t.Errorf("after a grace the deposed primary sends %+v, calm: %v", sends, deposed.Calm())
	}
}

func TestStepDownNoticeEndsWhenThePrimaryReturns(t *testing.T) {
	p := newExchangePair()
	p.configure(0, 2, 1)
	p.configure(0, 3, 0)
	for _, s := range p.step(0, Event{Kind: EventTick}) {
		if s.Message.Type == proto.ReplRefuse {
			t.Errorf("the primary sends %+v", s)
		}
	}
}
