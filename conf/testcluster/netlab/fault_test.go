package netlab

import (
	"net/netip"
	"testing"
	"time"
)

func between(from, to string) flow {
	return flow{netip.MustParseAddrPort(from), netip.MustParseAddrPort(to)}
}

func TestPathSelectsFlows(t *testing.T) {
	one, two := []netip.Addr{netip.MustParseAddr("10.211.2.1")}, []netip.Addr{netip.MustParseAddr("10.211.2.2")}
	out, back, aside := between("10.211.2.1:5", "10.211.2.2:7"), between("10.211.2.2:7", "10.211.2.1:5"), between("10.211.2.3:7", "10.211.2.1:5")
	for name, c := range map[string]struct {
		path Path
		want [3]bool
	}{
		"a host":       {Path{From: one}, [3]bool{true, true, true}},
		"a link":       {Path{From: one, To: two}, [3]bool{true, true, false}},
		"one way":      {Path{From: one, To: two, OneWay: true}, [3]bool{true, false, false}},
		"a port":       {Path{From: one, To: two, Port: 7}, [3]bool{true, true, false}},
		"another port": {Path{From: one, To: two, Port: 8}, [3]bool{}},
	} {
		for i, f := range []flow{out, back, aside} {
			if _, got := c.path.direction(f); got != c.want[i] {
				t.Errorf("%s: selects %v: %v", name, f, got)
			}
		}
	}
}

func TestShaperDropsOnlyOldFlows(t *testing.T) {
	s := shaper{Fault: Fault{ForgetFlows: true}}
	old, fresh := between("10.211.2.1:5", "10.211.2.2:7"), between("10.211.2.1:6", "10.211.2.2:7")
	for i, c := range []struct {
		header
		passes bool
	}{{header{flow: old}, false}, {header{flow: fresh, syn: true}, true}, {header{flow: flow{fresh.to, fresh.from}}, true}, {header{flow: old}, false}} {
		if _, passes := s.schedule(c.header, 0, time.Now()); passes != c.passes {
			t.Errorf("packet %d passes: %v", i, passes)
		}
	}
}

func TestShaperQueuesUpToItsBacklog(t *testing.T) {
	s, now := shaper{Fault: Fault{Bandwidth: 10_000, Delay: time.Second}}, time.Now()
	for i, want := range []time.Duration{1060 * time.Millisecond, 1120 * time.Millisecond} {
		if due, passes := s.schedule(header{size: 600}, 0, now); !passes || due.Sub(now) != want {
			t.Errorf("packet %d passes: %v, after %v; want %v", i, passes, due.Sub(now), want)
		}
	}
	if _, passes := s.schedule(header{size: 600}, 0, now); passes {
		t.Error("a packet passes beyond the backlog")
	}
	if _, passes := s.schedule(header{size: 600}, 1, now); !passes {
		t.Error("the backlog affects the other direction")
	}
}
