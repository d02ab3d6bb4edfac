package shard

import (
	"os"
	"path/filepath"
	"testing"

	"pegasus/consensus"
	"pegasus/consensus/split"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// A replica that a configuration has ever named is not a leftover of an abandoned split.
func TestOnlyUnregisteredChildrenAreRemoved(t *testing.T) {
	t.Parallel()
	for ballot, kept := range map[proto.Ballot]bool{0: false, 3: true} {
		dir := datadir.Replica{Path: filepath.Join(t.TempDir(), "1.5.pegasus")}
		if err := os.Mkdir(dir.Path, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := dir.WriteRecord(datadir.Record{Format: 1, AppID: 1, Partition: 5, Ballot: ballot}); err != nil {
			t.Fatal(err)
		}
		err := dir.RemoveUnregistered()
		if _, gone := os.Stat(dir.Path); (gone == nil) != kept || (err != nil) != kept {
			t.Errorf("ballot %d: %v, %v", ballot, err, gone)
		}
	}
}

// A closed replica is not reported to meta servers that wait for a recovery.
func TestChildWithoutBallotWaitsForMeta(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	app := proto.AppInfo{Status: proto.AppAvailable, AppID: 1, PartitionCount: 2}
	p := newPartition(s.sh, proto.GPID{App: 1, Part: 1}, datadir.Replica{})
	s.turn(func() {
		p.configureTable(&app)
		p.tasks.open(mem.New(mem.Options{}), consensus.Restored{})
		later := p.opened + int64(unregisteredTime)
		if p.idle(later) {
			t.Error("the child is closed before the meta servers have described its table")
		}
		s.sh.apps[1] = app
		if !p.idle(later) {
			t.Error("the child of an abandoned split stays open")
		}
	})
}

// A client that gets a retry-later error does not query meta for the new primary.
func TestLearnerOfSplitTableSendsClientsAway(t *testing.T) {
	t.Parallel()
	p := partition{own: split.Unknown}
	p.settings.ValidateHash, p.env.PartitionVersion = true, -1
	if err := p.checkHash(&proto.Request{Hash: 5}); err != proto.ErrInvalidState {
		t.Errorf("a learner answers %v", err)
	}
	p.own = 0
	if err := p.checkHash(&proto.Request{Hash: 5}); err != proto.ErrSplitting {
		t.Errorf("a replica that waits for the number of partitions answers %v", err)
	}
}

// Compactions take the other half of a split out of a store only when no other cluster may lack
// what was written before the split.
func TestOtherHalfStaysForOtherClusters(t *testing.T) {
	t.Parallel()
	for _, duplicating := range []bool{true, false} {
		s := newSolo(t, disk.NewMem(1), "/log")
		g, store := proto.GPID{App: 1}, &settingsStore{Store: mem.New(mem.Options{})}
		p := s.open(g, store)
		version := func(when string, want int32) {
			t.Helper()
			if got := store.table.PartitionVersion; got != want {
				t.Errorf("duplicating %v, %s: partition version %d, want %d", duplicating, when, got, want)
			}
		}
		s.do(func() {
			p.configureTable(&proto.AppInfo{
				Status: proto.AppAvailable, AppID: 1, PartitionCount: 2, Duplicating: &duplicating, Envs: map[string]string{"replica.split.validate_partition_hash": "true"},
			})
			p.learnPartitions(&proto.PartitionConfig{GPID: g, Partitions: 2, SplitAt: 5})
			if !duplicating {
				version("split", 1)
				return
			}
			version("split", -1)
			p.shared.Hear(4, s.sh.loop.Now())
			s.sh.reportDuplications()
			version("something before the mark is not there", -1)
			p.shared.Hear(5, s.sh.loop.Now())
			s.sh.reportDuplications()
			version("the mark is there", 1)
		})
		s.finish()
	}
}
