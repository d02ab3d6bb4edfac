package sim

import (
	"slices"
	"strconv"

	"pegasus/consensus"
	"pegasus/metasvc/core"
	"pegasus/netcore/proto"
)

// A read lease is shorter than most faults, and a revocation ends it within a round trip. So the
// faults of this file aim at the leases.

// leaseSpan is a little more than the length of a read lease.
const leaseSpan = 500 * millisecond

// disturbs decides whether FaultLeaseMessages strikes a message.
func (s *Sim) disturbs(m *proto.ReplMessage) bool {
	aboutLeases := m.Type >= proto.ReplReadLeaseRequest || m.ReadLeases
	return aboutLeases && s.storming && s.o.On[FaultLeaseMessages] && s.rng.IntN(3) == 0
}

// receiveDisturbed takes a message never, late, or both now and late.
func (n *node) receiveDisturbed(from proto.NodeID, bytes []byte) {
	copies := n.s.rng.IntN(3)
	if copies > 0 {
		n.after(n.s.rng.Int64N(leaseSpan), func() { n.receive(from, bytes) })
	}
	if copies > 1 {
		n.receive(from, bytes)
	}
}

// changeUnderLease changes a group up to three times in quick succession. From one of the changes
// on, a secondary hears only clients, so it keeps its lease.
func (s *Sim) changeUnderLease() {
	part := s.rng.IntN(s.o.most())
	c := s.registers.parts[part].now
	if len(c.Secondaries) == 0 {
		return
	}
	switch s.rng.IntN(4) {
	case 0:
		s.takeOverEarly(c)
		return
	case 1: // the changes overtake an ask
		s.slowWay(s.nodes[s.slot(c.Primary)], 2*leaseSpan)
		if p := s.holder(part, c.Primary); p != nil {
			p.n.run(p.n.life, func() { p.step(&consensus.Event{Kind: consensus.EventRenew}) })
		}
	}
	holder := s.nodes[s.slot(c.Secondaries[s.rng.IntN(len(c.Secondaries))])]
	deafen := func() {
		s.noteNode(holder, "hears only clients")
		s.block(2*leaseSpan, func(from, to int) bool { return to == holder.id && from != s.clientEndpoint() })
	}
	changes := 1 + s.rng.IntN(3)
	deafFrom, at := s.rng.IntN(changes), s.rng.Int64N(leaseSpan)
	for i := range changes {
		if i == deafFrom { // before the revocation or after it, but before the new configuration
			s.later(at+s.rng.Int64N(2)*500*microsecond, deafen)
		}
		s.later(at, func() { s.changeGroup(part, holder.name) })
		at += s.rng.Int64N(leaseSpan)
	}
}

// takeOverEarly has the first secondary take its primary for dead, and so replace it the moment its
// leases have ended. The other secondaries renew their read leases, and do not hear from meta.
func (s *Sim) takeOverEarly(c consensus.Config) {
	n, primary := s.nodes[s.slot(c.Secondaries[0])], s.slot(c.Primary)
	s.noteNode(n, "is cut off from %d, and takes it for dead", int64(primary))
	s.block(2*second, func(from, to int) bool { return from == primary && to == n.id })
	n.after(millisecond, func() { n.buried(c.Primary) })
	for _, other := range c.Secondaries[1:] {
		s.separateFromMetas(2*second, s.nodes[s.slot(other)])
	}
}

// changeGroup has a primary hand over or remove the holder of a lease, or has the meta leader make
// a change without an ask. The holder does not become the primary.
func (s *Sim) changeGroup(part int, holder proto.NodeID) {
	c := s.registers.parts[part].now
	p := s.holder(part, c.Primary)
	other := slices.IndexFunc(c.Secondaries, func(n proto.NodeID) bool { return n != holder })
	if p == nil || other < 0 {
		return
	}
	tell := func(kind consensus.EventKind, about proto.NodeID) {
		s.notePart(part, p.n, "gets event %d about %d", int64(kind), int64(s.slot(about)))
		p.n.run(p.n.life, func() { p.step(&consensus.Event{Kind: kind, Node: about}) })
	}
	impose := func(change proto.ConfigType, about proto.NodeID) {
		s.notePart(part, nil, "meta makes a change of type %d about %d", int64(change), int64(s.slot(about)))
		u := &proto.UpdateConfig{Config: toRegister(part, c), Type: change, Node: about, From: c.Primary}
		u.Config.Ballot++
		if conn := p.n.link.c; conn != nil && conn.open && conn.m.up && conn.m.life == conn.metaLife {
			conn.m.step(core.Update{Link: conn.link, Msg: u})
		}
	}
	switch s.rng.IntN(5) {
	case 0:
		tell(consensus.EventHandOver, c.Secondaries[other])
	case 1:
		if n := s.nodes[s.slot(holder)]; n.name == holder && s.expendable(n) {
			tell(consensus.EventRemove, holder)
		}
	case 2:
		impose(proto.CTPrimaryForceUpdateBallot, c.Primary)
	default:
		impose(proto.CTUpgradeToPrimary, c.Secondaries[other])
	}
}

// interruptLocalReads has an operator switch the table's setting off, and soon on again.
func (s *Sim) interruptLocalReads() {
	s.setLocalReads(false)
	s.q.after(s.duration(millisecond, second), func() { s.setLocalReads(true) })
}

func (s *Sim) setLocalReads(on bool) {
	value := strconv.FormatBool(on)
	s.note("an operator sets reads at secondaries to " + value)
	req := &proto.UpdateAppEnvRequest{
		AppName: TableName, Op: proto.AppEnvOpSet, Keys: []string{proto.EnvLocalReads}, Values: []string{value},
	}
	s.metas.ask(req, func(core.Reply) {})
}
