package state

import (
	"slices"
	"strings"

	"pegasus/netcore/proto"
)

// Options that operators change while the cluster runs. Apache Pegasus keeps them in the memory of
// one meta server and loses them with it; here they are in the journal and apply to the group until
// they are set to DEFAULT, the value in the configuration file. Names and limits are those of the
// remote commands of Apache Pegasus.

// The keys of State.options.
const (
	OptLevel           = "level"
	OptLivePercentage  = "meta.live_percentage"
	OptAssignDelay     = "meta.lb.assign_delay_ms"
	OptInTurn          = "meta.lb.balancer_in_turn"
	OptOnlyPrimaries   = "meta.lb.only_primary_balancer"
	OptOnlyMovePrimary = "meta.lb.only_move_primary"
	OptIgnoredApps     = "meta.lb.ignored_app_list"
	OptBlackList       = "meta.lb.assign_secondary_black_list"
	OptFlowControl     = "meta.lb.add_secondary_enable_flow_control"
	OptAddSecondaryMax = "meta.lb.add_secondary_max_count_for_one_node"
	OptProbation       = "meta.probation"
	OptStaleDelay      = "meta.stale_replica_delay_ms"
	OptClusterID       = "meta.duplication.cluster_id"
	OptRemoteCluster   = "meta.duplication.cluster." // followed by the cluster name
)

// SetOption sets an option, or with Default resets it to the configured value.
type SetOption struct {
	Key     string `thrift:"1"`
	Value   string `thrift:"2"`
	Default bool   `thrift:"3"`
	// Secret accompanies an option but is neither stored in it nor shown, see RotateTokenKey.
	Secret string `thrift:"4,opt"`
}

func (c *SetOption) apply(s *State, d *Delta) Result {
	var res Result
	if c.Key == OptLevel {
		res.OldLevel = proto.MetaFunctionLevel(s.NumberOption(OptLevel, 0))
	}
	s.revision++
	if c.Default {
		delete(s.options, c.Key)
	} else {
		s.options[c.Key] = c.Value
	}
	s.touchDuplicatedTables(c.Key, d)
	s.identityChanged(c.Key, d)
	s.tokensChanged(c, d)
	return res
}

// Options returns the options that operators set, by key.
func (s *State) Options() map[string]string { return s.options }

// touchDuplicatedTables marks the affected tables as changed, so that their servers learn of a
// change to the duplication clusters.
func (s *State) touchDuplicatedTables(key string, d *Delta) {
	if key != OptClusterID && !strings.HasPrefix(key, OptRemoteCluster) {
		return
	}
	for _, a := range s.apps {
		if a.Available() && (key == OptClusterID || slices.ContainsFunc(a.Duplications, func(dup Duplication) bool { return OptRemoteCluster+dup.Remote == key })) {
			s.touch(a, d)
		}
	}
}

// movableOptions can be restored into another cluster, because they name neither tables nor nodes.
var movableOptions = []string{
	OptLivePercentage, OptAssignDelay, OptInTurn, OptOnlyPrimaries, OptOnlyMovePrimary, OptFlowControl, OptAddSecondaryMax, OptStaleDelay,
	OptProbation,
}

// BackedUp returns the options and backup policies that are worth restoring into a new cluster.
func (s *State) BackedUp() *proto.BackedUpCluster {
	b := &proto.BackedUpCluster{Options: map[string]string{}, Policies: []proto.BackupPolicy{}}
	for _, key := range movableOptions {
		if v, ok := s.options[key]; ok {
			b.Options[key] = v
		}
	}
	for _, p := range s.Policies() {
		b.Policies = append(b.Policies, proto.BackupPolicy{
			Name: p.Name, Provider: p.Provider, Tables: p.Apps, AllTables: p.All, Interval: p.Interval, Keep: p.Keep,
			KeepSeconds: p.KeepSeconds, StartTime: p.StartTime(), Incremental: p.Incremental, Disabled: p.Disabled,
		})
	}
	return b
}
