package serversim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/resp"
)

// The names of the sequences. Some share a hash tag.
var (
	stringNames = []string{"a#", "{a#}b", "c#", "d#"}
	listNames   = []string{"l#", "{a#}m", "n#"}
)

const (
	// Every append to the guarded string also changes the flag, and changes it back. So a watch of
	// the flag protects a read of the string.
	guardedName, flagName = "{g#}s", "{g#}flag"
	// The ballast is a list with more elements than a participant sends unasked, so that the
	// evaluation of a transaction has to pause.
	ballast, ballastSize = "ballast", 300
	registersPerClient   = 3
	maxPadding           = 3000
)

// The scripts take their keys from ARGV, so they need not declare them, and return a result for
// each step. A layout that refuses a key does so before the first write.
const (
	readScript   = "local r = {} for i, k in ipairs(ARGV) do r[i] = redis.call('get', k) end return r"
	appendScript = "for i = 1, #ARGV, 2 do redis.call('exists', ARGV[i]) end local r = {} " +
		"for i = 1, #ARGV, 2 do r[i] = redis.call('get', ARGV[i]) r[i+1] = redis.call('append', ARGV[i], ARGV[i+1]) end return r"
)

// command is a command with its steps.
type command struct {
	words []string
	steps []*step
}

func (c command) take(r resp.Reply) {
	for i, s := range c.steps {
		if len(c.steps) > 1 && r.Kind == '*' {
			s.take(r.At(i))
		} else {
			s.take(r)
		}
	}
}

// request is an operation of a pipeline, or without one a SELECT.
type request struct {
	*operation
	commands []command
	selects  int
}

// wire returns the commands that are sent.
func (q *request) wire() (all [][]string) {
	if q.operation == nil {
		return [][]string{{"select", strconv.Itoa(q.selects)}}
	}
	for _, c := range q.commands {
		all = append(all, c.words)
	}
	if q.transaction {
		all = slices.Concat([][]string{{"multi"}}, all, [][]string{{"exec"}})
	}
	return all
}

// pipeliner is a client of the main workload.
type pipeliner struct {
	*client
	registers    []string
	kinds        []func(*pipeliner) command
	ballastShare int  // of its transactions, in tenths
	target       int  // the table of the command that is being drawn
	declaresKeys bool // Its scripts declare all their keys.
}

var commandKinds = []func(*pipeliner) command{
	(*pipeliner).get, (*pipeliner).mget, (*pipeliner).mget, (*pipeliner).lrange, (*pipeliner).append, (*pipeliner).push, (*pipeliner).push,
	(*pipeliner).set, (*pipeliner).set, (*pipeliner).mset, (*pipeliner).mset, (*pipeliner).script, (*pipeliner).useLease, (*pipeliner).useLease,
}

func startPipelines(w *world) {
	r := w.newRandom()
	loader := w.newClient("loader", r, writer)
	defer loader.hangUp()
	for table := range sharedTables {
		loader.insist(table, "ping")
		for range ballastSize / 100 {
			loader.do(table, append([]string{"rpush", ballast}, slices.Repeat([]string{"x"}, 100)...)...)
		}
		w.history.ballast[table] = concat(loader.insist(table, "lrange", ballast, "0", "-1"))
	}
	for range 3 + r.IntN(3) {
		p := w.newPipeliner(w.newRandom())
		w.spawn(&w.clients, func(random) { p.run() })
	}
	if !r.oneIn(3) {
		observer := &pipeliner{client: w.newClient("observer", w.newRandom(), writer)}
		w.spawn(&w.clients, func(random) { observer.observe() })
	}
	w.audits = append(w.audits, w.checkHistory)
}

func (w *world) newPipeliner(r random) *pipeliner {
	index := len(w.history.registers)
	p := &pipeliner{client: w.newClient(fmt.Sprint("client", index), r, writer), kinds: some(r, 3+r.IntN(len(commandKinds)-2), commandKinds)}
	if index == 0 && w.cluster.Logins {
		p.user = reader
	}
	p.timeout = pick(r, 0, 0, 100*time.Millisecond, 500*time.Millisecond, 2*time.Second)
	p.ballastShare = pick(r, 0, 1, 5)
	for i := range registersPerClient {
		p.registers = append(p.registers, fmt.Sprintf("r%d.%d", index, i))
	}
	w.history.registers = append(w.history.registers, p.registers...)
	return p
}

func (p *pipeliner) run() {
	defer p.hangUp()
	for p.goesOn(p.rand.between(0, p.think), draining) {
		switch n := p.rand.IntN(20); {
		case !p.connect():
		case n < 3:
			p.watchedTransaction()
		case n < 4:
			p.replaceLease()
		default:
			p.pipeline()
		}
		p.follow()
	}
}

func (p *pipeliner) pipeline() {
	var requests []*request
	p.target = p.table
	hasManyScripts := p.rand.oneIn(6)
	for range 1 + p.rand.IntN(pick(p.rand, 2, 8, 8, 16)) {
		switch n := p.rand.IntN(20); {
		case n < 2:
			p.target = p.rand.IntN(sharedTables)
			requests = append(requests, &request{selects: p.target})
		case n < 5:
			requests = append(requests, p.transaction())
		case n < 13 && hasManyScripts:
			requests = append(requests, p.newRequest(false, p.script()))
		default:
			requests = append(requests, p.newRequest(false, p.command()))
		}
	}
	p.execute(requests, pick(p.rand, stays, stays, stays, stays, stays, stays, stays, stays, stays, stays, stays, stays, halfCloses, halfCloses, vanishes))
}

func (p *pipeliner) command() command { return pick(p.rand, p.kinds...)(p) }

func (p *pipeliner) transaction() *request {
	// A script that its layout refuses would fail alone, and the others would commit.
	p.declaresKeys = len(p.operations) > 0 || !p.tables[nativeTable].joinsTags(0, forever) || !p.tables[changingTable].joinsTags(0, forever)
	defer func() { p.declaresKeys = false }()
	var commands []command
	switch n := p.rand.IntN(10); {
	case n < 2:
		key, flag := p.history.sequence(guardedName), p.history.sequence(flagName)
		commands = []command{
			{[]string{"hset", flag, "f", "1"}, []*step{{key: flag}}}, {[]string{"hdel", flag, "f"}, []*step{{key: flag}}}, p.appendTo(key),
		}
	case n < 2+p.ballastShare:
		commands = []command{{[]string{"lrange", ballast, "0", "-1"}, []*step{{action: readBallast, key: ballast}}}, p.command()}
	default:
		for range 1 + p.rand.IntN(4) {
			commands = append(commands, p.command())
		}
	}
	return p.newRequest(true, commands...)
}

func (p *pipeliner) newRequest(transaction bool, commands ...command) *request {
	o := &operation{client: p.name + " at " + p.server, table: p.target, transaction: transaction}
	var texts []string
	for _, c := range commands {
		o.steps, texts = append(o.steps, c.steps...), append(texts, fmt.Sprintf("%.16s", c.words))
	}
	name := commands[0].words[0]
	o.text, o.separable = strings.Join(texts, ""), !transaction && (name == "mget" || name == "mset")
	o.signals = o.writes() && (transaction || slices.Contains([]string{"rpush", "eval", "mset"}, name))
	return &request{operation: o, commands: commands}
}

func (p *pipeliner) sequences(names []string, n int) (keys []string) {
	for _, name := range some(p.rand, n, names) {
		keys = append(keys, p.history.sequence(name))
	}
	return keys
}

func (p *pipeliner) readSteps(n int) (steps []*step) {
	for _, key := range p.sequences(stringNames, n) {
		s := &step{action: readString, key: key}
		if p.rand.oneIn(2) {
			s = &step{action: readRegister, key: pick(p.rand, pick(p.rand, p.registers, p.history.registers)...)}
		}
		steps = append(steps, s)
	}
	return steps
}

func (p *pipeliner) get() command {
	steps := p.readSteps(1)
	return command{[]string{"get", steps[0].key}, steps}
}

func (p *pipeliner) mget() command {
	c := command{[]string{"mget"}, p.readSteps(2 + p.rand.IntN(3))}
	for _, s := range c.steps {
		c.words = append(c.words, s.key)
	}
	if p.rand.oneIn(4) {
		c.words = p.eval("eval_ro", readScript, c.words[1:], c.words[1:])
	}
	return c
}

func (p *pipeliner) lrange() command {
	return readOf(&step{action: appendList, key: p.sequences(listNames, 1)[0]})
}

func (p *pipeliner) append() command { return p.appendTo(p.sequences(stringNames, 1)[0]) }

func (p *pipeliner) appendTo(key string) command {
	s := p.appendStep(appendString, key)
	return command{[]string{"append", key, s.element}, []*step{s}}
}

func (p *pipeliner) push() command {
	s := p.appendStep(appendList, p.sequences(listNames, 1)[0])
	return command{[]string{"rpush", s.key, s.element}, []*step{s}}
}

func (p *pipeliner) set() command  { return p.overwrite("set", 1) }
func (p *pipeliner) mset() command { return p.overwrite("mset", 2+p.rand.IntN(registersPerClient-1)) }

func (p *pipeliner) overwrite(name string, keys int) command {
	c := command{words: []string{name}}
	for _, key := range some(p.rand, keys, p.registers) {
		s := &step{action: setRegister, key: key, element: p.unique()}
		value := s.element
		if p.rand.oneIn(8) {
			value += strings.Repeat(".", p.rand.IntN(maxPadding))
		}
		c.words, c.steps = append(c.words, key, value), append(c.steps, s)
	}
	return c
}

func (p *pipeliner) script() command {
	keys := p.sequences(stringNames, 1+p.rand.IntN(3))
	var c command
	for _, key := range keys {
		s := p.appendStep(appendString, key)
		c.words, c.steps = append(c.words, key, s.element), append(c.steps, &step{action: readString, key: key}, s)
	}
	c.words = p.eval("eval", appendScript, keys, c.words)
	return c
}

// eval returns the call of a script, which may declare only its first key.
func (p *pipeliner) eval(name, script string, keys, args []string) []string {
	if !p.declaresKeys && len(keys) > 1 && p.rand.oneIn(2) {
		keys = keys[:1]
		p.Counts["scripts with undeclared keys"]++
	}
	return slices.Concat([]string{name, script, strconv.Itoa(len(keys))}, keys, args)
}

// watchedTransaction makes the read after a WATCH a part of the transaction.
func (p *pipeliner) watchedTransaction() {
	p.target = p.table
	key := p.sequences(stringNames, 1)[0]
	watched := key
	if p.rand.oneIn(2) {
		key, watched = p.history.sequence(guardedName), p.history.sequence(flagName)
	}
	read := &step{action: readString, key: key}
	watch, get := p.newRequest(false, command{words: []string{"watch", watched}}), p.newRequest(false, command{[]string{"get", key}, []*step{read}})
	p.execute([]*request{watch, get}, stays)
	p.sleep(p.rand.between(0, p.think/2))
	if watch.outcome != succeeded || get.outcome != succeeded {
		p.hangUp() // it may have the watch
		return
	}
	q := p.transaction()
	q.steps, q.text = append(q.steps, read), "[after the watch of "+watched+"]"+q.text
	p.execute([]*request{q}, stays)
	if q.outcome == succeeded {
		p.Counts["intact watches"]++
	}
}

// departure is what a client does after it has sent a pipeline.
type departure uint8

const (
	stays departure = iota
	halfCloses
	vanishes
)

// execute sends requests as one pipeline, and records their results.
func (p *pipeliner) execute(requests []*request, then departure) {
	var commands [][]string
	var pipeline []*operation
	for _, q := range requests {
		commands = append(commands, q.wire()...)
		if q.operation != nil {
			q.earlier, pipeline = pipeline, append(pipeline, p.record(q.operation))
		}
	}
	if len(pipeline) > 1 {
		h := &p.history
		h.inFlight = append(h.inFlight, &pipeline)
		defer func() {
			h.inFlight = slices.DeleteFunc(h.inFlight, func(other *[]*operation) bool { return other == &pipeline })
		}()
	}
	began := p.now()
	var replies []reply
	if then == vanishes && (p.phase != storming || !p.rand.oneIn(4)) {
		then = stays
	}
	if then == vanishes {
		p.vanish(commands)
	} else {
		replies = p.exchange(commands, 0, then == halfCloses)
	}
	if then == halfCloses {
		p.Counts["half-closes"]++
	}
	confirmed, gaveUp := true, p.moment()
	for _, q := range requests {
		wire := q.wire()
		own := replies[:min(len(wire), len(replies))]
		replies = replies[len(own):]
		if q.operation == nil {
			confirmed = confirmed && len(own) > 0 && p.judge(own[0].Reply, wire[0], q.selects, began) == succeeded
			p.table = q.selects
			continue
		}
		q.table, q.anyTable, q.reply, q.noticed = p.table, !confirmed, gaveUp, then == stays
		if len(own) == len(wire) && confirmed {
			p.conclude(q, own)
		}
	}
	if !confirmed {
		p.hangUp()
	}
}

// vanish sends a pipeline, and then neither reads nor closes.
func (p *pipeliner) vanish(commands [][]string) {
	conn := p.conn
	p.conn = nil
	p.wait(func() {
		_ = conn.SetDeadline(time.Now().Add(time.Second)) // always nil
		_ = conn.Send(commands...)                        // the outcome is unknown either way
		conn.Vanish()
	})
	p.Counts["vanished clients"]++
}

// conclude takes the replies to a request.
func (p *pipeliner) conclude(q *request, replies []reply) {
	last := replies[len(replies)-1]
	failed := slices.IndexFunc(replies, func(r reply) bool { return r.IsError() })
	q.reply = last.moment
	switch {
	case failed >= 0:
		q.outcome = p.judge(replies[failed].Reply, q.wire()[failed], q.table, q.call.at)
		if !last.IsError() {
			p.fail("error", "%v: EXEC succeeds after %s", q.operation, replies[failed].Text)
		}
		return
	case !q.transaction:
		q.commands[0].take(last.Reply)
	case last.IsNull():
		q.outcome = refused
		p.Counts["broken watches"]++
		return
	default:
		for i, c := range q.commands {
			if last.At(i).IsError() {
				p.fail("error", "%v: command %d gets %s", q.operation, i+1, last.At(i).Text)
			}
			c.take(last.At(i))
		}
	}
	q.outcome = succeeded
	for _, s := range q.steps {
		if s.action == renewLease && s.seen != "" {
			s.lease.renewed = max(s.lease.renewed, q.call.at)
		}
	}
	if p.user == reader && q.table == changingTable && q.has(action.appends) && !q.has(func(a action) bool { return a == probeLease }) {
		p.fail("error", "%v succeeds without the permission to write", q.operation)
	}
}
