//go:build pacbugs

package sim

import (
	"testing"

	"pegasus/netcore/clustertime"
)

// exposingClocks names, for each bug of the cluster time, the scenario in which it shows ("": a
// storm) and the checker that must find it alone.
var exposingClocks = map[clustertime.Bug]struct{ scenario, checker string }{
	clustertime.TrustLocalClock:          {"", "timestamp"},
	clustertime.FollowEstimate:           {"", "clock"},
	clustertime.IgnoreDelay:              {"late-answer", "clock"},
	clustertime.ConfirmLateAnswer:        {"late-answer", "clock"},
	clustertime.NeverDispute:             {"paused-leader-host", "clock"},
	clustertime.DisputeForever:           {"clocks-jump", "clock-sync"},
	clustertime.ForgetTimeline:           {"clocks-jump", "timeline"},
	clustertime.LeaderTrustsOwnClock:     {"", "clock"},
	clustertime.MajorityOfHeard:          {"", "clock"},
	clustertime.VotePerServer:            {"", "clock"},
	clustertime.KeepOldVotes:             {"clocks-wrong-in-turn", "clock"},
	clustertime.MajorityWithoutAgreement: {"clocks-disagree", "clock"},
	clustertime.NoNewTimeline:            {"clocks-jump", "timeline"},
	clustertime.TimelineSpansJump:        {"clocks-jump", "dropped"},
	clustertime.RestartBeginsTimeline:    {"wrong-leader-clock", "timeline"},
	clustertime.ConfirmEstimate:          {"bare-majority", "clock"},
	clustertime.IgnoreCarriedTime:        {"clocks-disagree", "clock-sync"},
	clustertime.ConfirmUnsupported:       {"clocks-disagree", "clock-sync"},
}

// findWithClocks is the part of TestPlantedBugs for wrong clocks.
func findWithClocks(t *testing.T, seeds recordedSeeds) {
	for _, b := range clustertime.Bugs {
		if !chosen(string(b)) {
			continue
		}
		t.Run(string(b), func(t *testing.T) {
			exposing, known := exposingClocks[b]
			if !known {
				t.Fatal("exposingClocks has no entry for this bug")
			}
			run := inClusters(func(seed uint64) Options {
				o := DrawClocks(seed)
				if exposing.scenario != "" {
					o = DrawClockScenario(exposing.scenario, seed)
				}
				o.Only = exposing.checker
				return o
			})
			seeds.find(t, string(b), planted(b, run), run)
		})
	}
}
