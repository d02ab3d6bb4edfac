package shard

import (
	"strconv"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/disk"
	"pegasus/netcore/lane"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/copies/bulkload"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/request/receiptstore"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// solo is one shard without sockets, driven by hand: the test decides when a turn ends, when a log write and when a read in
// the lane comes back. Everything of the shard runs on the loop, inside do. Requests come as if forwarded by shard 1, so that
// their replies leave in batches, which solo collects.
type solo struct {
	t       testing.TB
	sh      *Shard
	node    *Node
	box     chan message // completions that wait for the test to deliver them
	replies map[int32]proto.Reply
	ended   int  // requests answered or silenced
	repeats bool // requests come with the same sequence numbers again and again
	seq     int32
	frame   []byte
	write   func() // the log write that was handed to the lane, until written carries it out
}

// soloHandler catches what is posted to the loop.
type soloHandler struct{ s *solo }

func (soloHandler) Opened(*loop.Session) error                          { return nil }
func (soloHandler) Data(*loop.Session, []byte) (n, need int, err error) { return 0, 0, nil }
func (soloHandler) Closed(*loop.Session, error)                         {}
func (soloHandler) Turn()                                               {}
func (h soloHandler) Message(m *message) {
	if b, ok := (*m).(*replyBatch); ok {
		h.s.collect((*session.Batch)(b))
		return
	}
	h.s.box <- *m
}

func newSolo(t testing.TB, fsys disk.FS, logDir string, change ...func(*Options)) *solo {
	t.Helper()
	return newSoloWithClock(t, nil, fsys, logDir, change...)
}

func newSoloWithClock(t testing.TB, clock *clustertime.Clock, fsys disk.FS, logDir string, change ...func(*Options)) *solo {
	t.Helper()
	opts := Options{Shards: 2, Timing: consensus.DefaultTiming(), Reads: rrdb.DefaultLimits, Rows: 1 << 20, Logger: zap.NewNop(), Metas: []string{"none"}}
	opts.Limits.Time = timelimit.Lengthened(testenv.ExtraTime)
	for _, fn := range change {
		fn(&opts)
	}
	opts.Limits.fillDefaults()
	s := &solo{t: t, box: make(chan message, 1024), replies: map[int32]proto.Reply{}}
	n := &Node{opts: opts, logger: opts.Logger, server: []byte("127.0.0.1:1"), id: proto.NodeID{1}, incarnation: 1, clock: clock, slow: &slowlog.Log{Logger: opts.Logger}}
	n.slowAfter.Store(int64(opts.SlowAfter))
	n.background = lane.New("background", 1, 1024)
	n.recording, n.evaluating = n.background, n.background
	n.quarantined = datadir.NewQuarantineWatch(nil, nil)
	n.space = datadir.NewHealth(fsys, 0, datadir.NewSet(nil), logDir, opts.Logger)
	n.leases, n.loads = n.newLeases(), bulkload.New(bulkload.Options{Dirs: datadir.NewSet(nil), Logger: opts.Logger})
	t.Cleanup(n.loads.Close)
	for i := range opts.Shards {
		sh := n.newShard(proto.ShardID(i))
		n.shards = append(n.shards, sh)
		rows, err := newRowCache(opts.Rows, opts.Shards)
		if err != nil {
			t.Fatal(err)
		}
		sh.gets = sh.newGets(rows)
		t.Cleanup(func() { _ = rows.Close() })
	}
	l, err := loop.Start[message](loop.Config{Name: "solo", Addrs: []string{"127.0.0.1:0"}, Clock: clock}, soloHandler{s})
	if err != nil {
		t.Fatal(err)
	}
	for _, sh := range n.shards {
		sh.use(l)
		sh.relays.Start(sh.loop)
	}
	n.complete.Store(true)
	s.node, s.sh = n, n.shards[0]
	s.sh.applying.ExtraTime = int64(slowEnough)
	s.sh.ledger.ExtraTime = time.Hour
	s.sh.log.Log, _, err = mutlog.Open(fsys, logDir, mutlog.Options{
		Sync: mutlog.SyncOS, SegmentSize: 4 << 20, MaxPending: 2 << 20, MaxRecord: 1 << 20, MaxPartitions: 256,
	}, func(mutlog.Record) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	s.do(func() { s.sh.started = true; s.sh.alignClock() })
	s.sh.log.Submit = func(job func()) error { s.write = job; return nil }
	s.sh.log.Done = func() {}
	s.sh.log.Recent = neverPause
	t.Cleanup(func() {
		// As in Node.release, the loop ends first: its timers may still start reads.
		if err := l.Stop(fixture.Within(t)); err != nil {
			t.Error(err)
		}
		for _, sh := range n.shards {
			sh.reads.Close()
			sh.log.Stop()
		}
		n.background.Close()
		for len(s.box) > 0 {
			if d, ok := (<-s.box).(interface{ drop() }); ok {
				d.drop()
			}
		}
		// A write or chore that the test left alone keeps the log open; the file system goes with the test.
		if !s.sh.log.Busy() && !s.sh.choring {
			if err := s.sh.log.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	return s
}

// do runs fn on the loop and waits for it.
func (s *solo) do(fn func()) {
	done := make(chan struct{})
	if err := s.sh.loop.Do(func() { defer close(done); fn() }); err != nil {
		s.t.Fatal(err)
	}
	<-done
}

// turn runs fn and ends the turn.
func (s *solo) turn(fn func()) {
	s.do(func() { fn(); s.sh.Turn() })
	s.do(func() {}) // the replies of the turn are in the mailbox now, and are delivered before this
}

// open puts a store without saved receipts into service.
func (tr *taskRunner) open(store engine.Store, restored consensus.Restored) {
	tr.put(store, restored, &receiptstore.Sources{Stored: receiptstore.Position{Decree: restored.Committed}})
	tr.did(nil)
}

// open puts a partition on store into service as primary.
func (s *solo) open(g proto.GPID, store engine.Store) *partition {
	p := newPartition(s.sh, g, datadir.Replica{})
	s.turn(func() {
		p.configureTable(&proto.AppInfo{Status: proto.AppAvailable, AppID: g.App, PartitionCount: 1})
		s.sh.partitions[g] = p
		p.tasks.open(store, consensus.Restored{Durable: store.AppliedDecree(), Committed: store.AppliedDecree()})
		p.assigned.Restore(1)
		p.assigned.Assign(consensus.Config{Ballot: 1, Primary: s.node.id})
		p.assigned.adopt()
	})
	return p
}

// aside takes what a test has no opinion on: reports to meta, and chores of the log.
func (s *solo) aside(m message) bool {
	switch m := m.(type) {
	case toMeta:
	case *choreDone:
		s.turn(func() { m.deliver(s.sh) })
	default:
		return false
	}
	return true
}

// next waits for a completion of the wanted type.
func next[T message](s *solo) (m T) {
	s.t.Helper()
	timeout := time.After(patience)
	for {
		select {
		case got := <-s.box:
			if m, ok := got.(T); ok {
				return m
			}
			if !s.aside(got) {
				s.t.Fatalf("got a %T", got)
			}
		case <-timeout:
			s.t.Fatalf("no %T came", m)
		}
	}
}

// noTimeout, in milliseconds, keeps a pause of the test process from making queued requests expire.
const noTimeout = 1 << 30

// request serves one request as part of the current turn and returns its sequence number. Only inside do.
func (s *solo) request(code proto.Code, g proto.GPID, args func([]byte) []byte) int32 {
	s.seq++
	var mark int
	s.frame, mark = proto.AppendRequest(s.frame[:0], code, g, s.seq, noTimeout, 0)
	s.frame = proto.FinishRequest(args(s.frame), mark)
	var req proto.Request
	if n, _, err := proto.ParseTHFT(s.frame, len(s.frame), &req); err != nil || n != len(s.frame) {
		s.t.Errorf("own frame: %d, %v", n, err)
	}
	s.sh.serve(session.Dest{Ref: loop.Ref{Slot: 1, Gen: 1}, Shard: 1, At: s.sh.turnStart()}, &req)
	return s.seq
}

func (s *solo) collect(b *session.Batch) {
	for {
		_, bytes, _, ok := b.Next()
		if !ok {
			break
		}
		s.ended++
		if len(bytes) > 0 {
			frame := append([]byte(nil), bytes...)
			var rep proto.Reply
			if _, _, err := proto.ParseReply(frame, len(frame), &rep); err != nil {
				s.t.Errorf("reply: %v", err)
			}
			if _, twice := s.replies[rep.Seq]; twice && !s.repeats {
				s.t.Errorf("request %d answered twice", rep.Seq)
			}
			s.replies[rep.Seq] = rep
		}
	}
	b.Release()
}

// sync completes the log write in flight, if any, and the chores that it waits for.
func (s *solo) sync() {
	var chore bool
	s.turn(func() {
		s.sh.log.Start()
		chore = !s.sh.log.Busy() && s.sh.log.Stats().PendingBytes > 0
		if chore {
			s.sh.startChore()
		}
	})
	if chore {
		s.completeChore()
	}
	s.turn(func() { s.written() })
}

// completeChore delivers the result of the log's chore. Timers and lanes may post other completions
// first; those stay queued for the test, in their order.
func (s *solo) completeChore() {
	s.t.Helper()
	var queued []message
	for {
		m := next[message](s)
		if _, done := m.(*choreDone); done {
			s.turn(func() { m.deliver(s.sh) })
			break
		}
		if !s.aside(m) {
			queued = append(queued, m)
		}
	}
	s.do(func() { // only the loop adds to the box
		for len(s.box) > 0 {
			queued = append(queued, <-s.box)
		}
		for _, m := range queued {
			s.box <- m
		}
	})
}

// written carries out the log write in flight, if any, as part of the current turn. Only inside do.
func (s *solo) written() bool {
	write := s.write
	if write == nil {
		return false
	}
	s.write = nil
	write()
	(&logWritten{}).deliver(s.sh)
	return true
}

// finish completes everything that is under way.
func (s *solo) finish() {
	s.t.Helper()
	var why string
	for end := time.Now().Add(patience); time.Now().Before(end); {
		s.sync()
		for s.deliverOne() {
		}
		s.do(func() { why = s.sh.unquiet() })
		if why == "" {
			if s.ended != int(s.seq) {
				s.t.Fatalf("%d requests, %d ended", s.seq, s.ended)
			}
			return
		}
	}
	s.t.Fatalf("never quiet: %s", why)
}

// deliverOne delivers one completion; false when none is due. It waits for those that are sure to come: a read, and a chore of the
// log, which would else meet the faults that a test injects next.
func (s *solo) deliverOne() bool {
	var sure bool
	s.do(func() {
		sure = s.sh.choring
		for _, p := range s.sh.partitions {
			sure = sure || p.writes.Queue.Reading
		}
	})
	if !sure {
		select {
		case m := <-s.box:
			if !s.aside(m) {
				s.turn(func() { m.deliver(s.sh) })
			}
			return true
		default:
			return false
		}
	}
	select {
	case m := <-s.box:
		if !s.aside(m) {
			s.turn(func() { m.deliver(s.sh) })
		}
		return true
	case <-time.After(patience):
		s.t.Fatal("a read or a chore of the log does not come back")
		return false
	}
}

// coldStore is a model store whose records may have to be read in the lane.
type coldStore struct {
	*mem.Store
	reads chan struct{} // when not nil, every read in the lane takes one
	began chan struct{} // and has put one here before
}

func newColdStore(cold func(key []byte) bool, gated bool) *coldStore {
	// A new primary would first read the directory of transactions in the lane.
	ofClients := func(key []byte) bool { return cold != nil && !engine.IsTransactionKey(key) && cold(key) }
	s := &coldStore{Store: mem.New(mem.Options{WouldBlock: ofClients})}
	if gated {
		s.reads, s.began = make(chan struct{}, 1024), make(chan struct{}, 1024)
	}
	return s
}

// begun waits until one more read in the lane waits to be let on.
func (s *coldStore) begun(t *testing.T) {
	t.Helper()
	select {
	case <-s.began:
	case <-time.After(patience):
		t.Fatal("no read has begun")
	}
}

func (s *coldStore) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	if tier == engine.TierAll && s.reads != nil {
		s.began <- struct{}{}
		<-s.reads
	}
	s.Store.MultiGet(b, tier)
}

func always([]byte) bool { return true }

func seqName(i int) string { return strconv.Itoa(i) }

// neverPause is a clock for the log writer by which hand-overs take no time.
func neverPause() int64 { return 1 }
