package admin

import (
	"pegasus/netcore/jsonanswer"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/monitor"
	"pegasus/shard/internal/request/session"
)

// progress holds a replica's decrees and those confirmed by other clusters. Apache Pegasus also
// reports the decrees of its log files, which have no equivalent here.
type progress struct {
	Prepared     proto.Decree       `json:"max_prepared_decree"`
	Committed    proto.Decree       `json:"last_committed_decree"`
	Flushed      proto.Decree       `json:"last_flushed_decree"`
	Duplications []duplicationState `json:"duplications,omitempty"`
}

type duplicationState struct {
	ID        int32        `json:"dupid"`
	Cluster   string       `json:"remote_cluster_name"`
	Table     string       `json:"remote_app_name"`
	Confirmed proto.Decree `json:"replica_confirmed_decree"`
	Stored    proto.Decree `json:"meta_persisted_decree"`
}

// queryProgress answers from the replicas' last reports, which are at most a second old.
func (s *Server) queryProgress(home Loop, c *session.Call, args []string) {
	all := map[proto.GPID]progress{}
	s.Collector.Look(func(r *monitor.Replica) {
		p := progress{Prepared: r.Prepared, Committed: r.Committed, Flushed: r.Flushed}
		for _, state := range r.Duplications {
			p.Duplications = append(p.Duplications, duplicationState{ID: state.ID, Confirmed: state.Confirmed, Stored: -1})
		}
		all[r.GPID] = p
	})
	for g, p := range all {
		if len(p.Duplications) == 0 {
			continue
		}
		table := home.Settings(g.App)
		for i := range p.Duplications {
			state := &p.Duplications[i]
			for _, d := range table.Duplications {
				if d.ID == state.ID {
					state.Cluster, state.Table = d.Cluster, d.Table
					if stored, known := d.Of(g.Part); known {
						state.Stored = stored.Confirmed
					}
				}
			}
		}
	}
	s.eachReplica(home, c, args, func(r Replica) string {
		text, err := jsonanswer.MarshalIndent(all[r.Info().PID], "  ")
		if err != nil {
			return err.Error()
		}
		return string(text)
	})
}
