package shard

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
)

// Replicas fail, move to other disks, are copied, closed and opened again in any order, while
// others use their stores. What is acknowledged is there in the end.
func TestReplicasInAnyOrder(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1, 1, 1}, func(o *Options) {
		o.DataDirs = append(o.DataDirs, datadir.Spec{Tag: "other", Path: t.TempDir()})
		o.LogDir = o.DataDirs[0].Path
	})
	const partitions = 3
	g.meta.GroupTable(1, partitions, 3)
	g.full(1, partitions, 3)
	c, want, did := g.client(), map[string]string{}, map[string]int{}
	rng := testenv.Rand(t)
	for range testenv.Rounds(30) {
		for range 10 {
			key, value := fmt.Sprint("k", rng.IntN(50)), fmt.Sprint(rng.Int())
			if err := c.put(1, partitions, key, value); err != nil {
				t.Fatal(err)
			}
			want[key] = value
		}
		part := proto.GPID{App: 1, Part: rng.Int32N(partitions)}
		did[onPartition(g.nodes[rng.IntN(len(g.nodes))].node, part, func(p *partition) string { return disturb(p, rng) })]++
		if rng.IntN(4) == 0 {
			g.status(proto.AppDropped, g.nodes[:rng.IntN(2)]...) // waits for the first node, or for none
			g.meta.SetStatus(1, proto.AppAvailable)
		}
	}
	t.Log(did)
	g.full(1, partitions, 3)
	for key, value := range want {
		if got, err := c.get(1, partitions, key); err != nil || got != value {
			t.Errorf("%s is %q, %v, want %q", key, got, err, value)
		}
	}
	g.same(1, partitions)
}

// disturb does something to a replica, and says what.
func disturb(p *partition, rng *rand.Rand) string {
	if p == nil || !p.available() {
		return "nothing"
	}
	switch rng.IntN(4) {
	case 0:
		if p.replica.Role() != consensus.Secondary {
			return "nothing"
		}
		p.step(&consensus.Event{Kind: consensus.EventLogFailed})
		p.quarantine("a test")
		return "fail"
	case 1:
		p.Hold()
		p.shard.loop.After(time.Duration(rng.IntN(300))*time.Millisecond, p.Release)
		return "hold"
	case 2:
		adminReplica{p}.KeepCheckpoint()
		return "checkpoint"
	default:
		to := map[string]string{"disk1": "other", "other": "disk1"}[p.dir.Tag]
		code, _ := migrate(p, &proto.ReplicaDiskMigrateRequest{PID: p.gpid, OriginDisk: p.dir.Tag, TargetDisk: to})
		return "move: " + code.String()
	}
}
