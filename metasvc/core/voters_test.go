package core

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

func TestSilentServerWithoutReplicasCountsForAnHour(t *testing.T) {
	r := newLeaderRig(t, "a", nil)
	r.hello(1, 1, proto.ClusterUUID{})
	r.run(LinkClosed{Link: 1})
	for _, step := range []struct {
		wait   time.Duration
		counts bool
	}{{time.Minute, true}, {time.Hour, false}} {
		r.pass(int(step.wait.Seconds()))
		if voters := r.ClockVoters(r.now); slices.Contains(voters, "host1:1") != step.counts {
			t.Errorf("after another %v the voters are %v", step.wait, voters)
		}
	}
}
