package walk

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/datadriven"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// A script drives a cluster by hand. Nothing happens by itself: messages wait until they are
// delivered or dropped, log records until they are synced, and asks until meta handles them. Only
// lease beacons travel while the clock advances, unless the link is cut or a node is paused. A
// script that begins with "cluster" replays a history of an Explorer: its commands are the steps.

// Command carries out one command of a script and returns its effects as text.
func (c *Cluster) Command(d *datadriven.TestData) (output string, err error) {
	c.output.Reset()
	c.quiet = d.HasArg("quiet")
	if err := c.runCommand(d); err != nil {
		return "", err
	}
	if c.failure != nil {
		return "", c.failure
	}
	if c.output.Len() == 0 {
		return "ok\n", nil
	}
	return c.output.String(), nil
}

// commandArgs are the arguments of a command.
type commandArgs struct {
	d     *datadriven.TestData
	nodes []int // These are the one-letter arguments without a value.
	err   error
}

func newCommandArgs(d *datadriven.TestData) *commandArgs {
	w := &commandArgs{d: d}
	for _, a := range d.CmdArgs {
		if len(a.Vals) == 0 && len(a.Key) == 1 {
			w.nodes = append(w.nodes, parseNode(a.Key))
		}
	}
	return w
}

func (w *commandArgs) text(key, fallback string) string {
	if a, ok := w.d.Arg(key); ok && len(a.Vals) == 1 {
		return a.Vals[0]
	}
	return fallback
}

func (w *commandArgs) number(key string, fallback int) int {
	text := w.text(key, "")
	if text == "" {
		return fallback
	}
	var n int
	if _, err := fmt.Sscan(text, &n); err != nil {
		w.err = fmt.Errorf("%s=%s: %w", key, text, err)
	}
	return n
}

// node returns the endpoint that an argument names, or -1 for any.
func (w *commandArgs) node(key string) int {
	switch text := w.text(key, "any"); text {
	case "any":
		return -1
	case "meta":
		return meta
	default:
		return parseNode(text)
	}
}

func parseNode(name string) int { return int(name[0] - 'a') }

func (w *commandArgs) kind() Kind {
	text := w.text("type", "any")
	for k := Kind(0); k <= NonLease; k++ {
		if k.String() == text {
			return k
		}
	}
	w.err = fmt.Errorf("no message is called %q", text)
	return 0
}

func (c *Cluster) runCommand(d *datadriven.TestData) error {
	w := newCommandArgs(d)
	if s, ok := w.parseStep(); ok {
		c.Do(s)
		if c.configs != nil {
			c.checkReads()
		}
		return w.err
	}
	if len(w.nodes) > 0 && c.runNodeCommand(w) {
		return w.err
	}
	all := w.nodes
	if len(all) == 0 {
		c.eachNode(func(n *node) { all = append(all, n.id) })
	}
	switch d.Cmd {
	case "cluster": // cluster nodes=3 want=3 min=2: the beginning of a history
		p := Plan{Nodes: w.number("nodes", 3), WantMembers: w.number("want", 3), MinMembers: w.number("min", 1), Drift: w.number("drift", 0), RealLogs: w.text("log", "false") == "true"}
		p.Checksums, p.UnsafeRollbacks = w.text("checksums", "false") == "true", w.text("reckless", "false") == "true"
		*c = *p.newCluster(new(Cluster))
		c.eachNode(func(n *node) { n.c = c })
	case "group": // group primary=a secondaries=(b,c) ballot=1 min=2: sets the register, and tells all nodes
		c.createGroup(w)
	case "sync": // sync [a ...]: what was appended is durable
		for _, i := range all {
			c.node(i).sync()
		}
	case "deliver": // deliver [from=a] [to=b] [type=Prepare]: only the messages that wait now
		for _, e := range c.takeMessages(w) {
			c.deliver(&e)
		}
	case "drop": // drop [from=a] [to=b] [type=Prepare]
		for _, e := range c.takeMessages(w) {
			c.printf("dropped %s\n", &e)
		}
	case "again": // again from=a to=b type=Prepare: delivers a copy, the original goes on waiting
		kept := slices.Clone(c.inFlight)
		for _, e := range c.takeMessages(w) {
			c.deliver(&e)
		}
		c.inFlight = append(kept, c.inFlight...)
	case "settle": // settle: syncs and deliveries until nothing is left to do
		c.settle()
	case "advance": // advance d=300ms: beacons and ticks every 50 ms
		span, err := time.ParseDuration(w.text("d", ""))
		if err != nil {
			return err
		}
		for ; span > 0; span -= scriptTick {
			c.advanceClock(int64(min(span, scriptTick)))
		}
	case "meta": // meta: handles the asks in order
		for _, e := range c.asks {
			verdict := "refused"
			if e.ask.Config.Ballot == c.register.Ballot+1 {
				c.register, verdict = e.ask.Config, "accepted"
			}
			c.printf("%s asked %s: %s\n", c.nodes[e.from].name(), configText(&e.ask.Config), verdict)
		}
		c.asks = nil
	case "forget-asks": // they never arrived
		c.asks = nil
	case "refuse-asks": // meta answers with an error
		asks := c.asks
		c.asks = nil
		for _, e := range asks {
			c.nodes[e.from].handleEvent(&consensus.Event{Kind: consensus.EventAskRefused})
		}
	case "tell": // tell [a ...]: the nodes get the register
		for _, i := range all {
			n := c.node(i)
			n.handleConfig(&c.register)
			n.completeMetadataWrites()
		}
	case "read": // read [a ...]: may a read be answered now?
		for _, i := range all {
			fmt.Fprintf(&c.output, "%s: %v\n", c.node(i).name(), c.node(i).replica.MayRead(c.node(i).clock()))
		}
	case "stores": // the applied batches
		c.eachNode(func(n *node) {
			fmt.Fprintf(&c.output, "%s: %s, quarantined %d\n", n.name(), n.applied, c.quarantines[n.id])
		})
	case "state":
		c.printState()
	default:
		return fmt.Errorf("unknown command %q", d.Cmd)
	}
	return w.err
}

const scriptTick = 50 * time.Millisecond

// runNodeCommand runs a command that concerns one node. It reports false for any other command.
func (c *Cluster) runNodeCommand(w *commandArgs) bool {
	n := c.node(w.nodes[0])
	switch w.d.Cmd {
	case "propose": // propose a v1 v2 ...: one mutation each
		for _, v := range w.d.CmdArgs[1:] {
			if v.Key == "quiet" {
				continue
			}
			n.scriptTimestamp = max(n.scriptTimestamp, n.replica.Timestamp()) + 1
			n.handleEvent(&consensus.Event{Kind: consensus.EventPropose, Timestamp: n.scriptTimestamp, Batch: []byte(v.Key), Tokens: []uint64{uint64(n.scriptTimestamp)}})
		}
	case "report": // report a ballot=1 decree=2: the log says that this record is durable
		n.handleEvent(&consensus.Event{
			Kind: consensus.EventLogSynced, Ballot: proto.Ballot(w.number("ballot", 0)), Decree: proto.Decree(w.number("decree", 0)),
		})
	case "restart": // restart a: only what is durable survives
		n.start()
		c.printState()
	case "learner": // learner a d: meta proposes to a that d learn
		c.node(w.nodes[1])
		n.handleEvent(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(w.nodes[1])})
	case "flush": // flush a [gc]: the store is durable; gc: the log forgets what the store has
		log := n.log
		n.flush()
		if !w.d.HasArg("gc") {
			n.log = log
		}
	case "read-log": // read-log a [failed]: answers the oldest log read of a
		if !n.readLog(w.d.HasArg("failed")) {
			c.printf("%s: nothing to read\n", strings.ToUpper(n.name()))
		}
	case "ship": // ship a [failed]: the checkpoint a asked for is ready
		n.sendCheckpoints(w.d.HasArg("failed"))
	case "install": // install d [failed]
		n.installCheckpoints(w.d.HasArg("failed"))
	case "inject": // inject a b type=Prepare ballot=1 decree=1 committed=0 batch=x: a forged message
		c.deliver(&envelope{from: n.id, to: w.nodes[1], kind: w.kind(), msg: proto.ReplMessage{
			Type: proto.ReplType(w.kind()), GPID: gpid, Ballot: proto.Ballot(w.number("ballot", 0)), Decree: proto.Decree(w.number("decree", 0)),
			Committed: proto.Decree(w.number("committed", 0)), Batch: []byte(w.text("batch", "")), Timestamp: int64(w.number("decree", 0)),
			Term: uint64(w.number("term", 0)), Learner: w.d.HasArg("learner"),
		}})
	default:
		return false
	}
	return true
}

// parseStep reads the command as a step of a history.
func (w *commandArgs) parseStep() (s Step, ok bool) {
	at := slices.Index(opNames[:], w.d.Cmd)
	if at < 0 || Op(at) == Flush {
		return s, false
	}
	s = Step{Op: Op(at), A: -1, N: w.number("n", 0)}
	if len(w.nodes) > 0 {
		s.A = w.nodes[0]
	}
	if len(w.nodes) > 1 {
		s.B = w.nodes[1]
	}
	switch s.Op {
	case RunFor:
		span, err := time.ParseDuration(w.text("d", ""))
		s.N, w.err = int(span/time.Millisecond), err
	case Delay, Duplicate:
		s.A, s.B, s.Kind = w.node("from"), w.node("to"), w.kind()
	}
	return s, true
}

// takeMessages removes the matching messages from those in flight.
func (c *Cluster) takeMessages(w *commandArgs) (taken []envelope) {
	from, to, kind := w.node("from"), w.node("to"), w.kind()
	mail := c.inFlight
	c.inFlight = nil
	for _, e := range mail {
		if (from < 0 || from == e.from) && (to < 0 || to == e.to) && (kind == 0 || kind == e.kind) && e.kind != DeathNotice {
			taken = append(taken, e)
		} else {
			c.inFlight = append(c.inFlight, e)
		}
	}
	return taken
}

func (c *Cluster) createGroup(w *commandArgs) {
	c.wantMembers, c.minMembers = w.number("want", 3), w.number("min", 1)
	primary := parseNode(w.text("primary", "a"))
	c.register = consensus.Config{Ballot: proto.Ballot(w.number("ballot", 1)), Primary: nodeID(primary)}
	c.node(primary)
	if arg, ok := w.d.Arg("secondaries"); ok {
		for _, s := range arg.Vals {
			c.node(parseNode(s))
			c.register.Secondaries = append(c.register.Secondaries, nodeID(parseNode(s)))
		}
	}
	c.eachNode(func(n *node) {
		n.handleConfig(&c.register)
		n.completeMetadataWrites()
	})
	c.quiet = true
	for span := 300 * time.Millisecond; span > 0; span -= scriptTick {
		c.advanceClock(int64(scriptTick))
	}
	c.settle()
}

// sync makes everything durable that n appended.
func (n *node) sync() {
	n.completeMetadataWrites()
	n.completeWrite()
	n.startWrite()
	n.completeWrite()
}

func (c *Cluster) settle() {
	for range 200 {
		c.eachNode(func(n *node) {
			if !n.paused {
				n.sync()
			}
		})
		mail := c.inFlight
		c.inFlight = nil
		if len(mail) == 0 {
			return
		}
		for i := range mail {
			c.deliver(&mail[i])
		}
	}
	c.fail("live", "never settles, %d messages: %s", len(c.inFlight), &c.inFlight[0])
}

func (c *Cluster) printState() {
	c.eachNode(func(n *node) {
		if n.replica == nil {
			fmt.Fprintf(&c.output, "%s: has no replica\n", n.name())
			return
		}
		s := n.replica.State()
		fmt.Fprintf(&c.output, "%s: %v %s committed=%d verified=%d logged=%d prepared=%d", n.name(), s.Role, configText(&s.Config),
			s.Committed, s.Verified, s.Logged, s.Prepared)
		if s.Holding {
			c.output.WriteString(" holding")
		}
		if s.Asking {
			c.output.WriteString(" asking")
		}
		if len(s.Learners) > 0 {
			fmt.Fprintf(&c.output, " learners=%s", nodeNames(s.Learners))
		}
		c.output.WriteString("\n")
	})
}
