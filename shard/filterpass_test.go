package shard

import (
	"fmt"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

func TestCompactionsApplyTheDefaultTTLOnlyBeforeVersion7(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	store := mem.New(mem.Options{})
	p := s.open(solo1, store)
	for _, version := range []proto.ClusterVersion{clusterversion.FilterPasses - 1, clusterversion.FilterPasses} {
		s.describe(p, nil)
		s.put("k", "v")
		s.finish()
		s.describe(p, map[string]string{"default_ttl": "100"})
		s.node.cluster.Raise(version)
		s.do(p.applyClusterVersion)
		if err := store.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
		it, _ := store.NewIterator(engine.IterOptions{Tier: engine.TierAll})
		var rows engine.Rows
		_, _, _ = it.Next(&rows, engine.SliceLimit{MaxRows: 1})
		it.Close()
		row := rows.Cursor()
		row.Next()
		if v, err := engine.ParseValue(engine.DataV1, row.Value); err != nil || (v.Expire != 0) != (version < clusterversion.FilterPasses) {
			t.Errorf("version %d: expiry %d, %v", version, v.Expire, err)
		}
	}
}

func TestManualCompactionIsFinishedOnlyWithItsPass(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, quickStatus)
	c.Table(1, 1, nil)
	cl := c.Dial()
	cl.Put(1, 1, "old", "", "v")
	cl.Put(1, 1, "persistent", "", "v")
	c.env("default_ttl", "5000")
	g, h := fixture.PartOf(1, 1, "persistent")
	cl.Call(proto.CodeRedisWrite, g, h, fixture.RedisArgs("persistent", "persist", "persistent"))

	trigger := time.Now().Unix()
	envs := map[string]string{
		"default_ttl": "5000", "manual_compact.once.trigger_time": fmt.Sprint(trigger),
		"manual_compact.once.bottommost_level_compaction": "force",
		proto.EnvBlock: proto.ClientBlock{Lease: 1}.String(), // holds back the pass
	}
	c.Meta.SetEnvs(1, envs)
	testenv.Eventually(t, "the store is compacted", func() bool {
		return onPartition(c.Node, only, func(p *partition) bool { return p.compact.Ended/1000 >= trigger })
	})
	ttl := func(key string) int32 {
		var r proto.TTLResponse
		g, h := fixture.PartOf(1, 1, key)
		if err := r.DecodeResult(cl.Call(proto.CodeTTL, g, h, fixture.KeyArgs(key, "")).Body); err != nil {
			t.Fatal(err)
		}
		return r.Seconds
	}
	load := onPartition(c.Node, only, loadOf)
	if load.ManualCompact != int32(proto.CompactionRunning) || load.ManualCompactEnded != 0 || ttl("old") != -1 {
		t.Errorf("before the pass: status %d, ended at %d, TTL %d", load.ManualCompact, load.ManualCompactEnded, ttl("old"))
	}

	c.Meta.SetEnvs(1, map[string]string{
		"default_ttl": "5000", "manual_compact.once.trigger_time": fmt.Sprint(trigger), "replica.deny_client_request": "reconfig*write",
	})
	testenv.Eventually(t, "the compaction is finished", func() bool {
		status, ended := compactStatus(c.Meta, only)
		return status == proto.CompactionFinished && ended/1000 >= trigger
	})
	if old, persistent := ttl("old"), ttl("persistent"); old <= 0 || old > 5000 || persistent != -1 {
		t.Errorf("after the pass the TTLs are %d and %d", old, persistent)
	}
}
