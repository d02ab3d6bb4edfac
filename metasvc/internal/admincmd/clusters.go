package admincmd

import (
	"strings"

	"pegasus/metasvc/core"
	dupctl "pegasus/metasvc/core/duplication"
	"pegasus/metasvc/internal/server"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

var clusterCommands = []command{
	number(state.OptClusterID, "control the ID of this cluster, which distinguishes its writes from those of other clusters", 0, 127),
	{"meta.duplication.clusters", option, "Show, set or remove the clusters that tables can be duplicated to", "[<name> <id> <host:port,..> [hold_back_ms [bytes_per_second]] | <name> clear]", (*Commands).cmdClusters},
}

// cmdClusters shows and changes the remote clusters for duplication. Only the leader answers,
// because a follower may not have applied the latest change.
func (s *Commands) cmdClusters(args []string, reply func(string)) {
	switch {
	case s.Core.Role() != core.Leading:
		reply(server.Pretty(map[string]string{"error": proto.ErrForwardToOthers.String(), "leader": s.LeaderAddress()}))
	case len(args) == 0:
		type shown struct {
			ID         int32    `json:"id"`
			Metas      []string `json:"metas"`
			HoldBackMS int64    `json:"hold_back_ms"`
			Rate       int64    `json:"bytes_per_second"`
		}
		all := map[string]shown{}
		for name, r := range s.Core.Duplications().RemoteClusters() {
			all[name] = shown{r.ID, r.Metas, r.HoldBack.Milliseconds(), r.Rate}
		}
		reply(server.Pretty(map[string]any{"error": "ok", "cluster_id": s.Core.Duplications().ClusterID(), "clusters": all}))
	case len(args) == 2 && args[1] == "clear":
		if _, ok := s.Core.State().Options()[state.OptRemoteCluster+args[0]]; !ok {
			s.refuse(reply, "cluster '%s' was not added at run time", args[0])
			return
		}
		s.set(&core.OptionRequest{Key: state.OptRemoteCluster + args[0], Default: true}, reply, nil)
	default:
		r, err := dupctl.ParseRemoteCluster(strings.Join(args[1:], " "))
		switch {
		case err != nil:
			reply(server.Failure("invalid arguments: %v", err))
		case r.ID == s.Core.Duplications().ClusterID():
			s.refuse(reply, "%d is the ID of this cluster", r.ID)
		default:
			s.set(&core.OptionRequest{Key: state.OptRemoteCluster + args[0], Value: r.String()}, reply, nil)
		}
	}
}
