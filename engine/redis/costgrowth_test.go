package redis

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"pegasus/engine"
	"pegasus/engine/keycache"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

const (
	// sampleWidth is the N of the samples; TestCostIsLinear covers wide ones.
	sampleWidth = 5
	// The first calls of a sample may convert the key or fill a cache, so only the last two count.
	// A sample that is cheap by then ends early.
	leastCalls, mostCalls = 3, 6

	// The records that any command may read and write, and those for each element of a sample.
	fixedReads, fixedWrites     = 24, 12
	elementReads, elementWrites = 6, 4
	// recordOverhead is the size of a record without its element.
	recordOverhead = 64
)

// costSample is a parsed line of costSamples.
type costSample struct {
	text, prepare, counted string
	cost                   Complexity // 0: that of the table
	once                   bool
	// linear says that a call may pass the whole key, so repetitions and padding show nothing.
	linear   bool
	commands []*Command // of counted
	key      string     // of the fixtures
}

func parseSamples() (all []costSample) {
	costs := map[string]Complexity{"constant": Constant, "per element": PerElement, "linear": Linear}
	for _, line := range costSamples {
		if line == "" {
			continue
		}
		s := costSample{text: line, counted: line, key: "@num"}
		if prefix, rest, ok := strings.Cut(line, ": "); ok {
			s.cost, s.once, s.counted = costs[prefix], prefix == "once", rest
		}
		if before, after, ok := strings.Cut(s.counted, "|"); ok {
			s.prepare, s.counted = before, after
		}
		for _, words := range expand(s.counted, sampleWidth) {
			s.commands = append(s.commands, Find(words[0]))
		}
		for _, word := range slices.Backward(strings.Fields(strings.ReplaceAll(s.counted, ";", " "))) {
			if word == anyKey || slices.ContainsFunc(fixtures, func(f fixture) bool { return f.key == word }) {
				s.key = word
			}
		}
		first := s.commands[0]
		if first.Route == ToTable {
			s.key = wholeTable
		}
		cost := cmp.Or(s.cost, first.Cost)
		s.linear = cost == Linear || cost == LinearRead && !first.Write
		s.once = s.once || s.linear
		all = append(all, s)
	}
	return all
}

func (s costSample) appliesTo(f fixture) bool {
	// The other sorted sets differ from @z only in their scores.
	return s.key == f.key || s.key == anyKey && !slices.Contains([]string{wholeTable, "@lex", "@geo"}, f.key)
}

// sampleRequest builds the request that the Redis port would send for a template. It runs the WATCH
// of a transaction, and replaces the word "payload" of RESTORE with the DUMP of the key.
func (b *bench) sampleRequest(template string, n int) *proto.RedisRequest {
	req := &proto.RedisRequest{HashKey: []byte("t"), Together: strings.Contains(template, ";")}
	if b.env.RedisSingle {
		req.HashKey = singleHashKey
	}
	ask := func(command string, key []byte) []byte {
		line := resp.AppendCommand(nil, []byte(command), key)
		reply, _, _ := resp.Cut([]byte(b.run(&proto.RedisRequest{HashKey: req.HashKey, Commands: line})))
		return reply.Text
	}
	for _, words := range expand(template, n) {
		switch cmd := Find(words[0]); {
		case cmd.substitute != nil:
			words = cmd.substitute(words)
		case cmd.Name == "watch":
			words = [][]byte{[]byte(Watched), words[1], ask(Watched, words[1])}
		case cmd.Name == "restore":
			words[restorePayload] = ask("dump", words[1])
		}
		req.Commands = resp.AppendCommand(req.Commands, words...)
	}
	return req
}

// requireSuccess fails if the last reply has an error, or is that of an aborted transaction.
func (b *bench) requireSuccess(req *proto.RedisRequest) {
	b.t.Helper()
	reply, err := resp.Decode(b.work.Out.B)
	if err != nil || reply.IsError() || slices.ContainsFunc(reply.Items, resp.Reply.IsError) || req.Together && len(reply.Items) == 0 {
		b.t.Fatalf("%.100q: %.100q, %v", req.Commands, b.work.Out.B, err)
	}
}

func (b *bench) mustRun(req *proto.RedisRequest) {
	b.t.Helper()
	b.run(req)
	b.requireSuccess(req)
}

// usage is the cost of a call.
type usage struct {
	read, written traffic
	transferred   int // bytes of the request and the reply
}

// measure returns the cost of a sample in its steady state, including its background work. That of
// a single call is left out, as Redis frees memory in the background too.
func (b *bench) measure(s costSample, k subject) (steady usage) {
	store := &countingStore{Reader: b.store}
	var written traffic
	b.reader = store
	b.logged = func(batch *engine.BatchBuilder) { written = written.plus(traffic{int(batch.Count()), batch.Len()}) }
	var previous usage
	for i := 1; i <= mostCalls && (i <= leastCalls || !k.allows(s, steady, nil)); i++ {
		b.advance(1000)
		build := func(template string) *proto.RedisRequest {
			return b.sampleRequest(k.place(strings.ReplaceAll(template, anyKey, k.key), i), sampleWidth)
		}
		if s.prepare != "" {
			b.mustRun(build(s.prepare))
		}
		store.read, written = traffic{}, traffic{}
		req := build(s.counted)
		b.work.UseSeed(uint64(i))
		if s.once {
			b.work.Env, b.work.Store, b.work.Tier = &b.env, store, engine.TierAll
			b.evaluateOnly(req)
			return usage{store.read, traffic{b.work.Writes(), b.work.Size()}, len(req.Commands) + len(b.work.Out.B)}
		}
		b.mustRun(req)
		transferred := len(req.Commands) + len(b.work.Out.B)
		b.reapAll()
		steady = usage{store.read.max(previous.read), written.max(previous.written), max(transferred, previous.transferred)}
		previous = usage{store.read, written, transferred}
	}
	return steady
}

// subject is a fixture that has been built.
type subject struct {
	fixture
	shape
	whole traffic // all its records
}

func (k subject) records(n int) traffic { return traffic{n, n * (k.elementSize() + recordOverhead)} }

// documented returns the limits that a complexity sets.
func (k subject) documented(cost Complexity) (read, written traffic) {
	chunks := traffic{bytes: 2 * keystore.ChunkAbove}
	read, written = k.records(fixedReads).plus(chunks), k.records(fixedWrites).plus(chunks)
	if cost >= Logarithmic {
		read = read.plus(k.records(2 * bits.Len(uint(k.n))))
	}
	if cost >= PerElement {
		read, written = read.plus(k.records(elementReads*sampleWidth)), written.plus(k.records(elementWrites*sampleWidth))
	}
	if cost >= LinearRead {
		read = read.plus(k.excess(AllElements, 0))
	}
	if cost == Linear {
		written = written.plus(k.excess(AllElements, 0))
	}
	return read, written
}

func (k subject) excess(e Excess, size int) traffic {
	switch e {
	case AllElements:
		// A string may be divided into a record for each KiB.
		return k.whole.plus(traffic{records: k.whole.bytes >> 10}).times(4)
	case AllBytes:
		return traffic{bytes: k.whole.bytes}.times(2)
	case OneStep:
		return k.records(min(2*size, k.whole.records)) // an element may have two
	case CubeRoot:
		return k.records(max(keystore.RankLeaf, 2*int(math.Cbrt(float64(k.n))))).times(2) // for each bound
	}
	return traffic{}
}

// allows reports whether a cost is within the limits of a sample with some exceptions.
func (k subject) allows(s costSample, u usage, exceptions map[Exceptions]Exception) bool {
	read := traffic{u.transferred >> 10, u.transferred}.times(2)
	written := traffic{}
	for _, cmd := range s.commands {
		r, w := k.documented(cmp.Or(s.cost, cmd.Cost))
		read, written = read.plus(r), written.plus(w)
		for bit, e := range exceptions {
			fits := e.Size == 0 || e.Reads == OneStep || k.n <= e.Size
			if cmd.Except&bit != 0 && fits && (e.Kind == keystore.KindNone || e.Kind == k.kind) {
				read = read.plus(k.excess(e.Reads, e.Size))
				if e.Writes {
					written = written.plus(k.excess(e.Reads, e.Size))
				}
			}
		}
	}
	return !u.read.exceeds(read) && !u.written.exceeds(written)
}

// claim is a statement of the command table that a sample has to justify.
type claim struct {
	command   string
	exception Exceptions
	part      string
}

// weakenings make an exception state less. A sample must fail with each that changes it.
var weakenings = map[string]func(*Exception){
	"its cost":   func(e *Exception) { e.Reads = 0 },
	"its writes": func(e *Exception) { e.Writes = false },
	"its size":   func(e *Exception) { e.Size /= 4 },
}

// eachClaim visits the claims of a command, and the exceptions as they would be without each.
func eachClaim(cmd *Command, visit func(claim, map[Exceptions]Exception)) {
	for bit, e := range CostExceptions {
		for part, weaken := range weakenings {
			weaker := e
			weaken(&weaker)
			if cmd.Except&bit != 0 && weaker != e {
				others := maps.Clone(CostExceptions)
				others[bit] = weaker
				c := claim{cmd.Name, bit, part}
				if weaker.Size != e.Size { // it is that of the costliest command
					c.command = ""
				}
				visit(c, others)
			}
		}
	}
}

func buildSubject(t *testing.T, f fixture, size shape) (*bench, subject) {
	b, k := newClockedBench(t), subject{fixture: f, shape: size}
	b.env.RedisSingle = f.key == wholeTable
	b.fill(f, size)
	for _, r := range b.liveRecords() {
		k.whole = k.whole.plus(traffic{1, len(r.raw) + engine.ValueHeaderLen + len(r.User)})
	}
	if _, err := b.store.Flush(); err != nil {
		t.Fatal(err)
	}
	return b, k
}

var forks atomic.Int32

// fork returns another partition with the records that b has flushed, and without its caches.
func (b *bench) fork() *bench {
	other := &bench{t: b.t, store: b.store.Reopen(), env: b.env, decree: b.decree}
	other.env.KeyCache, other.env.GPID.App = keycache.New(), forks.Add(1)
	return other
}

func TestCostFollowsTheTable(t *testing.T) {
	t.Parallel()
	samples := parseSamples()
	failures, justified, writers := map[string][]string{}, map[claim]bool{}, map[string]bool{}
	for _, f := range fixtures {
		for _, size := range f.shapes() {
			built, k := buildSubject(t, f, size)
			for _, s := range samples {
				if !s.appliesTo(f) || s.linear && size.padded {
					continue
				}
				u, cmd := built.fork().measure(s, k), s.commands[0]
				writers[cmd.Name] = writers[cmd.Name] || u.written.records > 0
				if !k.allows(s, u, CostExceptions) {
					failures[s.text] = append(failures[s.text], fmt.Sprintf("%s: reads %v, writes %v", f.describe(size), u.read, u.written))
					continue
				}
				eachClaim(cmd, func(c claim, weaker map[Exceptions]Exception) {
					justified[c] = justified[c] || !k.allows(s, u, weaker)
				})
			}
		}
	}
	for _, s := range samples {
		if lines := failures[s.text]; lines != nil {
			t.Errorf("%s costs more than the command table states, on\n%s", s.text, strings.Join(lines, "\n"))
		}
	}
	for _, cmd := range table {
		// The cost of a script is that of its commands.
		hasKeys := cmd.Keys.First != 0 || cmd.MovableKeys() || cmd.Route == ToTable
		if cmd.run == nil && cmd.substitute == nil || !hasKeys || cmd.Group == "" || cmd.Group == ScriptGroup {
			continue
		}
		if writes, sampled := writers[cmd.Name]; cmd.Cost == 0 || !sampled || writes != cmd.Write {
			t.Errorf("%s needs a Cost in the command table and a line in costSamples, which writes if it can", cmd.Name)
		}
		eachClaim(&cmd, func(c claim, _ map[Exceptions]Exception) {
			if !justified[c] {
				t.Errorf("%s: no sample of the exception for %q needs %s", cmd.Name, CostExceptions[c.exception].Keys, c.part)
			}
		})
	}
}
