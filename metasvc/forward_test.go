//go:build system

package metasvc

import (
	"net"
	"testing"
	"time"

	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// TestForward: a follower serves a client that does not follow redirects, also while there is no
// leader.
func TestForward(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, realElections)
	for i := 1; i <= 3; i++ {
		startNode(t, i, g.metas())
	}
	lead := g.leader()
	address := g.peers[(lead+1)%3].Address
	var nodes proto.ListNodesResponse
	testenv.Eventually(t, "three nodes", func() bool {
		err := ask(t, address, proto.CodeCMListNodes, &proto.ListNodesRequest{}, &nodes)
		return err == proto.ErrOK && nodes.Err == proto.ErrOK && len(nodes.Infos) == 3 && nodes.Infos[2].HPNode.IsValid()
	})
	create := func(name string) {
		t.Helper()
		testenv.Eventually(t, "table "+name, func() bool {
			var created proto.CreateAppResponse
			begin := time.Now()
			err := ask(t, address, proto.CodeCMCreateApp, &proto.CreateAppRequest{AppName: name,
				Options: proto.CreateAppOptions{PartitionCount: 4, ReplicaCount: 3, AppType: "pegasus", IsStateful: true}}, &created)
			// A refusal is right only after waiting for an election that takes long.
			late := created.Err == proto.ErrForwardToOthers && time.Since(begin) > server.MaxWait/2
			if err != proto.ErrOK || created.Err != proto.ErrOK && !late {
				t.Fatal(err, created)
			}
			return !late
		})
	}
	create("t")
	testenv.Eventually(t, "its partitions by the official Go client's way", func() bool {
		var q proto.QueryCfgResponse
		err := ask(t, address, proto.CodeCMQueryPartitionConfigByIndex, &proto.QueryCfgRequest{AppName: "t"}, &q)
		if err != proto.ErrOK || q.Err != proto.ErrOK || len(q.Partitions) != 4 {
			t.Fatal(err, q.Err)
		}
		return q.Partitions[3].Primary.IsValid()
	})

	// A client that follows redirects gets one.
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	b, mark := proto.AppendBackupRequest(nil, proto.CodeCMQueryPartitionConfigByIndex, proto.GPID{App: -1, Part: -1}, 1, 1000, 0)
	in, err := exchange(c, false, proto.FinishBackupRequest(proto.AppendArgs(b, &proto.QueryCfgRequest{AppName: "t"}, 1), mark))
	if err != nil {
		t.Fatal(err)
	}
	var r proto.Reply
	var q proto.QueryCfgResponse
	if _, _, err := proto.ParseReply(in, server.MaxFrame, &r); err != nil {
		t.Fatal(err)
	}
	if err := proto.UnmarshalArgs(r.Body, &q); err != nil || q.Err != proto.ErrForwardToOthers || q.Partitions[0].Primary.String() != g.peers[lead].Address {
		t.Errorf("a Java client: %v %+v", err, q)
	}

	g.stop(lead)
	create("u")

	// Nobody waits forever when no other meta server is left.
	for i := range g.servers {
		if g.peers[i].Address != address {
			g.stop(i)
		}
	}
	begin := time.Now()
	// The last server may have been handed the leadership, and cannot become ready without a majority.
	if err := askFor(t, time.Second, address, proto.CodeCMListNodes, &proto.ListNodesRequest{}, &nodes); err == proto.ErrOK &&
		nodes.Err != proto.ErrForwardToOthers && nodes.Err != proto.ErrServiceNotActive {
		t.Errorf("without a majority: %v %v", err, nodes.Err)
	}
	if d := time.Since(begin); d >= server.MaxWait*7/8 {
		t.Errorf("an answer after %v to a client that waits for 1 s", d)
	}
}

// realElections is for tests that need both a stable leader and the expiry of an election timeout.
// A stall of that length can fail them, so they are not in the quick tier.
func realElections(o *server.Options) { o.Election = 3 * time.Second }
