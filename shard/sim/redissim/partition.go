package redissim

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/keycache"
	"pegasus/engine/mem"
	"pegasus/engine/receipt"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/engine/watch"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/blocking"
)

// partition is a replica group.
type partition struct {
	w     *world
	table *table
	rand  random
	env   rrdb.Env
	count int32 // by which it divides the keys
	log   [][]byte

	primary    *server // as the meta servers have it
	ballot     proto.Ballot
	failedOver time.Duration // when the latest failover ended

	// These are the faults and operations under way.
	resigned     bool // the primary refuses everything
	lacksMembers bool // it refuses writes
	stalled      bool // it commits nothing
	splitting    bool // it holds writes back

	*leader
}

// leader is the memory of a primary.
type leader struct {
	committed, evaluated *mem.Store // without and with the window
	window               []*mutation
	receipts             receipt.Table
	watches              watch.Table
	queues               blocking.Queues[*request]
	woken                []wakeUp
	arrivals             int
	coordination         *coordination // nil in other layouts than spread
}

// mutation is a write or a step, which may have no effect, that waits for its commit.
type mutation struct {
	request      *request // nil for a step without a client
	step         *step
	waiter       int64
	batch, reply []byte
	keys         [][]byte
}

// end reports the commit of a mutation, or that its outcome is unknown.
func (m *mutation) end(committed bool) {
	code, reply, outcome := proto.ErrTimeout, []byte(nil), txn.Unknown
	if committed {
		code, reply, outcome = proto.ErrOK, result(m.reply), txn.Executed
	}
	if m.request != nil {
		m.request.answer(code, reply)
	}
	if m.step != nil {
		m.step.end(outcome)
	}
}

type wakeUp struct {
	request  *request
	response blocking.Response
}

func (w *world) wallTime() time.Time { return time.Unix(1_800_000_000, int64(w.now())) }

// newPartition returns a partition that has committed a log.
func (w *world) newPartition(t *table, index, count int32, primary *server, log [][]byte) *partition {
	p := &partition{w: w, table: t, rand: w.newRand(), count: count, log: log}
	p.env = rrdb.Env{
		GPID: proto.GPID{App: t.app, Part: index}, PartitionVersion: -1, DataVersion: engine.DataV1, Limits: rrdb.DefaultLimits,
		RedisHeads: true, RedisSlots: t.layout == proto.LayoutSlots, RedisSingle: t.layout == proto.LayoutSingle,
		RedisSpread: t.layout == proto.LayoutSpread, Version: clusterversion.Latest, ScriptTime: time.Hour,
	}
	p.lead(primary)
	return p
}

// lead makes a server the primary. It knows only the committed log.
func (p *partition) lead(s *server) {
	l := &leader{committed: mem.New(mem.Options{}), evaluated: mem.New(mem.Options{})}
	l.receipts.Budget = new(receipt.Budget)
	for i, batch := range p.log {
		apply(l.committed, batch)
		apply(l.evaluated, batch)
		l.receipts.Commit(proto.Decree(i+1), batch)
	}
	l.queues.Answer = func(r *request, response blocking.Response) { l.woken = append(l.woken, wakeUp{r, response}) }
	p.w.reigns++
	p.env.Watches, p.env.KeyCache = l.watches.NewSet(p.w.reigns, l.writesInFlight), keycache.New()
	p.leader, p.primary, p.ballot, p.resigned = l, s, p.ballot+1, false
	if p.sweep(l); p.env.RedisSpread {
		l.coordination = &coordination{p: p, server: s, rand: p.w.newRand()}
		l.coordination.open()
	}
}

func apply(store *mem.Store, batch []byte) {
	err := store.Apply(store.AppliedDecree()+1, batch)
	invariant.Assertf(err == nil, "apply: %v", err)
}

func (l *leader) writesInFlight(key watch.Key) bool {
	return slices.ContainsFunc(l.window, func(m *mutation) bool {
		return slices.ContainsFunc(m.keys, func(name []byte) bool { return watch.KeyOf(name) == key })
	})
}

// resign ends a reign. Some of the uncommitted writes have reached the next primary.
func (p *partition) resign() {
	l, former := p.leader, p.primary
	for _, m := range l.window[:p.rand.IntN(len(l.window)+1)] {
		p.record(m)
	}
	window := l.window
	p.resigned, l.window = true, nil
	for _, m := range window {
		if former.down && m.step != nil { // its transaction must end although no reply leaves
			m.step.end(txn.Unknown)
		}
	}
	former.run(func() {
		for _, m := range window {
			m.end(false)
		}
		l.refuseWaits()
		l.coordination.close()
	})
}

func (l *leader) refuseWaits() {
	var waiting []*request
	l.queues.Clear(func(r *request) { waiting = append(waiting, r) })
	slices.SortFunc(waiting, func(a, b *request) int { return cmp.Compare(a.arrival, b.arrival) })
	for _, r := range waiting {
		r.answer(proto.ErrInvalidState, nil)
	}
}

func (p *partition) freshEnv() *rrdb.Env {
	micros := p.w.wallTime().UnixMicro()
	p.env.NowEpoch, p.env.NowMillis = engine.EpochSeconds(micros), uint16(micros/1e3%1e3)
	p.env.TimestampUS = max(p.env.TimestampUS+1, micros)
	return &p.env
}

// serve takes a request that has reached a server.
func (p *partition) serve(s *server, r *request) {
	hash, known := r.Hash, true
	if hash == 0 {
		hash, known = rrdb.RequestHash(r.Code, r.Args)
	}
	p.arrivals++
	switch r.arrival = p.arrivals; {
	case s != p.primary || p.resigned || p.table.blocked:
		r.answer(proto.ErrInvalidState, nil)
	case p.env.PartitionVersion >= 0 && known && hash%uint64(p.count) != uint64(p.env.GPID.Part):
		r.answer(proto.ErrParentPartitionMisused, nil)
	case p.coordination.takes(r):
	case r.Code == proto.CodeRedisWait:
		var wait blocking.Request
		invariant.Assertf(proto.UnmarshalArgs(r.Args, &wait) == nil && p.queues.Wait(&wait, r, p.w.clock.Now()), "a wait is refused")
		p.wake()
	case r.Code == proto.CodeGet:
		r.answer(proto.ErrOK, p.get(r.Args))
	case r.Code == proto.CodeRedisRead:
		r.answer(proto.ErrOK, p.read(r.Args))
	case p.lacksMembers:
		r.answer(proto.ErrNotEnoughMember, nil)
	case p.splitting:
		r.answer(proto.ErrSplitting, nil)
	default:
		p.write(r)
	}
}

func (p *partition) get(args []byte) []byte {
	key, err := proto.DecodeBlobArg(args)
	invariant.Assertf(err == nil, "GET: %v", err)
	var gets engine.GetBatch
	gets.Add(key)
	p.committed.MultiGet(&gets, engine.TierAll)
	if v, exists, _ := p.freshEnv().Live(gets.Outcome(0), gets.Value(0)); exists {
		return result(v.User)
	}
	return (&proto.ReadResponse{Error: proto.StorageNotFound}).AppendResult(nil)
}

func result(value []byte) []byte { return (&proto.ReadResponse{Value: value}).AppendResult(nil) }

func (p *partition) read(args []byte) []byte {
	read, err := redis.NewRead(p.committed, p.committed, p.freshEnv(), args)
	invariant.Assertf(err == nil, "REDIS_READ: %v", err)
	defer read.Close()
	state, err := read.Run(engine.TierAll, engine.SliceLimit{})
	invariant.Assertf(state == rrdb.Done, "REDIS_READ: state %v, %v", state, err)
	return read.AppendReply(nil)
}

func (p *partition) checkID(r *request) (receipt.Verdict, receipt.Receipt) {
	return p.receipts.Check("", &r.ID, p.w.wallTime().UnixMicro())
}

// admits reports whether a write is to be executed, and answers it otherwise.
func (p *partition) admits(r *request) bool {
	invariant.Assertf(!r.ID.IsZero(), "a write has no ID")
	switch verdict, found := p.checkID(r); verdict {
	case receipt.Execute:
		return true
	case receipt.Repeated:
		r.answer(proto.ErrOK, result(found.Reply))
	case receipt.Expired:
		r.answer(proto.ErrExpired, nil)
	default:
		r.answer(proto.ErrTryAgain, nil)
	}
	return false
}

func (p *partition) newWork() *redis.Work {
	work := new(redis.Work)
	work.Env, work.Store, work.Tier = p.freshEnv(), p.evaluated, engine.TierAll
	return work
}

func (p *partition) write(r *request) {
	if !p.admits(r) {
		return
	}
	req, work := decodeRequest(r.Args), p.newWork()
	work.Evaluate(&req)
	invariant.Assertf(work.Err == nil, "REDIS_WRITE: %v", work.Err)
	p.propose(&mutation{request: r, reply: bytes.Clone(work.Out.B), waiter: req.Waiter}, work)
}

// propose adds an evaluated write or step to the window.
func (p *partition) propose(m *mutation, work *redis.Work) {
	r := m.request
	identified := r != nil && !r.ID.IsZero()
	if work.Idle() && !m.step.mutates() && !(identified && p.receipts.NeedsMutation("", &r.ID)) {
		if identified {
			p.receipts.NoteLocal("", &r.ID, m.reply)
		}
		if len(p.window) == 0 || m.step.skipsWindow() {
			m.end(true)
			return
		}
	} else {
		var b engine.BatchBuilder
		work.Flush(&b)
		for records := engine.ReadBatch(b.Bytes()); records.Next(); {
			m.keys = append(m.keys, bytes.Clone(keystore.KeyOf(records.Record().Key)))
		}
		if m.step.complete(&b); identified {
			b.AttachReceipts(p.receipts.Propose(nil, "", &r.ID, m.reply, receipt.MaxReply))
		}
		m.batch = b.Bytes()
		apply(p.evaluated, m.batch)
	}
	if p.window = append(p.window, m); len(p.window) == 1 {
		p.commitLater(p.leader)
	}
	for _, key := range m.keys {
		p.queues.Served(key, m.waiter, p.w.clock.Now())
		p.queues.Proposed(key, p.w.clock.Now())
	}
	p.wake()
}

// commitLater commits a part of the window after the time of a replication.
func (p *partition) commitLater(l *leader) {
	wait := p.rand.between(200*time.Microsecond, 3*time.Millisecond)
	if p.stalled {
		wait *= 20
	}
	p.w.after(wait, func() {
		p.primary.run(func() {
			for n := 1 + p.rand.IntN(8); n > 0 && len(l.window) > 0 && !p.stalled; n-- {
				p.commit()
			}
			if len(l.window) > 0 {
				p.commitLater(l)
			}
		})
	})
}

func (p *partition) commit() {
	m := p.window[0]
	if p.window = p.window[1:]; m.batch != nil {
		p.record(m)
		apply(p.committed, m.batch)
		p.env.KeyCache.Changed([][]byte{m.batch}, true)
		p.receipts.Commit(proto.Decree(len(p.log)), m.batch)
	}
	m.end(true)
	for _, key := range m.keys {
		p.queues.Committed(key, p.w.clock.Now())
	}
	p.wake()
}

// record makes a mutation part of the history.
func (p *partition) record(m *mutation) {
	if m.batch != nil {
		p.log = append(p.log, m.batch)
	}
	switch {
	case m.request == nil, p.table.name != dataTable, len(m.keys) == 0 && !m.step.decides():
	case p.w.ledger != nil:
		p.w.ledger.committed(m.request)
	default:
		p.w.history.committed(p, m.request)
	}
}

// wake answers the waits that the queues have ended.
func (l *leader) wake() {
	woken := l.woken
	l.woken = nil
	slices.SortFunc(woken, func(a, b wakeUp) int { return cmp.Compare(a.request.arrival, b.request.arrival) })
	for _, u := range woken {
		u.request.answer(proto.ErrOK, proto.AppendResult(nil, &u.response))
	}
}

func (p *partition) sweep(l *leader) {
	p.w.after(blocking.SweepInterval, func() {
		if p.leader != l || p.resigned {
			return
		}
		p.primary.run(func() {
			l.queues.Sweep(p.w.clock.Now())
			l.wake()
		})
		p.sweep(l)
	})
}
