package walk

import (
	"fmt"
	"strings"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
)

// MaxNodes is the highest number of nodes.
const MaxNodes = 5

// meta is the endpoint of the meta group, which is one register here.
const meta = MaxNodes

var gpid = proto.GPID{App: 1}

// Cluster is a handful of nodes with one partition, its register, and the messages between them.
// Nodes are numbers here and letters in scripts. Nothing happens except in a call.
type Cluster struct {
	output     strings.Builder
	quiet      bool
	now        int64
	ticks      int
	nodes      [MaxNodes]*node
	cut        [MaxNodes + 1][MaxNodes + 1]bool // from, to: nothing arrives
	inFlight   []envelope
	delayed    []envelope // delayed messages, which arrive when a step releases them
	delayRules []DelayRule
	register   consensus.Config
	sentConfig *consensus.Config // the register as it was last told
	asks       []envelope

	spareInFlight, spareAsks []envelope // memory for the next round

	metaPaused      bool // meta answers nobody
	asksToRefuse    int  // number of requests that meta refuses regardless of their ballot
	realLogs        bool // nodes run package mutlog
	discardUnneeded bool // unneeded replicas are discarded
	noNewLearners   bool // meta proposes no learners, as during a probation
	limitLearners   bool // meta proposes no more learners than members are lacking, as the real one does
	lastLearner     int  // the node that it has proposed last
	wantMembers     int
	minMembers      int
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
	unencoded *proto.ReplMessage // for a planted bug: m is read from here on arrival
	lease     proto.LeaseMessage
	ask       *consensus.Ask
	asker     *driver.Life // the replica that sent the request; nil: none knows of it
	processID uint64       // the process that a disk completion or an answer of meta is for
	config    *consensus.Config
}

// nodeIDs holds the zero ID and the ID of each letter. Building one for every lease message would stall
// the processor.
var nodeIDs = func() (all [1 + 26]proto.NodeID) {
	for i := range all[1:] {
		all[1+i][0] = byte('a' + i)
	}
	return all
}()

func nodeID(i int) proto.NodeID { return nodeIDs[max(0, i+1)] }

// nodeIndex is the inverse of nodeID, -1 for none.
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

// clock is fast or slow by up to a twelfth.
func (n *node) clock() int64 { return n.c.now + n.c.now/12*n.clockDrift + n.clockOffset }

func (c *Cluster) printf(format string, args ...any) {
	if !c.quiet {
		fmt.Fprintf(&c.output, format, args...)
	}
}

// node returns a node and makes it when it is new.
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
		if c.nodes[e.from].down { // else it takes connections again
			c.nodes[e.to].handleDeathNotice(e.from)
		}
	default:
		c.node(e.to).receive(e)
	}
}

// deliverLease hands a lease message on, and the answer back.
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

// sendLease delivers a lease message at once unless a Net catches it. Most messages are lease
// messages, so only a caught one gets an envelope.
func (c *Cluster) sendLease(from, to int, kind Kind, m *proto.LeaseMessage) {
	if c.delayRuleFor(from, to, kind) == nil || !c.intercept(&envelope{from: from, to: to, kind: kind, lease: *m}) {
		c.deliverLease(from, to, m)
	}
}

// advanceClock moves the clock: beacons that are due travel, and everybody ticks.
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
