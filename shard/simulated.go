package shard

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/resolver"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/secondaryread"
	"pegasus/shard/internal/request/session"
)

// A server reaches the network only through these methods and its loops, so that package
// sim/simcluster can replace it.

func (o *Options) simulated() bool { return o.Network != nil }

// connect dials without a login.
func (o *Options) connect(ctx context.Context, address string) (net.Conn, error) {
	if o.simulated() {
		return o.Network.Dial(ctx, address)
	}
	return o.TLS.Dial(ctx, address)
}

func (o *Options) resolver() *resolver.Resolver {
	if o.simulated() {
		return o.Network.Resolver()
	}
	return resolver.Process
}

func (o *Options) checkPortsFree(addresses []string) error {
	if o.simulated() {
		return nil
	}
	return loop.CheckPortsFree(addresses, o.Logger)
}

func (o *Options) listenAvoiding(address string, reserved []string) (net.Listener, error) {
	if o.simulated() {
		return o.Network.Listen(address)
	}
	return loop.ListenAvoiding(address, reserved, o.Logger)
}

// Memory returns the server's budget, so that a test can exhaust it.
func (n *Node) Memory() *membudget.Budget { return n.opts.Limits.memory }

// Leftovers lists the locks, requests and memory that the server still holds for clients. It is
// empty soon after the last client has left.
func (n *Node) Leftovers(ctx context.Context) (all []string) {
	byShard := make([][]string, len(n.shards))
	n.awaitShards(ctx, func(sh *Shard) { byShard[sh.id] = sh.leftovers() })
	if ctx.Err() != nil {
		return []string{"a loop does not answer"}
	}
	for _, list := range byShard {
		all = append(all, list...)
	}
	for kind := range membudget.Kinds {
		// Scripts stay cached.
		if held := n.opts.Limits.memory.Usage(kind).Held; held != 0 && kind != membudget.Scripts {
			all = append(all, fmt.Sprintf("%d reserved bytes of %v", held, kind))
		}
		owner, held := fairshare.Heaviest(n.opts.Limits.memory.Owners().Holdings(uint8(kind)))
		if held != 0 {
			all = append(all, fmt.Sprintf("%d bytes of %v for %+v", held, kind, owner))
		}
	}
	return all
}

func (sh *Shard) leftovers() (list []string) {
	note := func(left bool, owner any, what string) {
		if left {
			list = append(list, fmt.Sprintf("%v: %s", owner, what))
		}
	}
	note(sh.relays.Waiting(), sh.id, "relayed requests")
	note(!sh.transactions.Idle(), sh.id, "requests for locks, or workers")
	note(!sh.delayed.Empty(), sh.id, "delayed requests")
	sh.loop.EachSession(func(s *loop.Session) {
		if state, ok := s.State.(*session.State); ok {
			_, redis := state.Front.(*redisClient)
			note(redis, s.RemoteAddr, "a Redis connection")
		}
	})
	for g, p := range sh.partitions {
		note(!p.writes.Quiet(), g, "writes")
		note(p.held != nil, g, "held reads")
		note(p.waits != nil, g, "blocked commands")
		note(p.scanners.Len() > 0, g, "scanners")
		note(p.local != nil && p.local.holder != nil, g, "a holder of read leases")
		note(p.life.Open() && p.replica.ReadLeasesRun(sh.recent()), g, "granted read leases")
		if p.txns != nil {
			left := p.txns.Leftover()
			note(left != "", g, "transactions: "+left)
		}
	}
	return list
}

// CountSecondaryReads adds the outcomes of the reads at the running server's secondaries to a sum.
func (n *Node) CountSecondaryReads(sum *secondaryread.Counts) {
	for i := range n.shards {
		onShard(n, i, func(sh *Shard) {
			for _, p := range sh.partitions {
				for outcome := 0; p.local != nil && outcome < len(sum); outcome++ {
					sum[outcome] += p.local.outcomes[outcome]
				}
			}
		})
	}
}

// Holds reports whether the running server has a replica of a partition, in any state.
func (n *Node) Holds(g proto.GPID) bool {
	return onPartition(n, g, func(p *partition) bool { return p != nil })
}

// Serves reports whether the running server takes reads of a partition as its primary.
func (n *Node) Serves(g proto.GPID) bool {
	return onPartition(n, g, func(p *partition) bool { return p != nil && p.mayRead(false) })
}

// Unquiet names a request or mutation that the running server has not finished, or returns "".
// Like a read, it first applies the committed mutations.
func (n *Node) Unquiet() (why string) {
	for i := 0; i < len(n.shards) && why == ""; i++ {
		onShard(n, i, func(sh *Shard) { why = sh.unquiet() })
	}
	return why
}

func (sh *Shard) unquiet() (why string) {
	sh.loop.EachSession(func(s *loop.Session) {
		if st, ok := s.State.(*session.State); ok && st.InFlight != 0 {
			why = "session with " + strconv.Itoa(st.InFlight) + " in flight"
		}
	})
	if len(sh.gets.Waiting()) > 0 {
		why = "gets are waiting"
	}
	for g, p := range sh.partitions {
		p.settle() // what is gathered would wait for a second
		switch {
		case p.writes.Leftover() != "" || p.committed.Len() > 0:
			why = g.String() + " has mutations in flight; " + p.writes.Leftover()
		case p.writes.Queue.Len() > 0 || p.writes.Queue.Reading:
			why = g.String() + " has requests waiting"
		case p.held != nil && len(p.held.list) > 0:
			why = g.String() + " holds reads"
		case p.life.Busy():
			why = g.String() + " is in use"
		}
	}
	return why
}

// onShard runs fn on the loop of a shard and waits for it.
func onShard(n *Node, i int, fn func(*Shard)) {
	done := make(chan struct{})
	sh := n.shards[i]
	if err := sh.loop.DoMust(func() { defer close(done); fn(sh) }); err != nil {
		panic(err)
	}
	<-done
}

// onPartition runs fn with the partition, or nil, on its owner's loop.
func onPartition[T any](n *Node, g proto.GPID, fn func(*partition) T) (v T) {
	onShard(n, int(n.owner(g).id), func(sh *Shard) { v = fn(sh.partitions[g]) })
	return v
}
