package sim

import (
	"slices"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/health/integrity"
	"pegasus/netcore/invariant"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Corruption is silent here until a scrub, a verification or a copy reads the files. The metas repair
// it with their own code; nodes report and obey as package scrub does on a server.

// scrubPeriod is how soon a scrub finds a corrupt file.
const scrubPeriod = 15 * second

// damage is what is wrong with the files of a store.
type damage struct {
	corruptAt int64 // true time since which a block fails its checksum; 0: none does
	scrubAt   int64 // when the scrub reads that block
	detected  bool
	diverged  bool // a record differs from that of the other members, under a valid checksum
}

// intact reads all files, and reports whether they match their checksums.
func (m *media) intact() bool {
	m.detected = m.corruptAt != 0
	return !m.detected
}

// copyable reports whether a store may leave its disk.
func (m *media) copyable() bool { return plantedbug.Is(consensus.CopyUnverified) || m.intact() }

func (r *replica) corrupt(since int64) {
	s := r.n.s
	if r.media.corruptAt == 0 {
		s.notePart(r.part, r.n, "has a corrupt block")
		r.n.wasCorrupt[r.part] = true
		r.media.corruptAt, r.media.scrubAt = since, s.q.now+s.rng.Int64N(scrubPeriod)
	}
}

// corruptStore damages a block of any replica. A split would have to wait for its repair, which the
// model of splits leaves out.
func (s *Sim) corruptStore() {
	if n, part := s.anyNode(), s.rng.IntN(s.o.most()); s.o.Splits == 0 && n.up && n.parts[part] != nil && n.parts[part].life.Open() {
		n.parts[part].corrupt(s.q.now)
	}
}

// reportIntegrity scrubs, and sends the node's damaged replicas and some results to the metas.
func (l *metaLink) reportIntegrity(results ...proto.IntegrityResult) {
	s := l.n.s
	if !l.up || !s.o.On[FaultCorrupt] {
		return
	}
	report := &proto.IntegrityReport{Results: results}
	for part, r := range l.n.parts {
		if r == nil || !r.life.Open() {
			continue
		}
		if r.media.corruptAt != 0 && s.q.now >= r.media.scrubAt {
			r.media.intact()
		}
		if r.media.detected {
			report.Damaged = append(report.Damaged, proto.ReplicaDamage{GPID: gpid(part), Reason: "bad checksum"})
		}
		if s.unchecked[part] && r.machine.Role() == consensus.Primary {
			report.Due = append(report.Due, gpid(part))
		}
	}
	l.send(proto.PeerIntegrityReport, report)
}

// obey carries out an order of the metas. Digests are of the present decree, so a comparison
// succeeds only without writes.
func (l *metaLink) obey(o *proto.IntegrityOrder) {
	n, r := l.n, l.n.parts[o.GPID.Part]
	if r == nil || !r.life.Open() || r.machine.Ballot() != o.Ballot {
		return
	}
	switch o.Task {
	case proto.IntegrityVerify, proto.IntegrityDigest:
		r.errand(10*n.diskTime(), func() {
			if !r.life.Open() {
				return
			}
			result := proto.IntegrityResult{GPID: o.GPID, Round: o.Round}
			r.media.intact()
			if o.Task == proto.IntegrityDigest {
				result.Digest = digestOf(r.media.store, o.Filter)
			}
			l.reportIntegrity(result)
		})
	case proto.IntegrityConclude:
		delete(n.s.unchecked, r.part)
	case proto.IntegrityQuarantine:
		n.s.checkRepair(r)
		n.s.notePart(r.part, n, "is quarantined as damaged")
		if r.life.Quarantine(o.Reason) {
			r.Failed()
		}
	}
}

func digestOf(store *mem.Store, filter []string) proto.ContentDigest {
	b := integrity.NewBuilder(filter, func(key []byte) string { return string(key) })
	eachRecord(store, b.Add)
	d := b.Digest()
	d.Decree = store.AppliedDecree()
	return d
}

func eachRecord(store *mem.Store, visit func(integrity.Record)) {
	eachRow(store, func(key, value []byte) {
		v, err := engine.ParseValue(engine.DataV1, value)
		if err != nil {
			invariant.Assertf(false, "record of a store: %v", err)
		}
		visit(integrity.Record{Key: key, Value: v.User, Expire: v.Expire, Timetag: v.Timetag})
	})
}

// checkRepair judges an order to quarantine a replica. The replica must have been damaged; the report
// may be older than its present store. The primary, from which it is rebuilt, must not have been
// damaged when its ballot began.
func (s *Sim) checkRepair(r *replica) {
	register := &s.registers.parts[r.part]
	source := s.holder(r.part, register.now.Primary)
	switch {
	case r.machine.Ballot() != register.now.Ballot:
	case !r.n.wasCorrupt[r.part] && !r.media.diverged:
		s.fail("corruption", r.part, "the intact replica of node %d is quarantined", r.n.id)
	case source != nil && (source.media.diverged || source.media.corruptAt != 0 && source.media.corruptAt < register.since):
		s.fail("corruption", r.part, "node %d is to be rebuilt from the damaged replica of node %d", r.n.id, source.n.id)
	}
}

// running lists the members of a partition that are in service, the primary first.
func (s *Sim) running(part int) (list []*replica) {
	for _, m := range members(s.registers.parts[part].now) {
		if r := s.holder(part, m); r != nil && r.life.Open() {
			list = append(list, r)
		}
	}
	return list
}

// restoreFiles is an operator who puts intact files in place of those of a node. Orders that are
// based on earlier reports may still arrive.
func (s *Sim) restoreFiles(m *media) {
	if m != nil && m.corruptAt != 0 {
		m.damage, s.restoredUntil = damage{}, s.q.now+10*second
	}
}

// awaitRepairs demands that all corrupt members are replaced. Only an operator can help a partition
// without an intact member, and in the end cleans the replicas outside the groups.
func (s *Sim) awaitRepairs() {
	corrupt := func(r *replica) bool { return r.media.corruptAt != 0 }
	for waited := 0; s.o.On[FaultCorrupt] && s.failure == nil; waited++ {
		damaged := -1
		for part := range s.partitions {
			list := s.running(part)
			if slices.ContainsFunc(list, corrupt) || s.unhealthy(part) != "" {
				damaged = part
			}
			if !slices.ContainsFunc(list, func(r *replica) bool { return !corrupt(r) }) {
				for _, r := range list {
					s.restoreFiles(r.media)
				}
			}
		}
		switch {
		case damaged < 0 && s.q.now >= s.restoredUntil:
			for _, n := range s.nodes {
				for _, m := range n.media {
					s.restoreFiles(m)
				}
			}
			return
		case waited == 240:
			s.fail("live", damaged, "not repaired after 240 s: %s", s.unhealthy(damaged))
		}
		s.runFor(second)
	}
}

// corruptMembers damages some or all members of a healthy partition at once. It must serve
// throughout if all are damaged. Sometimes a node fails meanwhile.
func (s *Sim) corruptMembers() {
	s.awaitCalm()
	s.o.On[FaultCorrupt] = true
	part := s.rng.IntN(len(s.table().Partitions))
	list := s.running(part)
	s.rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	damaged := list[:min(len(list), 1+s.rng.IntN(s.o.Replicas))]
	for _, r := range damaged {
		r.corrupt(1) // before the present ballot, under which nothing has been verified
	}
	if s.rng.IntN(3) == 0 {
		s.kill(s.anyNode(), false)
	} else if len(damaged) == len(list) {
		s.runFor(scrubPeriod + 2*second)
		s.awaitWrites("while all replicas are damaged")
	}
	s.runFor(scrubPeriod)
	s.awaitRepairs()
	s.awaitRecovery("a corruption")
}

// divergeMember changes a record of one member of an idle partition, and has the members compared.
// A majority must have it rebuilt; without one nothing may change.
func (s *Sim) divergeMember() {
	s.awaitStableGroups()
	s.o.On[FaultCorrupt] = true
	s.stopClients()
	part := s.rng.IntN(len(s.table().Partitions))
	list := s.running(part)
	if s.failure != nil || len(list) == 0 {
		return
	}
	r := list[s.rng.IntN(len(list))]
	original := r.media.store
	changed := rewriteStore(original, alterOnce(s.rng.IntN(3)))
	if contentHash(changed) == contentHash(original) || !s.swapStore(r, changed) {
		return
	}
	s.notePart(part, r.n, "has a record that differs")
	r.media.diverged, s.unchecked = true, map[int]bool{part: true}
	s.runFor(30 * second)
	switch {
	case len(list) > 2 && slices.ContainsFunc(s.running(part), func(r *replica) bool { return r.media.diverged }):
		s.fail("corruption", part, "node %d is a member with a record that differs, 30 s after a check was due", r.n.id)
	case len(list) == 2 && !r.alive():
		s.fail("corruption", part, "node %d is rebuilt without a majority against it", r.n.id)
	case len(list) == 2:
		s.swapStore(r, copyStore(original))
	}
}

// swapStore replaces the store of a replica behind its back, once it is not in use.
func (s *Sim) swapStore(r *replica, store *mem.Store) bool {
	for r.alive() && r.life.Busy() && s.failure == nil {
		s.runFor(10 * millisecond)
	}
	if r.alive() {
		r.media.store = store
	}
	return r.alive()
}

// alterOnce returns a function that changes one field of the first record that it is given.
func alterOnce(field int) func(*integrity.Record) {
	return func(r *integrity.Record) {
		switch field {
		case 0:
			r.Key = append(slices.Clone(r.Key), 'x')
		case 1:
			r.Value = append(slices.Clone(r.Value), 'x')
		case 2:
			r.Expire += 1 << 30
		}
		field = -1
	}
}
