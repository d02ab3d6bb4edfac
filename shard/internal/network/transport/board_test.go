package transport

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

func boardNodes(n int) (nodes []proto.NodeID) {
	for i := range n {
		nodes = append(nodes, proto.NodeID{0: byte(i >> 8), 1: byte(i), 15: 1})
	}
	return nodes
}

// The board always agrees with the keeper, and both agree with a scan of all nodes.
func TestBoardSaysWhatTheKeeperSays(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		all, now := boardNodes(6), int64(time.Hour)
		l := consensus.NewLeases(proto.NodeID{0: 255}, 1, consensus.DefaultTiming(), now)
		l.Watch(all, now)
		var b board
		b.show(l, proto.NodeID{})
		for step := range 300 {
			now += r.Int64N(int64(400 * time.Millisecond))
			from := all[r.IntN(len(all))]
			switch r.IntN(12) {
			case 0:
				l.Watch(all[r.IntN(3):], now)
			case 1:
				l.Died(from, now)
			case 2:
				now += r.Int64N(int64(5 * time.Second))
			case 3, 4:
				l.Beacon(now, nil)
			case 5, 6, 7:
				l.OnMessage(from, &proto.LeaseMessage{Incarnation: 2, SentAt: now, Lease: 1500}, now)
			default:
				l.OnMessage(from, &proto.LeaseMessage{Ack: true, Incarnation: 2 + r.Uint64N(2), For: 1, SentAt: now - r.Int64N(int64(time.Second))}, now)
			}
			b.show(l, from)
			want := uint64(0)
			for _, n := range l.Nodes() {
				said, _ := l.Snapshot(n)
				want += said.Standing(now)
			}
			if got, shown := l.Standing(now), b.Standing(now); got != want || shown != want || b.Edition() != l.Edition() {
				t.Fatalf("seed %d, step %d: standing %x, on the board %x, want %x; editions %d and %d", seed, step, got, shown, want, l.Edition(), b.Edition())
			}
			for _, n := range all {
				if b.Until(n) != l.Until(n) || b.Term(n) != l.Term(n) || b.Lost(n, now) != l.Lost(n, now) || b.Expired(n, now) != l.Expired(n, now) {
					t.Fatalf("seed %d, step %d: the board differs for node %v", seed, step, n)
				}
			}
		}
	}
}

// BenchmarkLeaseMessage is what a server does with a lease message of another one, by how many it
// watches.
func BenchmarkLeaseMessage(b *testing.B) {
	for _, c := range [][2]int{{10, 0}, {100, 0}, {1000, 0}, {1000, 50}} {
		n, dead := c[0], c[1]
		b.Run(fmt.Sprintf("servers=%d/dead=%d", n, dead), func(b *testing.B) {
			now, nodes := int64(time.Second), boardNodes(n)
			l := consensus.NewLeases(proto.NodeID{0: 255}, 1, consensus.DefaultTiming(), 1)
			l.Watch(nodes, 1)
			var shown board
			shown.show(l, proto.NodeID{})
			for i := range dead {
				l.Died(nodes[n-1-i], now)
			}
			b.ReportAllocs()
			for k := 0; b.Loop(); k++ {
				now += int64(300*time.Millisecond) / int64(2*n)
				m := proto.LeaseMessage{Incarnation: 2, SentAt: now - 100, Lease: 1500}
				if k&1 == 0 {
					m = proto.LeaseMessage{Ack: true, Incarnation: 2, For: 1, SentAt: now - 100}
				}
				from := nodes[k/2%(n-dead)]
				l.OnMessage(from, &m, now)
				shown.show(l, from)
				l.Standing(now)
			}
		})
	}
}
