package order

import (
	"fmt"
	"slices"
	"testing"

	"pegasus/engine/redis/keystore"
)

// The tests run pipelines against a model of the port and its primaries, in every interleaving.
// mustPrecede restates the section "Ordering" of the manual, and uses nothing of the package.

// command is a class of commands with the hash tags of its keys.
type command struct {
	name string
	tags string // one letter each
}

func (c command) is(names ...string) bool { return slices.Contains(names, c.name) }

// traits are the facts about a command that the model needs.
type traits struct {
	command
	kind                                   Kind
	class                                  Class
	writes, isScript, isDel, isPush        bool
	hasPush, consumerMayWait, selectsTable bool
	keys, hashKeys                         uint8 // a bit for each tag, and for each hash key
}

var kindOf = map[string]Kind{
	"set": Write, "del": Deletion, "zadd": Signal, "eval": Signal,
	"rpush": Push, "publish": Push, "multi-rpush": PushWithData,
}

func describe(c command, l keystore.Layout) traits {
	t := traits{
		command: c, kind: kindOf[c.name], class: map[string]Class{"watch": Watch, "keys": Barrier, "select": Local}[c.name],
		writes: !c.is("get", "eval_ro", "watch", "keys", "select"), isScript: c.is("eval", "eval_ro"), isDel: c.is("del"),
		isPush: c.is("rpush", "publish"), hasPush: c.is("rpush", "publish", "multi-rpush"), selectsTable: c.is("select"),
	}
	t.consumerMayWait = t.hasPush || c.is("zadd", "eval") || t.writes && len(c.tags) > 1
	for _, tag := range c.tags {
		t.keys |= 1 << (tag - 'a')
	}
	t.hashKeys = t.keys
	if l.Single {
		t.hashKeys = 1
	} else if c.is("publish") {
		t.hashKeys = 1 << 7
	}
	return t
}

func (t *traits) hasOneHashKey() bool { return t.hashKeys&(t.hashKeys-1) == 0 }

// request is a command of a running pipeline.
type request struct {
	*traits
	table                     int
	wasQueued, isSent, isDone bool
	batch                     int   // batch is the index of the first request of its call.
	writePath                 uint8 // writePath has a bit for each hash key on which it is chained.
	tickets                   [2]Ticket
}

// mustPrecede returns why the manual orders two requests: for keys that they may share, or
// whatever their keys.
func mustPrecede(l keystore.Layout, a, b *request) (onKeys, always bool) {
	mayShare := a.keys&b.keys != 0 || (l.Spread || l.Single) && (a.isScript && b.keys != 0 || b.isScript && a.keys != 0)
	onKeys = a.table == b.table && mayShare && (a.writes || b.writes)
	switch {
	case a.class == Barrier, b.class == Barrier, a.class == Watch && b.class == Ordinary:
		return onKeys, true
	case !a.writes || !b.writes:
		return onKeys, false
	case l.Spread:
		return onKeys, b.consumerMayWait || b.isDel && !a.isDel
	}
	return onKeys, l.Single && a.table == b.table || b.hasPush && !a.isPush
}

// model is one run of a pipeline.
type model struct {
	Order
	layout            keystore.Layout
	requests          []request
	served, firstOpen int
	queued            []int
	current           Request
	failure           string
}

func (m *model) fail(format string, args ...any) { m.failure = fmt.Sprintf(format, args...) }

// hashesOf lists the partition hashes of each set of hash keys.
var hashesOf = func() (all [256][]uint64) {
	for set := range all {
		for bit := range uint64(8) {
			if set&(1<<bit) != 0 {
				all[set] = append(all[set], bit+1)
			}
		}
	}
	return all
}()

// verdict asks about the next command.
func (m *model) verdict() Verdict {
	r := &m.requests[m.served]
	switch {
	case m.IsExclusive(), !m.Enter(r.class, m.layout, m.firstOpen == m.served):
		return Wait
	case r.class != Ordinary:
		return Start
	}
	hashes := hashesOf[r.hashKeys]
	m.current.Reset(r.kind, hashes[0])
	m.current.CrossTag, m.current.AnyKey = len(hashes) > 1, r.isScript
	for i := 0; r.keys != 0 && i < len(hashes); i++ {
		m.current.AddKey(hashes[i])
	}
	return m.Admit(&m.current)
}

// isIndependent reports whether the next command has no reason to wait.
func (m *model) isIndependent() bool {
	b := &m.requests[m.served]
	if len(m.queued) > 0 && (b.writes || b.class != Ordinary) || b.class == Barrier {
		return m.firstOpen == m.served
	}
	for i := m.firstOpen; i < m.served; i++ {
		a := &m.requests[i]
		isPlain := func(r *request) bool { return !m.layout.Spread || r.hasOneHashKey() && !r.isScript && !r.wasQueued }
		isChained := a.writes && isPlain(a) && isPlain(b) && a.hasOneHashKey() && a.hashKeys == b.hashKeys && a.table == b.table
		_, always := mustPrecede(m.layout, a, b)
		shares := a.hashKeys&b.hashKeys != 0 || m.layout.Spread && (a.isScript || b.isScript)
		if !isChained && (always || shares && (a.writes || b.writes || a.writePath != 0)) || b.class == Watch && !isPlain(a) {
			return false
		}
	}
	return true
}

// serve starts or queues the next command.
func (m *model) serve(queues bool) {
	i := m.served
	r := &m.requests[i]
	m.served++
	switch {
	case queues:
		r.wasQueued, m.queued = true, append(m.queued, i)
		m.Enqueue(&m.current, uint64(i))
		return
	case r.selectsTable:
		m.ChangeTable()
		r.isSent, r.batch = true, i
		m.complete(i)
		return
	case r.class == Barrier:
		m.BeginExclusive()
	case r.class == Watch:
		m.Watching(uint64(m.served))
	default:
		m.Started(&m.current, uint64(m.served))
	}
	m.send([]int{i})
}

// send sends requests as one call, and checks that they can overtake nothing that precedes them.
func (m *model) send(batch []int) {
	first := &m.requests[batch[0]]
	hashKeys, writes, hasScript := uint8(0), false, false
	for _, i := range batch {
		r := &m.requests[i]
		r.isSent, r.batch = true, batch[0]
		hashKeys, writes, hasScript = hashKeys|r.hashKeys, writes || r.writes, hasScript || r.isScript
	}
	hashes, writePath := hashesOf[hashKeys], uint8(0)
	for n := 0; n < len(hashes) && (len(hashes) == 1 || !m.layout.Spread); n++ {
		path := Direct
		if writes {
			path = ChainedWrite
		} else if m.ChainLength(hashes[n]) > 0 {
			path = ChainedRead
		}
		m.Count(&first.tickets[n], hashes[n], path)
		if path != Direct && !(m.layout.Spread && hasScript) { // a script may be sent again, unchained
			writePath |= 1 << (hashes[n] - 1)
		}
	}
	for _, j := range batch {
		m.requests[j].writePath = writePath
		for i := range j {
			a, b := &m.requests[i], &m.requests[j]
			if a.isDone || a.isSent && a.batch == b.batch {
				continue
			}
			onKeys, always := mustPrecede(m.layout, a, b)
			chained := a.writePath & b.writePath
			if a.table != b.table {
				chained = 0
			}
			shared := a.hashKeys & b.hashKeys
			if onKeys && (shared == 0 || shared&^chained != 0) || always && (a.class != Ordinary || (a.hashKeys|b.hashKeys)&^chained != 0 || !b.hasOneHashKey()) {
				m.fail("command %d may overtake command %d", j+1, i+1)
			}
		}
	}
}

// endCall ends the call that begins with a request, and returns all its requests.
func (m *model) endCall(first int) (batch []int) {
	for i := first; i < m.served; i++ {
		if r := &m.requests[i]; r.isSent && !r.isDone && r.batch == first {
			r.tickets[0].Release()
			r.tickets[1].Release()
			batch = append(batch, i)
		}
	}
	return batch
}

func (m *model) complete(first int) {
	for _, i := range m.endCall(first) {
		m.requests[i].isDone = true
	}
	if m.requests[first].class == Barrier {
		m.EndExclusive()
	}
	for m.firstOpen < m.served && m.requests[m.firstOpen].isDone {
		m.firstOpen++
	}
	m.Advance(uint64(m.firstOpen))
}

func (m *model) sendBatch(n int) {
	batch := m.queued[:n]
	m.Take(n)
	m.queued = m.queued[n:]
	m.send(batch)
}

func (m *model) failBatch(first int) {
	batch := m.endCall(first)
	for _, i := range batch {
		m.requests[i].isSent, m.requests[i].writePath = false, 0
	}
	m.queued = append(batch, m.queued...)
	m.Requeue()
}

// step is something that can happen next.
type step struct {
	do  func(*model, int)
	arg int
}

func (m *model) appendSteps(steps []step) []step {
	if m.served < len(m.requests) {
		v, r := m.verdict(), &m.requests[m.served]
		if v == Start {
			steps = append(steps, step{do: func(m *model, _ int) { m.serve(false) }})
		} else if m.isIndependent() {
			m.fail("command %d waits without a reason", m.served+1)
		}
		if v == Queue || v == Start && m.layout.Spread && r.isScript && r.writes {
			steps = append(steps, step{do: func(m *model, _ int) { m.serve(true) }})
		}
	}
	if due := m.Due(); due > 0 {
		steps = append(steps, step{(*model).sendBatch, 1})
		if due > 1 {
			steps = append(steps, step{(*model).sendBatch, due})
		}
	}
	for i := m.firstOpen; i < m.served; i++ {
		switch r := &m.requests[i]; {
		case !r.isSent || r.isDone:
		case r.batch == i:
			steps = append(steps, step{(*model).complete, i})
		case !slices.ContainsFunc(m.requests[r.batch+1:i], func(other request) bool { return other.wasQueued }):
			steps = append(steps, step{(*model).failBatch, r.batch})
		}
	}
	return steps
}

// explore runs a pipeline in every interleaving, and returns the first failure.
func explore(l keystore.Layout, pipeline []*traits) (failure string) {
	var choices, limits []int
	var steps []step
	m, requests := new(model), make([]request, len(pipeline))
	for {
		table := 0
		for i, t := range pipeline {
			if t.selectsTable {
				table++
			}
			requests[i] = request{traits: t, table: table}
		}
		clear(m.byHash)
		*m = model{layout: l, requests: requests, Order: Order{byHash: m.byHash, pruneAt: m.pruneAt}}
		for depth := 0; m.firstOpen < len(pipeline) && m.failure == ""; depth++ {
			steps = m.appendSteps(steps[:0])
			if len(steps) == 0 {
				return fmt.Sprintf("command %d waits for ever after the steps %v", m.firstOpen+1, choices)
			}
			if depth == len(choices) {
				choices, limits = append(choices, 0), append(limits, len(steps))
			}
			s := steps[choices[depth]]
			s.do(m, s.arg)
		}
		if m.failure != "" {
			return fmt.Sprintf("%s after the steps %v", m.failure, choices)
		}
		last := len(choices) - 1
		for last >= 0 && choices[last]+1 == limits[last] {
			last--
		}
		if last < 0 {
			return ""
		}
		choices, limits = choices[:last+1], limits[:last+1]
		choices[last]++
	}
}

// exploreAll explores all pipelines of a length.
func exploreAll(l keystore.Layout, commands []command, length int) (failure string) {
	var alphabet []*traits
	for _, c := range commands {
		alphabet = append(alphabet, new(describe(c, l)))
	}
	var extend func(pipeline []*traits)
	extend = func(pipeline []*traits) {
		if len(pipeline) < length {
			for i := 0; i < len(alphabet) && failure == ""; i++ {
				extend(append(pipeline, alphabet[i]))
			}
			return
		}
		if failure = explore(l, pipeline); failure != "" {
			for _, t := range pipeline {
				failure += fmt.Sprintf("\n\t%s %s", t.name, t.tags)
			}
		}
	}
	extend(nil)
	return failure
}

func allCommands() []command {
	all := []command{{"publish", ""}, {"keys", ""}, {"select", ""}, {"get", "ab"}, {"set", "ab"}, {"del", "ab"}}
	for _, name := range []string{"get", "set", "del", "zadd", "rpush", "eval", "eval_ro", "multi-rpush", "watch"} {
		all = append(all, command{name, "a"}, command{name, "b"})
	}
	return all
}

var spread = keystore.Layout{Spread: true}

func TestEveryPipelineOfThreeCommandsKeepsTheDocumentedOrder(t *testing.T) {
	t.Parallel()
	for _, l := range []keystore.Layout{{}, {BySlot: true}, {Single: true}, spread} {
		if failure := exploreAll(l, allCommands(), 3); failure != "" {
			t.Errorf("layout %+v: %s", l, failure)
		}
	}
}

// A read needs two commands before it to pass the queue, and one after it to matter.
func TestLongerPipelinesKeepTheirOrderAroundTheQueue(t *testing.T) {
	t.Parallel()
	commands := []command{{"set", "a"}, {"get", "a"}, {"rpush", "b"}, {"get", "ab"}, {"del", "a"}, {"eval", "b"}, {"eval_ro", "a"}, {"get", "c"}, {"set", "c"}}
	if failure := exploreAll(spread, commands, 4); failure != "" {
		t.Error(failure)
	}
}

func TestLayoutsAreNeverMixed(t *testing.T) {
	var o Order
	o.Enter(Ordinary, spread, true)
	if o.Enter(Ordinary, keystore.Layout{}, false) {
		t.Error("a command for another layout does not wait")
	}
	o.Rebuilt()
	if o.Enter(Ordinary, spread, false) || !o.Enter(Ordinary, spread, true) || !o.Enter(Ordinary, spread, false) {
		t.Error("a rebuilt request must hold back commands until all replies are sent, and no longer")
	}
}

func TestSteadyRequestsAcrossTagsNeedBoundedMemory(t *testing.T) {
	var o Order
	var r Request
	o.Enter(Ordinary, spread, true)
	const unanswered = 10
	for i := range uint64(10_000) {
		r.Reset(Read, 2*i)
		r.CrossTag = true
		r.AddKey(2*i + 1)
		o.Started(&r, i+1)
		oldest := max(i, unanswered) - unanswered
		o.Advance(oldest)
		r.Reset(Write, 2*oldest+1)
		if v := o.Admit(&r); v != Wait || len(o.byHash) > 2*Buckets {
			t.Fatalf("request %d: a write behind the oldest read gets %v; %d hashes are kept", i, v, len(o.byHash))
		}
	}
}

func TestChainedRequestsAllocateNothing(t *testing.T) {
	var o Order
	var r Request
	var ticket Ticket
	o.Enter(Ordinary, spread, true)
	number := uint64(0)
	allocations := testing.AllocsPerRun(100, func() {
		number++
		r.Reset(Kind(number%2), number)
		r.AddKey(number)
		o.Admit(&r)
		o.Count(&ticket, number, ChainedWrite)
		o.Started(&r, number)
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}
