package sim

import (
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// pipeline is a client with several unfinished writes, which carry IDs and form a chain in each
// partition. Package route numbers them, orders them and judges the attempts.
type pipeline struct {
	s      *Sim
	id     int
	user   string
	routes *client // asks the metas, and issues nothing

	streams   []*route.Stream // by partition
	order     route.Order     // that of the Redis port or of the Go client
	open      []*write        // in the order of their issue
	offset    int64           // of its clock, in microseconds
	deafUntil int64           // until then its replies are lost
}

// write is an operation of a pipeline.
type write struct {
	op
	from     *pipeline
	link     route.Link
	stream   *route.Stream // nil if it never had an ID
	id       proto.WriteID
	attempts route.Attempts
	deadline int64
	turn     int // of attempts: only the current one counts
	fate         // for the checker
}

// attempt is the part of a request that only the writes of pipelines have.
type attempt struct {
	write *write
	id    proto.WriteID  // zero for an attempt without the ID
	after *write         // named by id.After
	reply []byte         // as its receipt holds it
	batch *proposedBatch // nil until it is part of a mutation
}

const (
	// attemptPatience is how long an attempt waits for its reply before the connection is given up.
	attemptPatience = second
	// longestDelay bounds the time for which a relay holds an attempt back.
	longestDelay = 10 * second
)

// startPipelines starts them in pairs, which have the same client IDs and different users.
func (s *Sim) startPipelines() {
	for i := range s.o.Once.Pipelines {
		id := s.o.Clients + 1 + i
		p := &pipeline{s: s, id: id, user: []string{"", "bob"}[i%2], routes: newClient(s, id), order: route.OrderAll}
		if i%3 == 1 {
			p.order = route.OrderRepeats
		}
		for part := range s.o.most() {
			p.streams = append(p.streams, route.NewStream(uint64(1+i/2*s.o.most()+part)))
		}
		s.pipelines = append(s.pipelines, p)
		p.next()
	}
}

// next issues a burst of writes after a pause.
func (p *pipeline) next() {
	s := p.s
	s.q.after(s.rng.Int64N(4*s.o.Think), func() {
		if s.quiet {
			return
		}
		if !s.storming {
			p.offset = 0
		} else if s.o.Once.WrongClocks && s.rng.IntN(30) == 0 {
			p.offset = []int64{0, 0, -3600e6, -3e6, 4e6, 8e6, 20e6}[s.rng.IntN(7)]
		}
		p.burst()
		p.next()
	})
}

func (p *pipeline) burst() {
	for range min(1+p.s.rng.IntN(3), p.s.o.Once.Depth-len(p.open)) {
		p.issue()
	}
}

// loseReplies has all pipelines issue writes whose replies are lost. A split takes milliseconds, so
// without this a child would hardly ever get the repeat of a write that its parent has executed.
func (s *Sim) loseReplies() {
	if !s.storming {
		return
	}
	for _, p := range s.pipelines {
		p.deafUntil = s.q.now + 100*millisecond
		p.burst()
	}
}

func (p *pipeline) issue() {
	s := p.s
	part := s.rng.IntN(s.o.Partitions)
	w := &write{from: p, deadline: s.q.now + s.o.Once.Timeout}
	w.op = op{
		kind: []opKind{opSet, opDel, opIncr, opIncr, opCAS, opCAS, opCAS}[s.rng.IntN(7)],
		key:  s.hotKey(part, s.rng.IntN(len(s.hot[part]))), client: p.id, called: s.q.now,
	}
	s.values += valueStep
	if w.kind == opIncr {
		w.arg = 1 + s.rng.Int64N(9)
	} else {
		w.arg = s.values
	}
	if s.rng.IntN(2) == 0 { // else a comparison succeeds after the next deletion
		w.expect = s.lastSeen[w.key]
	}
	// The users of a pair differ in the lowest bit. Equal client, number and time would denote one
	// write whose client has changed its user.
	w.link.Begin(p.streams[p.partition(w)], &w.attempts, time.Duration(s.q.now), (s.trueTime()+p.offset)&^1|int64(p.id&1))
	w.stream, w.id = w.link.Stream(), w.link.ID()
	p.open = append(p.open, w)
	s.once.issued(w)
	p.try(w)
}

// partition returns the partition of a write, as far as the pipeline knows it.
func (p *pipeline) partition(w *write) int {
	if m := p.routes.table.Map(); m != nil {
		return int(m.Partition(p.s.hashes[w.key]))
	}
	return 0
}

// predecessor returns the last unfinished write before w in its partition, or nil.
func (p *pipeline) predecessor(w *write) *write {
	for _, earlier := range slices.Backward(p.open[:slices.Index(p.open, w)]) {
		if p.partition(earlier) == p.partition(w) {
			return earlier
		}
	}
	return nil
}

// try makes an attempt, unless the write has to wait for another.
func (p *pipeline) try(w *write) {
	m, part, a := p.routes.table.Map(), p.partition(w), &attempt{write: w, after: p.predecessor(w)}
	var version uint64
	if m != nil {
		version = m.Version
	}
	suspect := func() {
		p.routes.table.Suspect(int32(part), version)
		p.routes.ask()
	}
	w.turn++
	turn := w.turn
	var end func(route.Outcome, proto.ErrCode, []byte)
	end = func(how route.Outcome, err proto.ErrCode, reply []byte) {
		if w.turn != turn {
			return
		}
		if earlier := p.awaited(w); earlier != nil && how == route.Replied && err == proto.ErrOK {
			if earlier.link.InFlight() {
				p.s.q.after(5*millisecond, func() { end(how, err, reply) })
				return
			}
			how = route.Lost
		}
		p.judge(w, how, err, reply, suspect)
	}
	if m == nil || m.Entries[part].Primary == "" {
		end(route.Unsent, proto.ErrOK, nil)
		return
	}
	address, _ := proto.ParseAddress(m.Entries[part].Primary)
	n := p.s.nodes[address.Port-nodeAddress(0).Port]
	if !p.begin(a, route.Destination{Conn: n}) {
		suspect = func() {}
		end(route.Unsent, proto.ErrOK, nil)
		return
	}
	p.send(a, n, part, end)
	if left := w.deadline - p.s.q.now; left <= attemptPatience {
		p.s.q.after(left, func() { end(route.Late, proto.ErrOK, nil) })
	} else {
		p.s.q.after(attemptPatience, func() { end(route.Lost, proto.ErrOK, nil) })
	}
}

// begin gives an attempt its ID, and reports whether it may be sent. Like the Go client, it sends
// a write without an ID only as the first of its chain.
func (p *pipeline) begin(a *attempt, to route.Destination) (ok bool) {
	w := a.write
	if slices.ContainsFunc(p.open, func(later *write) bool { return later.link.Awaits(&w.link) }) {
		return false
	}
	var prev *route.Link
	if a.after != nil {
		prev = &a.after.link
		if !w.attempts.Identified() {
			return false
		}
	}
	a.id, ok = w.link.Send(prev, to, p.order)
	return ok
}

// awaited returns the latest write that has to end before the reply to w counts, or nil.
func (p *pipeline) awaited(w *write) *write {
	for earlier := p.predecessor(w); earlier != nil; earlier = p.predecessor(earlier) {
		if w.link.Awaits(&earlier.link) {
			return earlier
		}
	}
	return nil
}

// send carries an attempt to a node. If the connection breaks, the attempt may arrive at once, or
// much later through a relay. Only a repeat may do both, as package receipt demands.
func (p *pipeline) send(a *attempt, n *node, part int, end func(route.Outcome, proto.ErrCode, []byte)) {
	s := p.s
	if s.storming && s.rng.IntN(1000) < s.o.Once.Loss {
		lost := end
		s.q.after(s.duration(0, 100*millisecond), func() { lost(route.Lost, proto.ErrOK, nil) })
		end = func(route.Outcome, proto.ErrCode, []byte) {}
		if s.rng.IntN(2) == 0 {
			p.relayLater(*a)
			if !a.id.Repeat || s.rng.IntN(2) == 0 {
				return
			}
		}
	}
	s.net.call(s.clientEndpoint(), n.id, func() {
		life := n.life
		n.take(part, a, func(err proto.ErrCode, _ cell) {
			if n.life == life && s.q.now >= p.deafUntil {
				s.net.call(n.id, s.clientEndpoint(), func() { end(route.Replied, err, a.reply) })
			}
		})
	})
}

// relayLater delivers an attempt to the node that is the primary of its key by then.
func (p *pipeline) relayLater(a attempt) {
	s := p.s
	s.once.open++
	s.q.after(s.duration(0, longestDelay), func() {
		s.once.open--
		part := s.home(a.write.key)
		if slot := s.slot(s.registers.parts[part].now.Primary); slot >= 0 {
			s.nodes[slot].take(part, &a, func(proto.ErrCode, cell) {})
		}
	})
}

// take hands an attempt to the process of a node, if one runs.
func (n *node) take(part int, a *attempt, answer func(proto.ErrCode, cell)) {
	n.run(n.life, func() {
		n.handle(part, &request{op: &a.write.op, hash: n.s.hashes[a.write.key], attempt: a, answer: answer})
	})
}

// judge continues or ends a write after an attempt.
func (p *pipeline) judge(w *write, how route.Outcome, err proto.ErrCode, reply []byte, suspect func()) {
	s := p.s
	w.turn++
	v := w.attempts.Judge(true, how, err, time.Duration(w.deadline-s.q.now), &p.routes.rnd)
	if v.Suspect {
		suspect()
	}
	w.link.Judged(&w.attempts, time.Duration(s.q.now))
	if v.Step == route.Again {
		s.q.after(int64(v.Pause), func() { p.try(w) })
		return
	}
	p.open = slices.DeleteFunc(p.open, func(o *write) bool { return o == w })
	w.link.End()
	s.once.ended(w, v.Step, reply)
	switch v.Step {
	case route.Done:
		w.done, w.returned, w.result = true, s.q.now, resultOf(reply)
		s.answered++
		if w.kind == opIncr || w.kind == opCAS {
			s.lastSeen[w.key] = w.result
		}
		if w.kind != opCAS {
			s.lastWrite[s.home(w.key)] = s.q.now
		}
		s.seen.add(w.op)
	case route.Doubtful:
		s.unanswered++
		s.seen.add(w.op)
	default:
		s.refused++
	}
}
