package health

import (
	"testing"
	"time"

	"pegasus/consensus/txn"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
)

func TestTransactionsInDoubtNameTheAwaitedPartitions(t *testing.T) {
	doubts := []txn.Doubt{{Partition: 5, Age: time.Minute}, {Partition: 2, Age: DoubtTime}, {Partition: 5, Age: DoubtTime}}
	list := new(Replica).AppendProblems(nil, 1, time.Unix(1000, 0), Primary{GPID: proto.GPID{App: 3}, Doubts: doubts})
	if len(list) != 1 || list[0].Detail != "1 wait for partition 3.2, 2 wait for partition 3.5" || list[0].Since != 940 {
		t.Errorf("%+v", list)
	}
}

func TestOnlyLastingSlowLocksAreAProblem(t *testing.T) {
	var r Replica
	var counters meter.Transactions
	now := int64(1)
	r.AppendProblems(nil, now, time.Time{}, Primary{})
	for i, period := range []struct {
		waits    uint64
		each     time.Duration
		problems int
	}{
		{100_000, time.Millisecond, 0}, {100_000, time.Millisecond, 0}, // a busy key
		{64, time.Second, 0}, {0, 0, 0}, // a failover
		{64, time.Second, 0}, {64, time.Second, 1}, {1, time.Second, 0},
	} {
		counters.Waits += period.waits
		counters.WaitNanos += period.waits * uint64(period.each)
		now += contentionPeriod
		if list := r.AppendProblems(nil, now, time.Time{}, Primary{Transactions: counters}); len(list) != period.problems {
			t.Errorf("period %d: %+v", i, list)
		}
	}
}
