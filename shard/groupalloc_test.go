package shard

import (
	"math"
	"strconv"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/request/apply"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// hotMember is a member of a group of three, driven by hand: what it sends leads nowhere, what the
// others say comes as frames.
type hotMember struct {
	*hot
	p      *partition
	others []proto.NodeID
	sent   uint64 // bytes, so far
	in     []byte
	batch  []byte
	next   proto.Decree // to be prepared, as secondary
}

func newHotMember(t testing.TB, primary bool, frames int) *hotMember {
	h := &hotMember{
		hot:    &hot{solo: newSolo(t, disk.OS(), t.TempDir(), func(o *Options) { o.Limits.MaxFrame = 8 << 20 })},
		others: []proto.NodeID{{2}, {3}}, batch: make([]byte, 100), next: 1,
	}
	g := proto.GPID{App: 1}
	for proto.Placement(g, len(h.node.shards)) != h.sh.id {
		g.Part++ // messages of others go to the shard that owns the partition
	}
	for i := range frames {
		frame, mark := proto.AppendRequest(nil, proto.CodePut, g, int32(i), noTimeout, 0)
		h.frames = append(h.frames, proto.FinishRequest(fixture.PutArgs("h", "k", "some value")(frame), mark))
	}
	h.repeats = true
	h.p = newPartition(h.sh, g, datadir.Replica{})
	h.turn(func() {
		var nodes []proto.PeerNode
		for _, id := range h.others {
			nodes = append(nodes, proto.PeerNode{Node: id, Address: proto.NewHostPort("127.0.0.1", 1), Shards: 1})
		}
		h.sh.peers.SetNodes(nodes, true)
		h.p.configureTable(&proto.AppInfo{Status: proto.AppAvailable, AppID: 1, PartitionCount: 8, MaxReplicaCount: 3})
		h.sh.partitions[g] = h.p
		h.p.tasks.open(newQuietStore(), consensus.Restored{})
		config := consensus.Config{Ballot: 1, Primary: h.others[0], Secondaries: []proto.NodeID{h.node.id, h.others[1]}}
		if primary {
			config.Primary, config.Secondaries = h.node.id, h.others
		}
		h.p.assigned.Restore(1)
		h.p.assigned.Assign(config)
		h.p.assigned.adopt()
	})
	// The log makes its first segment before anything is counted.
	h.do(func() {
		if primary {
			h.serve()
		} else {
			h.prepare(frames)
		}
	})
	h.sync()
	h.do(func() {
		if primary {
			h.acknowledge()
		}
		h.replied()
		h.unsent()
	})
	for h.deliverOne() {
	}
	clear(h.replies)
	return h
}

// unsent sends what the others are to be told, which leads nowhere, and returns how many bytes that
// was.
func (h *hotMember) unsent() uint64 {
	h.sh.peers.Flush()
	before := h.sent
	h.sent = h.sh.peers.Bytes
	return h.sent - before
}

// acknowledge lets both secondaries say that everything prepared is durable.
func (h *hotMember) acknowledge() {
	for _, from := range h.others {
		m := proto.ReplMessage{Type: proto.ReplPrepareAck, GPID: h.p.gpid, Ballot: 1, Decree: h.p.replica.Prepared()}
		h.in = proto.AppendReplMessage(append(h.in[:0], proto.ReplVersion), &m)
		if err := h.sh.handleReplFrame(from, h.in); err != nil {
			h.t.Error(err)
		}
	}
	h.work()
}

// prepare takes n prepares of the primary, which has committed what came before them.
func (h *hotMember) prepare(n int) {
	h.in = append(h.in[:0], proto.ReplVersion)
	committed := h.next - 1
	for range n {
		m := proto.ReplMessage{
			Type: proto.ReplPrepare, GPID: h.p.gpid, Ballot: 1, Decree: h.next, Committed: committed, Timestamp: int64(h.next),
			Batch: h.batch,
		}
		h.in = proto.AppendReplMessage(h.in, &m)
		h.next++
	}
	if err := h.sh.handleReplFrame(h.others[0], h.in); err != nil {
		h.t.Error(err)
	}
	h.work()
}

func TestReplicationAllocatesNothing(t *testing.T) {
	if fixture.RaceEnabled {
		t.Skip("the race detector allocates")
	}
	for _, primary := range []bool{true, false} {
		for _, perTurn := range []int{1, 16} {
			h := newHotMember(t, primary, perTurn)
			allocs := -1.0
			h.do(func() {
				round := func() {
					if primary {
						h.serve()
						h.synced()
						h.acknowledge()
						if n := h.replied(); n != perTurn {
							t.Errorf("%d replies, want %d", n, perTurn)
						}
					} else {
						h.prepare(perTurn)
						h.synced()
						if c := h.p.replica.Committed(); c != h.next-proto.Decree(perTurn)-1 {
							t.Errorf("committed %d, next is %d", c, h.next)
						}
					}
					if h.unsent() == 0 {
						t.Errorf("primary %v, %d per turn: nothing was sent", primary, perTurn)
					}
				}
				for range 50 {
					round()
				}
				allocs = math.MaxInt
				for range 5 {
					allocs = min(allocs, testing.AllocsPerRun(50, round))
				}
			})
			if allocs != 0 {
				t.Errorf("primary %v, %d per turn: %v allocations per turn", primary, perTurn, allocs)
			}
		}
	}
}

// BenchmarkReplicate costs what a write costs a member apart from sockets, storage and the log's disk. One operation is one
// client write at a primary with two secondaries, one mutation at a secondary.
func BenchmarkReplicate(b *testing.B) {
	for _, perTurn := range []int{1, 16, 64} {
		b.Run("primary/turn="+strconv.Itoa(perTurn), func(b *testing.B) {
			h := newHotMember(b, true, perTurn)
			b.ReportAllocs()
			b.ResetTimer()
			h.rounds(b, perTurn, func() bool {
				h.serve()
				if !h.commit(b) {
					return false
				}
				h.acknowledge()
				h.unsent()
				return true
			})
		})
		b.Run("secondary/turn="+strconv.Itoa(perTurn), func(b *testing.B) {
			h := newHotMember(b, false, 1)
			b.ReportAllocs()
			b.ResetTimer()
			h.rounds(b, perTurn, func() bool {
				h.prepare(perTurn)
				if !h.commit(b) {
					return false
				}
				h.unsent()
				return true
			})
		})
	}
}

// The clock of the former primary was an hour ahead: its successor's mutations are newer all the same.
func TestTimestampsRiseAcrossPrimaries(t *testing.T) {
	t.Parallel()
	h := newHotMember(t, false, 1)
	ahead := h.sh.loop.WallMicros() + int64(time.Hour/time.Microsecond)
	h.turn(func() {
		m := proto.ReplMessage{
			Type: proto.ReplPrepare, GPID: h.p.gpid, Ballot: 1, Decree: h.next, Timestamp: ahead, Batch: h.batch,
		}
		h.in = proto.AppendReplMessage(append(h.in[:0], proto.ReplVersion), &m)
		if err := h.sh.handleReplFrame(h.others[0], h.in); err != nil {
			t.Error(err)
		}
	})
	h.sync()
	h.turn(func() {
		h.p.assigned.Restore(2)
		h.p.assigned.Assign(consensus.Config{Ballot: 2, Primary: h.node.id, Secondaries: h.others})
		h.p.assigned.adopt()
		h.serve()
	})
	h.do(func() {
		if h.p.replica.Role() != consensus.Primary || h.p.replica.Timestamp() <= ahead {
			t.Errorf("%s, timestamp %d, want more than %d", describe(h.p), h.p.replica.Timestamp(), ahead)
		}
	})
}

// A secondary applies what is committed in groups: not every commit, but at latest when
// apply.GatherMutations have come, when apply.GatherTime is over, or when it stops being a
// secondary.
func TestSecondaryGathersCommits(t *testing.T) {
	t.Parallel()
	h := newHotMember(t, false, 1)
	lag := func() int { return int(h.p.replica.Committed() - h.p.Upkeep().AppliedDecree()) }
	most := 0
	h.do(func() {
		for range 4 * apply.GatherMutations {
			h.prepare(1)
			h.synced()
			h.unsent()
			most = max(most, lag())
			if lag() != h.p.committed.Len() {
				t.Fatalf("%d commits are not applied, %d are kept", lag(), h.p.committed.Len())
			}
		}
	})
	if most < 2 || most > apply.GatherMutations {
		t.Errorf("at most %d commits waited, want more than one and not more than %d", most, apply.GatherMutations)
	}
	testenv.Eventually(t, "what was gathered is applied when its time is over", func() (applied bool) {
		h.do(func() {
			defer func(saved int64) { h.sh.applying.ExtraTime = saved }(h.sh.applying.ExtraTime)
			h.sh.applying.ExtraTime = 0
			h.p.tick()
			h.work()
			applied = lag() == 0
		})
		return applied
	})
	h.do(func() {
		h.prepare(1)
		h.synced()
		h.prepare(1)
		h.synced()
		if lag() == 0 {
			t.Error("nothing was gathered")
		}
		h.p.assigned.Restore(2)
		h.p.assigned.Assign(consensus.Config{Ballot: 2, Primary: h.node.id, Secondaries: h.others})
		h.p.assigned.adopt()
		if h.p.replica.Role() != consensus.Primary || lag() != 0 {
			t.Errorf("role %v, %d commits are not applied", h.p.replica.Role(), lag())
		}
	})
}
