// Package probation decides, from the reports of all replica servers, whether a server or a
// single link is at fault, and when it has been sound for long enough to be trusted again. It is
// pure, and knows nothing of partitions: package core moves them.
//
// A server is at fault if most of its peers report their links to it, or if its disk is slow by the
// rule of package diskspeed. A link is at fault if both of its ends report it and neither is at
// fault. Only a minority of the servers can be on probation, because a fault that most servers
// share cannot be avoided.
//
// The state belongs to the leader. Its successor has the servers' reports within a heartbeat, but
// does not know of earlier relapses. A probation for a disk continues, because the server reports
// it.
package probation

import (
	"maps"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// period is the time between two judgements.
	period = 250 * time.Millisecond
	// A fault must be reported for so long before it counts. The reports of all peers arrive within
	// the first. A link waits longer, in case a server turns out to be at fault. Silence waits
	// longest: a server that has returned reaches the meta leader before its peers have dialled it
	// again.
	confirmServer, confirmLink, confirmSilence = 1250 * time.Millisecond, 2500 * time.Millisecond, 3 * time.Second
	// confirmDisk gives idle servers the time to probe their disks, which may be slow too.
	confirmDisk = 2 * time.Second
	// maxLinks bounds the faulty links that are tracked.
	maxLinks = 1024
)

// Cluster is the leader's view at one judgement.
type Cluster struct {
	// Stalled reports whether a server has a stalled disk, which explains its silence and has its
	// own remedy.
	Stalled func(proto.NodeID) bool
	// Heard reports whether a server's heartbeats arrive.
	Heard        func(proto.NodeID) bool
	Alive, Total int // servers
	// Enabled allows probation. Without it faults are only listed.
	Enabled bool
}

// Tracker holds the reports and verdicts. Times are monotonic nanoseconds above 0.
type Tracker struct {
	expiry   int64 // of a report
	watched  map[proto.NodeID]int
	servers  map[proto.NodeID]*server // servers that report, are reported, or have a record
	links    map[Link]*record
	disks    disks
	inForce  int // verdicts
	judgedAt int64
}

type server struct {
	record
	faults     []proto.LinkFault // its own report, by peer
	reportedAt int64
	linkMillis int32                     // of the latest report about it
	accusers   [proto.LinkSilent + 1]int // by kind
}

// Link is a pair of servers, the lower ID first.
type Link [2]proto.NodeID

func compareIDs(a, b proto.NodeID) int { return slices.Compare(a[:], b[:]) }

func linkOf(a, b proto.NodeID) Link {
	if compareIDs(a, b) > 0 {
		return Link{b, a}
	}
	return Link{a, b}
}

// New returns a tracker for which a report is valid for the given time.
func New(expiry time.Duration) *Tracker {
	return &Tracker{
		expiry: int64(expiry), watched: map[proto.NodeID]int{}, servers: map[proto.NodeID]*server{}, links: map[Link]*record{},
		disks: disks{reports: map[proto.NodeID]diskReport{}},
	}
}

func (t *Tracker) server(id proto.NodeID) *server {
	s := t.servers[id]
	if s == nil {
		s = &server{}
		t.servers[id] = s
	}
	return s
}

// Report replaces a server's report. Faults beyond the limit and unregistered peers are ignored, so
// that a defective server cannot make the tracker grow.
func (t *Tracker) Report(now int64, from proto.NodeID, r *proto.LinkReport, registered func(proto.NodeID) bool) {
	t.watched[from] = int(r.Watched)
	if t.servers[from] == nil && len(r.Faults) == 0 {
		return
	}
	faults := slices.Clone(r.Faults[:min(len(r.Faults), proto.MaxReportedLinks)])
	faults = slices.DeleteFunc(faults, func(f proto.LinkFault) bool {
		return f.Peer == from || !registered(f.Peer) || f.Kind < proto.LinkSlow || f.Kind > proto.LinkSilent
	})
	slices.SortFunc(faults, func(a, b proto.LinkFault) int { return compareIDs(a.Peer, b.Peer) })
	faults = slices.CompactFunc(faults, func(a, b proto.LinkFault) bool { return a.Peer == b.Peer })
	s := t.server(from)
	t.replaceFaults(s, faults)
	s.reportedAt = now
	for _, f := range faults {
		peer := t.servers[f.Peer]
		peer.linkMillis = f.Millis
		if !s.suspect() && !peer.suspect() && peer.reports(from) && !plantedbug.Is(control.IgnoreBadLinks) {
			t.noteLink(now, linkOf(from, f.Peer), f)
		}
	}
}

func (t *Tracker) replaceFaults(s *server, faults []proto.LinkFault) {
	for _, f := range s.faults {
		t.servers[f.Peer].accusers[f.Kind]--
	}
	s.faults = faults
	for _, f := range faults {
		t.server(f.Peer).accusers[f.Kind]++
	}
}

// reports returns true if the server lists its link to a peer as faulty.
func (s *server) reports(peer proto.NodeID) bool {
	_, found := slices.BinarySearchFunc(s.faults, peer, func(f proto.LinkFault, id proto.NodeID) int { return compareIDs(f.Peer, id) })
	return found
}

func (t *Tracker) noteLink(now int64, l Link, f proto.LinkFault) {
	r := t.links[l]
	if r == nil && len(t.links) < maxLinks {
		r = &record{}
		t.links[l] = r
	}
	if r != nil {
		r.millis = f.Millis
		r.observe(now, f.Kind)
	}
}

// Restarted forgets the record of a server that has a new process or was removed, so that a
// repaired server does not have to wait. The next judgement ends its probation.
func (t *Tracker) Restarted(id proto.NodeID) {
	delete(t.watched, id)
	delete(t.disks.reports, id)
	if s := t.servers[id]; s != nil {
		t.replaceFaults(s, nil)
		s.pardon()
	}
	for l, r := range t.links {
		if l[0] == id || l[1] == id {
			r.pardon()
		}
	}
}

// Judge updates the verdicts, if that is due. It returns the servers whose probation, or that of
// one of their links, has begun or ended, and the number of records that it has visited.
func (t *Tracker) Judge(now int64, c Cluster) (changed []proto.NodeID, visited int) {
	if len(t.servers)+len(t.links) == 0 || now-t.judgedAt < int64(period) {
		return nil, 0
	}
	t.judgedAt, t.inForce, visited = now, 0, len(t.servers)+len(t.links)
	changed = t.judgeLinks(now, c, t.judgeServers(now, c))
	if t.disks.medianTaken == now {
		visited += len(t.disks.reports)
	}
	slices.SortFunc(changed, compareIDs)
	return slices.Compact(changed), visited
}

func (t *Tracker) judgeServers(now int64, c Cluster) (changed []proto.NodeID) {
	for _, s := range t.servers {
		if len(s.faults) > 0 && now-s.reportedAt > t.expiry {
			t.replaceFaults(s, nil)
		}
	}
	var due []proto.NodeID
	suspects := 0
	for id, s := range t.servers {
		inherited := s.inherited
		s.inherited = false
		if !inherited {
			t.examine(now, id, s, c)
		}
		if s.active && (!c.Enabled || s.served(now)) {
			s.active, changed = false, append(changed, id)
		}
		switch {
		case s.active:
			t.inForce++
		case inherited, s.confirmed(now, confirmServer):
			due = append(due, id)
		case s.forgotten(now) && len(s.faults) == 0 && s.accusers == [len(s.accusers)]int{}:
			delete(t.servers, id)
		}
		if s.suspect() {
			suspects++
		}
	}
	if !c.Enabled || 2*suspects >= c.Total && !plantedbug.Is(control.ProbationForMajority) {
		return changed
	}
	for _, id := range due {
		t.servers[id].begin()
		t.inForce++
	}
	return append(changed, due...)
}

// examine weighs the reports about a server.
func (t *Tracker) examine(now int64, id proto.NodeID, s *server, c Cluster) {
	counted := s.accusers
	if !c.Heard(id) {
		counted[proto.LinkSilent] = 0 // an ordinary outage, which the leases handle
	}
	if c.Stalled(id) {
		clear(counted[:])
	}
	kind, accusers := proto.LinkSlow, 0
	for k, n := range counted {
		accusers += n
		if n > counted[kind] {
			kind = proto.LinkFaultKind(k)
		}
	}
	peers := c.Alive - 1
	if watched := t.watched[id]; watched > 0 {
		peers = min(peers, watched)
	}
	s.accused, s.peers = accusers, max(peers, accusers)
	slowDisk, unprovenDisk := t.examineDisk(now, id, s, c)
	switch {
	case accusers >= 2 && 2*accusers > peers || accusers == 1 && plantedbug.Is(control.ProbationByOnePeer):
		s.observe(now, kind)
		s.millis = s.linkMillis
	case slowDisk:
		s.observeDisk(now, t.diskOf(now, id), t.medianDisk(now, c).Latency())
	case unprovenDisk, s.active && s.kind != 0 && accusers >= max(2, peers/4):
		s.suspectSince, s.badAt = 0, now // not clearly at fault, but not sound either
	default:
		s.suspectSince = 0
	}
}

func (t *Tracker) judgeLinks(now int64, c Cluster, changed []proto.NodeID) []proto.NodeID {
	for l, r := range t.links {
		a, b := t.servers[l[0]], t.servers[l[1]]
		if a == nil || b == nil || !a.reports(l[1]) || !b.reports(l[0]) || a.suspect() || b.suspect() ||
			c.Stalled(l[0]) || c.Stalled(l[1]) {
			r.suspectSince = 0
		}
		if t.OnProbation(l[0]) || t.OnProbation(l[1]) {
			r.pardon() // the server was at fault, and its other end must be able to replace it
		}
		was := r.active
		switch {
		case r.active:
			r.active = c.Enabled && !r.served(now)
		case r.confirmed(now, confirmLink) && c.Enabled:
			r.begin()
		case r.forgotten(now):
			delete(t.links, l)
		}
		if r.active {
			t.inForce++
		}
		if r.active != was {
			changed = append(changed, l[0], l[1])
		}
	}
	return changed
}

// InForce reports whether any server or link is on probation.
func (t *Tracker) InForce() bool { return t.inForce > 0 }

// OnProbation reports whether a server is on probation.
func (t *Tracker) OnProbation(id proto.NodeID) bool {
	s := t.servers[id]
	return s != nil && s.active
}

// Unreliable reports whether a server's latest fault is that messages do not arrive, rather than
// late.
func (t *Tracker) Unreliable(id proto.NodeID) bool {
	s := t.servers[id]
	return s != nil && s.kind >= proto.LinkUnstable
}

// LinkOnProbation reports whether the link between two servers is to be avoided.
func (t *Tracker) LinkOnProbation(a, b proto.NodeID) bool {
	if len(t.links) == 0 {
		return false
	}
	r := t.links[linkOf(a, b)]
	return r != nil && r.active
}

// Fault describes a server or a link that is at fault or on probation.
type Fault struct {
	Server proto.NodeID
	Peer   proto.NodeID // the other end of a link; zero for a server
	Kind   proto.LinkFaultKind
	Delay  time.Duration // of a recent report, see proto.LinkFault
	// Disk is set for a slow disk. Delay is then its latency, and Median that of the other disks.
	Disk   bool
	Median time.Duration
	// Accusers of the server's Peers report it at present.
	Accusers, Peers int
	OnProbation     bool
	// Remaining is the time until the end of the probation; 0 while the fault lasts.
	Remaining time.Duration
}

// Faults lists the faults, those of servers first.
func (t *Tracker) Faults(now int64) (list []Fault) {
	for _, id := range slices.SortedFunc(maps.Keys(t.servers), compareIDs) {
		if s := t.servers[id]; s.active || s.confirmed(now, confirmServer+period) {
			list = append(list, s.describe(now, Link{id}))
		}
	}
	order := func(a, b Link) int { return slices.CompareFunc(a[:], b[:], compareIDs) }
	for _, l := range slices.SortedFunc(maps.Keys(t.links), order) {
		if r := t.links[l]; r.active || r.confirmed(now, confirmLink) {
			list = append(list, r.describe(now, l))
		}
	}
	return list
}
