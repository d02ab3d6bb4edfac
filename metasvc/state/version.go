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

// RequireLayout returns an error if the cluster version is too low for a new table with a value of
// proto.EnvRedisLayout.
func (s *State) RequireLayout(layout string) error {
	if layout != proto.LayoutSpread {
		return nil
	}
	return clusterversion.Require(s.ClusterVersion(), clusterversion.SpreadLayout, proto.EnvRedisLayout+"="+layout)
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
