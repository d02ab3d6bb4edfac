package journal

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// The last known address of an absent member leads to another member, or to the sender.
func TestMemberDoesNotAnswerForAnother(t *testing.T) {
	g := newMembers(t, 2, 0)
	leader := g.leader(t)
	j, self := leader.j, leader.cfg.Self
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: []byte(self)}
	for _, m := range leader.cfg.Members {
		to, term := raft.ServerAddress(m.Address), j.look().Term
		_, status := j.gate.ask(Member{ID: "absent", Address: m.Address})
		for name, err := range map[string]error{
			"status": status,
			"heartbeat": j.gate.AppendEntries("absent", to,
				&raft.AppendEntriesRequest{RPCHeader: header, Term: term}, new(raft.AppendEntriesResponse)),
			"entries": j.gate.AppendEntries("absent", to,
				&raft.AppendEntriesRequest{RPCHeader: header, Term: term, PrevLogEntry: 1}, new(raft.AppendEntriesResponse)),
			"vote": j.gate.RequestVote("absent", to,
				&raft.RequestVoteRequest{RPCHeader: header, Term: term}, new(raft.RequestVoteResponse)),
		} {
			want := "leads to the member " + m.ID + " instead of absent"
			if m.ID == self && name != "status" {
				want = errOwnRequest.Error()
			}
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s to %s: %v", name, m.ID, err)
			}
		}
	}
	g.write(t, "later")
}
