package clustertime

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

const (
	year  = 365 * 24 * time.Hour
	epoch = 1_800_000_000_000_000 // the true time at which a model begins
	delay = time.Millisecond      // of a message
)

// model is a cluster in virtual time. Its first server is the meta leader.
type model struct {
	elapsed int64
	servers []*server
	poll    Poll
}

type server struct {
	Keeper
	address    string
	skew       time.Duration
	born       int64 // the elapsed time at which its monotonic clock was 0
	down, mute bool  // a mute server runs an earlier release
	leader     Peer
}

// newModel starts one server per host.
func newModel(skews ...time.Duration) *model {
	m := &model{}
	for i, skew := range skews {
		m.servers = append(m.servers, &server{address: fmt.Sprintf("host%d:1", i), skew: skew, born: int64(-1 - 7e6*i)})
	}
	return m
}

func (m *model) reading(s *server) Reading {
	return Reading{Mono: m.elapsed - s.born, Wall: epoch + m.elapsed + s.skew.Microseconds()}
}

func (m *model) restart(i int) {
	s := m.servers[i]
	s.Keeper, s.leader, s.born = Keeper{}, Peer{}, m.elapsed-1
	if i == 0 {
		m.poll = Poll{}
		for _, s := range m.servers {
			s.leader = Peer{}
		}
	}
}

// run plays a round of heartbeats per second.
func (m *model) run(seconds int) {
	leader := m.servers[0]
	var electorate []string
	for _, s := range m.servers[1:] {
		electorate = append(electorate, s.address)
	}
	for range seconds {
		m.elapsed += time.Second.Microseconds()
		if leader.down {
			continue
		}
		m.poll.Decide(m.reading(leader), &leader.Keeper, leader.address, electorate)
		for _, s := range m.servers[1:] {
			if s.mute {
				m.poll.Record(m.reading(leader), s.address, nil)
			} else if !s.down {
				m.heartbeat(s, electorate)
			}
		}
	}
}

func (m *model) heartbeat(s *server, electorate []string) {
	leader := m.servers[0]
	beacon := s.Report(m.reading(s), s.leader.Echo(m.reading(s)))
	m.elapsed += delay.Microseconds()
	if m.poll.Record(m.reading(leader), s.address, beacon) {
		m.poll.Decide(m.reading(leader), &leader.Keeper, leader.address, electorate)
	}
	answer := leader.Report(m.reading(leader), beacon.Mono)
	m.elapsed += delay.Microseconds()
	s.leader.Heard(m.reading(s), answer)
	s.Follow(m.reading(s), answer)
}

func (m *model) time(i int) Time { return m.servers[i].Time(m.reading(m.servers[i])) }

// errorOf returns how far a server's cluster time is ahead of the true time.
func (m *model) errorOf(i int) time.Duration {
	return time.Duration(m.time(i).Micros-epoch-m.elapsed) * time.Microsecond
}

// expect checks the cluster time of every running server against the true time plus offset.
func (m *model) expect(t *testing.T, offset time.Duration, confirmed bool) {
	t.Helper()
	for i, s := range m.servers {
		if !s.down && !s.mute && ((m.errorOf(i)-offset).Abs() > 2*Tolerance || m.time(i).Confirmed != confirmed) {
			t.Fatalf("server %d: offset %v, confirmed %v; want %v, %v", i, m.errorOf(i), m.time(i).Confirmed, offset, confirmed)
		}
	}
}

func TestOneWrongClockHasNoEffect(t *testing.T) {
	for _, skew := range []time.Duration{2 * time.Second, -time.Hour, year, -50 * year, 200 * year} {
		for wrong := range 3 {
			t.Run(fmt.Sprint(skew, " on server ", wrong), func(t *testing.T) {
				m := newModel(0, 0, 0)
				m.servers[wrong].skew = skew
				m.run(3)
				m.expect(t, 0, true)
				since := m.time(0).Since
				for _, step := range []time.Duration{0, -skew, skew} {
					m.servers[wrong].skew = step
					for range 15 {
						m.run(1)
						m.expect(t, 0, true)
					}
				}
				m.restart(wrong)
				m.run(3)
				m.expect(t, 0, true)
				if got := m.time(wrong).Since; got != since {
					t.Errorf("the timeline begins at %d, want %d", got, since)
				}
			})
		}
	}
}

func TestAgreeingClocksAreUsedExactly(t *testing.T) {
	m := newModel(0, 30*time.Millisecond, -30*time.Millisecond)
	m.run(3)
	for i, s := range m.servers {
		if m.errorOf(i) != s.skew {
			t.Errorf("server %d has the offset %v, its clock %v", i, m.errorOf(i), s.skew)
		}
	}
}

func TestUnsynchronisedClocksAgreeOnTheMedian(t *testing.T) {
	m := newModel(-3*time.Second, time.Second, 7*time.Second)
	m.run(6)
	m.expect(t, time.Second, true)
}

func TestTimeIsCarriedWithoutAMajority(t *testing.T) {
	m := newModel(0, 0, 0, 0)
	m.run(3)
	m.servers[0].down, m.servers[1].skew = true, year
	m.run(3600)
	m.expect(t, 0, true)

	m.servers[0].down, m.servers[0].skew, m.servers[2].down = false, year, true
	m.run(60)
	m.expect(t, 0, true)
}

func TestClusterFollowsAJumpOfMostClocks(t *testing.T) {
	for _, skew := range []time.Duration{year, -time.Hour} {
		m := newModel(0, 0, 0, 0)
		m.run(2 * 3600)
		before := m.time(0).Micros
		for _, s := range m.servers[:3] {
			s.skew = skew
		}
		m.run(4)
		m.expect(t, skew, true)
		for i := range m.servers {
			now := m.time(i)
			if now.MayDelete(min(before, now.Since-1), time.Hour) || !now.MayDelete(now.Micros, time.Hour) {
				t.Errorf("server %d after a jump by %v: only stamps of the new timeline may be deleted: %+v", i, skew, now)
			}
		}
		m.restart(0)
		m.run(3500)
		if m.time(0).MayDelete(0, time.Hour) {
			t.Error("a restart of the leader ended the wait")
		}
		m.run(100)
		if !m.time(0).MayDelete(0, time.Hour) {
			t.Error("the wait does not end")
		}
	}
}

func TestColdStartWithoutAMajorityIsUnconfirmed(t *testing.T) {
	m := newModel(year, 0, 0, 0)
	m.servers[2].down, m.servers[3].down = true, true
	m.run(60)
	m.expect(t, 0, false) // the earlier of two clocks
	if m.time(0).MayDelete(m.time(0).Micros, 0) {
		t.Error("an unconfirmed time allows deletion")
	}
	m.servers[2].down, m.servers[3].down = false, false
	m.run(3)
	m.expect(t, 0, true)
}

func TestScatteredClocksConfirmNothing(t *testing.T) {
	m := newModel(0, time.Hour, year)
	m.run(10)
	m.expect(t, time.Hour, false)
}

func TestCarriedTimeBreaksATie(t *testing.T) {
	m := newModel(0, 0)
	m.run(3)
	m.servers[0].skew = -year
	m.restart(0)
	m.run(6)
	m.expect(t, 0, true)
}

func TestServersOfOneHostShareAVote(t *testing.T) {
	m := newModel(year, year, year, 0, 0)
	m.servers[1].address, m.servers[2].address = "host0:2", "host0:3"
	m.run(3)
	m.expect(t, 0, true)
}

func TestEarlierReleasesAbstain(t *testing.T) {
	m := newModel(0, 0, year, year, year)
	for _, s := range m.servers[2:] {
		s.mute = true
	}
	m.run(3)
	m.expect(t, 0, true)
}

func TestPausedLeaderDoesNotTurnTheTimeBack(t *testing.T) {
	m := newModel(0, 0, 0, 0)
	m.run(3)
	leader := m.servers[0]
	leader.down = true
	m.run(600)
	leader.down, leader.skew, leader.born = false, -10*time.Minute, leader.born+(10*time.Minute).Microseconds()
	for _, s := range m.servers {
		s.leader = Peer{} // the connections are new
	}
	for range 5 {
		m.run(1)
		for i := 1; i < len(m.servers); i++ {
			if m.errorOf(i).Abs() > 2*Tolerance {
				t.Fatalf("server %d follows the leader to the offset %v", i, m.errorOf(i))
			}
		}
	}
	m.expect(t, 0, true)
}

func TestDelayedReportsMoveNoClock(t *testing.T) {
	m := newModel(0, 0, 0)
	m.run(3)
	leader := m.servers[0]
	var beacons []*proto.ClockReport
	for _, s := range m.servers[1:] {
		beacons = append(beacons, s.Report(m.reading(s), s.leader.Echo(m.reading(s))))
	}
	m.elapsed += (5 * time.Second).Microseconds()
	for i, s := range m.servers[1:] {
		m.poll.Record(m.reading(leader), s.address, beacons[i])
	}
	m.poll.Decide(m.reading(leader), &leader.Keeper, leader.address, []string{"host1:1", "host2:1"})
	answer := leader.Report(m.reading(leader), beacons[0].Mono)
	m.elapsed += (5 * time.Second).Microseconds()
	m.servers[1].Follow(m.reading(m.servers[1]), answer)
	m.expect(t, 0, true)
}

func TestLateAnswerGivesNoFirstConfirmedTime(t *testing.T) {
	m := newModel(0, 0, year)
	m.run(3)
	m.restart(2)
	leader, s := m.servers[0], m.servers[2]
	answer := leader.Report(m.reading(leader), m.reading(s).Mono)
	m.elapsed += time.Minute.Microseconds()
	s.Follow(m.reading(s), answer)
	if m.time(2).Confirmed || m.errorOf(2).Abs() > time.Minute {
		t.Fatalf("offset %v, confirmed %v; want a provisional time within the delay", m.errorOf(2), m.time(2).Confirmed)
	}
	m.run(1)
	m.expect(t, 0, true)
}

func TestMalformedReportsAreIgnored(t *testing.T) {
	for _, r := range []*proto.ClockReport{
		{Time: 1, Status: proto.ClockConfirmed},
		{Time: 1 << 62, Status: proto.ClockConfirmed, Echo: 1},
		{Wall: -1 << 63, Status: proto.ClockConfirmed, Echo: 1},
		{Time: 1, Status: proto.ClockConfirmed + 1, Echo: 1},
	} {
		var k Keeper
		var p Poll
		now := Reading{Mono: 10, Wall: epoch}
		k.Follow(now, r)
		if k != (Keeper{}) || p.Record(now, "host:1", r) {
			t.Errorf("%+v was used", *r)
		}
	}
}

func TestConfirmedTimeIsRightWhileMostClocksAre(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	for range 300 {
		m := newModel(make([]time.Duration, 3+r.IntN(6))...)
		wrong := r.Perm(len(m.servers))[:(len(m.servers)-1)/2]
		for range 60 {
			// The wrong clocks often agree with each other.
			m.servers[wrong[r.IntN(len(wrong))]].skew = []time.Duration{0, 5 * time.Second, year, year, -year}[r.IntN(5)]
			if i := r.IntN(3 * len(m.servers)); i < len(m.servers) {
				m.servers[i].down = r.IntN(2) == 0
				m.restart(i)
			}
			m.run(1)
			for i := range m.servers {
				if m.time(i).Confirmed && m.errorOf(i).Abs() > 5*time.Second+2*Tolerance {
					t.Fatalf("server %d of %d has a confirmed offset of %v", i, len(m.servers), m.errorOf(i))
				}
			}
		}
		for _, s := range m.servers {
			s.down = false
		}
		m.run(6)
		m.expect(t, 0, true)
	}
}
