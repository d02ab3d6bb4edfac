package journal

import (
	"testing"

	"github.com/hashicorp/raft"
)

// viewWithLeader names the leader m2 in any state.
type viewWithLeader raft.RaftState

func (v viewWithLeader) State() raft.RaftState { return raft.RaftState(v) }

func (viewWithLeader) LeaderWithID() (raft.ServerAddress, raft.ServerID) { return "address", "m2" }

func TestCandidateNamesNoLeader(t *testing.T) {
	for state, want := range map[raft.RaftState]string{raft.Candidate: "", raft.Follower: "m2", raft.Leader: "m2"} {
		if got := knownLeader(viewWithLeader(state)); got != want {
			t.Errorf("%v: got %q, want %q", state, got, want)
		}
	}
}
