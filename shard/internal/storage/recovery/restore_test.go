package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// server is the data directory of a server, which is started and stopped without one.
type server struct {
	t      *testing.T
	dir    string
	set    *datadir.Set
	shared *rocks.Shared
}

func newServer(t *testing.T) *server {
	t.Helper()
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(shared.Close)
	dir := t.TempDir()
	return &server{t: t, dir: dir, set: datadir.NewSet([]datadir.Spec{{Path: dir}}), shared: shared}
}

func (s *server) options() rocks.Options {
	return rocks.Options{Shared: s.shared, WriteBufferBytes: 1 << 20}
}

func (s *server) start(shards int) *Node {
	s.t.Helper()
	n, err := Start(s.settings(shards))
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func (s *server) settings(shards int) Options {
	o := Options{
		Dirs: s.set, Logger: zap.NewNop(), Log: mutlog.Options{SegmentSize: 1 << 20, MaxPending: 64 << 10, MaxRecord: 32 << 10, MaxPartitions: 16},
		Store: func(proto.GPID, *datadir.Record) rocks.Options { return s.options() },
	}
	for i := range shards {
		o.LogDirs = append(o.LogDirs, filepath.Join(s.dir, datadir.LogsDir, fmt.Sprint("shard-", i)))
	}
	return o
}

func (s *server) stop(n *Node) {
	s.t.Helper()
	for _, r := range n.Replicas {
		if r.Store != nil {
			if err := r.Store.Close(); err != nil {
				s.t.Error(err)
			}
		}
	}
	for _, l := range n.Logs {
		if err := l.Close(); err != nil {
			s.t.Error(err)
		}
	}
}

func (s *server) create(g proto.GPID) *Replica {
	s.t.Helper()
	at, ok := s.set.Place(g)
	if !ok {
		s.t.Fatal("no place")
	}
	r, _, err := Create(g, at, datadir.NewRecord(g, &proto.AppInfo{AppName: "t", PartitionCount: 1}), s.options())
	if err != nil {
		s.t.Fatal(err)
	}
	return r
}

func record(g proto.GPID, d, committed proto.Decree) mutlog.Record {
	var b engine.BatchBuilder
	b.Put(engine.AppendKey(nil, []byte("k"), fmt.Append(nil, d)), 0, 0, []byte("v"))
	return mutlog.Record{GPID: g, Ballot: 3, Decree: d, Committed: committed, Timestamp: int64(d), Payload: b.Bytes()}
}

func (s *server) log(l *mutlog.Log, g proto.GPID, last, committed proto.Decree) {
	s.t.Helper()
	for d := proto.Decree(1); d <= last; d++ {
		rec := record(g, d, min(d-1, committed))
		if err := errors.Join(l.Append(&rec), l.Drain(nil)); err != nil {
			s.t.Fatal(err)
		}
	}
}

// want checks that a replica has applied everything up to one decree and has the rest for
// consensus, up to another.
func want(t *testing.T, r *Replica, applied, prepared proto.Decree) {
	t.Helper()
	if r == nil || r.Err != nil {
		t.Fatalf("not restored: %+v", r)
	}
	state := r.State()
	if state.Committed != applied || len(state.Log) != int(prepared-applied) || state.Ballot != 3 {
		t.Fatalf("committed %d, ballot %d, %d behind; want %d, 3, %d", state.Committed, state.Ballot, len(state.Log), applied, prepared-applied)
	}
	for i := range state.Log {
		if state.Log[i].Decree != applied+1+proto.Decree(i) {
			t.Errorf("decree %d at %d", state.Log[i].Decree, i)
		}
	}
}

// After a crash the log has what the store has not flushed, whichever shard had the partition: what
// is known to be committed is applied, the rest is for consensus.
func TestReplayAcrossShardCounts(t *testing.T) {
	s := newServer(t)
	n := s.start(1)
	g := proto.GPID{App: 1, Part: 3}
	r := s.create(g)
	s.log(n.Logs[0], g, 5, 3)
	if err := r.Store.Close(); err != nil {
		t.Fatal(err)
	}
	s.stop(n)
	for _, shards := range []int{1, 4, 2, 1} {
		n = s.start(shards)
		want(t, n.Replicas[g], 3, 5)
		if !n.Logs[proto.Placement(g, shards)].Holds(g) {
			t.Errorf("%d shards: the log of the owner lacks the replica", shards)
		}
		s.stop(n)
	}
}

// A start that fails says why, and leaves the stores closed for the next one.
func TestFailedStart(t *testing.T) {
	s := newServer(t)
	n, g := s.start(1), proto.GPID{App: 1}
	if err := s.create(g).Store.Close(); err != nil {
		t.Fatal(err)
	}
	s.stop(n)
	o := s.settings(1)
	o.Log.SegmentSize = 1
	if _, err := Start(o); err == nil || !strings.Contains(err.Error(), "segment size") {
		t.Error(err)
	}
	n = s.start(1)
	if r := n.Replicas[g]; r == nil || r.Err != nil {
		t.Errorf("%+v", r)
	}
	s.stop(n)
}

// The uncommitted mutations of a closed replica are saved next to its store, and restored when it
// reopens.
func TestCloseAndReopen(t *testing.T) {
	s := newServer(t)
	n := s.start(1)
	defer s.stop(n)
	g := proto.GPID{App: 1}
	r := s.create(g)
	s.log(n.Logs[0], g, 4, 2)
	for d := proto.Decree(1); d <= 2; d++ {
		rec := record(g, d, 0)
		if err := r.Store.Apply(d, rec.Payload); err != nil {
			t.Fatal(err)
		}
	}
	tail, err := n.Logs[0].Read(g, 3, 4)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(Save(r.Store, r.Dir, 2, tail), r.Store.Close(), tail.Close()); err != nil {
		t.Fatal(err)
	}
	again, err := Reopen(g, r.Dir, s.options())
	if err != nil || !again.Salvaged {
		t.Fatalf("%+v, %v", again, err)
	}
	want(t, again, 2, 4)
	if err := errors.Join(again.Store.Close(), RemoveSalvage(r.Dir), RemoveSalvage(r.Dir)); err != nil {
		t.Fatal(err)
	}
	// A store that lacks something decided must not be closed for good.
	again, err = Reopen(g, r.Dir, s.options())
	if err != nil || again.Salvaged {
		t.Fatalf("%+v, %v", again, err)
	}
	if err := errors.Join(Save(again.Store, r.Dir, 3, nil), again.Store.Close()); !errors.Is(err, engine.ErrNoSpace) {
		t.Errorf("closed without decree 3: %v", err)
	}
}

// A child of a split has its parent's data as of the mark, and continues after its newest mutation.
func TestHalfGoesOnBehindItsParent(t *testing.T) {
	s := newServer(t)
	parent, child := proto.GPID{App: 1}, proto.GPID{App: 1, Part: 1}
	r := s.create(parent)
	defer r.Store.Close()
	rec := record(parent, 1, 0)
	if err := r.Store.Apply(1, rec.Payload); err != nil {
		t.Fatal(err)
	}
	description := datadir.NewRecord(child, &proto.AppInfo{AppName: "t", PartitionCount: 2})
	description.Timestamp = 77
	dir := s.set.All()[0].Replica(child)
	if err := CreateChild(r.Store, dir, description, 2); err == nil {
		t.Error("made as of a decree that the parent has not")
	}
	if err := CreateChild(r.Store, dir, description, 1); err != nil {
		t.Fatal(err)
	}
	half, err := Reopen(child, dir, s.options())
	if err != nil {
		t.Fatal(err)
	}
	defer half.Store.Close()
	if state := half.State(); state.Committed != 1 || state.Timestamp != 77 {
		t.Errorf("committed %d, timestamp %d; want 1 and 77", state.Committed, state.Timestamp)
	}
}

// A directory that says that it is another replica fails, and only that one.
func TestRecordOfAnother(t *testing.T) {
	s := newServer(t)
	good, bad := proto.GPID{App: 1}, proto.GPID{App: 1, Part: 1}
	for _, g := range []proto.GPID{good, bad} {
		if err := s.create(g).Store.Close(); err != nil {
			t.Fatal(err)
		}
	}
	at, _ := s.set.Find(bad)
	if err := at.WriteRecord(datadir.NewRecord(good, &proto.AppInfo{})); err != nil {
		t.Fatal(err)
	}
	n := s.start(1)
	defer s.stop(n)
	if err := n.Replicas[bad].Err; err == nil || !strings.Contains(err.Error(), "says that it is replica 1.0") {
		t.Errorf("restored: %v", err)
	}
	if err := n.Replicas[good].Err; err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(at.Salvage()); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

// A store from a disk that was missing may find the log of a newer replica that is gone. If that
// begins behind a gap, nothing of it is applied.
func TestLogOfAnotherReplica(t *testing.T) {
	s := newServer(t)
	n := s.start(1)
	defer s.stop(n)
	g := proto.GPID{App: 1}
	r := s.create(g)
	if err := r.Store.Close(); err != nil {
		t.Fatal(err)
	}
	for d := proto.Decree(2); d <= 4; d++ {
		rec := record(g, d, d-1)
		if err := errors.Join(n.Logs[0].Append(&rec), n.Logs[0].Drain(nil)); err != nil {
			t.Fatal(err)
		}
	}
	tail, _, err := n.Logs[0].Tail(g)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ReopenWithLog(g, r.Dir, s.options(), tail); err == nil || !strings.Contains(err.Error(), "decree 1 is neither") {
		t.Errorf("opened with a log that begins at decree 2: %v", err)
	}
	if err := tail.Close(); err != nil {
		t.Error(err)
	}
	again, err := ReopenWithLog(g, r.Dir, s.options(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Store.Close()
	if d := again.Store.AppliedDecree(); d != 0 {
		t.Errorf("decree %d was applied", d)
	}
}

// A ballot survives the log records that were acknowledged under it.
func TestBallotOutlivesTheLog(t *testing.T) {
	s := newServer(t)
	n := s.start(1)
	g := proto.GPID{App: 1}
	r := s.create(g)
	s.log(n.Logs[0], g, 2, 1)
	if err := r.Store.Close(); err != nil {
		t.Fatal(err)
	}
	s.stop(n)
	for range 2 {
		n = s.start(1)
		r := n.Replicas[g]
		if r == nil || r.Err != nil || r.State().Ballot != 3 {
			t.Fatalf("restored: %+v", r)
		}
		n.Logs[0].Forget(g) // as when the store has everything
		if err := n.Logs[0].Drain(nil); err != nil {
			t.Fatal(err)
		}
		s.stop(n)
	}
}
