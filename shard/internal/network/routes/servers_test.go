package routes

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pegasus/netcore/proto"
)

// oneTable is a meta server with one partition, whose primary is named "server" and has a given
// port.
type oneTable struct {
	port, queries atomic.Int32
	localReads    atomic.Bool
}

func (m *oneTable) ask(context.Context, string) (*proto.QueryCfgResponse, error) {
	m.queries.Add(1)
	port := uint16(m.port.Load())
	return &proto.QueryCfgResponse{AppID: 7, PartitionCount: 1, LocalReads: m.localReads.Load(), Partitions: []proto.PartitionConfiguration{{
		PID: proto.GPID{App: 7}, Ballot: proto.Ballot(port), HPPrimary: proto.NewHostPort("server", port),
		HPSecondaries: []proto.HostPort{proto.NewHostPort("server", port+1)},
		Secondaries:   []proto.RPCAddress{proto.NewRPCAddress(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port+1))},
		Primary:       proto.NewRPCAddress(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port)),
	}}}, nil
}

func openTable(t *testing.T) (*Routes, *Table, *oneTable) {
	meta := new(oneTable)
	meta.port.Store(1)
	routes := New(t.Context(), meta.ask)
	t.Cleanup(routes.Wait)
	table := routes.Table("t")
	table.View()
	time.Sleep(time.Second)
	return routes, table, meta
}

func TestRoutesFollowFailoverOfSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		routes, table, meta := openTable(t)
		routes.SuspectServer("server:1", 5*time.Second)
		time.Sleep(4 * time.Second)
		meta.port.Store(2)
		time.Sleep(300 * time.Millisecond)
		if primary := table.View().Map.Entries[0].Primary; primary != "server:2" {
			t.Errorf("the primary is %s", primary)
		}
		before := meta.queries.Load()
		time.Sleep(time.Second)
		if meta.queries.Load() != before {
			t.Error("the queries go on after the failover")
		}
	})
}

func TestSuspicionIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		routes, _, meta := openTable(t)
		for _, step := range []struct {
			address     string
			watch       time.Duration
			least, most int32
		}{{"other:1", time.Second, 0, 0}, {"server:1", 0, 1, 1}, {"server:1", time.Second, 4, 16}} {
			meta.queries.Store(0)
			routes.SuspectServer(step.address, step.watch)
			time.Sleep(time.Minute)
			if n := meta.queries.Load(); n < step.least || n > step.most {
				t.Errorf("%+v: %d queries", step, n)
			}
		}
	})
}

func TestSecondaryRefreshesRoutesThatLackIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		routes, table, meta := openTable(t)
		expect := func(name string, app int32, address string) (queries int32) {
			meta.queries.Store(0)
			routes.ExpectLocalReads(name, proto.GPID{App: app}, address)
			time.Sleep(time.Second)
			return meta.queries.Load()
		}
		meta.localReads.Store(true)
		expect("t", 7, "server:2")
		if !table.View().Map.LocalReads {
			t.Error("the setting is unknown")
		}
		meta.port.Store(2)
		expect("t", 7, "server:3")
		if got := table.View().Map.Entries[0].Secondaries; len(got) != 1 || got[0] != "server:3" {
			t.Errorf("the secondaries are %v", got)
		}
		if n := expect("t", 7, "server:3") + expect("t", 8, "server:4") + expect("unused", 7, "server:4"); n != 0 {
			t.Errorf("%d queries for a known member, a former table and an unused one", n)
		}
	})
}

func TestNamesOfTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		routes, _, _ := openTable(t)
		got := [...]string{routes.NameOf(7), routes.NameOf(8)}
		if got != [...]string{"t", ""} {
			t.Errorf("got %q", got)
		}
	})
}
