package linkhealth

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

const (
	tick = 100 * time.Millisecond
	// lost is the round trip of a beacon that gets no answer.
	lost = time.Duration(-1)
)

// path returns the round trip of a beacon that is sent at a time since the start of a run.
type path func(at time.Duration, probe bool) time.Duration

func constant(d time.Duration) path { return func(time.Duration, bool) time.Duration { return d } }

var fast = constant(time.Millisecond)

// rig drives the monitor of server 0 like the leases do. Its peers are numbered from 1.
type rig struct {
	*Monitor
	now, start  time.Duration
	incarnation uint64
	answers     []answer
	redialled   []time.Duration
	probes      int
}

type answer struct {
	peer       proto.NodeID
	sentAt, at time.Duration
}

func id(n int) proto.NodeID { return proto.NodeID{0: byte(n)} }

func newRig(peers int) *rig {
	timing := Timing{Tick: tick, Beacon: 3 * tick, Lease: 15 * tick, Grace: 25 * tick}
	r := &rig{Monitor: NewMonitor(id(0), timing), now: time.Hour, incarnation: 1}
	var ids []proto.NodeID
	for i := range peers {
		ids = append(ids, id(i+1))
	}
	r.Watch(ids)
	r.run(time.Second)
	return r
}

// run lets time pass. Peers without a path are fast.
func (r *rig) run(d time.Duration, paths ...path) {
	for r.start = r.now; r.now < r.start+d; r.now += time.Millisecond {
		r.answers = slices.DeleteFunc(r.answers, func(a answer) bool {
			if a.at <= r.now {
				r.Answered(a.peer, r.incarnation, int64(a.sentAt), int64(r.now))
			}
			return a.at <= r.now
		})
		if r.now%(3*tick) == 0 {
			r.beacon(paths)
		}
		if r.now%tick == 0 && len(r.Tick(int64(r.now), nil)) > 0 {
			r.redialled = append(r.redialled, r.now-r.start)
		}
	}
}

func (r *rig) beacon(paths []path) {
	for i := range r.links {
		route, probe := fast, r.Sent(id(i+1), int64(r.now))
		if i < len(paths) {
			route = paths[i]
		}
		if probe {
			r.probes++
		}
		if took := route(r.now-r.start, probe); took != lost {
			r.answers = append(r.answers, answer{id(i + 1), r.now, r.now + took})
		}
	}
}

func (r *rig) report() *proto.LinkReport {
	return r.Report(int64(r.now), func(proto.NodeID) bool { return true })
}

// fault returns the kind reported for peer 1, and fails if another peer is reported.
func (r *rig) fault(t *testing.T) (kind proto.LinkFaultKind) {
	t.Helper()
	for _, f := range r.report().Faults {
		kind = f.Kind
		if f.Peer != id(1) {
			t.Errorf("the sound peer %v is reported as %v", f.Peer, f.Kind)
		}
	}
	return kind
}

func outage(from, to time.Duration) path {
	return func(at time.Duration, _ bool) time.Duration {
		if from <= at && at < to {
			return lost
		}
		return time.Millisecond
	}
}

func TestVerdicts(t *testing.T) {
	slow := constant(200 * time.Millisecond)
	pauses := func(at time.Duration, _ bool) time.Duration {
		return max(300*time.Millisecond-at%time.Second, time.Millisecond)
	}
	for name, c := range map[string]struct {
		paths []path
		want  proto.LinkFaultKind
	}{
		"delay":                    {[]path{slow}, proto.LinkSlow},
		"delay below a peak":       {[]path{constant(50 * time.Millisecond)}, proto.LinkSlow},
		"delay above the interval": {[]path{constant(700 * time.Millisecond)}, proto.LinkSlow},
		"pauses":                   {[]path{pauses}, proto.LinkSlow},
		"silence":                  {[]path{constant(lost)}, proto.LinkSilent},
		"another zone":             {[]path{constant(10 * time.Millisecond)}, 0},
		"all slow":                 {[]path{slow, slow, slow, slow}, 0},
		"most slow":                {[]path{slow, slow, slow}, 0},
		"one outage":               {[]path{outage(2*time.Second, 6*time.Second)}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(4)
			r.run(7*time.Second, c.paths...)
			if r.fault(t) != c.want {
				t.Errorf("reported %v, want %v", r.report().Faults, c.want)
			}
			r.run(9 * time.Second)
			if r.fault(t) != 0 {
				t.Errorf("reported %v after the recovery", r.report().Faults)
			}
		})
	}
}

func TestSilentPeerIsRedialledWithBackOff(t *testing.T) {
	r := newRig(2)
	r.run(12*time.Second, constant(lost))
	first := 200*time.Millisecond + time.Second // after the first beacon of the run
	if want := []time.Duration{first, first + 2*time.Second, first + 6*time.Second, first + 10*time.Second}; !slices.Equal(r.redialled, want) {
		t.Errorf("redialled at %v, want %v", r.redialled, want)
	}
}

func TestSecondOutageMakesALinkUnstableUnlessThePeerRestarted(t *testing.T) {
	for restart, want := range map[uint64]proto.LinkFaultKind{0: proto.LinkUnstable, 1: 0} {
		r := newRig(4)
		r.run(3*time.Second, constant(lost))
		r.incarnation += restart
		r.run(20 * time.Second)
		r.run(3*time.Second, outage(0, 2*time.Second))
		if r.fault(t) != want {
			t.Errorf("with %d restarts: reported %v, want %v", restart, r.report().Faults, want)
		}
	}
}

func TestProbesFindTheLossOfLargePackets(t *testing.T) {
	r := newRig(4)
	blocked := -1 // the number of redials at which the connection was blocked
	r.run(9*time.Second, func(_ time.Duration, probe bool) time.Duration {
		if probe {
			blocked = len(r.redialled)
		}
		if blocked == len(r.redialled) {
			return lost
		}
		return time.Millisecond
	})
	if r.fault(t) != proto.LinkUnstable {
		t.Errorf("reported %v after redials at %v", r.report().Faults, r.redialled)
	}
}

func TestProbesPauseIfAllPathsLoseThem(t *testing.T) {
	r := newRig(2)
	blackHole := func() path {
		until := time.Duration(0)
		return func(at time.Duration, probe bool) time.Duration {
			if probe {
				until = at + 11*tick // the redial
			}
			if at < until {
				return lost
			}
			return time.Millisecond
		}
	}
	r.run(time.Minute, blackHole(), blackHole())
	if len(r.redialled) < 2 || slices.Max(r.redialled) > 8*time.Second {
		t.Errorf("redialled at %v", r.redialled)
	}
}

func TestLossIsAFaultOnlyIfItLastsAndOtherLinksHaveNone(t *testing.T) {
	for name, c := range map[string]struct {
		links, seconds, lost int // of 100 segments per second
		want                 proto.LinkFaultKind
	}{
		"one link":  {1, 8, 10, proto.LinkLossy},
		"one burst": {1, 2, 50, 0},
		"little":    {1, 8, 1, 0},
		"all links": {4, 8, 10, 0},
	} {
		r := newRig(4)
		for range c.seconds {
			for peer := range c.links {
				r.Transmitted(id(peer+1), 100, c.lost, int64(r.now))
			}
			r.run(time.Second)
		}
		if got := r.fault(t); got != c.want {
			t.Errorf("%s: reported %v, want %v", name, r.report().Faults, c.want)
		}
	}
	r := newRig(4)
	r.PeerLosing(id(1), true)
	if r.fault(t) != proto.LinkLossy {
		t.Error("loss in the other direction is not reported")
	}
}

func TestSoundServerSendsOneProbePerSecond(t *testing.T) {
	r := newRig(100)
	r.probes = 0
	r.run(10 * time.Second)
	if r.probes != 10 {
		t.Errorf("%d probes in 10 s", r.probes)
	}
}

func TestOwnPauseIsNotBlamedOnPeers(t *testing.T) {
	r := newRig(4)
	for range 8 {
		r.run(1101*time.Millisecond-r.now%(3*tick)+tick, constant(20*time.Millisecond))
		r.now += 1200 * time.Millisecond
	}
	r.run(tick)
	if r.fault(t) != 0 || len(r.redialled) > 0 {
		t.Errorf("reported %v, redialled at %v", r.report().Faults, r.redialled)
	}
}

func TestOptionalBeaconNeedsNoAnswer(t *testing.T) {
	r := newRig(4)
	r.run(5*time.Second, constant(lost))
	r.SentOptional(id(1))
	if r.fault(t) != 0 || r.report().Watched != 3 {
		t.Errorf("report %+v", r.report())
	}
	for range 100 {
		r.now += tick
		if silent := r.Tick(int64(r.now), nil); slices.Contains(silent, id(1)) {
			t.Fatal("the peer is redialled")
		}
	}
}

func TestReportLeavesOutPeersKnownToBeDead(t *testing.T) {
	r := newRig(4)
	r.run(5*time.Second, constant(lost))
	got := r.Report(int64(r.now), func(n proto.NodeID) bool { return n != id(1) })
	if got.Watched != 3 || len(got.Faults) > 0 || !slices.Equal(got.Responsive, []proto.NodeID{id(2), id(3), id(4)}) {
		t.Errorf("report %+v", got)
	}
}
