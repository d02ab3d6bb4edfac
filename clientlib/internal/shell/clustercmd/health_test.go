package clustercmd

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/health/problem/assess"
	"pegasus/netcore/proto"
)

func TestHealth(t *testing.T) {
	at := func(n int) proto.RPCAddress { return proto.RPCAddress(uint64(n)<<32 | 1) }
	cfg := &proto.QueryCfgResponse{Partitions: []proto.PartitionConfiguration{
		{MaxReplicaCount: 3, Primary: at(1), Secondaries: []proto.RPCAddress{at(2), at(3)}},
		{MaxReplicaCount: 3, Primary: at(1), Secondaries: []proto.RPCAddress{at(2)}},
		{MaxReplicaCount: 3, Primary: at(1)},
		{MaxReplicaCount: 3, Secondaries: []proto.RPCAddress{at(2), at(3)}},
		{MaxReplicaCount: 1, Primary: at(1)},
	}}
	if h := HealthOf(cfg); h != (Health{Full: 2, Unhealthy: 3, Write: 2, Read: 1}) {
		t.Errorf("%+v", h)
	}
}

// A write needs every member of its partition, so one full server stops the writes of all its
// partitions.
func TestFullDisksStopWrites(t *testing.T) {
	at := func(n int) proto.RPCAddress { return proto.RPCAddress(uint64(n)<<32 | 1) }
	cfg := &proto.QueryCfgResponse{Partitions: []proto.PartitionConfiguration{
		{MaxReplicaCount: 3, Primary: at(1), Secondaries: []proto.RPCAddress{at(2), at(3)}},
		{MaxReplicaCount: 2, Primary: at(2), Secondaries: []proto.RPCAddress{at(1)}},
		{MaxReplicaCount: 2, Primary: at(1), Secondaries: []proto.RPCAddress{at(3)}},
		{MaxReplicaCount: 3, Primary: at(2)}, // unwritable anyway
	}}
	servers := []assess.Server{
		{Address: at(2).String(), Alive: true, Disks: []proto.DiskStatus{{Status: assess.DiskFull}}},
		{Address: at(3).String(), Alive: true, Disks: []proto.DiskStatus{{}}},
	}
	facts := assess.Cluster{Servers: servers, Tables: legacyTables(map[string]*proto.QueryCfgResponse{"t": cfg}, nil, servers)}
	h := new(assess.Assessor).Assess(time.Unix(1, 0), &facts)
	want := proto.TableHealth{Name: "t", State: "rejects writes", Partitions: 4, FullyHealthy: 3, Unwritable: 3}
	if h.State != want.State || h.Tables[0] != want {
		t.Errorf("%+v", h)
	}
}

func TestDisksOfServers(t *testing.T) {
	serve := func(code int, page string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.RequestURI != "/metrics" { // with parameters it is another format
				t.Errorf("asked for %s", r.RequestURI)
			}
			w.WriteHeader(code)
			_, _ = w.Write([]byte(page)) // a failed write fails the test
		}))
		t.Cleanup(s.Close)
		return strings.TrimPrefix(s.URL, "http://")
	}
	good := serve(200, "# HELP pegasus_disk_status 0 is normal, 1 full, 2 failed.\npegasus_disk_status{disk=\"disk1\"} 0\n")
	bad := serve(200, "pegasus_disk_status{disk=\"ssd\"} 1\npegasus_disk_status{disk=\"hdd\"} 2\npegasus_disk_status{disk=\"log\"} 0\n"+
		"pegasus_sessions_without_tls{shard=\"0\"} 2\npegasus_sessions_without_tls{shard=\"1\"} 1\n"+
		"pegasus_sessions_without_login{shard=\"1\"} 5\n")
	apache, old, broken := serve(200, `{"cluster":"x","entities":[]}`), serve(404, "none"), serve(500, "oops")
	denied := serve(401, "log in")
	addresses := []string{good, bad, apache, old, denied, broken}
	var nodes []proto.NodeInfo
	for _, a := range addresses {
		nodes = append(nodes, proto.NodeInfo{Status: proto.NodeAlive, Node: proto.NewRPCAddress(netip.MustParseAddrPort(a))})
	}
	pages := scrape(context.Background(), web{}, addresses)
	var got []string
	list := new(assess.Assessor).Assess(time.Unix(1, 0), &assess.Cluster{Servers: legacyServers(nodes, nil, pages)}).Problems
	for i := range list {
		got = append(got, list[i].Name+" "+Affected(&list[i]))
	}
	if want := []string{"disk_failed " + bad + " hdd", "disk_full " + bad + " ssd", "server_unresponsive " + broken}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	without := insecureSessions(pages)
	if len(without) != 1 || without[bad] != (insecureCounts{3, 5}) {
		t.Errorf("connections without TLS: %v", without)
	}
}
