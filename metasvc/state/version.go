package state

import (
	"fmt"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// ClusterVersion returns the version in force.
func (s *State) ClusterVersion() proto.ClusterVersion {
	return clusterversion.OrBaseline(s.version.Version)
}

// CheckEnabled returns why a command must not enter the journal of a cluster of some version.
func CheckEnabled(b Body, current proto.ClusterVersion) error {
	if _, raises := b.(*RaiseVersion); raises {
		return nil
	}
	return clusterversion.Require(current, clusterversion.OfCommand(numberOf(b)), "this operation")
}

// RequireEnvs returns an error if the cluster version is too low for a table with these settings.
func (s *State) RequireEnvs(envs map[string]string) error {
	require := func(gate proto.ClusterVersion, key string) error {
		return clusterversion.Require(s.ClusterVersion(), gate, key+"="+envs[key])
	}
	info := proto.AppInfo{Envs: envs}
	switch {
	case info.LocalReads(): // the latest gate first
		return require(clusterversion.LocalReads, proto.EnvLocalReads)
	case info.RedisLayout() == proto.LayoutSpread:
		return require(clusterversion.SpreadLayout, proto.EnvRedisLayout)
	}
	return nil
}

// RaiseVersion raises the cluster version. It never lowers it.
type RaiseVersion struct {
	To clusterversion.Stamp `thrift:"1"`
}

func (c *RaiseVersion) check(s *State) (Result, bool) {
	return Result{}, c.To.Version <= s.ClusterVersion()
}

func (c *RaiseVersion) apply(s *State, _ *Delta) Result {
	s.revision++
	s.version = c.To
	return Result{}
}

func (c *RaiseVersion) tell(*State, *Delta) (kind, text string) {
	return "meta", fmt.Sprintf("cluster version set to %d: servers need release %s or later", c.To.Version, c.To.Release)
}
