package journal

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"pegasus/metasvc/internal/handover"
	"pegasus/netcore/health/stall"
	"pegasus/netcore/proto"
)

// Every member probes its links to the other voters, and a leader with a bad network hands over by
// the rule of package handover. A probe is a status query that asks for a short answer, so that it
// fits into a small packet. A full-size probe pads both the query and the answer.

const (
	// probeMark in the field PrevLogTerm turns a status query into a probe.
	probeMark = 1
	// Round trips are counted in steps of a ticker, which drops the ticks that this process is too
	// busy for. So the leader's own load does not look like a slow network.
	probeStep = handover.Slow / 4
)

// padding fills several packets of 1,500 bytes.
var padding = strings.Repeat("-", 3000)

// probeAnswer is the JSON in the answer to a probe. Earlier releases send their about instead.
type probeAnswer struct {
	Report    *handover.Report   `json:"report,omitempty"`
	DiskDelay time.Duration      `json:"disk_delay,omitempty"`
	Clock     *proto.ClockReport `json:"clock,omitempty"`
	Padding   string             `json:"padding,omitempty"`
}

// Surroundings is the part of handover.Situation that only the Machine knows.
type Surroundings struct {
	Servers   int
	Probation bool
}

// SetSurroundings replaces the member's Surroundings. It does not wait.
func (j *Journal) SetSurroundings(s Surroundings) { j.surroundings.Store(&s) }

// answerProbe implements gated.
func (j *Journal) answerProbe(full bool) (*raft.AppendEntriesResponse, error) {
	a := probeAnswer{Report: j.linkReport.Load(), DiskDelay: j.disk.lastVerdict().Delay}
	if full {
		a.Padding = padding
	}
	if j.clock != nil {
		a.Clock = j.clock.Report(0)
	}
	text, err := json.Marshal(a)
	return &raft.AppendEntriesResponse{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: text}, Term: j.raft.CurrentTerm(), LastLog: j.raft.LastIndex(),
	}, err
}

// linkWatch probes the links of a member. It belongs to one goroutine.
type linkWatch struct {
	j       *Journal
	judge   handover.Judge
	began   time.Time
	links   map[Member]*probedLink
	results chan probeResult
}

type probedLink struct {
	Member
	full, small bool          // a probe of that size is in flight
	opened      bool          // the last small probe was answered
	left        int           // full-size probes that follow in this round
	waited      time.Duration // for the full-size probe in flight
	worst       time.Duration // of this round
	term, last  uint64        // of its last answer
}

type probeResult struct {
	link       *probedLink
	full       bool
	term, last uint64
	answer     probeAnswer
	err        error
}

func (j *Journal) watchLinks() {
	w := linkWatch{j: j, judge: handover.Judge{Self: j.self}, began: time.Now(), results: make(chan probeResult)}
	w.run()
}

func (w *linkWatch) run() {
	rounds, steps := time.NewTicker(handover.Period), time.NewTicker(probeStep)
	defer rounds.Stop()
	defer steps.Stop()
	for {
		select {
		case <-rounds.C:
			w.endRound()
			w.beginRound()
			steps.Reset(probeStep)
		case <-steps.C:
			for _, l := range w.links {
				if l.full {
					l.waited += probeStep
					l.worst = max(l.worst, l.waited)
				}
			}
		case r := <-w.results:
			w.take(&r)
		case <-w.j.stop:
			return
		}
		if !w.timing() {
			steps.Stop()
		}
	}
}

// timing reports whether a probe in flight may still turn out not to be slow.
func (w *linkWatch) timing() bool {
	for _, l := range w.links {
		if l.full && l.waited < handover.Slow {
			return true
		}
	}
	return false
}

func (w *linkWatch) beginRound() {
	all, old := voters(w.j.raft), w.links
	w.links = map[Member]*probedLink{}
	if !slices.ContainsFunc(all, func(m Member) bool { return m.ID == w.j.self }) {
		return
	}
	for _, m := range all {
		if m.ID == w.j.self {
			continue
		}
		l := old[m]
		if l == nil {
			l = &probedLink{Member: m}
		}
		w.links[m] = l
		l.left, l.worst = w.judge.Probes(m.ID)-1, l.waited
		// A small probe fetches the report when large packets are lost. It also opens the
		// connection for that beforehand, and after any trouble.
		if !l.small && (l.full || l.left > 0 || !l.opened) {
			w.probe(l, false)
		}
		if !l.full {
			w.probe(l, true)
		}
	}
}

func (w *linkWatch) probe(l *probedLink, full bool) {
	q := raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, PrevLogTerm: probeMark}
	if full {
		l.full, *senderField(&q) = true, []byte(padding)
	} else {
		l.small = true
	}
	w.j.workers.Go(func() {
		var a raft.AppendEntriesResponse
		r := probeResult{link: l, full: full}
		heard := w.j.timeProbe(l.ID)
		r.err = w.j.transport.probe(l.Member, full, &q, &a)
		r.term, r.last = a.Term, a.LastLog
		if r.err == nil && json.Unmarshal(a.Addr, &r.answer) != nil {
			r.answer = probeAnswer{} // the oldest releases send no JSON
		}
		if r.err == nil {
			heard(r.answer.Clock)
		}
		select {
		case w.results <- r:
		case <-w.j.stop:
		}
	})
}

// timeProbe notes the start of a probe, which bounds the delay of the clock in its answer. The
// result passes that clock on.
func (j *Journal) timeProbe(member string) (heard func(*proto.ClockReport)) {
	if j.clock == nil {
		return func(*proto.ClockReport) {}
	}
	sent := j.clock.Report(0).Mono
	return func(r *proto.ClockReport) {
		if r != nil {
			r.Echo = sent
		}
		j.clockProbed(member, r)
	}
}

func (w *linkWatch) take(r *probeResult) {
	l := r.link
	if r.answer.DiskDelay >= stall.Slow {
		r.answer.Report = nil // it is no successor
	}
	if r.err == nil {
		l.term, l.last = r.term, r.last
		w.judge.Heard(l.ID, r.answer.Report, time.Since(w.began))
	}
	if !r.full {
		l.small, l.opened = false, r.err == nil
		return
	}
	l.full, l.waited = false, 0
	if r.err != nil {
		l.worst = handover.Slow
	}
	if l.left > 0 && l.worst < handover.Slow {
		l.left--
		w.probe(l, true)
	}
}

func (w *linkWatch) endRound() {
	now := w.j.look()
	s := handover.Situation{Leading: now.Leading}
	if around := w.j.surroundings.Load(); around != nil {
		s.Servers, s.Probation = around.Servers, around.Probation
	}
	for m, l := range w.links {
		w.judge.Probed(m.ID, l.worst)
		s.Peers = append(s.Peers, m.ID)
	}
	v := w.judge.Observe(time.Since(w.began), s)
	w.j.linkReport.Store(&v.Report)
	var best *probedLink
	for m, l := range w.links {
		if slices.Contains(v.Successors, m.ID) && l.term == now.Term && (best == nil || l.last > best.last) {
			best = l
		}
	}
	if best != nil {
		w.j.workers.Go(func() { w.j.handOver(best.Member, now.Term, v.Reason) })
	}
}

// handOver transfers the leadership of a term. Raft's own transfer first brings the successor's log
// up to date, which never ends if large packets are lost; then the election starts without that.
func (j *Journal) handOver(to Member, term uint64, why handover.Reason) {
	j.log.Warn("handing the leadership over because "+string(why), zap.String("to", to.ID))
	err := j.await(j.raft.LeadershipTransferToServer(raft.ServerID(to.ID), raft.ServerAddress(to.Address)))
	if now := j.look(); err != nil && now.Leading && now.Term == term {
		if err := j.startElection(to); err != nil {
			j.log.Warn("leadership transfer failed", zap.String("to", to.ID), zap.Error(err))
		}
	}
}
