package core

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/metasvc/core/versiongate"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestFinalizeNeedsEveryServer(t *testing.T) {
	const latest = clusterversion.Latest
	c, now := withState(t, testOptions(), tableNamed("t")), Now{Mono: int64(time.Hour), Unix: 1000}
	stepAll(t, c, now, Leadership{Role: Leading})
	hello := func(n int, stored, newest proto.ClusterVersion) (refusal string) {
		msg := &proto.NodeHello{
			Node: nodeID(n), Address: proto.NewHostPort(fmt.Sprint("n", n), 1), Incarnation: 1,
			Version: "9.0.0", ClusterVersion: stored, MaxClusterVersion: newest,
		}
		for _, s := range stepAll(t, c, now, Hello{Link: uint64(n), Msg: msg}).Send {
			if ack, ok := s.Msg.(*proto.NodeHelloAck); ok && ack.Refusal != nil {
				return ack.Refusal.Reason
			}
		}
		return ""
	}
	var since int64
	finalize := func(meta versiongate.Server) (refusal string) {
		meta.Address = "m:1"
		r := &versiongate.FinalizeRequest{Metas: []versiongate.Server{meta}, Since: since}
		return stepAll(t, c, now, Request{Args: r}).Reply[0].Body.(*AdminResponse).Hint
	}
	expect := func(got, want string, v proto.ClusterVersion) {
		t.Helper()
		if !strings.HasSuffix(got, want) || (got == "") != (want == "") || c.st.ClusterVersion() != v {
			t.Errorf("version %d after %q, want %d after %q", c.st.ClusterVersion(), got, v, want)
		}
	}
	upgraded := versiongate.Server{Reachable: true, Newest: latest}
	expect(hello(1, 0, latest)+hello(2, 0, 0), "", clusterversion.Baseline)
	expect(finalize(upgraded), ": replica server n2:1 runs an older release", clusterversion.Baseline)
	hello(2, 0, latest)
	expect(finalize(versiongate.Server{Reachable: true}), ": meta server m:1 runs an older release", clusterversion.Baseline)
	expect(finalize(versiongate.Server{}), ": meta server m:1 is not available", clusterversion.Baseline)
	since = now.Mono
	now.Mono++
	for n := 1; n <= 2; n++ {
		expect(finalize(upgraded), "waiting for a heartbeat of every replica server", clusterversion.Baseline)
		stepAll(t, c, now, Beacon{Link: uint64(n), Msg: &proto.NodeBeacon{Node: nodeID(n), Incarnation: 1}})
	}
	expect(finalize(upgraded), "", latest)
	expect(hello(3, 0, 0), "needs release "+clusterversion.Describe(latest).Release+" or later", latest)
	expect(hello(4, latest+1, latest+1), "the meta servers need its release, 9.0.0", latest)

	// A server of the old release can be admitted while the command is on its way.
	c.byID[nodeID(2)].maxVersion = 0
	out := stepAll(t, c, now, Beacon{Link: 2, Msg: &proto.NodeBeacon{Node: nodeID(2), Incarnation: 1}})
	if out.Send[0].Msg.(*proto.NodeBeaconAck).Err == proto.ErrOK {
		t.Error("a server of the old release stays connected")
	}
}
