package readiness

import (
	"testing"
	"time"
)

const (
	grace = 2500 * time.Millisecond
	never = time.Duration(-1)
)

// server runs a detector in simulated time.
type server struct {
	*Detector
	now int64
}

func newServer(grace time.Duration) *server { return &server{Detector: NewDetector(grace, 0)} }

func (s *server) after(d time.Duration, o Observation) Verdict {
	s.now += int64(d)
	return s.Observe(s.now, o)
}

// isolatedAfter repeats an observation for up to limit, and returns when the server was isolated.
func (s *server) isolatedAfter(limit time.Duration, o Observation) time.Duration {
	for passed := Period; passed <= limit; passed += Period {
		if s.after(Period, o).Isolated {
			return passed
		}
	}
	return never
}

func TestIsolation(t *testing.T) {
	const soon, late = 2600 * time.Millisecond, 7600 * time.Millisecond
	for name, c := range map[string]struct {
		seen Observation
		want time.Duration
	}{
		"healthy":                         {Observation{Peers: 4, Answering: 4, Meta: true}, never},
		"only the metas are lost":         {Observation{Peers: 4, Answering: 4}, never},
		"single server":                   {Observation{Meta: true}, never},
		"single server without metas":     {Observation{}, never},
		"one peer is lost":                {Observation{Peers: 2, Answering: 1, Meta: true}, never},
		"a zone and the metas are lost":   {Observation{Peers: 4, Answering: 2}, never},
		"half and the metas are lost":     {Observation{Peers: 3, Answering: 1}, never},
		"most peers are lost":             {Observation{Peers: 4, Answering: 1, Meta: true}, never},
		"the only peer is silent":         {Observation{Peers: 1, Meta: true}, never},
		"no beacons are sent":             {Observation{Peers: 4, Mute: true}, never},
		"cut off from everything":         {Observation{Peers: 4}, soon},
		"cut off from all replicas":       {Observation{Peers: 2, Meta: true}, soon},
		"cut off from its peer and metas": {Observation{Peers: 1}, soon},
		"cut off together with one peer":  {Observation{Peers: 4, Answering: 1}, late},
	} {
		if got := newServer(grace).isolatedAfter(time.Minute, c.seen); got != c.want {
			t.Errorf("%s: isolated after %v, want %v", name, got, c.want)
		}
	}
}

func TestPatienceFollowsOnlyALongGrace(t *testing.T) {
	for grace, want := range map[time.Duration]time.Duration{time.Millisecond: 2600 * time.Millisecond, time.Minute: time.Minute} {
		if got := newServer(grace).isolatedAfter(time.Hour, Observation{Peers: 2}); got != want {
			t.Errorf("grace %v: isolated after %v, want %v", grace, got, want)
		}
	}
}

func TestIsolationEndsAtOnce(t *testing.T) {
	for name, seen := range map[string]Observation{
		"half of the servers answer":     {Peers: 4, Answering: 2},
		"a peer and the metas answer":    {Peers: 4, Answering: 1, Meta: true},
		"the peers are reported as dead": {Meta: true},
	} {
		s := newServer(grace)
		for range 100 {
			s.after(Period, Observation{Peers: 4})
		}
		if s.after(Period, seen).Isolated {
			t.Errorf("%s: still isolated", name)
		}
		if got := s.isolatedAfter(time.Minute, Observation{Peers: 4}); got < grace {
			t.Errorf("%s: isolated again after only %v", name, got)
		}
	}
}

func TestProcessPauseIsNoIsolation(t *testing.T) {
	s := newServer(grace)
	for range 10 {
		// All leases have lapsed during the pause, and the first beacons take a moment.
		if s.after(time.Minute, Observation{Peers: 4}).Isolated || s.isolatedAfter(2*time.Second, Observation{Peers: 4}) != never {
			t.Fatal("isolated after a pause")
		}
		s.after(Period, Observation{Peers: 4, Answering: 4})
	}
}

func TestWitnessesAreWantedOnlyWithoutOtherEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		seen          Observation
		atOnce, later bool
	}{
		"no partitions":           {Observation{Meta: true}, false, false},
		"no partitions, no metas": {Observation{}, true, true},
		"a neighbour answers":     {Observation{Peers: 2, Answering: 1}, false, false},
		"neighbours are silent":   {Observation{Peers: 2, Meta: true}, false, true},
	} {
		s := newServer(grace)
		atOnce := s.after(Period, c.seen).WantsWitnesses
		s.isolatedAfter(witnessDelay, c.seen)
		if later := s.after(Period, c.seen).WantsWitnesses; atOnce != c.atOnce || later != c.later {
			t.Errorf("%s: wanted at once: %v, later: %v", name, atOnce, later)
		}
	}
}

func TestStateNamesTheMostSpecificReason(t *testing.T) {
	for c, want := range map[Conditions]State{
		{}:                             Joining,
		{Joined: true}:                 Ready,
		{Joined: true, Isolated: true}: Isolated,
		{Joined: true, Isolated: true, DiskStalled: true}: DiskStalled,
		{DiskStalled: true, Stopping: true}:               Stopping,
	} {
		if got := c.State(); got != want {
			t.Errorf("%+v: %q, want %q", c, got, want)
		}
	}
}

func TestForwardingFailure(t *testing.T) {
	for name, c := range map[string]struct {
		forwarding Forwarding
		want       State
	}{
		"it works":                          {Forwarding{PeerForwards: true, Useless: true}, Ready},
		"another server can take over":      {Forwarding{Failing: true, PeerForwards: true}, CannotForward},
		"all fail, and this one leads keys": {Forwarding{Failing: true}, Ready},
		"all fail, and this one leads none": {Forwarding{Failing: true, Useless: true}, CannotForward},
	} {
		if got := (Conditions{Joined: true, Forwarding: c.forwarding}).State(); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
