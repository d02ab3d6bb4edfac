package shard

import (
	"testing"
	"time"

	"pegasus/engine/mem"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/redis/reaper"
	"pegasus/shard/nodetest/fixture"
)

// reaperRig is a primary whose cluster time the test sets.
type reaperRig struct {
	*solo
	t     *testing.T
	p     *partition
	store *mem.Store
}

func newReaperRig(t *testing.T) *reaperRig {
	r := &reaperRig{solo: newSoloWithClock(t, clustertime.New(), disk.NewMem(1), "/log"), t: t, store: mem.New(mem.Options{})}
	r.p = r.open(solo1, r.store)
	return r
}

// setTime sets the cluster time to an offset from the system's.
func (r *reaperRig) setTime(offset time.Duration, status proto.ClockStatus) {
	r.node.clock.Update(func(now clustertime.Reading, k *clustertime.Keeper) {
		at := now.Wall + offset.Microseconds()
		*k = clustertime.Keeper{}
		k.Follow(now, &proto.ClockReport{Wall: at, Time: at, Since: at, Status: status, Echo: now.Mono})
	})
}

// addStream writes a key that only the reaper removes.
func (r *reaperRig) addStream(name, milliseconds string) {
	for _, words := range [][]string{{"xadd", name, "*", "f", "v"}, {"pexpire", name, milliseconds}} {
		r.turn(func() { r.request(proto.CodeRedisWrite, solo1, fixture.RedisArgs(name, words...)) })
		r.finish()
	}
}

// records runs a tick and returns the number of records afterwards.
func (r *reaperRig) records() uint64 {
	r.turn(func() { r.p.reaper.Tick(false) })
	r.finish()
	return r.store.Stats().EstimatedKeys
}

// step runs a step of the reaper, and returns the time until its next one.
func (r *reaperRig) step() (next time.Duration) {
	r.turn(func() {
		r.p.reaper.Step()
		next = time.Duration(r.p.reaper.Next() - r.sh.loop.Now())
	})
	return next
}

func TestReaperWaitsForAConfirmedTime(t *testing.T) {
	t.Parallel()
	r := newReaperRig(t)
	r.addStream("s", "3600000")
	written := r.records()
	r.setTime(2*time.Hour, proto.ClockProvisional)
	if next, left := r.step(), r.records(); written == 0 || left != written || next != reaper.Retry {
		t.Fatalf("with a provisional time %d of %d records are left, and the next step is in %v", left, written, next)
	}
	r.setTime(2*time.Hour, proto.ClockConfirmed)
	testenv.Eventually(t, "the expired stream is deleted", func() bool { return r.records() == 0 })
}

func TestReaperFollowsJumpsOfTheClusterTime(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	r := newReaperRig(t)
	r.setTime(year, proto.ClockConfirmed)
	r.addStream("later", "3600000")
	later := r.records()

	r.setTime(0, proto.ClockConfirmed)
	if next := r.step(); later == 0 || next != reaper.MaxWait {
		t.Fatalf("after a jump back, with %d records, the next step is in %v", later, next)
	}
	r.addStream("soon", "1")
	testenv.Eventually(t, "only the expired stream is deleted", func() bool { return r.records() == later })

	r.setTime(2*year, proto.ClockConfirmed)
	r.turn(func() {
		r.p.reaper.Tick(false)
		if next := time.Duration(r.p.reaper.Next() - r.sh.loop.Now()); next > reaper.Pause {
			t.Errorf("after a jump forward the next step is in %v", next)
		}
	})
	testenv.Eventually(t, "the other stream is deleted", func() bool { return r.records() == 0 })
}
