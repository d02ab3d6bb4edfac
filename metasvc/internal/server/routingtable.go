package server

import (
	"time"

	"pegasus/metasvc/core"
	"pegasus/metasvc/core/routing"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// Clients of Apache Pegasus open a table with a routing table of up to ten megabytes, see
// routing.Table. It is assembled from pieces and encoded in the lane, once for all clients that are
// waiting. Later clients get the next answer, or the same one if nothing has changed. Such requests
// come in bursts: whenever a server dies, all clients ask again.

// routingCacheEntry holds the waiting requests and the cached answer for one table and one form of
// query.
type routingCacheEntry struct {
	asked  []uint64 // tokens of the requests that get the next answer
	making bool
	// answer is the newest encoded answer, revision is the state revision that it shows, and at is
	// when it was built.
	answer   encodedBody
	revision int64
	at       int64
}

type routingCacheKey struct {
	table          string
	shards, served bool
	leaderless     bool   // answered from this server's state, without a leader
	alone          uint64 // token of a request whose answer is not shared
}

const (
	placesQueue = 1024
	// routingCacheTTL is how long an answer is cached.
	routingCacheTTL = 10 * time.Second
)

func isTrue(b *bool) bool { return b != nil && *b }

// clusterStateFor returns the cluster's version, time and members if the query asks for them.
func (s *Server) clusterStateFor(q *proto.QueryCfgRequest) (c *proto.ClusterState, metas []proto.MetaServer) {
	if !q.WantCluster {
		return nil, nil
	}
	st := s.Core.State()
	if st.ClusterVersion() >= clusterversion.MetaMembership {
		for _, m := range s.Members {
			name, _ := proto.ParseAddress(m.ID) // checked when it was added
			metas = append(metas, proto.MetaServer{Name: name, IP: s.addressOf(name)})
		}
	}
	return &proto.ClusterState{UUID: st.ClusterUUID(), Version: st.ClusterVersion(), Micros: s.Clock.Read().Micros, Receipts: st.Receipts()}, metas
}

// pass hands a request to core, or has its answer built in pieces.
func (s *Server) pass(token uint64, args any) {
	q, ok := args.(*proto.QueryCfgRequest)
	if !ok || s.calls[token].Render != nil || !s.Core.LargeRoutingTable(q) {
		s.Step(core.Request{Token: token, Args: args, ID: s.calls[token].ID})
		return
	}
	s.awaitRoutingTable(token, q, false)
}

// awaitRoutingTable queues a request for the next matching answer.
func (s *Server) awaitRoutingTable(token uint64, q *proto.QueryCfgRequest, leaderless bool) {
	key := routingCacheKey{table: q.AppName, shards: isTrue(q.WantShards), served: isTrue(q.Served), leaderless: leaderless}
	if len(q.PartitionIndices) > 0 || q.WantCluster || leaderless && takesAnyAge(q) {
		key.alone = token
	}
	o := s.openings[key]
	if o == nil {
		o = &routingCacheEntry{}
		s.openings[key] = o
	}
	o.asked = append(o.asked, token)
	if !o.making {
		s.buildRoutingAnswer(key, o, q)
	}
}

// buildRoutingAnswer builds an answer for the waiting requests.
func (s *Server) buildRoutingAnswer(key routingCacheKey, o *routingCacheEntry, q *proto.QueryCfgRequest) {
	asked := o.asked
	o.asked, o.making = nil, true
	if o.revision != s.Core.State().Revision() {
		o.answer = nil
	}
	answer, revision := o.answer, o.revision
	err := s.Places.Submit(func() {
		by := &Survey{Server: s}
		if answer == nil {
			answer, revision = by.routingTable(q, key.leaderless)
		}
		for ; answer != nil && len(asked) > 0; asked = asked[1:] {
			s.sendInPieces(asked[0], answer)
		}
		// It fails only when the loop has stopped; then no caller waits.
		_ = s.Loop.PostMust(func() {
			o.making, o.answer, o.revision, o.at = false, answer, revision, s.Loop.Now()
			for _, token := range asked { // this server's role has changed
				s.pass(token, s.calls[token].args)
			}
			if len(o.asked) > 0 && !o.making {
				s.buildRoutingAnswer(key, o, q)
			} else if key.alone != 0 {
				delete(s.openings, key)
			}
		})
	})
	if err != nil {
		o.making = false
		for _, token := range asked {
			s.reply(&core.Reply{Token: token, Err: proto.ErrBusy})
		}
	}
}

// routingTable builds an answer. It returns nil if this server does not lead, or if a leaderless
// answer was requested and there is a leader again.
func (v *Survey) routingTable(q *proto.QueryCfgRequest, leaderless bool) (encodedBody, int64) {
	var p *routing.Table
	var age time.Duration
	var cluster *proto.ClusterState
	var metas []proto.MetaServer
	for more, entitled := true, false; more; {
		if !v.Turn(func() {
			entitled = v.Leads
			if leaderless {
				entitled, age = v.Server.leaderless.since != 0, v.Server.leaderlessFor()
			}
			if p == nil {
				p = v.Server.Core.Routing().RoutingTable(q)
			}
			more = v.Server.Core.Routing().ExtendRoutingTable(p)
			cluster, metas = v.Server.clusterStateFor(q)
		}) || !entitled {
			return nil, 0
		}
	}
	answer := p.Answer()
	answer.Cluster, answer.Metas = cluster, metas
	if leaderless {
		if answer.Err != proto.ErrOK {
			return nil, 0 // only a leader can report a table missing
		}
		setAnswerAge(answer, q, age)
	}
	return encodedBody{proto.AppendResult(nil, answer)}, p.Revision
}

// evictRoutingCache evicts cached answers that have not been requested recently.
func (s *Server) evictRoutingCache() {
	for key, o := range s.openings {
		if !o.making && s.Loop.Now()-o.at > int64(routingCacheTTL) {
			delete(s.openings, key)
		}
	}
}
