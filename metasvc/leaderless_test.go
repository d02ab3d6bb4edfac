package metasvc

import (
	"net"
	"slices"
	"testing"
	"time"

	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// askAsJava makes a query for a table as a client does that follows redirects by itself.
func askAsJava(t *testing.T, address, table string) (q proto.QueryCfgResponse) {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	b, mark := proto.AppendBackupRequest(nil, proto.CodeCMQueryPartitionConfigByIndex, proto.GPID{App: -1, Part: -1}, 1, 1000, 0)
	in, err := exchange(c, false, proto.FinishBackupRequest(proto.AppendArgs(b, &proto.QueryCfgRequest{AppName: table}, 1), mark))
	if err != nil {
		t.Fatal(err)
	}
	var r proto.Reply
	if _, _, err := proto.ParseReply(in, server.MaxFrame, &r); err != nil {
		t.Fatal(err)
	}
	if err := proto.UnmarshalArgs(r.Body, &q); err != nil {
		t.Fatal(err)
	}
	return q
}

// askAsOurs makes a query as the client of this project does when it has found no leader.
func askAsOurs(t *testing.T, address, table string, anyAge bool) (q proto.QueryCfgResponse) {
	t.Helper()
	shards := true
	if err := ask(t, address, proto.CodeCMQueryPartitionConfigByIndex,
		&proto.QueryCfgRequest{AppName: table, WantShards: &shards, AnyAge: &anyAge, WantCluster: true}, &q); err != proto.ErrOK {
		t.Fatal(err)
	}
	return q
}

// With one of three meta servers left, every client can open tables, and no table is reported
// missing. With a leader there are no stale answers.
func TestLeaderless(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	for i := 1; i <= 3; i++ {
		startNode(t, i, g.metas())
	}
	app := g.create("t", 4, 3)
	g.assigned("t")
	awaitRoutes(t, g.servers, "t")
	lead := g.leader() // after the wait, because a stall during it can move the leadership
	address := g.peers[(lead+1)%3].Address
	if q := askAsOurs(t, address, "t", true); q.Err != proto.ErrForwardToOthers || q.Age != nil {
		t.Errorf("a follower of a leader answers by itself: %+v", q)
	}

	g.stop(lead)
	g.stop((lead + 2) % 3)
	for who, query := range map[string]func(table string) proto.QueryCfgResponse{
		"the official Go client": func(table string) (q proto.QueryCfgResponse) {
			if err := askFor(t, 6*time.Second, address, proto.CodeCMQueryPartitionConfigByIndex, &proto.QueryCfgRequest{AppName: table}, &q); err != proto.ErrOK {
				t.Fatal(err)
			}
			return q
		},
		"the Java client": func(table string) proto.QueryCfgResponse { return askAsJava(t, address, table) },
		"our client":      func(table string) proto.QueryCfgResponse { return askAsOurs(t, address, table, true) },
	} {
		var q proto.QueryCfgResponse
		testenv.Eventually(t, who+" learns where partitions are", func() bool { q = query("t"); return q.Err == proto.ErrOK })
		if q.AppID != app || len(q.Partitions) != 4 || !q.Partitions[3].Primary.IsValid() || (q.Age != nil) != (who == "our client") {
			t.Errorf("%s: %+v", who, q)
		}
		if (q.Cluster != nil) != (who == "our client") {
			t.Errorf("%s: cluster state %+v", who, q.Cluster)
		}
	}
	if q := askAsJava(t, address, "new"); q.Err != proto.ErrForwardToOthers {
		t.Errorf("a table that may have been created since: %v", q.Err)
	}
	if q := askAsOurs(t, address, "t", false); q.Err != proto.ErrForwardToOthers {
		t.Errorf("an old answer to a client that did not ask for it: %v", q.Err)
	}

	// A change is refused before the client times out.
	var dropped proto.DropAppResponse
	if err := askFor(t, 2*time.Second, address, proto.CodeCMDropApp, &proto.DropAppRequest{AppName: "t"}, &dropped); err != proto.ErrOK || dropped.Err != proto.ErrForwardToOthers {
		t.Errorf("a change without a leader: %v, %v", err, dropped.Err)
	}

	g.start(lead)
	g.leader()
	if q := askAsOurs(t, address, "t", true); q.Age != nil {
		t.Errorf("an old answer while there is a leader: %+v", q)
	}
}

// awaitRoutes waits until every meta server knows the primaries of a table. A follower that lags
// when the others stop would never learn them.
func awaitRoutes(t *testing.T, servers []*Server, table string) {
	t.Helper()
	unassigned := func(p proto.PartitionConfiguration) bool { return !p.Primary.IsValid() }
	for _, s := range servers {
		testenv.Eventually(t, "every meta server has applied the table", func() bool {
			var known *proto.QueryCfgResponse
			s.OnLoop(func() { known = s.Core.Routing().LastKnown(&proto.QueryCfgRequest{AppName: table}) })
			return known != nil && !slices.ContainsFunc(known.Partitions, unassigned)
		})
	}
}

// A meta server that gets no answers may be cut off while the others have a leader. It gives stale
// answers only to clients that ask for them.
func TestCutOff(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	startNode(t, 1, g.metas())
	g.create("t", 2, 1)
	g.assigned("t")
	awaitRoutes(t, g.servers, "t")
	lead := g.leader()
	address := g.peers[(lead+1)%3].Address
	for _, i := range []int{lead, (lead + 2) % 3} {
		g.stop(i)
		silent, err := net.Listen("tcp", g.peers[i].Raft) // takes connections, and never answers
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
	}
	var q proto.QueryCfgResponse
	testenv.Eventually(t, "our client learns where partitions are", func() bool {
		if java := askAsJava(t, address, "t"); java.Err != proto.ErrForwardToOthers {
			t.Fatalf("the Java client: %+v", java)
		}
		q = askAsOurs(t, address, "t", true)
		return q.Err == proto.ErrOK
	})
	if q.Age == nil || *q.Age < server.ElectionWait.Milliseconds() {
		t.Errorf("it is %v ms old", q.Age)
	}
}
