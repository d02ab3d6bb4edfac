package journal

import (
	"errors"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// Condition is the health of a member.
type Condition string

// The conditions of members.
const (
	Alive       Condition = "alive"       // its log is up to date
	Unreachable Condition = "unreachable" // no answer
	Behind      Condition = "catching up"
	Empty       Condition = "empty data directory"
)

// MemberState is a member as the others see it.
type MemberState struct {
	Member
	// Votes is false for a member that has not caught up yet, and so does not count for the quorum.
	Votes     bool
	Condition Condition
	// Refused means that its host refused the connection, so no process is listening. A member that
	// is Unreachable for another reason may still be in contact with others.
	Refused bool
	// MaxClusterVersion is the newest that the member supports; 0 if it does not say.
	MaxClusterVersion proto.ClusterVersion
	// Problems and Settings are those that another member shares; none for the member that asks.
	Problems []proto.Problem
	Settings map[string]string
}

// ShareProblems sets the source of the problems that other members see in their Survey. The source
// must be safe for concurrent use and must not block.
func (j *Journal) ShareProblems(source func() []proto.Problem) { j.problems.Store(&source) }

// ShareSettings sets the settings that other members see in their Survey.
func (j *Journal) ShareSettings(settings map[string]string) { j.settings.Store(&settings) }

// Survey queries the condition of all members, and blocks for at most wait. Only the leader's
// result is reliable: other members may be behind themselves.
func (j *Journal) Survey(wait time.Duration) []MemberState {
	list := servers(j.raft)
	out := make([]MemberState, len(list))
	answers := make(chan surveyed, len(list))
	term, commit := j.raft.CurrentTerm(), j.raft.CommitIndex()
	asked := 0
	for i, s := range list {
		out[i] = MemberState{Member: memberOf(s), Votes: s.Suffrage == raft.Voter, Condition: Unreachable}
		if out[i].ID == j.self {
			out[i].Condition, out[i].MaxClusterVersion = Alive, clusterversion.Latest
			continue
		}
		if j.begin() {
			asked++
			go func() {
				defer j.workers.Done()
				v, err := j.gate.ask(out[i].Member)
				answers <- surveyed{i, v, err}
			}()
		}
	}
	late := time.NewTimer(wait)
	defer late.Stop()
	for ; asked > 0; asked-- {
		select {
		case a := <-answers:
			out[a.member].Condition, out[a.member].Refused = a.condition(term, commit), errors.Is(a.err, syscall.ECONNREFUSED)
			if a.v.about != nil {
				out[a.member].Problems, out[a.member].MaxClusterVersion = a.v.Problems, a.v.MaxClusterVersion
				out[a.member].Settings = a.v.Settings
			}
			if !out[a.member].Votes && out[a.member].Condition == Alive {
				out[a.member].Condition = Behind // it is about to be promoted
			}
		case <-late.C:
			return out
		}
	}
	return out
}

type surveyed struct {
	member int
	v      view
	err    error
}

func (a *surveyed) condition(term, commit uint64) Condition {
	switch {
	case a.err != nil:
		return Unreachable
	case a.v.empty():
		return Empty
	case a.v.Term < term || a.v.Last < commit:
		return Behind
	}
	return Alive
}

// begin registers a goroutine for Close to wait for. It returns false once Close is waiting.
func (j *Journal) begin() bool {
	j.closing.Lock()
	defer j.closing.Unlock()
	if j.closed {
		return false
	}
	j.workers.Add(1)
	return true
}
