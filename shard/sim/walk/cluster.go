package walk

import (
	"fmt"
	"strings"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
)

// MaxNodes is the maximum number of nodes in a Cluster.
const MaxNodes = 5

// meta is the endpoint of the meta group, which is one register here.
const meta = MaxNodes

var gpid = proto.GPID{App: 1}

// Cluster is a few nodes with one partition, meta's register, and the messages between them. Nodes
// are numbers here and letters in scripts. It has no goroutines or timers: time passes and messages
// arrive only inside a call, so equal steps give an equal result.
type Cluster struct {
	output strings.Builder
	quiet  bool // It suppresses the trace of events in output.
	// now is the true virtual time in nanoseconds. Nodes see only their own drifting clocks.
	now   int64
	ticks int             // It counts the calls of advanceClock.
	nodes [MaxNodes]*node // An entry is nil if that node does not exist.
	// cut[from][to] drops every message at the time of its arrival. The last index is meta.
	cut [MaxNodes + 1][MaxNodes + 1]bool
	// inFlight holds the messages for the next round of delivery, except asks and lease messages.
	inFlight []envelope
	// delayed holds the messages that delayRules have intercepted, until a step delivers or drops
	// them.
	delayed    []envelope
	delayRules []DelayRule
	// register is the newest configuration that meta has accepted.
	register consensus.Config
	// sentConfig is an immutable copy of register that meta's replies share. It may be outdated.
	sentConfig *consensus.Config
	asks       []envelope // These requests wait for meta.

	spareInFlight, spareAsks []envelope // These buffers are reused in the next round.

	metaPaused      bool // Meta handles no queued ask and proposes nothing.
	asksToRefuse    int  // Meta refuses this many asks although their ballot is right.
	realLogs        bool // Nodes run package mutlog beside the model of the log.
	discardUnneeded bool // Replicas outside the group are closed or discarded.
	noNewLearners   bool // Meta proposes no learners, as during a probation.
	limitLearners   bool // Meta proposes only as many learners as members are missing.
	lastLearner     int  // Meta proposed this node last under limitLearners.
	wantMembers     int  // This is the table's replica count, including the primary.
	minMembers      int  // A smaller group must refuse writes.
	lastProcessID   uint64
	ledger
	mutationTree
}

// envelope is a message in flight: a replication message, a lease message, a request to meta, or
// the register's answer.
type envelope struct {
	from, to  int
	kind      Kind
	msg       proto.ReplMessage
	unencoded *proto.ReplMessage // With a planted bug, it replaces msg on arrival.
	lease     proto.LeaseMessage
	ask       *consensus.Ask
	asker     *driver.Life      // It sent the ask; nil if no replica knows of the ask.
	processID uint64            // A LogSynced or MetaReply is meant for this process.
	config    *consensus.Config // In a MetaReply, ballot 0 means a refusal.
}

// nodeIDs holds the zero ID and the ID of each letter. Building one for every lease message would
// stall the processor.
var nodeIDs = func() (all [1 + 26]proto.NodeID) {
	for i := range all[1:] {
		all[1+i][0] = byte('a' + i)
	}
	return all
}()

func nodeID(i int) proto.NodeID { return nodeIDs[max(0, i+1)] }

// nodeIndex is the inverse of nodeID. It is negative for the zero ID.
func nodeIndex(n proto.NodeID) int { return int(n[0]) - 'a' }

func nodeName(n proto.NodeID) string {
	if n.IsZero() {
		return "none"
	}
	return string(n[:1])
}

func nodeNames(ns []proto.NodeID) string {
	var out []string
	for _, n := range ns {
		out = append(out, nodeName(n))
	}
	return strings.Join(out, ",")
}

func configText(c *consensus.Config) string {
	return fmt.Sprintf("%d{%s;%s}", c.Ballot, nodeName(c.Primary), nodeNames(c.Secondaries))
}

func (n *node) name() string { return string(rune('a' + n.id)) }

// clock returns the node's monotonic time in nanoseconds, which drifts by up to a twelfth.
func (n *node) clock() int64 { return n.c.now + n.c.now/12*n.clockDrift + n.clockOffset }

func (c *Cluster) printf(format string, args ...any) {
	if !c.quiet {
		fmt.Fprintf(&c.output, format, args...)
	}
}

// node returns node i, and creates and starts it on first use.
func (c *Cluster) node(i int) *node {
	if c.nodes[i] == nil {
		c.nodes[i] = &node{c: c, id: i, files: files{hasFiles: true}}
		c.nodes[i].start()
	}
	return c.nodes[i]
}

// eachNode visits all nodes in order.
func (c *Cluster) eachNode(do func(*node)) {
	for _, n := range c.nodes {
		if n != nil {
			do(n)
		}
	}
}

func tokenText(ts []uint64) string {
	if len(ts) == 0 {
		return ""
	}
	return fmt.Sprintf(" %v", ts)
}

// String shows the relevant fields of a message.
func (e *envelope) String() string {
	m := &e.msg
	s := fmt.Sprintf("%c->%c %v ballot=%d", 'a'+e.from, 'a'+e.to, m.Type, m.Ballot)
	switch m.Type {
	case proto.ReplPrepare, proto.ReplLearnData:
		s += fmt.Sprintf(" %d %s committed=%d", m.Decree, m.Batch, m.Committed)
	case proto.ReplPrepareAck, proto.ReplLearnAck, proto.ReplNack, proto.ReplLearnRequest, proto.ReplLearnCheckpoint:
		s += fmt.Sprintf(" %d", m.Decree)
	case proto.ReplCommitPoint:
		s += fmt.Sprintf(" committed=%d", m.Committed)
	}
	if m.Type == proto.ReplPong && m.Term == 0 {
		s += " no"
	}
	return s
}

// deliver delivers an envelope, unless the link is cut.
func (c *Cluster) deliver(e *envelope) {
	if c.cut[e.from][e.to] {
		return
	}
	switch e.kind {
	case Ask:
		c.handleAsk(e)
	case MetaReply:
		// Meta's connection ends with the process. To be strict, its answers reach a later process
		// anyway, except where a new replica would mistake them for its own.
		if n := c.nodes[e.to]; n.processID == e.processID || !n.discardedReplica {
			n.handleConfig(e.config)
		}
	case Beacon, BeaconAck:
		c.deliverLease(e.from, e.to, &e.lease)
	case LogSynced:
		if n := c.nodes[e.to]; n.processID == e.processID {
			n.handleEvent(&consensus.Event{Kind: consensus.EventLogSynced, Ballot: e.msg.Ballot, Decree: e.msg.Decree})
		}
	case DeathNotice:
		if c.nodes[e.from].down { // a restarted node accepts connections again
			c.nodes[e.to].handleDeathNotice(e.from)
		}
	default:
		c.node(e.to).receive(e)
	}
}

// deliverLease delivers a lease message and sends the reply.
func (c *Cluster) deliverLease(from, to int, m *proto.LeaseMessage) {
	n := c.nodes[to]
	if n.paused || n.down || c.cut[from][to] {
		return
	}
	now := n.clock()
	if answer, ok := n.leases.OnMessage(nodeID(from), m, now); ok {
		c.sendLease(to, from, BeaconAck, &answer)
	}
	if n.leaseStanding != n.leases.Standing(now) {
		n.tick()
	}
}

// sendLease delivers a lease message at once unless a DelayRule intercepts it. Most messages are
// lease messages, so only an intercepted one gets an envelope.
func (c *Cluster) sendLease(from, to int, kind Kind, m *proto.LeaseMessage) {
	if c.delayRuleFor(from, to, kind) == nil || !c.intercept(&envelope{from: from, to: to, kind: kind, lease: *m}) {
		c.deliverLease(from, to, m)
	}
}

// advanceClock adds d nanoseconds. Each running node sends its due beacons, and then ticks.
func (c *Cluster) advanceClock(d int64) {
	c.now += d
	c.ticks++
	for _, n := range c.nodes {
		if n != nil && !n.paused && !n.down {
			n.sendBeacons()
		}
	}
	for _, n := range c.nodes {
		if n != nil && !n.paused && !n.down {
			n.tick()
			n.closeIfUnneeded()
		}
	}
}
