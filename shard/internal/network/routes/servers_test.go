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
type oneTable struct{ port, queries atomic.Int32 }

func (m *oneTable) ask(context.Context, string) (*proto.QueryCfgResponse, error) {
	m.queries.Add(1)
	port := uint16(m.port.Load())
	return &proto.QueryCfgResponse{AppID: 7, PartitionCount: 1, Partitions: []proto.PartitionConfiguration{{
		PID: proto.GPID{App: 7}, Ballot: proto.Ballot(port), HPPrimary: proto.NewHostPort("server", port),
		Primary: proto.NewRPCAddress(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port)),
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

func TestNamesOfTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		routes, _, _ := openTable(t)
		got := [...]string{routes.NameOf(7), routes.NameOf(8)}
		if got != [...]string{"t", ""} {
			t.Errorf("got %q", got)
		}
	})
}
