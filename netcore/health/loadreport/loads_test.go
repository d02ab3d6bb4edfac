package loadreport

import (
	"cmp"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"pegasus/netcore/proto"
)

func sorted(list []proto.ReplicaLoad) []proto.ReplicaLoad {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b proto.ReplicaLoad) int { return a.GPID.Compare(b.GPID) })
	return list
}

// send is what arrives of a report, as a copy of its own.
func send(t rapid.TB, r *proto.NodeStatusReport) *proto.NodeStatusReport {
	got := new(proto.NodeStatusReport)
	if err := proto.Unmarshal(proto.Marshal(nil, r), got); err != nil {
		t.Fatal(err)
	}
	return got
}

// TestBothEndsAgree: whatever becomes of a server's replicas, the leader keeps the same list as the
// server; a load that it knows wrongly differs little, and no longer than a round.
func TestBothEndsAgree(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		server, leader := DeltaEncoder{}, List{}
		count := rapid.IntRange(0, 3*few).Draw(t, "replicas")
		now := map[proto.GPID]proto.ReplicaLoad{}
		add := func(i int) {
			g := proto.GPID{App: int32(i%3 + 1), Part: int32(i)}
			now[g] = proto.ReplicaLoad{GPID: g, DiskTag: "ssd", ReadsPerSec: int64(i) * 100}
		}
		for i := range count {
			add(i)
		}
		for range 2 * rounds {
			for range rapid.IntRange(0, 4).Draw(t, "changes") {
				i := rapid.IntRange(0, 4*few).Draw(t, "replica")
				g := proto.GPID{App: int32(i%3 + 1), Part: int32(i)}
				if l, there := now[g]; there && rapid.Bool().Draw(t, "goes") {
					delete(now, g)
				} else if there {
					l.ReadsPerSec += int64(rapid.IntRange(0, 100).Draw(t, "more"))
					now[g] = l
				} else {
					add(i)
				}
			}
			r := &proto.NodeStatusReport{}
			for _, l := range now {
				r.Replicas = append(r.Replicas, l)
			}
			r.Replicas = sorted(r.Replicas)
			server.Encode(r)
			if !leader.Take(send(t, r)) {
				t.Fatal("the digests differ")
			}
			if !reflect.DeepEqual(sorted(leader.All()), sorted(server.told.All())) {
				t.Fatalf("the leader has %v, the server told %v", leader.All(), server.told.All())
			}
			if len(leader.All()) != len(now) {
				t.Fatalf("the leader has %d replicas of %d", len(leader.All()), len(now))
			}
			for g, l := range now {
				if known := leader.Of(g); differs(known, &l) {
					t.Fatalf("the leader has %+v, not %+v", known, l)
				}
			}
		}
	})
}

// large is a report of more than few replicas.
func large() *proto.NodeStatusReport {
	r := &proto.NodeStatusReport{}
	for i := range 10 * few {
		r.Replicas = append(r.Replicas, proto.ReplicaLoad{GPID: proto.GPID{App: 1, Part: int32(i)}, Bytes: 1 << 30, ReadsPerSec: 40})
	}
	return r
}

// A leader that missed an update detects it with the next report, and is up to date after a full
// report.
func TestLossIsNoticed(t *testing.T) {
	server, leader := DeltaEncoder{}, List{}
	next := func(reads int64) *proto.NodeStatusReport {
		r := large()
		r.Replicas[7].ReadsPerSec = reads
		server.Encode(r)
		return r
	}
	leader.Take(next(40))
	if !leader.Take(next(40)) {
		t.Fatal("the digests differ though nothing was lost")
	}
	next(4000) // does not arrive
	if leader.Take(next(4000)) {
		t.Fatal("a loss was not noticed")
	}
	server = DeltaEncoder{}
	if whole := next(4000); whole.Changes || !leader.Take(whole) || leader.Of(whole.Replicas[7].GPID).ReadsPerSec != 4000 {
		t.Fatal("a server that begins anew does not tell of all replicas")
	}
}

// When little changes, little is said, and everything within a round.
func TestShort(t *testing.T) {
	server := DeltaEncoder{}
	server.Encode(large())
	told := map[proto.GPID]int{}
	for range rounds {
		r := large()
		r.Replicas[5].ReadsPerSec++ // hardly more
		server.Encode(r)
		if n := len(r.Replicas); n > cmp.Or(10*few/rounds, 1)+1 {
			t.Fatalf("a report of %d replicas", n)
		}
		for _, l := range r.Replicas {
			told[l.GPID]++
		}
	}
	if len(told) != 10*few {
		t.Errorf("%d of %d replicas were told of in a round", len(told), 10*few)
	}
}

func TestFirstRecordsOfAReplicaAreReportedAtOnce(t *testing.T) {
	if !differs(&proto.ReplicaLoad{}, &proto.ReplicaLoad{UnflushedBytes: 800}) {
		t.Error("an empty replica and one with records do not differ")
	}
	if differs(&proto.ReplicaLoad{UnflushedBytes: 800}, &proto.ReplicaLoad{UnflushedBytes: 8000}) {
		t.Error("a few more records are reported at once")
	}
}

func TestChangeOfRefusalsIsReported(t *testing.T) {
	old := &proto.ReplicaLoad{ReadsPerSec: 100, SecondaryReads: map[string]int64{"answered": 100}}
	now := &proto.ReplicaLoad{ReadsPerSec: 100, SecondaryReads: map[string]int64{"answered": 100, "write": 900}}
	if !differs(old, now) || differs(now, now) {
		t.Errorf("a change is reported: %v; no change: %v", differs(old, now), differs(now, now))
	}
}
