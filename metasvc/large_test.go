package metasvc

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	dupctl "pegasus/metasvc/core/duplication"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// beside fails unless the request that ask makes is answered through the server's lane.
func beside(t *testing.T, s *Server, what string, ask func()) {
	t.Helper()
	before := s.Places.Stats().Done
	ask()
	testenv.Eventually(t, what+" is made beside the loop", func() bool { return s.Places.Stats().Done > before })
}

// Answers about all partitions of a large table are the same from the leader, by way of a follower,
// and from a meta server without a leader; none of them encodes or decodes one on its loop.
func TestLargeAnswers(t *testing.T) {
	t.Parallel()
	const partitions = 1500
	g := startGroup(t, 3, patient, func(o *server.Options) {
		o.Duplication = dupctl.Options{ID: 1, Clusters: map[string]dupctl.RemoteCluster{"other": {ID: 2, Metas: []string{"127.0.0.1:1"}}}}
	})
	startNode(t, 1, g.metas())
	g.create("large", partitions, 1)
	g.assigned("large")
	lead := g.leader()
	last := (lead + 1) % 3
	must := func(i int, code proto.Code, args, result any) {
		t.Helper()
		if err := askFor(t, server.MaxWait-time.Second, g.peers[i].Address, code, args, result); err != proto.ErrOK {
			t.Fatalf("%v: %v", code, err)
		}
	}
	must(lead, proto.CodeCMAddDuplication, &proto.DuplicationAddRequest{AppName: "large", RemoteClusterName: "other"}, &proto.DuplicationAddResponse{})

	var places [2]proto.QueryCfgResponse
	var states [2]proto.DuplicationQueryResponse
	query := &proto.QueryCfgRequest{AppName: "large"}
	for k, i := range []int{lead, last} {
		beside(t, g.servers[i], "where partitions are", func() { must(i, proto.CodeCMQueryPartitionConfigByIndex, query, &places[k]) })
		must(i, proto.CodeCMQueryDuplication, &proto.DuplicationQueryRequest{AppName: "large"}, &states[k])
	}
	beside(t, g.servers[lead], "how far they are duplicated", func() {
		must(lead, proto.CodeCMListDuplication, &proto.DuplicationListRequest{MatchType: proto.PMTMatchAll}, &proto.DuplicationListResponse{})
	})
	if len(places[0].Partitions) != partitions || !reflect.DeepEqual(places[0], places[1]) {
		t.Errorf("the leader names %d partitions, a follower %d or others", len(places[0].Partitions), len(places[1].Partitions))
	}
	if list := states[0].EntryList; len(list) != 1 || len(list[0].PartitionStates) != partitions || !reflect.DeepEqual(states[0], states[1]) {
		t.Errorf("the leader tells of %d duplications, a follower of %d or others", len(list), len(states[1].EntryList))
	}

	testenv.Eventually(t, "the follower has applied what the leader has", func() (has bool) {
		g.servers[last].OnLoop(func() { has = len(g.servers[last].Core.State().AppByName("large").Duplications) > 0 })
		return has
	})
	g.stop(lead)
	g.stop((lead + 2) % 3)
	testenv.Must(t, g.servers[last].Journal.Campaign()) // as after its election timeout
	for who, ask := range map[string]func() proto.QueryCfgResponse{
		"the Java client": func() proto.QueryCfgResponse { return askAsJava(t, g.peers[last].Address, "large") },
		"our client":      func() proto.QueryCfgResponse { return askAsOurs(t, g.peers[last].Address, "large", true) },
	} {
		var q proto.QueryCfgResponse
		beside(t, g.servers[last], "the answer to "+who, func() {
			testenv.Eventually(t, who+" learns where partitions are", func() bool { q = ask(); return q.Err == proto.ErrOK })
		})
		if len(q.Partitions) != partitions || q.Partitions[partitions-1].Primary != places[0].Partitions[partitions-1].Primary || (q.Age != nil) != (who == "our client") {
			t.Errorf("%s is told of %d partitions, as old as %v", who, len(q.Partitions), q.Age)
		}
	}
}

// A follower relays a large answer unchanged, except to users who may not see all of it.
func TestLargeListsAreTrimmed(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, guarded(t, access.Required), patient)
	g.people()
	leader := g.leaderOf()
	follower := (leader + 1) % 3
	node := startNodeBy(t, 1, g.metas(), g.dialer())
	testenv.Eventually(t, "a node", func() bool { return node.told() > 0 })
	root := g.enter(leader, "root", "root")
	envs := map[string]string{}
	for i := range server.LargeAnswer / 1000 {
		envs[fmt.Sprint("note", i)] = strings.Repeat("x", 1000)
	}
	for _, name := range []string{"t", "secret"} {
		var r proto.CreateAppResponse
		options := proto.CreateAppOptions{PartitionCount: 1, ReplicaCount: 1, AppType: "pegasus", IsStateful: true, Envs: envs}
		if _, err := root.ask(proto.CodeCMCreateApp, &proto.CreateAppRequest{AppName: name, Options: options}, &r); err != nil || r.Err != proto.ErrOK {
			t.Fatal(err, r.Err)
		}
	}
	testenv.Eventually(t, "the follower knows the users", func() bool {
		_, ann := enter(t, g.peers[follower].Address, "ann", "ann")
		_, root := enter(t, g.peers[follower].Address, "root", "root")
		return ann == nil && root == nil
	})
	for who, want := range map[string]string{"root": "t secret", "ann": "t"} {
		beside(t, g.servers[follower], "the list for "+who, func() {
			testenv.Eventually(t, who+" is shown "+want, func() bool { return tableNames(t, g.enter(follower, who, who)) == want })
		})
	}
}
