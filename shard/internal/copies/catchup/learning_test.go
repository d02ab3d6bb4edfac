package catchup

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/copies/transfer"
	"pegasus/shard/internal/request/receiptstore"
	"pegasus/shard/internal/storage/datadir"
)

var (
	part    = proto.GPID{App: 1, Part: 2}
	learner = proto.NodeID{7}
)

// primary has a replica that others learn. Its lane does nothing until run is called.
type primary struct {
	t         *testing.T
	env       Env
	learners  Learners
	store     *rocks.Store
	dir       datadir.Replica
	address   string
	submitted []func() func()
}

func newPrimary(t *testing.T) *primary {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := transfer.NewServer(ln, transfer.Options{})
	t.Cleanup(server.Close)
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(shared.Close)
	p := &primary{t: t, dir: datadir.Replica{Path: t.TempDir()}, address: ln.Addr().String()}
	if p.store, err = rocks.Open(p.dir.Store(), rocks.Options{Shared: shared, WriteBufferBytes: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.store.Close() })
	p.env = Env{
		Server: server, Logger: zap.NewNop(),
		Pin:  func(string, proto.GPID, proto.Decree) (*mutlog.Pin, error) { return nil, mutlog.ErrNotInLog },
		Lane: func(job func() func()) { p.submitted = append(p.submitted, job) },
	}
	p.learners.Env = &p.env
	return p
}

// run does what the lane was given.
func (p *primary) run() {
	for len(p.submitted) > 0 {
		job := p.submitted[0]
		p.submitted = p.submitted[1:]
		job()()
	}
}

func (p *primary) checkpoints() int {
	entries, err := os.ReadDir(p.dir.Checkpoints())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		p.t.Fatal(err)
	}
	return len(entries)
}

// An offered checkpoint arrives at the learner, and a released one is removed.
func TestCheckpointForALearner(t *testing.T) {
	p := newPrimary(t)
	var b engine.BatchBuilder
	b.Put(engine.AppendKey(nil, []byte("k"), nil), 0, 0, []byte("v"))
	if err := p.store.Apply(9, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	var got Checkpoint
	source := Source{GPID: part, Store: p.store, Dir: p.dir, Receipts: func(then func(*receiptstore.Snapshot)) { then(nil) }}
	send := func() {
		got = Checkpoint{}
		p.learners.SendCheckpoint(learner, source, func(c Checkpoint) { got = c })
	}
	send()
	p.run()
	if got.Err != nil || got.Released || got.Decree != 9 || !p.learners.Holds(learner) {
		t.Fatalf("%+v", got)
	}
	var f Fetcher
	w := Wanted{GPID: part, Decree: 9, Learner: learner, From: p.address, Staging: filepath.Join(t.TempDir(), "learn")}
	err := f.Begin(context.Background(), &w, transfer.Options{Node: learner})()
	if err != nil || !f.Fetching() {
		t.Fatalf("%v, fetching %v", err, f.Fetching())
	}
	f.Done()
	if files, err := os.ReadDir(w.Staging); err != nil || len(files) == 0 || f.Fetching() {
		t.Errorf("%d files have come, %v", len(files), err)
	}
	if err := f.Sweep(w.Staging)(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(w.Staging); !errors.Is(err, os.ErrNotExist) || f.Sweep(w.Staging) != nil {
		t.Error("not swept, or there is something left to sweep:", err)
	}

	send() // the former one is of no more use
	p.learners.ReleaseAll()
	p.run()
	if !got.Released || p.learners.Holds(learner) {
		t.Errorf("%+v", got)
	}
	testenv.Eventually(t, "the server removes the checkpoints", func() bool { return p.checkpoints() == 0 })
}

// An aborted copy returns an error, and the next one waits until its leftovers are removed.
func TestFetchWaitsForSweep(t *testing.T) {
	var f Fetcher
	staging := filepath.Join(t.TempDir(), "learn")
	w := Wanted{GPID: part, Decree: 1, Learner: learner, From: "127.0.0.1:0", Staging: staging}
	fetch := f.Begin(context.Background(), &w, transfer.Options{})
	f.Cancel()
	if err := fetch(); !errors.Is(err, context.Canceled) {
		t.Errorf("a copy that was cut short ends with %v", err)
	}
	f.Done()
	sweep := f.Sweep(staging)
	fetch = f.Begin(context.Background(), &w, transfer.Options{})
	f.Cancel()
	ended := make(chan error, 1)
	go func() { ended <- fetch() }()
	select {
	case err := <-ended:
		t.Fatal("it did not wait:", err)
	default:
	}
	if err := sweep(); err != nil {
		t.Error(err)
	}
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
