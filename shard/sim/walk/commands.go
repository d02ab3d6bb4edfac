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

// Scripts lead a cluster by hand. Nothing happens by itself: messages wait until they are delivered
// or dropped, log records until they are synced, asks until meta looks at them. Only lease beacons
// travel alone while the clock advances, unless the link is cut or a node is paused. A script that
// begins with "cluster" replays a history that an explorer has found: its commands are the steps.

// Command carries out one command of a script and returns its effects as text.
func (c *Cluster) Command(d *datadriven.TestData) (told string, err error) {
	c.out.Reset()
	c.quiet = d.HasArg("quiet")
	if err := c.command(d); err != nil {
		return "", err
	}
	if c.failure != nil {
		return "", c.failure
	}
	if c.out.Len() == 0 {
		return "ok\n", nil
	}
	return c.out.String(), nil
}

// words are the arguments of a command.
type words struct {
	d     *datadriven.TestData
	nodes []int // those without a value, which are nodes
	err   error
}

func newWords(d *datadriven.TestData) *words {
	w := &words{d: d}
	for _, a := range d.CmdArgs {
		if len(a.Vals) == 0 && len(a.Key) == 1 {
			w.nodes = append(w.nodes, letter(a.Key))
		}
	}
	return w
}

func (w *words) text(key, missing string) string {
	if a, ok := w.d.Arg(key); ok && len(a.Vals) == 1 {
		return a.Vals[0]
	}
	return missing
}

func (w *words) number(key string, missing int) int {
	text := w.text(key, "")
	if text == "" {
		return missing
	}
	var n int
	if _, err := fmt.Sscan(text, &n); err != nil {
		w.err = fmt.Errorf("%s=%s: %w", key, text, err)
	}
	return n
}

// node is the letter of a node, -1 for any.
func (w *words) node(key string) int {
	switch text := w.text(key, "any"); text {
	case "any":
		return -1
	case "meta":
		return meta
	default:
		return letter(text)
	}
}

func letter(name string) int { return int(name[0] - 'a') }

func (w *words) kind() Kind {
	text := w.text("type", "any")
	for k := Kind(0); k <= Data; k++ {
		if k.String() == text {
			return k
		}
	}
	w.err = fmt.Errorf("no message is called %q", text)
	return 0
}

func (c *Cluster) command(d *datadriven.TestData) error {
	w := newWords(d)
	if s, ok := w.step(); ok {
		c.Do(s)
		if c.past != nil {
			c.reads()
		}
		return w.err
	}
	if len(w.nodes) > 0 && c.byNode(w) {
		return w.err
	}
	all := w.nodes
	if len(all) == 0 {
		c.each(func(n *node) { all = append(all, n.id) })
	}
	switch d.Cmd {
	case "cluster": // cluster nodes=3 want=3 min=2: the beginning of a history
		p := Plan{Nodes: w.number("nodes", 3), Want: w.number("want", 3), Min: w.number("min", 1), Drift: w.number("drift", 0), Log: w.text("log", "false") == "true"}
		p.Checksums, p.Reckless = w.text("checksums", "false") == "true", w.text("reckless", "false") == "true"
		*c = *p.begin(new(Cluster))
		c.each(func(n *node) { n.c = c })
	case "group": // group primary=a secondaries=(b,c) ballot=1 min=2: the register, and everybody told of it
		c.group(w)
	case "sync": // sync [a ...]: what was appended is durable
		for _, i := range all {
			c.node(i).sync()
		}
	case "deliver": // deliver [from=a] [to=b] [type=Prepare]: what waits now, and not what that brings about
		for _, e := range c.take(w) {
			c.arrive(&e)
		}
	case "drop": // drop [from=a] [to=b] [type=Prepare]
		for _, e := range c.take(w) {
			c.printf("dropped %s\n", &e)
		}
	case "again": // again from=a to=b type=Prepare: delivers a copy, the original goes on waiting
		kept := slices.Clone(c.mail)
		for _, e := range c.take(w) {
			c.arrive(&e)
		}
		c.mail = append(kept, c.mail...)
	case "settle": // settle: syncs and deliveries until nothing is left to do
		c.settle()
	case "advance": // advance d=300ms: beacons and ticks every 50 ms
		span, err := time.ParseDuration(w.text("d", ""))
		if err != nil {
			return err
		}
		for ; span > 0; span -= scriptBeat {
			c.beat(int64(min(span, scriptBeat)))
		}
	case "meta": // meta: looks at the asks in order
		for _, e := range c.asks {
			verdict := "refused"
			if e.ask.Config.Ballot == c.reg.Ballot+1 {
				c.reg, verdict = e.ask.Config, "accepted"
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
			c.nodes[e.from].step(&consensus.Event{Kind: consensus.EventAskRefused})
		}
	case "tell": // tell [a ...]: of the register
		for _, i := range all {
			n := c.node(i)
			n.told(&c.reg)
			n.save()
		}
	case "read": // read [a ...]: may a read be answered now?
		for _, i := range all {
			fmt.Fprintf(&c.out, "%s: %v\n", c.node(i).name(), c.node(i).replica.MayRead(c.node(i).clock()))
		}
	case "stores": // the applied batches
		c.each(func(n *node) {
			fmt.Fprintf(&c.out, "%s: %s, quarantined %d\n", n.name(), n.applied, c.quarantined[n.id])
		})
	case "state":
		c.describe()
	default:
		return fmt.Errorf("unknown command %q", d.Cmd)
	}
	return w.err
}

const scriptBeat = 50 * time.Millisecond

// byNode carries out a command that concerns one node; it reports false for any other command.
func (c *Cluster) byNode(w *words) bool {
	n := c.node(w.nodes[0])
	switch w.d.Cmd {
	case "propose": // propose a v1 v2 ...: one mutation each
		for _, v := range w.d.CmdArgs[1:] {
			if v.Key == "quiet" {
				continue
			}
			n.stamp = max(n.stamp, n.replica.Timestamp()) + 1
			n.step(&consensus.Event{Kind: consensus.EventPropose, Timestamp: n.stamp, Batch: []byte(v.Key), Tokens: []uint64{uint64(n.stamp)}})
		}
	case "report": // report a ballot=1 decree=2: the log says that this record is durable
		n.step(&consensus.Event{
			Kind: consensus.EventLogSynced, Ballot: proto.Ballot(w.number("ballot", 0)), Decree: proto.Decree(w.number("decree", 0)),
		})
	case "restart": // restart a: only what is durable survives
		n.start()
		c.describe()
	case "learner": // learner a d: meta proposes to a that d learn
		c.node(w.nodes[1])
		n.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(w.nodes[1])})
	case "remove": // remove a b: meta proposes to a that b leave
		c.node(w.nodes[1])
		n.step(&consensus.Event{Kind: consensus.EventRemove, Node: nodeID(w.nodes[1])})
	case "flush": // flush a [gc]: the store is durable; gc: the log forgets what the store has
		log := n.log
		n.flush()
		if !w.d.HasArg("gc") {
			n.log = log
		}
	case "read-log": // read-log a [failed]: answers what a asked its driver
		if !n.readLog(w.d.HasArg("failed")) {
			c.printf("%s: nothing to read\n", strings.ToUpper(n.name()))
		}
	case "ship": // ship a [failed]: the checkpoint a asked for is ready
		n.ship(w.d.HasArg("failed"))
	case "install": // install d [failed]
		n.install(w.d.HasArg("failed"))
	case "inject": // inject a b type=Prepare ballot=1 decree=1 committed=0 batch=x: a message out of nowhere
		c.arrive(&envelope{from: n.id, to: w.nodes[1], kind: w.kind(), m: proto.ReplMessage{
			Type: proto.ReplType(w.kind()), GPID: gpid, Ballot: proto.Ballot(w.number("ballot", 0)), Decree: proto.Decree(w.number("decree", 0)),
			Committed: proto.Decree(w.number("committed", 0)), Batch: []byte(w.text("batch", "")), Timestamp: int64(w.number("decree", 0)),
			Term: uint64(w.number("term", 0)), Learner: w.d.HasArg("learner"),
		}})
	default:
		return false
	}
	return true
}

// step reads the command as a step of a history.
func (w *words) step() (s Step, ok bool) {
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
	case Live:
		span, err := time.ParseDuration(w.text("d", ""))
		s.N, w.err = int(span/time.Millisecond), err
	case Catch, Double:
		s.A, s.B, s.Kind = w.node("from"), w.node("to"), w.kind()
	}
	return s, true
}

// take removes the matching messages from the mail.
func (c *Cluster) take(w *words) (taken []envelope) {
	from, to, kind := w.node("from"), w.node("to"), w.kind()
	mail := c.mail
	c.mail = nil
	for _, e := range mail {
		if (from < 0 || from == e.from) && (to < 0 || to == e.to) && (kind == 0 || kind == e.kind) && e.kind != Death {
			taken = append(taken, e)
		} else {
			c.mail = append(c.mail, e)
		}
	}
	return taken
}

func (c *Cluster) group(w *words) {
	c.want, c.min = w.number("want", 3), w.number("min", 1)
	primary := letter(w.text("primary", "a"))
	c.reg = consensus.Config{Ballot: proto.Ballot(w.number("ballot", 1)), Primary: nodeID(primary)}
	c.node(primary)
	if arg, ok := w.d.Arg("secondaries"); ok {
		for _, s := range arg.Vals {
			c.node(letter(s))
			c.reg.Secondaries = append(c.reg.Secondaries, nodeID(letter(s)))
		}
	}
	c.each(func(n *node) {
		n.told(&c.reg)
		n.save()
	})
	c.quiet = true
	for span := 300 * time.Millisecond; span > 0; span -= scriptBeat {
		c.beat(int64(scriptBeat))
	}
	c.settle()
}

// sync makes everything durable that n appended.
func (n *node) sync() {
	n.save()
	n.complete()
	n.startWrite()
	n.complete()
}

func (c *Cluster) settle() {
	for range 200 {
		c.each(func(n *node) {
			if !n.paused {
				n.sync()
			}
		})
		mail := c.mail
		c.mail = nil
		if len(mail) == 0 {
			return
		}
		for i := range mail {
			c.arrive(&mail[i])
		}
	}
	c.fail("live", "never settles, %d messages: %s", len(c.mail), &c.mail[0])
}

func (c *Cluster) describe() {
	c.each(func(n *node) {
		if n.replica == nil {
			fmt.Fprintf(&c.out, "%s: has no replica\n", n.name())
			return
		}
		s := n.replica.State()
		fmt.Fprintf(&c.out, "%s: %v %s committed=%d verified=%d logged=%d prepared=%d", n.name(), s.Role, configText(&s.Config),
			s.Committed, s.Verified, s.Logged, s.Prepared)
		if s.Holding {
			c.out.WriteString(" holding")
		}
		if s.Asking {
			c.out.WriteString(" asking")
		}
		if len(s.Learners) > 0 {
			fmt.Fprintf(&c.out, " learners=%s", nodeNames(s.Learners))
		}
		c.out.WriteString("\n")
	})
}
