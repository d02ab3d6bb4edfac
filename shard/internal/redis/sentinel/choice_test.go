package sentinel

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/readiness"
)

const (
	grace  = 2500 * time.Millisecond
	beacon = 300 * time.Millisecond
	none   = -1
)

// member is a server of a cluster. Its Redis port is its index.
type member struct {
	*Chooser
	listed   proto.PeerNode // as the meta leader describes it
	state    readiness.State
	paused   bool
	skew     int64
	contacts map[int]Contact // the others are answering
}

// cluster plays the meta leader and the leases.
type cluster struct {
	t        *testing.T
	now      time.Duration
	members  []*member
	metaDown bool
}

// newCluster starts servers one after the other. IDs descend, so that they decide nothing.
func newCluster(t *testing.T, size int) *cluster {
	c := &cluster{t: t, now: time.Hour}
	for i := range size {
		address := proto.NewHostPort("host", uint16(100+i))
		c.members = append(c.members, &member{listed: proto.PeerNode{Node: proto.NodeID{byte(size - i)}, Address: address}})
		c.start(i)
	}
	return c
}

func (c *cluster) start(i int) {
	m := c.members[i]
	m.Chooser, m.state, m.paused = NewChooser(m.listed.Node, m.listed.Address, proto.RedisOffer{Port: int32(i)}, grace, beacon), readiness.Ready, false
	m.listed.Incarnation++
	m.listed.Alive, m.listed.Draining, m.listed.Redis, m.contacts = true, false, nil, map[int]Contact{}
	c.seen(i, Answering)
	c.run(time.Second)
}

// seen sets the contact of all others with a server.
func (c *cluster) seen(i int, contact Contact) {
	for _, m := range c.members {
		m.contacts[i] = contact
	}
}

// split sets the contact between the first n servers and the rest.
func (c *cluster) split(n int, contact Contact) {
	for i := range n {
		for j := n; j < len(c.members); j++ {
			c.members[i].contacts[j], c.members[j].contacts[i] = contact, contact
		}
	}
}

func (c *cluster) run(d time.Duration) {
	for end := c.now + d; c.now < end; c.now += readiness.Period {
		var nodes []proto.PeerNode
		for _, m := range c.members {
			nodes = append(nodes, m.listed)
		}
		for _, m := range c.members {
			if m.paused {
				continue
			}
			if !c.metaDown {
				m.SetNodes(nodes, true)
			}
			m.Observe(Observation{Now: int64(c.now), Time: c.now.Microseconds() + m.skew, State: m.state, Contact: c.contactsOf(m)})
			offer := m.Offer()
			if !c.metaDown {
				m.listed.Redis = &offer
			}
		}
	}
}

func (c *cluster) contactsOf(m *member) func(proto.NodeID) Contact {
	return func(id proto.NodeID) Contact {
		i := slices.IndexFunc(c.members, func(other *member) bool { return other.listed.Node == id })
		if c.members[i] == m {
			return Unknown
		}
		if contact, ok := m.contacts[i]; ok {
			return contact
		}
		return Answering
	}
}

// names checks the master of each running server after every step of a time.
func (c *cluster) names(d time.Duration, want ...int) {
	c.t.Helper()
	for end := c.now + d; c.now < end; {
		c.run(readiness.Period)
		var got []int
		for _, m := range c.members {
			if master, ok := m.view.Master(); !m.paused && ok {
				got = append(got, master.Port)
			} else if !m.paused {
				got = append(got, none)
			}
		}
		if !slices.Equal(got, want) {
			c.t.Fatalf("the servers name %v, want %v", got, want)
		}
	}
}

func TestRestartedServerDoesNotGetTheClientsBack(t *testing.T) {
	c := newCluster(t, 3)
	c.names(time.Second, 0, 0, 0)
	c.members[0].paused = true
	c.seen(0, Silent)
	c.names(time.Second, 1, 1)
	c.members[0].skew = -time.Hour.Microseconds()
	c.start(0)
	c.names(2*distrust, 1, 1, 1)
}

func TestSilentMasterIsReplacedWithoutAMetaLeader(t *testing.T) {
	c := newCluster(t, 3)
	c.metaDown, c.members[0].paused = true, true
	c.seen(0, Silent)
	c.names(5*time.Second, 1, 1)
	c.members[0].paused = false
	c.seen(0, Answering)
	c.names(5*time.Second, 1, 1, 1)
	c.metaDown = false
	c.names(2*distrust, 1, 1, 1)
}

func TestDrainMovesClientsOnce(t *testing.T) {
	c := newCluster(t, 3)
	c.members[0].listed.Draining = true
	c.names(time.Second, 1, 1, 1)
	c.members[0].listed.Draining = false
	c.names(time.Second, 1, 1, 1)
}

func TestOnlyServerIsNamedWhileItIsReady(t *testing.T) {
	c := newCluster(t, 1)
	c.names(time.Second, 0)
	c.members[0].listed.Draining = true
	c.names(time.Second, 0)
	c.members[0].state = readiness.Stopping
	c.names(time.Second, none)
}

func TestServerThatIsNotReadyIsNotNamed(t *testing.T) {
	for state, own := range map[readiness.State]int{readiness.Isolated: none, readiness.DiskStalled: 1, readiness.Stopping: 1} {
		c := newCluster(t, 3)
		c.members[0].state = state
		c.run(readiness.Period)
		c.names(time.Second, own, 1, 1)
		c.members[0].state = readiness.Ready
		c.names(time.Second, 1, 1, 1)
	}
}

func TestCutOffServerDoesNotPromoteItself(t *testing.T) {
	c := newCluster(t, 3)
	c.seen(2, Silent)
	c.members[2].contacts = map[int]Contact{0: Silent, 1: Silent}
	c.names(time.Second, 0, 0, 0)
}

func TestMasterThatWasBrieflyCutOffStepsDown(t *testing.T) {
	c := newCluster(t, 3)
	c.seen(0, Silent)
	c.members[0].contacts = map[int]Contact{1: Silent, 2: Silent}
	c.names(time.Second, 0, 1, 1)
	c.seen(0, Answering)
	clear(c.members[0].contacts)
	c.names(2*distrust, 1, 1, 1)
}

func TestFlappingLinkCausesOneSwitch(t *testing.T) {
	c := newCluster(t, 3)
	for range 20 {
		c.members[2].contacts[0] = Silent
		c.names(time.Second, 0, 0, 1)
		c.members[2].contacts[0] = Answering
		c.names(10*time.Second, 0, 0, 1)
	}
	c.run(distrust)
	c.names(time.Second, 0, 0, 0)
}

func TestMetaLeaderDecidesOnlyWithoutALease(t *testing.T) {
	c := newCluster(t, 3)
	c.members[0].listed.Alive = false
	c.names(time.Second, 0, 0, 0)
	c.members[0].paused = true
	c.seen(0, Unknown)
	c.names(time.Second, 1, 1)
}

func TestNewMetaLeaderChangesNothing(t *testing.T) {
	c := newCluster(t, 3)
	for _, m := range c.members {
		m.listed.Redis = nil
	}
	c.names(time.Second, 0, 0, 0)
}

func TestViewIsBoundedAndKept(t *testing.T) {
	c := newCluster(t, 2*maxListed)
	before := c.members[0].view
	c.run(time.Second)
	if after := c.members[0].view; after != before || len(after.Servers) != 1+maxListed {
		t.Errorf("the view went from %v to %v", before, after)
	}
}

func TestMinorityKeepsTheMaster(t *testing.T) {
	c := newCluster(t, 5)
	c.split(3, Overdue)
	c.members[3].contacts[0] = Silent // grace periods do not end together
	c.names(time.Second, 0, 0, 0, 0, 0)
	c.split(3, Silent)
	c.names(5*time.Second, 0, 0, 0, 0, 0)
	c.split(3, Answering)
	c.names(2*distrust, 0, 0, 0, 0, 0)
}

func TestMasterInAMinorityStepsDown(t *testing.T) {
	c := newCluster(t, 5)
	c.split(2, Silent)
	c.names(5*time.Second, 0, 0, 2, 2, 2)
	c.split(2, Answering)
	c.run(readiness.Period)
	c.names(2*distrust, 2, 2, 2, 2, 2)
}

func TestMetaLeaderDecidesAnEvenSplit(t *testing.T) {
	for _, size := range []int{2, 4} {
		c := newCluster(t, size)
		c.split(size/2, Silent)
		c.names(5*time.Second, slices.Repeat([]int{0}, size)...)
		for _, m := range c.members[:size/2] {
			m.paused, m.listed.Alive = true, false
		}
		c.names(5*time.Second, slices.Repeat([]int{size / 2}, size/2)...)
	}
}

func TestMasterOnTheSurvivingSideStays(t *testing.T) {
	c := newCluster(t, 4)
	c.split(2, Silent)
	c.run(time.Second)
	for _, m := range c.members[2:] {
		m.paused, m.listed.Alive = true, false
	}
	c.names(5*time.Second, 0, 0)
}

func TestReturningServerDoesNotBlameTheMaster(t *testing.T) {
	c := newCluster(t, 3)
	c.split(2, Silent)
	c.names(5*time.Second, 0, 0, 0)
	c.members[2].contacts[1] = Answering
	c.names(2*time.Second, 0, 0, 0)
	c.split(2, Answering)
	c.names(2*distrust, 0, 0, 0)
}

func TestUnwatchedMasterWithAFlappingMetaLinkCausesOneSwitch(t *testing.T) {
	c := newCluster(t, 3)
	c.members[2].contacts[0] = Unknown
	for range 20 {
		c.members[0].listed.Alive = false
		c.names(time.Second, 0, 0, 1)
		c.members[0].listed.Alive = true
		c.names(10*time.Second, 0, 0, 1)
	}
}

func TestMasterStepsDownOnlyAfterAPauseThatOthersNotice(t *testing.T) {
	for pause, master := range map[time.Duration]int{2 * time.Second: 0, grace: 1} {
		c := newCluster(t, 3)
		c.members[0].paused = true
		c.run(pause - readiness.Period)
		c.members[0].paused = false
		c.run(readiness.Period)
		c.names(time.Second, master, master, master)
	}
}
