package upgrade

import (
	"fmt"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

const setLocalReads = "pegasus-shell -t temp set_app_envs " + proto.EnvLocalReads + " true"

// wantLocalReadsRefused expects that no table gets the setting before the finalization. Without it,
// no server sends the messages of read leases, and the writers' client marks no read.
func (u *upgradeRun) wantLocalReadsRefused(version proto.ClusterVersion) {
	if version >= clusterversion.LocalReads {
		return
	}
	refusal := fmt.Sprint(proto.EnvLocalReads, "=true needs cluster version ", clusterversion.LocalReads)
	u.w.Fails(u.t, setLocalReads, refusal)
	u.w.Fails(u.t, "pegasus-shell create local -p 1 -e "+proto.EnvLocalReads+"=true", refusal)
}

// useLocalReads sets the setting under the loads, which read their own writes.
func (u *upgradeRun) useLocalReads() {
	u.w.Succeeds(u.t, setLocalReads)
	u.w.Cluster.AwaitSecondaryReads("temp")
	if u.redis != nil {
		u.w.Succeeds(u.t, "pegasus-shell -t "+redisTable+" set_app_envs "+proto.EnvLocalReads+" true")
		u.w.Cluster.AwaitSecondaryReads(redisTable)
	}
}
