package probation

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// diskRig is a cluster of three servers that repeat the leader's verdicts.
type diskRig struct {
	*rig
	verdicts [3]*proto.DiskVerdict
}

// sync lets time pass while the servers report these latencies; 0 is no measurement.
func (r *diskRig) sync(d time.Duration, millis ...int64) {
	for end := r.now + d; r.now < end; {
		for i := 0; i < len(millis) && r.now%time.Second == 0; i++ {
			report := proto.DiskSpeed{UsualMicros: 1000 * millis[i], PeakMicros: 1000 * millis[i]}
			if r.verdicts[i] != nil {
				report.Probation = r.verdicts[i].Probation
			}
			r.verdicts[i] = r.ReportDisk(int64(r.now), id(i+1), report)
		}
		r.run(period, sound)
	}
}

func TestSlowDiskStaysOnProbationUntilItProvesFast(t *testing.T) {
	r := &diskRig{rig: newRig(3)}
	r.sync(3*time.Second, 2, 300, 2)
	r.expect(t, 2)
	if f := r.Faults(int64(r.now)); len(f) != 1 || !f[0].Disk || f[0].Delay != 300*time.Millisecond || f[0].Median != 2*time.Millisecond {
		t.Errorf("faults %+v", f)
	}
	if !r.OnDiskProbation(id(2)) || r.Unreliable(id(2)) {
		t.Error("the fault is taken for one of the network")
	}
	for _, millis := range []int64{0, 22} {
		r.sync(time.Minute, 2, millis, 2)
		r.expect(t, 2)
	}
	r.sync(FirstTerm-time.Second, 2, 2, 2)
	r.expect(t, 2)
	if !r.verdicts[1].Probe {
		t.Error("a server on probation is not asked to probe its disk")
	}
	r.sync(6*time.Second, 2, 2, 2)
	r.expect(t)
	if r.verdicts != [3]*proto.DiskVerdict{} {
		t.Errorf("verdicts %+v, want none", r.verdicts)
	}
}

func TestIdleServersAreAskedToProbeBeforeAVerdict(t *testing.T) {
	r := &diskRig{rig: newRig(3)}
	r.sync(10*time.Second, 0, 300, 0)
	r.expect(t)
	if slices.Contains(r.verdicts[:], nil) {
		t.Errorf("verdicts %+v, want requests for probes", r.verdicts)
	}
	r.sync(10*time.Second, 280, 300, 320)
	r.expect(t)
}

func TestDiskProbationSurvivesAChangeOfTheLeader(t *testing.T) {
	r := &diskRig{rig: newRig(3)}
	r.sync(3*time.Second, 2, 300, 2)
	r.sync(2*FirstTerm, 2, 2, 2)
	r.sync(4*time.Second, 2, 300, 2)

	r.Tracker = New(3 * time.Second)
	r.sync(period, 0, 22, 0) // no reason to begin a probation
	r.expect(t, 2)
	r.sync(2*FirstTerm-time.Second, 2, 2, 2) // the term of a relapse
	r.expect(t, 2)
	r.sync(5*time.Second, 2, 2, 2)
	r.expect(t)
}

func TestSlowDiskIsOnlyListedWhileProbationIsOff(t *testing.T) {
	r := &diskRig{rig: newRig(3)}
	r.disabled = true
	r.sync(5*time.Second, 2, 300, 2)
	r.expect(t)
	if len(r.Faults(int64(r.now))) != 1 {
		t.Error("the disk is not listed")
	}
}

func TestDisksAndLinksTogetherAffectOnlyAMinority(t *testing.T) {
	r := &diskRig{rig: newRig(3)}
	r.sync(3*time.Second, 2, 300, 2)
	r.run(5*time.Second, bad(proto.LinkSlow, 1))
	r.expect(t, 2)
}
