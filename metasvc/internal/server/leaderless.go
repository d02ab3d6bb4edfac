package server

import (
	"time"

	"pegasus/metasvc/core"
	"pegasus/netcore/proto"
)

// Every meta server has the routing tables that the last leader stored, so clients can open tables
// while there is no leader. But a meta server that is cut off has no leader either, while the
// others continue without it, and its stale answers would mislead clients. Therefore it answers
// only
//
//   - when so many members of the group refuse connections that no leader can exist. Clients that
//     ask several meta servers at once, as the official Go client does after a second, first get
//     time to find another server, because a firewall can refuse connections too;
//   - or when the client accepts stale answers, as this project's clients do after finding no
//     leader. The answer states its maximum age, and clients ignore it for a table that they know.
//
// Elections take less than leaderPatience; until then it is better to wait for a leader.

const (
	ElectionWait = 5 * time.Second
	elsewhere    = 2 * time.Second
	// certainFor is how long the finding that no leader can exist stays valid.
	certainFor = time.Second
)

// leaderless is a meta server's knowledge of its group while there is no leader. It belongs to the
// loop.
type leaderless struct {
	// since is when the last leader was heard. It is 0 while there is a leader, and if there has
	// been none since this server started: then it may have applied little of the group's log.
	since  int64
	asking bool
	until  int64 // until then no leader can exist
}

// leaderChanges is called before s.leader becomes next.
func (s *Server) leaderChanges(next *core.Leadership) {
	had, has := s.Leader.Address.IsValid(), next.Address.IsValid()
	switch {
	case has:
		s.leaderless.since, s.leaderless.until = 0, 0
	case had && s.Journal != nil:
		s.leaderless.since = s.Loop.Now() - int64(s.Journal.Silence())
	}
}

// answerLeaderless answers a table query that this meta server would refuse for lack of a leader.
// It returns false if the client should wait or ask another server.
func (s *Server) answerLeaderless(c *Call) bool {
	q, ok := c.args.(*proto.QueryCfgRequest)
	if !ok || s.leaderless.since == 0 {
		return false
	}
	now := s.Loop.Now()
	age := s.leaderlessFor()
	certain := now < s.leaderless.until
	if !certain {
		s.checkMajority()
	}
	switch {
	case takesAnyAge(q) && (certain || age >= ElectionWait):
	case q.WantShards == nil && certain && (c.follows || now >= c.since+int64(elsewhere)):
	default:
		return false
	}
	if s.Core.Routing().ManyKnown(q) {
		s.awaitRoutingTable(s.registerCall(*c), q, true)
		return true
	}
	known := s.Core.Routing().LastKnown(q)
	if known == nil {
		return false
	}
	setAnswerAge(known, q, age)
	known.Cluster, known.Metas = s.clusterStateFor(q)
	s.answer(c, proto.ErrOK, known)
	return true
}

func (s *Server) leaderlessFor() time.Duration {
	return time.Duration(s.Loop.Now() - s.leaderless.since)
}

func takesAnyAge(q *proto.QueryCfgRequest) bool { return isTrue(q.WantShards) && isTrue(q.AnyAge) }

// setAnswerAge adds the answer's maximum age for a client that accepts stale answers.
func setAnswerAge(known *proto.QueryCfgResponse, q *proto.QueryCfgRequest, age time.Duration) {
	if takesAnyAge(q) {
		ms := age.Milliseconds()
		known.Age = &ms
	}
}

// checkMajority checks whether a leader can exist. Later requests see the result; requests that
// wait for a leader are retried at every tick.
func (s *Server) checkMajority() {
	if s.leaderless.asking {
		return
	}
	j, term := s.Journal, s.Term
	s.leaderless.asking = s.Surveys.Submit(func() {
		none := j.NoMajority(AnswerTimeout)
		// It fails only when the loop has stopped; then no caller waits.
		_ = s.Loop.PostMust(func() {
			s.leaderless.asking = false
			if none && s.Term == term && !s.Leader.Address.IsValid() {
				s.leaderless.until = s.Loop.Now() + int64(certainFor)
			}
		})
	}) == nil
}
