package journal

import (
	"slices"

	"github.com/hashicorp/raft"
)

// Raft (v1.7.3) refuses two kinds of valid requests, and then refuses every repetition too. Either
// leaves a group of three without a majority as soon as one more member is down.

// amend rewrites a request that Raft would wrongly refuse.
func (j *Journal) amend(command any) {
	switch c := command.(type) {
	case *raft.AppendEntriesRequest:
		// Raft cannot look up the last entry of a snapshot once later entries follow it, so the
		// leader would send that snapshot again and again. The entry is committed, so it matches.
		// The last index lags behind the store while Raft appends.
		if c.PrevLogEntry > 0 && c.PrevLogEntry <= j.last() {
			if first, err := j.store.FirstIndex(); err == nil && first == c.PrevLogEntry+1 {
				c.PrevLogEntry, c.PrevLogTerm = 0, 0
			}
		}
	case *raft.RequestPreVoteRequest:
		j.admitCandidate(&c.RPCHeader, c.LastLogIndex)
	case *raft.RequestVoteRequest:
		j.admitCandidate(&c.RPCHeader, c.LastLogIndex)
	}
}

// admitCandidate lets a non-voter with a longer log stand for election, because that log may hold
// its promotion. Raft uses the ID of a candidate only to check its suffrage: it still compares the
// logs, and records the vote by address.
func (j *Journal) admitCandidate(candidate *raft.RPCHeader, last uint64) {
	isNonVoter := func(s raft.Server) bool { return string(s.ID) == string(candidate.ID) && s.Suffrage != raft.Voter }
	if list := voters(j.raft); last > j.last() && len(list) > 0 && slices.ContainsFunc(servers(j.raft), isNonVoter) {
		candidate.ID = []byte(list[0].ID)
	}
}
