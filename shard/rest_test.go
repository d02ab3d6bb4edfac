package shard

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/consensus"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// The cost of an idle server. An iteration is a second: -benchtime 30x.

func usualIntervals(o *Options) {
	o.BeaconInterval, o.AckTimeout, o.Limits.MaxSessions, o.Log.MaxPartitions = time.Second, 3*time.Second, 4096, 4096
}

func cpuClock(b *testing.B, clock int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(clock, &ts); err != nil {
		b.Error(err)
	}
	return time.Duration(ts.Nano())
}

// shareOfCore waits for the given seconds, and returns the CPU time used per second.
func shareOfCore(seconds int, cpu func() time.Duration) float64 {
	before, began := cpu(), time.Now()
	time.Sleep(time.Duration(seconds) * time.Second)
	return float64(cpu()-before) / float64(time.Since(began))
}

func residentBytes(b *testing.B) float64 {
	var size, pages int
	text, err := os.ReadFile("/proc/self/statm")
	if err == nil {
		_, err = fmt.Sscan(string(text), &size, &pages)
	}
	if err != nil {
		b.Fatal(err)
	}
	return float64(pages * os.Getpagesize())
}

// BenchmarkReplicasAtRest is what one more replica costs the process of a server: to make it, and
// to have it.
func BenchmarkReplicasAtRest(b *testing.B) {
	const tables, partitions, replicas = 10, 100, 1000
	c := newCluster(b, 1, usualIntervals)
	c.Table(1, 1, nil)
	cpu := func() time.Duration { return cpuClock(b, unix.CLOCK_PROCESS_CPUTIME_ID) }
	without := shareOfCore(5, cpu)
	memory, before := residentBytes(b), cpu()
	for id := range int32(tables) {
		c.Meta.Table(2+id, partitions, nil)
		for !onPartition(c.Node, proto.GPID{App: 2 + id, Part: partitions - 1}, func(p *partition) bool { return p != nil && p.mayRead(false) }) {
			time.Sleep(time.Second) // to ask more often would count as the server's work
		}
		c.Served(2+id, partitions)
	}
	making := cpu() - before
	shareOfCore(30, cpu) // a server that has just started collects its figures ten times as often
	before, began := cpu(), time.Now()
	for b.Loop() {
		time.Sleep(time.Second)
	}
	with := float64(cpu()-before) / float64(time.Since(began))
	b.ReportMetric(float64(making.Microseconds())/replicas, "make-cpu-µs")
	b.ReportMetric((with-without)*1e6/replicas, "cpu-µs/s")
	b.ReportMetric((residentBytes(b)-memory)/replicas/1024, "KiB")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkLeasesAtRest is the share of a core that the loop of shard 0 takes for its leases,
// sockets included. On loopback a sender also does the kernel's work for the receiver. Of 1,000
// servers, 330 are neighbours where there are 100,000 partitions, and all where there are a
// million.
func BenchmarkLeasesAtRest(b *testing.B) {
	usual, calm := consensus.DefaultTiming(), consensus.DefaultTiming()
	calm.Beacon, calm.Lease, calm.Grace = time.Second, 2500*time.Millisecond, 3500*time.Millisecond
	for _, size := range []struct {
		servers, neighbours int
		timing              consensus.Timing
	}{{100, 99, usual}, {1000, 330, usual}, {1000, 999, usual}, {1000, 999, calm}} {
		b.Run(fmt.Sprintf("servers=%d/neighbours=%d/beacon=%v", size.servers, size.neighbours, size.timing.Beacon), func(b *testing.B) {
			c := newCluster(b, 1, usualIntervals, func(o *Options) { o.Timing = size.timing })
			played := size.timing
			if size.neighbours > 128 { // as transport.LargeCluster has it
				played.Beacon = played.Lease / 2 / played.Beacon * played.Beacon
			}
			var all []proto.PeerNode
			for i := range size.servers - 1 {
				id := proto.NodeID{0: byte(i >> 8), 1: byte(i), 15: 1}
				if i < size.neighbours {
					all = append(all, playLeases(b, c, id, played))
				} else {
					all = append(all, proto.PeerNode{Node: id, Shards: 1, Alive: true})
				}
			}
			others := all[:size.neighbours]
			c.Meta.Push(proto.PeerAssign, &proto.Assignments{Revision: 1, Nodes: all})
			held := func() (n int) {
				for _, o := range others {
					if c.Node.leases.Until(o.Node) > c.Node.shards[0].clock() {
						n++
					}
				}
				return n
			}
			for last := -1; last < len(others); {
				testenv.Eventually(b, fmt.Sprint("more than ", last, " leases"), func() bool { return held() > last })
				last = held()
			}
			cpu := func() (d time.Duration) {
				onShard(c.Node, 0, func(*Shard) { d = cpuClock(b, unix.CLOCK_THREAD_CPUTIME_ID) })
				return d
			}
			share := 0.0
			for b.Loop() {
				share += shareOfCore(1, cpu)
			}
			if n := held(); n < len(others) {
				b.Errorf("only %d of %d leases have lasted", n, len(others))
			}
			b.ReportMetric(100*share/float64(b.N), "%core")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// playLeases plays a server that does nothing but keep leases with that of c, until the end of b.
func playLeases(b *testing.B, c *cluster, id proto.NodeID, timing consensus.Timing) proto.PeerNode {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	to, err := net.Dial("tcp", c.Opts.Listen)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { listener.Close(); to.Close() })
	started, node := time.Now(), c.Node.id
	now := func() int64 { return int64(time.Hour + time.Since(started)) }
	var mu sync.Mutex
	keeper := consensus.NewLeases(id, 1, timing, now())
	keeper.Watch([]proto.NodeID{node}, now())
	frame := func(dst []byte, kind proto.PeerKind, body []byte) []byte {
		dst, mark := proto.AppendPeerFrame(dst, kind, 0, 1)
		return proto.FinishPeerFrame(append(dst, body...), mark)
	}
	// A failed write shows as a lease that lapses.
	_, _ = to.Write(frame(nil, proto.PeerIntro, proto.Marshal(nil, &proto.NodeIntro{Node: id, Incarnation: 1})))
	ended := b.Context().Done()
	go func() {
		period := c.Opts.Timing.Beacon / consensus.BeaconCalls
		for wait := time.NewTimer(rand.N(period)); ; wait.Reset(period) {
			select {
			case <-ended:
				return
			case <-wait.C:
			}
			mu.Lock()
			for _, due := range keeper.Beacon(now(), nil) {
				_, _ = to.Write(frame(nil, proto.PeerLease, proto.AppendLeaseMessage(nil, &due.Message)))
			}
			mu.Unlock()
		}
	}()
	answer := func(in []byte) (out []byte) {
		for {
			var f proto.PeerFrame
			var m proto.LeaseMessage
			n, _, err := proto.ParsePeer(in, len(in)+1, &f)
			in = in[n:]
			if n == 0 || err != nil {
				return out
			}
			if f.Kind != proto.PeerLease || proto.ParseLeaseMessage(f.Body, &m) != nil {
				continue
			}
			if ack, ok := keeper.OnMessage(node, &m, now()); ok {
				out = frame(out, proto.PeerLease, proto.AppendLeaseMessage(nil, &ack))
				if beacon, due := keeper.BeaconAlong(node, now()); due {
					out = frame(out, proto.PeerLease, proto.AppendLeaseMessage(nil, &beacon))
				}
			}
		}
	}
	serve := func(from net.Conn) {
		defer from.Close()
		for in := make([]byte, 4096); ; { // frames are so small that they come whole
			n, err := from.Read(in)
			if err != nil {
				return
			}
			mu.Lock()
			if out := answer(in[:n]); len(out) > 0 {
				_, _ = to.Write(out)
			}
			mu.Unlock()
		}
	}
	go func() {
		for from, err := listener.Accept(); err == nil; from, err = listener.Accept() {
			go serve(from)
		}
	}()
	address, _ := proto.ParseHostPort(listener.Addr().String())
	return proto.PeerNode{Node: id, Address: address, Shards: 1, Alive: true}
}
