package serversim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv/serial"
)

// place is a key in a table.
type place struct {
	table int
	key   string
}

// version is a state of a key: the last element of a sequence, the value of a register, or whether
// a lease is alive.
type version struct {
	place
	value string
}

// use is a step with its operation.
type use struct {
	*operation
	*step
}

// checker checks the history of the main workloads.
type checker struct {
	*world
	writes map[string]use   // by element
	final  map[place]string // the value of each sequence
	found  map[string]place // where an element has been seen
	leases map[*lease][]use // the steps with a result
	nodes  map[*step]int    // indexes in graph
	owners []*operation     // of each node; nil for an expiry
	graph  []serial.Op[version]
}

func (w *world) checkHistory() {
	c := &checker{
		world: w, writes: map[string]use{}, final: map[place]string{}, found: map[string]place{}, leases: map[*lease][]use{}, nodes: map[*step]int{},
	}
	for _, check := range []func(){c.readFinalValues, c.checkReads, c.checkWrites, c.checkExpiry, c.checkAbandoned, c.checkOrder} {
		if w.Failure == nil {
			check()
		}
	}
}

// uses yields all steps.
func (c *checker) uses(yield func(use) bool) {
	for _, o := range c.history.operations {
		for _, s := range o.steps {
			if !yield(use{o, s}) {
				return
			}
		}
	}
}

// readFinalValues reads each written key in both tables, which shows a write in the wrong one.
func (c *checker) readFinalValues() {
	auditor := c.newClient("auditor", c.newRandom(), writer)
	defer auditor.hangUp()
	keys := map[string]*step{}
	for u := range c.uses {
		if u.element != "" {
			c.writes[u.element], keys[u.key] = u, u.step
		}
	}
	for table := range sharedTables {
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			read := readOf(keys[key])
			s, words := read.steps[0], read.words
			o := c.record(&operation{client: auditor.name, text: fmt.Sprint(words), table: table, steps: []*step{s}, outcome: succeeded})
			s.take(auditor.insist(table, words...))
			o.reply = c.moment()
			if s.action != readRegister {
				c.final[place{table, key}] = s.seen
			}
			c.noteElements(use{o, s})
		}
	}
}

func elements(value string) (list []string) {
	for element := range slices.Chunk([]byte(value), elementLen) {
		list = append(list, string(element))
	}
	return list
}

// noteElements checks that the elements of a read were written to that key, and only once.
func (c *checker) noteElements(read use) {
	at := place{read.table, read.key}
	for _, element := range elements(read.seen) {
		write, written := c.writes[element]
		earlier, again := c.found[element]
		switch {
		case !written || write.key != at.key:
			c.fail("once", "%v finds %q, which was not written there", read.operation, element)
		case write.table != at.table && !write.anyTable:
			c.fail("database", "%v finds the write of %v", read.operation, write.operation)
		case again && (earlier != at || read.action != readRegister):
			c.fail("once", "%v was executed twice, see %v", write.operation, read.operation)
		case write.outcome == refused || write.appends() && write.answered && write.position == 0:
			c.fail("once", "%v has written despite its reply, see %v", write.operation, read.operation)
		default:
			c.found[element], write.table = at, at.table
		}
	}
}

func (c *checker) checkReads() {
	for u := range c.uses {
		switch {
		case !u.answered || u.outcome != succeeded:
		case u.action == readRegister:
			c.noteElements(u)
		case u.action == readBallast && u.seen != c.history.ballast[u.table]:
			c.fail("serial", "%v finds %d elements of the ballast", u.operation, len(u.seen))
		case (u.action == readString || u.action == readList) && !strings.HasPrefix(c.final[place{u.table, u.key}], u.seen):
			c.fail("serial", "%v reads %s=%q, which does not begin its final value %q", u.operation, u.key, u.seen, c.final[place{u.table, u.key}])
		case u.lease != nil:
			c.leases[u.lease] = append(c.leases[u.lease], u)
		}
	}
}

// end returns the time by which an operation has had its effect, if any.
func (o *operation) end() time.Duration {
	if o.outcome == unknown {
		return forever
	}
	return o.reply.at
}

func (c *checker) atomic(o *operation) bool {
	return !o.separable || !o.anyTable && c.tables[o.table].joinsTags(o.call.at, o.end())
}

// effective reports whether a step is known to have been executed.
func (c *checker) effective(u use) bool {
	seen := func(s *step) bool {
		_, found := c.found[s.element]
		return found
	}
	return u.outcome == succeeded || seen(u.step) || c.atomic(u.operation) && slices.ContainsFunc(u.steps, seen)
}

func (c *checker) checkWrites() {
	for u := range c.uses {
		_, found := c.found[u.element]
		final := c.final[place{u.table, u.key}]
		switch {
		case !u.appends():
		case u.position > 0 && !found, !u.answered && !found && c.effective(u) && !u.has(func(a action) bool { return a == probeLease }):
			c.fail("once", "the write of %s to %s is lost: %v", u.element, u.key, u.operation)
		case u.position > 0 && strings.Index(final, u.element) != (u.position-1)*elementLen:
			c.fail("once", "%v has the reply of another execution: %s is %q", u.operation, u.key, final)
		case found && u.outcome == unknown:
			c.Counts["executed writes without a reply"]++
		}
	}
}

// clockError bounds the difference between the cluster time and that of the clients, with rounding.
const clockError = 5 * time.Millisecond

// checkExpiry checks that each lease has ended neither before its deadline nor after it.
func (c *checker) checkExpiry() {
	earliest, latest, deleted := map[*lease]*operation{}, map[*lease]time.Duration{}, map[*lease]bool{}
	for l := range c.leases {
		earliest[l], latest[l] = l.created, l.created.end()
	}
	for u := range c.uses {
		switch l := u.lease; {
		case earliest[l] == nil, u.outcome == refused, u.answered && u.seen == "":
		case u.action == deleteLease:
			deleted[l] = true
		case u.action == renewLease:
			latest[l] = max(latest[l], u.end())
			if u.outcome == succeeded && u.call.at > earliest[l].call.at {
				earliest[l] = u.operation
			}
		}
	}
	for l, uses := range c.leases {
		for _, u := range uses {
			switch {
			case u.seen == "" && !deleted[l] && u.reply.at < earliest[l].call.at+l.ttl-clockError:
				c.fail("expiry", "%v\nfinds %s expired before the deadline of\n%v", u.operation, l.key, earliest[l])
			case u.seen != "" && u.call.at-l.ttl-clockError > latest[l]:
				c.fail("expiry", "%v\nfinds %s alive, whose last renewal by %v has ended at %v", u.operation, l.key, l.ttl, latest[l])
			case u.seen == "":
				c.Counts["reads of ended leases"]++
			}
		}
	}
}

// abandonTime is how long a server may go on with the write of a client that has left, besides
// the time for its pipeline, unless a fault holds the write or the news.
const abandonTime = 1500 * time.Millisecond

// checkAbandoned looks for a write that has outlived its client, and then undone a later one. An
// overloaded server may execute it late.
func (c *checker) checkAbandoned() {
	if c.small {
		return
	}
	acknowledged := map[place][]*operation{}
	for u := range c.uses {
		at := (place{u.table, u.key})
		if u.action == setRegister && u.outcome == succeeded {
			acknowledged[at] = append(acknowledged[at], u.operation)
		}
	}
	for read := range c.uses {
		write := c.writes[read.seen]
		if read.action != readRegister || read.outcome != succeeded || write.operation == nil || write.outcome != unknown || !write.noticed {
			continue
		}
		for _, later := range acknowledged[place{read.table, read.key}] {
			if later.call.at > write.reply.at+abandonTime+time.Duration(10*len(write.earlier))*c.writeTime() && later.reply.tick < read.call.tick && !c.disturbances.during(write.call.at, later.call.at, delay) {
				c.fail("abandoned", "%v\nundoes %v,\nsee %v", write.operation, later, read.operation)
			}
		}
	}
}

// checkOrder looks for a serial order, first without and then with the order of each connection.
func (c *checker) checkOrder() {
	c.addNodes()
	lists := slices.Concat(c.sequenceVersions(), c.registerVersions(), c.leaseVersions())
	c.search("serial", lists)
	for _, o := range c.history.operations {
		for _, earlier := range o.earlier {
			c.addOrder(earlier, o)
		}
	}
	c.search("order", lists)
}

func (c *checker) search(name string, lists [][]serial.Version[version]) {
	cycle := serial.Check(c.graph, lists, func(reader int, seen version) {
		c.fail(name, "%v reads %v, which has no place", c.owners[reader], seen)
	})
	if len(cycle) == 0 {
		return
	}
	var lines strings.Builder
	for _, node := range cycle {
		if o := c.owners[node]; o == nil {
			lines.WriteString("\n\tthe end of a lease")
		} else {
			fmt.Fprintf(&lines, "\n\t%v", o)
		}
	}
	c.fail(name, "each of these must precede the next, and the last the first:%s", lines.String())
}

func (c *checker) addNode(o *operation) int {
	var node serial.Op[version]
	if o != nil {
		node.Began = o.call.tick
	}
	if o != nil && o.outcome == succeeded {
		node.Ended = o.reply.tick
	}
	c.graph, c.owners = append(c.graph, node), append(c.owners, o)
	return len(c.graph) - 1
}

// addNodes gives each executed operation a node, or one for each key if it is not atomic.
func (c *checker) addNodes() {
	for _, o := range c.history.operations {
		node := -1
		for _, s := range o.steps {
			if !c.effective(use{o, s}) {
				continue
			}
			if node < 0 || !c.atomic(o) {
				node = c.addNode(o)
			}
			c.nodes[s] = node
			if s.answered && (s.action == readString || s.action == readList || s.action == readRegister) {
				seen := version{place{o.table, s.key}, s.seen[max(len(s.seen)-elementLen, 0):]}
				c.graph[node].Seen = append(c.graph[node].Seen, seen)
			}
		}
	}
}

func (c *checker) versionOf(element string) serial.Version[version] {
	write := c.writes[element]
	return serial.Version[version]{ID: version{place{write.table, write.key}, element}, Writer: c.nodes[write.step]}
}

func initial(at place) []serial.Version[version] {
	return []serial.Version[version]{{ID: version{place: at}, Writer: serial.Initial}}
}

func (c *checker) sequenceVersions() (lists [][]serial.Version[version]) {
	for u := range c.uses {
		at := (place{u.table, u.key})
		if u.action == readString || u.action == readList {
			c.final[at] += "" // also those that were never written
		}
	}
	for at, value := range c.final {
		list := initial(at)
		for _, element := range elements(value) {
			list = append(list, c.versionOf(element))
		}
		lists = append(lists, list)
	}
	return lists
}

// registerVersions orders the acknowledged writes of each register as its client has sent them. A
// write with an unknown outcome may have any place.
func (c *checker) registerVersions() (lists [][]serial.Version[version]) {
	chains := map[place][]serial.Version[version]{}
	for u := range c.uses {
		at := place{u.table, u.key}
		if chains[at] == nil && (u.action == readRegister || u.action == setRegister) {
			chains[at] = initial(at)
		}
		switch {
		case u.action != setRegister || !c.effective(u):
		case u.outcome == succeeded:
			chains[at] = append(chains[at], c.versionOf(u.element))
		default:
			lists = append(lists, []serial.Version[version]{c.versionOf(u.element)})
		}
	}
	return slices.AppendSeq(lists, maps.Values(chains))
}

// leaseVersions gives each lease a write that ends it: its deletion, or else a node of its own.
func (c *checker) leaseVersions() (lists [][]serial.Version[version]) {
	for l, uses := range c.leases {
		at, end := place{l.table, l.key}, -1
		for _, u := range uses {
			node := &c.graph[c.nodes[u.step]]
			node.Seen = append(node.Seen, version{at, u.seen})
			if u.action == deleteLease && u.seen != "" {
				end = c.nodes[u.step]
			}
		}
		if end < 0 {
			end = c.addNode(nil)
		}
		lists = append(lists, []serial.Version[version]{{ID: version{at, "alive"}, Writer: serial.Initial}, {ID: version{at, ""}, Writer: end}})
	}
	return lists
}

// addOrder adds the edges that the manual promises between two operations of a pipeline.
func (c *checker) addOrder(first, second *operation) {
	all := c.follows(first, second)
	for _, a := range first.steps {
		for _, b := range second.steps {
			from, executed := c.nodes[a]
			to, also := c.nodes[b]
			sameKey := first.table == second.table && a.key == b.key && (a.writes() || b.writes())
			if executed && also && (sameKey || all && a.writes() && b.writes()) {
				c.graph[to].After = append(c.graph[to].After, from)
			}
		}
	}
}

// follows reports whether a write waits for an earlier one of its connection on other keys.
func (c *checker) follows(first, second *operation) bool {
	only := func(o *operation, a action) bool {
		return len(o.steps) == 1 && o.steps[0].action == a && !o.transaction
	}
	t, from, to := c.tables[second.table], second.call.at, second.end()
	switch {
	case t.has(from, to, proto.LayoutSpread):
		return second.signals || only(second, deleteLease) && !only(first, deleteLease)
	case first.table != second.table:
		return false
	case t.has(from, to, proto.LayoutSingle):
		return !c.disturbances.during(0, to, outage) || c.inCalm(from)
	case t.has(from, to, none):
		return only(second, appendList) && !first.has(func(a action) bool { return a == appendList })
	}
	return false
}
