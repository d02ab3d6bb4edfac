package handover

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// group plays rounds for members "a", "b" and so on. "a" leads first.
type group struct {
	judges []*Judge
	leader string
	now    time.Duration
	rng    *rand.Rand
	moves  []Reason

	fault
}

// fault describes the world. Its zero value is healthy.
type fault struct {
	// roundTrip is that of one probe between two members.
	roundTrip func(g *group, x, y string) time.Duration
	// servers is Situation.Servers.
	servers   func(g *group, id string) int
	probation []string
}

func newGroup(size int, seed uint64) *group {
	g := &group{leader: "a", rng: rand.New(rand.NewPCG(seed, 0))}
	for i := range size {
		g.judges = append(g.judges, &Judge{Self: string(rune('a' + i))})
	}
	g.run(10 * time.Second)
	return g
}

func (g *group) run(d time.Duration) {
	for end := g.now + d; g.now < end; g.now += Period {
		for _, j := range g.judges {
			g.round(j)
		}
	}
}

func (g *group) round(j *Judge) {
	s := Situation{Leading: j.Self == g.leader, Probation: slices.Contains(g.probation, j.Self)}
	if g.servers != nil {
		s.Servers = g.servers(g, j.Self)
	}
	for _, other := range g.judges {
		if other == j {
			continue
		}
		var worst time.Duration
		for n := j.Probes(other.Self); n > 0 && g.roundTrip != nil; n-- {
			worst = max(worst, g.roundTrip(g, j.Self, other.Self))
		}
		j.Probed(other.Self, worst)
		s.Peers = append(s.Peers, other.Self)
	}
	v := j.Observe(g.now, s)
	for _, other := range g.judges {
		if other != j {
			other.Heard(j.Self, &v.Report, g.now)
		}
	}
	if len(v.Successors) > 0 {
		g.leader, g.moves = v.Successors[0], append(g.moves, v.Reason)
	}
}

// host makes the probes from and to a member slow when slow says so; "" stands for every member.
func host(id string, slow func(*group) bool) fault {
	return fault{roundTrip: func(g *group, x, y string) time.Duration {
		if (id == "" || id == x || id == y) && slow(g) {
			return 2 * Slow
		}
		return time.Millisecond
	}}
}

func always(*group) bool     { return true }
func flapping(g *group) bool { return g.now/time.Second%2 == 0 }

// lossy delays a probe if the last packet of its request or answer is among the 10 % that are lost.
func lossy(g *group) bool { return g.rng.IntN(100) < 19 }

// servers gives the number of replica servers that reach "a"; all five reach the other members.
func servers(atA int) fault {
	return fault{servers: func(g *group, id string) int {
		reach := func(id string) int {
			if id == "a" {
				return atA
			}
			return 5
		}
		if id == g.leader {
			return reach(id)
		}
		return min(reach(id), 5-reach(g.leader))
	}}
}

func TestBadLeaderHandsOverOnce(t *testing.T) {
	for name, c := range map[string]struct {
		fault
		reason Reason
		within time.Duration
	}{
		"delay, or loss of large packets": {host("a", always), Network, 4 * time.Second},
		"flapping":                        {host("a", flapping), Network, 5 * time.Second},
		"loss":                            {host("a", lossy), Network, 20 * time.Second},
		"reaches a minority of servers":   {servers(2), Reach, 4 * time.Second},
		"probation":                       {fault{probation: []string{"a"}}, Probation, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(20) {
				g := newGroup(3+2*int(seed%2), seed)
				g.fault = c.fault
				g.run(c.within)
				if len(g.moves) == 0 {
					t.Errorf("seed %d: no handover within %v", seed, c.within)
				}
				g.run(2 * time.Minute)
				if !slices.Equal(g.moves, []Reason{c.reason}) {
					t.Errorf("seed %d: handovers: %q", seed, g.moves)
				}
			}
		})
	}
}

func TestLeaderStays(t *testing.T) {
	for name, f := range map[string]fault{
		"healthy":                       {},
		"slow follower":                 host("b", always),
		"flapping follower":             host("b", flapping),
		"all slow":                      host("", always),
		"all lossy":                     host("", lossy),
		"outage of 3 s once a minute":   host("a", func(g *group) bool { return g.now%time.Minute < 3*time.Second }),
		"reaches a majority of servers": servers(3),
		"all servers down":              {servers: func(*group, string) int { return 0 }},
		"barely slower than the others": {roundTrip: func(_ *group, x, y string) time.Duration {
			if x == "a" || y == "a" {
				return Slow
			}
			return Slow * 3 / 4
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(4) {
				g := newGroup(3+2*int(seed%2), seed)
				g.fault = f
				g.run(5 * time.Minute)
				if len(g.moves) > 0 {
					t.Errorf("seed %d: handovers: %q", seed, g.moves)
				}
			}
		})
	}
}

func TestHandoversBecomeRareWhenTheFaultFollowsTheLeader(t *testing.T) {
	g := newGroup(3, 0)
	g.probation = []string{"a", "b", "c"}
	g.run(time.Hour)
	first := len(g.moves)
	g.run(time.Hour)
	if second := len(g.moves) - first; first > 3*8 || second > 3*2 {
		t.Errorf("%d handovers in the first hour and %d in the second", first, second)
	}
}

func TestMemberOnProbationReplacesAWorseLeader(t *testing.T) {
	g := newGroup(3, 0)
	g.probation = []string{"a"}
	g.run(3 * time.Second)
	g.servers = func(_ *group, id string) int { return map[string]int{"a": 5}[id] }
	g.run(time.Minute)
	if !slices.Equal(g.moves[:2], []Reason{Probation, Reach}) {
		t.Errorf("handovers: %q", g.moves)
	}
}

func TestSilentPeerIsNoSuccessor(t *testing.T) {
	g := newGroup(3, 0)
	g.now += fresh + Period
	for range 20 {
		g.now += Period
		if v := g.judges[0].Observe(g.now, Situation{Leading: true, Peers: []string{"b", "c"}, Probation: true}); v.Successors != nil {
			t.Fatalf("successors %v", v.Successors)
		}
	}
}
