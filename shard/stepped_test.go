package shard

import (
	"errors"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/callgrind"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/nodetest/fixture"
)

// stepped is a group of servers with real sockets, logs and stores, and the table "t". After pause
// the test's goroutine runs all their turns, log writes and reads in a fixed order, and no decision
// depends on the time. So the same requests cost the same work in every run.
type stepped struct {
	*group
	partitions int32
	paused     []*pausedShard
}

// pausedShard gets only the results of its log writes and reads. Other messages are periodic.
type pausedShard struct {
	*Shard
	stepper *loop.Stepper
	results chan message
}

func (p *pausedShard) step() {
	p.stepper.Step(func() {
		for len(p.results) > 0 {
			(<-p.results).deliver(p.Shard)
		}
	})
}

// never replaces time limits, because Valgrind slows the servers down fifty times.
const never = time.Hour

func newStepped(t *testing.T, servers int, partitions int32, envs map[string]string, change func(*Options)) *stepped {
	proxy := fixture.NewMetaProxy(t)
	g := newGroup(t, slices.Repeat([]int{1}, servers), quickly, WithMetaProxy(proxy), WithRedisPort(t), func(o *Options) {
		o.Redis.Tables = []string{"t"}
		o.Timing.Beacon, o.Timing.Lease, o.Timing.Grace, o.Timing.Slow = 100*time.Millisecond, never, 2*never, never
		o.AckTimeout, o.Limits.Time, o.Limits.ScanShare = never, timelimit.Lengthened(never), 100
		// No segment and no memtable fills up, which would start work in the background.
		o.Log.Sync, o.Log.SegmentSize, o.Log.TotalSize = mutlog.SyncGroup, 8<<20, 1<<30
		o.Store, o.Shared, o.Rows = rocks.Options{}, rocks.SharedOptions{}, 16<<20
		change(o)
	})
	// The meta server places replicas by the order of the IDs, which are random.
	slices.SortFunc(g.nodes, func(a, b *groupNode) int { return slices.Compare(a.id[:], b.id[:]) })
	proxy.SetMeta(g.meta)
	g.meta.GroupTable(1, partitions, int32(servers), envs)
	g.full(1, partitions, servers)
	return &stepped{group: g, partitions: partitions}
}

// primaryOf returns the index of the server that leads a partition.
func (s *stepped) primaryOf(g proto.GPID) int { return slices.Index(s.nodes, s.primary(g)) }

// compact moves all records of the paused servers to the last level.
func (s *stepped) compact() {
	for _, p := range s.paused {
		for _, replica := range p.partitions {
			if err := replica.settled().Compact(engine.CompactOptions{}); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

// pause takes over the loops until the end of the test.
func (s *stepped) pause() {
	for _, m := range s.nodes {
		sh := m.node.shards[0]
		p := &pausedShard{Shard: sh, results: make(chan message, 1024)}
		testenv.Eventually(s.t, "the loop is paused between log writes and reads", func() bool {
			var err error
			if p.stepper, err = sh.loop.Pause(); err != nil {
				s.t.Fatal(err)
			}
			busy := sh.log.Busy() || sh.reads.Busy()
			if busy {
				p.stepper.Resume()
			}
			return !busy
		})
		s.paused = append(s.paused, p)
		log, back := sh.log.Config, sh.reads.Back
		s.t.Cleanup(func() {
			sh.log.Config, sh.reads.Back, sh.reads.Inline = log, back, false
			p.stepper.Resume()
		})
		sh.log.Submit = func(write func()) error { write(); return nil }
		sh.log.Recent = neverPause
		sh.log.Done = func() { p.results <- &logWritten{} }
		sh.reads.Inline = true
		sh.reads.Back = func(r *readlane.Read) { p.results <- (*laneRead)(r) }
		sh.applying.ExtraTime, sh.ledger.ExtraTime = int64(never), never
		// Without ticks the loop would assume that the process has been suspended.
		sh.ticks.at, sh.ticks.resumed, sh.ticks.thawed = 0, 0, 0
	}
}

// run steps the paused loops until none has work.
func (s *stepped) run() {
	for busy := true; busy; {
		busy = false
		for _, p := range s.paused {
			if len(p.results) > 0 || p.stepper.Ready() {
				callgrind.Count(p.step)
				busy = true
			}
		}
	}
}

// applyAll applies the mutations that replicas have gathered, as their ticks would.
func (s *stepped) applyAll() {
	for _, p := range s.paused {
		for _, replica := range p.partitions {
			replica.settle()
		}
	}
}

// logBytes returns the bytes that the paused servers have logged.
func (s *stepped) logBytes() (sum uint64) {
	for _, p := range s.paused {
		sum += p.log.Stats().Bytes
	}
	return sum
}

// steppedConn is a client connection that does not block a paused server's only goroutine.
type steppedConn struct {
	conn    *net.TCPConn
	out, in []byte
	pending int // replies
}

func (s *stepped) dial(address string) *steppedConn {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	return &steppedConn{conn: conn.(*net.TCPConn)}
}

// receive appends the bytes that have arrived to c.in. With wait, it blocks until there are some.
func (c *steppedConn) receive(wait bool) error {
	raw, err := c.conn.SyscallConn()
	if err != nil {
		return err
	}
	c.in = slices.Grow(c.in, 64<<10)
	var n int
	var readErr error
	err = raw.Read(func(fd uintptr) bool {
		n, readErr = syscall.Read(int(fd), c.in[len(c.in):cap(c.in)])
		return !wait || readErr != syscall.EAGAIN
	})
	if readErr == syscall.EAGAIN {
		return err
	}
	c.in = c.in[:len(c.in)+max(n, 0)]
	return errors.Join(err, readErr)
}

// exchange sends the output of the connections, and returns when all have their replies. take
// returns the length of the first reply of a connection, or 0 if it is incomplete.
func (s *stepped) exchange(conns []*steppedConn, take func(in []byte) int) {
	deadline := time.Now().Add(patience)
	for _, c := range conns {
		if len(c.out) == 0 {
			continue
		}
		if _, err := c.conn.Write(c.out); errors.Join(err, c.conn.SetReadDeadline(deadline)) != nil {
			s.t.Fatalf("cannot send requests: %v", err)
		}
		c.out = c.out[:0]
	}
	for _, c := range conns {
		for c.pending > 0 {
			s.run()
			if err := c.receive(s.paused == nil); err != nil {
				s.t.Fatalf("%d replies are missing: %v", c.pending, err)
			}
			rest := c.in
			for n := take(rest); n > 0; n = take(rest) {
				rest, c.pending = rest[n:], c.pending-1
			}
			c.in = append(c.in[:0], rest...)
		}
	}
}
