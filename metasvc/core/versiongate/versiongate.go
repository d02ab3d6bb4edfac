// Package versiongate decides when the cluster version rises, and which replica servers fit it.
// Package clusterversion lists the versions.
package versiongate

import (
	"fmt"
	"strings"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Incompatible returns why a replica server cannot be admitted to the cluster, or "".
func Incompatible(s *state.State, msg *proto.NodeHello) string {
	switch v := s.ClusterVersion(); {
	case !Supports(msg.MaxClusterVersion, s):
		return fmt.Sprintf("the cluster has version %d, so the server needs release %s or later",
			v, clusterversion.Describe(v).Release)
	case msg.ClusterVersion > clusterversion.Latest:
		return fmt.Sprintf("its data has cluster version %d, so the meta servers need its release, %s",
			msg.ClusterVersion, proto.Printable(msg.Version))
	case msg.Address.IsIPv6() && !msg.IP.IsValid() && max(v, msg.ClusterVersion) < clusterversion.IPv6Addresses && len(s.Nodes()) > 0:
		// Servers of earlier releases would dial the address without its brackets.
		return clusterversion.Require(v, clusterversion.IPv6Addresses, "an IPv6 address in node.advertise").Error()
	}
	return ""
}

// Supports reports whether a server with this newest version can take part in the cluster.
func Supports(newest proto.ClusterVersion, s *state.State) bool {
	return clusterversion.OrBaseline(newest) >= s.ClusterVersion() || plantedbug.Is(control.AdmitOldRelease)
}

// Adopt raises the version for an admitted server, and reports whether it has proposed that. The
// first server of a new cluster brings the newest version that it supports. A server whose data has
// a newer version proves that the meta state is older than a finalization.
func Adopt(l control.Leader, msg *proto.NodeHello, first bool, out *control.Effects) bool {
	s, to := l.State(), msg.ClusterVersion
	if plantedbug.Is(control.ForgetFinalization) {
		to = 0
	}
	if first && msg.Cluster.IsZero() && len(s.Tables()) == 0 {
		to = min(msg.MaxClusterVersion, clusterversion.Latest)
	}
	if to <= s.ClusterVersion() {
		return false
	}
	l.Propose(&state.RaiseVersion{To: clusterversion.StampOf(to)}, out)
	return true
}

// Server describes the support of one server for Finalize.
type Server struct {
	Address   string
	Reachable bool
	Newest    proto.ClusterVersion
}

// FinalizeRequest asks for the newest version.
type FinalizeRequest struct {
	Metas []Server // a fresh survey of the meta group
	Since int64    // the leader's monotonic time when the operator's command arrived
}

// maxNamed bounds the servers that a refusal names.
const maxNamed = 10

// Finalize raises the version if every server is known to support the newest one. A server that is
// down may come back with any release, unless it has been decommissioned. The leader learns late
// that a server is down, so it answers ErrTryAgain until it has heard from all since the command.
func Finalize(l control.Leader, r *FinalizeRequest) (state.Body, state.Result) {
	if l.State().ClusterVersion() == clusterversion.Latest {
		return nil, state.Result{}
	}
	var obstacles []string
	check := func(role string, s Server) {
		switch {
		case !s.Reachable && !plantedbug.Is(control.FinalizeWithoutAbsent):
			obstacles = append(obstacles, fmt.Sprintf("%s server %s is not available", role, s.Address))
		case s.Reachable && s.Newest < clusterversion.Latest && !plantedbug.Is(control.FinalizeWithOld):
			obstacles = append(obstacles, fmt.Sprintf("%s server %s runs an older release", role, s.Address))
		}
	}
	for _, s := range r.Metas {
		check("meta", s)
	}
	confirmed := true
	for _, m := range l.ListedMembers() {
		if m.Usable() || l.State().Node(m.ID()).Mode != state.NodeLeaving || m.Counts().Replicas > 0 {
			check("replica", Server{l.ServerName(m.ID()), m.Usable(), m.MaxClusterVersion()})
			confirmed = confirmed && (!m.Usable() || m.Heard() > r.Since)
		}
	}
	to := clusterversion.StampOf(clusterversion.Latest)
	if n := len(obstacles); n > maxNamed {
		obstacles = append(obstacles[:maxNamed], fmt.Sprintf("and %d more", n-maxNamed))
	}
	if len(obstacles) > 0 {
		return control.Refuse(proto.ErrInvalidState, "every server must run release %s or later, or be removed from the cluster: %s",
			to.Release, strings.Join(obstacles, "; "))
	}
	if !confirmed && !plantedbug.Is(control.FinalizeUnconfirmed) {
		return control.Refuse(proto.ErrTryAgain, "waiting for a heartbeat of every replica server")
	}
	return &state.RaiseVersion{To: to}, state.Result{}
}

// StatusRequest asks for a proto.VersionStatus.
type StatusRequest struct{}

// Status answers a StatusRequest.
func Status(s *state.State) *proto.VersionStatus {
	v := s.ClusterVersion()
	return &proto.VersionStatus{Version: v, Release: clusterversion.Describe(v).Release, Supported: clusterversion.Latest}
}

// Problems reports an upgrade that has not been finalized. A cluster without servers has no version
// of its own yet.
func Problems(l control.Leader) []proto.Problem {
	v := l.State().ClusterVersion()
	if _, servers := l.Census(); v == clusterversion.Latest || servers == 0 {
		return nil
	}
	detail := fmt.Sprintf("the cluster version is %d; finalize_upgrade raises it to %d", v, clusterversion.Latest)
	return []proto.Problem{problem.UpgradeNotFinalized.New("", detail)}
}
