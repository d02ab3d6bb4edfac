package route

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// zoned is a table with local reads. Partition 0 is on servers 0 to 2, partition 1 on 3 to 5.
func zoned(zones ...string) *proto.QueryCfgResponse {
	r := layout(2, 0, 3)
	r.LocalReads = true
	r.Partitions[0].Secondaries = []proto.RPCAddress{server(1), server(2)}
	r.Partitions[1].Secondaries = []proto.RPCAddress{server(4), server(5)}
	for i, zone := range zones {
		r.Shards = append(r.Shards, proto.ServerShards{Server: server(i), Zone: zone})
	}
	return r
}

func TestReaders(t *testing.T) {
	m, err := newMap(zoned("a", "a", "b", "a", "c", "c"), 1)
	if err != nil {
		t.Fatal(err)
	}
	// A partial answer changes one zone, and keeps those that it does not mention.
	if m, err = m.merged(about(zoned("a", "a", "d"), 0)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		part    int32
		zone    string
		servers []int
	}{{0, "", []int{0, 1, 2}}, {0, "a", nil}, {0, "b", nil}, {0, "d", []int{2}}, {1, "c", []int{4, 5}}} {
		var want []string
		for _, i := range c.servers {
			want = append(want, proto.Advertised(server(i), proto.HostPort{}))
		}
		if got := m.Readers(c.part, c.zone); !slices.Equal(got, want) {
			t.Errorf("partition %d, zone %q: %v, want %v", c.part, c.zone, got, want)
		}
	}
	if m, err = m.merged(about(layout(2, 0, 3), 0)); err != nil || m.Readers(1, "") != nil {
		t.Errorf("without the setting: %v, %v", m.Readers(1, ""), err)
	}
}

func TestLooksFindSecondariesForLocalReads(t *testing.T) {
	tb, now, table := known(t, 0, 3), time.Minute, zoned("a", "b", "c", "a", "b", "c")
	expect := func(what string, parts ...int32) {
		t.Helper()
		if q := due(t, tb, &now); !slices.Equal(q.Partitions, parts) {
			t.Fatalf("%s asks for %v, want %v", what, q.Partitions, parts)
		}
	}
	answer := func(r *proto.QueryCfgResponse) {
		t.Helper()
		if _, err := tb.Answer(now, r); err != nil {
			t.Fatal(err)
		}
	}
	tb.Look()
	expect("a look without the setting", 0)
	answer(about(table, 0))
	expect("the question after the setting was seen")
	answer(table)
	tb.Look()
	expect("an early look", 0)
	answer(about(table, 0))

	now += tb.Map().surveyEvery()
	tb.Look()
	expect("a late look")
	tb.Fail(now)
	if _, wait, ok := tb.Next(now); ok || wait >= 0 {
		t.Error("a failed look is repeated")
	}
}
