package monitor

import (
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"pegasus/metasvc/console"
	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/history"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Watcher notes what a leader sees happen to the cluster, for people, beyond what commands do
// (state.State notes that itself), and keeps what nodes say of their loads. It decides nothing.
type Watcher struct {
	s         *server.Server
	role      core.Role
	metas     []string // the group as it was known last
	alive     map[proto.NodeID]bool
	probation map[proto.NodeID]bool
	lives     int64                                    // core.Core.Lives at the last look at them
	status    map[proto.NodeID]*proto.NodeStatusReport // newest of each connected node, for its disks, problems and queues
	Cache     answerCache
	logged    int64 // Seq of the newest note that is in this server's log, or was not its to log

	Assessor assessor

	// history outlasts a change of role. Every meta server notes failovers in it, but only the
	// leader receives usage reports.
	history     *history.History
	living      int   // the number of nodes that are alive
	leaderSince int64 // Unix seconds

	// Pending waits to be stored, at most core.MaxObserved; omitted did not find room. Storing costs an entry of the journal: there
	// may be credit of them at once, after that one a second.
	Pending  []state.Note
	Omitted  int
	Credit   int
	CreditAt int64 // loop time at which it was counted
	// asked is what the guardian asked for last, by partition: what it repeats is not told again. At most maxAsked.
	asked map[proto.GPID]asked
}

type asked struct {
	typ    proto.ConfigType
	node   proto.NodeID
	ballot proto.Ballot
}

const (
	maxAsked    = 4096
	NoteCredit  = 8
	NoteReserve = 16 // places that what the guardian asks for leaves to what happens to nodes and metas
)

func NewWatcher(s *server.Server) *Watcher {
	w := &Watcher{
		s: s, alive: map[proto.NodeID]bool{}, probation: map[proto.NodeID]bool{},
		status: map[proto.NodeID]*proto.NodeStatusReport{}, asked: map[proto.GPID]asked{},
		Cache: answerCache{}, Credit: NoteCredit,
	}
	w.Assessor = assessor{s: s, watch: w}
	w.history = history.New(func(table int32) bool {
		a := s.Core.State().App(table)
		return a != nil && a.Available()
	})
	return w
}

func (w *Watcher) Note(kind, format string, args ...any) {
	room := core.MaxObserved - 1 // the last place is for the number of those that found none
	if kind == "guardian" {
		room -= NoteReserve
	}
	if len(w.Pending) >= room {
		w.Omitted++
		return
	}
	w.Pending = append(w.Pending, state.Note{At: w.s.Loop.WallMicros() / 1000, Kind: kind, Text: fmt.Sprintf(format, args...)})
}

// TakeNotes returns the notes that are to be stored now.
func (w *Watcher) TakeNotes() []state.Note {
	if len(w.Pending) == 0 {
		return nil
	}
	now := w.s.Loop.Now()
	if passed := (now - w.CreditAt) / int64(time.Second); passed > 0 {
		w.Credit, w.CreditAt = int(min(NoteCredit, int64(w.Credit)+passed)), now
	}
	if w.Credit == 0 {
		return nil
	}
	w.Credit--
	if w.Omitted > 0 {
		w.Pending = append(w.Pending, state.Note{At: w.s.Loop.WallMicros() / 1000, Kind: "meta", Text: fmt.Sprintf("%d more events happened within a second and were not recorded", w.Omitted)})
	}
	list := w.Pending
	w.Pending, w.Omitted = nil, 0
	return list
}

// Stepped is called when a step's effects are known.
func (w *Watcher) Stepped(ev core.Event, effects *core.Effects) {
	if role := w.s.Core.Role(); role != w.role {
		w.role = role
		w.newRole()
	}
	w.readNotes()
	if w.role != core.Leading {
		return
	}
	if lives := w.s.Core.Lives(); lives != w.lives {
		w.lives = lives
		w.lookAtNodes()
	}
	if e, ok := ev.(core.Group); ok {
		w.lookAtGroup(e.Metas)
	}
	for i := range effects.Send {
		p, ok := effects.Send[i].Msg.(*proto.Proposal)
		if !ok {
			continue
		}
		g, a := p.Config.GPID, asked{p.Type, p.Node, p.Config.Ballot}
		if w.asked[g] == a {
			continue
		}
		if len(w.asked) >= maxAsked {
			clear(w.asked)
		}
		w.asked[g] = a
		w.Note("guardian", "%s: %s", w.s.Core.State().PartitionName(g), w.s.Core.Inspect().Explain(w.nodeOf(effects.Send[i].Link, p), p.Type, p.Node))
	}
}

// readNotes marks new failovers in the history. It writes new events to the log of the leader, and
// only there, so that each is in one log.
func (w *Watcher) readNotes() {
	notes, last := w.s.Core.State().Notes(w.logged)
	for _, n := range notes {
		if n.FailedOver != 0 && n.Seq > w.logged {
			w.history.Failover(time.UnixMilli(n.At), n.FailedOver)
		}
		if w.role == core.Leading && n.Seq > w.logged {
			w.s.Log.Info(n.Text, zap.String("kind", n.Kind), zap.Int64("event", n.Seq))
		}
	}
	w.logged = last
}

// nodeOf tells who was sent a proposal.
func (w *Watcher) nodeOf(link uint64, p *proto.Proposal) proto.NodeID {
	if id, ok := w.s.Core.NodeOn(link); ok {
		return id
	}
	return p.Config.Primary
}

// newRole begins anew; what was not stored is lost with the leadership.
func (w *Watcher) newRole() {
	clear(w.alive)
	clear(w.probation)
	w.lives = 0
	clear(w.status)
	clear(w.asked)
	clear(w.Cache)
	w.Pending, w.Omitted, w.metas = nil, 0, nil
	if w.role == core.Leading {
		w.leaderSince = w.now().Unix
		w.Note("meta", "%s became the meta leader", w.s.Options.Advertise)
		for _, m := range w.s.Members {
			w.metas = append(w.metas, m.ID)
		}
	}
}

func (w *Watcher) lookAtNodes() {
	st := w.s.Core.State()
	w.living = 0
	w.s.Core.Inspect().EachAlive(func(id proto.NodeID, alive bool) {
		if alive {
			w.living++
		}
		w.noteProbation(id)
		was, known := w.alive[id]
		if was == alive && known {
			return
		}
		w.alive[id] = alive
		switch {
		case alive && known:
			w.Note("node", "%s is alive again", st.NodeName(id))
		case !alive:
			w.Note("node", "%s stopped responding and is considered dead", st.NodeName(id))
			delete(w.status, id)
		}
	})
}

func (w *Watcher) noteProbation(id proto.NodeID) {
	switch on := w.s.Core.Inspect().Member(id).OnProbation(); {
	case on == w.probation[id]:
	case on:
		w.probation[id] = true
		w.Note("node", "%s is put on probation for a bad network or a slow disk", w.s.Core.State().NodeName(id))
	default:
		delete(w.probation, id)
		w.Note("node", "the probation of %s has ended", w.s.Core.State().NodeName(id))
	}
}

// lookAtGroup tells how the meta group changed.
func (w *Watcher) lookAtGroup(metas []string) {
	for _, m := range metas {
		if w.metas != nil && !slices.Contains(w.metas, m) {
			w.Note("meta", "%s joined the meta group", m)
		}
	}
	for _, m := range w.metas {
		if !slices.Contains(metas, m) {
			w.Note("meta", "%s left the meta group", m)
		}
	}
	w.metas = slices.Clone(metas)
}

// StatusReported takes what a node says of its disks and loads.
func (w *Watcher) StatusReported(link uint64, m *proto.NodeStatusReport) {
	if id, ok := w.s.Core.NodeOn(link); ok && id == m.Node {
		w.status[id] = &proto.NodeStatusReport{Disks: m.Disks, Problems: m.Problems, Queues: m.Queues} // the core keeps the rest
		if m.Usage != nil {
			w.history.Add(w.s.Clock.Now(), m.Usage, w.living)
		}
	}
}

// History returns the last hour of a table or of history.Cluster.
func (w *Watcher) History(table int32) *console.History {
	h := w.history.Of(w.s.Clock.Now(), table)
	h.LeaderSince = w.leaderSince
	return h
}

// Start begins the periodic assessment of the cluster's health.
func (w *Watcher) Start(j *journal.Journal) { w.Assessor.start(j) }

// Wait returns when the assessment has ended, after the server was stopped.
func (w *Watcher) Wait() { w.Assessor.ended.Wait() }
