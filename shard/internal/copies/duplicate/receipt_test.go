package duplicate

import (
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// A source partition has exactly one watermark in each partition that its keys can belong to.
func TestWatermarkKeys(t *testing.T) {
	for _, c := range []struct {
		source, sources, targets int32
		want                     []uint64
	}{
		{3, 8, 8, []uint64{3}}, {5, 8, 4, []uint64{1}}, {1, 2, 8, []uint64{1, 3, 5, 7}}, {3, 4, 6, []uint64{1, 3, 5}},
		{0, 2, 3, []uint64{0, 1, 2}}, {4097, 8192, 8192, []uint64{4097}},
	} {
		keys := layout{7, c.source, c.sources, c.targets}.keys()
		if len(keys) != len(c.want) {
			t.Fatalf("%+v: %d keys", c, len(keys))
		}
		for i, key := range keys {
			raw := []byte(key)
			if got := proto.RawKeyHash(raw) % uint64(c.targets); got != c.want[i] || !IsWatermark(raw) || !rrdb.ValidKey(raw) {
				t.Errorf("%+v: key %q is in partition %d", c, key, got)
			}
		}
	}
}

// guardedLink is a sender of one partition with an empty log, and a receiver that stores timetags.
type guardedLink struct {
	t        *testing.T
	dup      proto.TableDuplication
	sender   Position
	store    engine.Store
	identity Identity
	targets  int
	timetags map[string]uint64
	now      int64
	ahead    time.Duration // of the cluster time
}

func newGuardedLink(t *testing.T) *guardedLink {
	l := &guardedLink{
		t: t, dup: proto.TableDuplication{ID: 3, ClusterID: 2, Copy: true}, store: mem.New(mem.Options{}), targets: 1,
		identity: Identity{Cluster: proto.ClusterUUID{2}, Table: proto.TableUUID{2}}, timetags: map[string]uint64{},
	}
	l.round()
	if s := l.state(); s.Receipt.Mark == 0 || s.Receipt.Cluster != l.identity.Cluster || s.Receipt.Table != l.identity.Table {
		t.Fatalf("after the first round: %+v", s)
	}
	return l
}

func (l *guardedLink) state() proto.DuplicationState { return l.sender.States(0, l.now)[0] }

// round runs a round when the next probe is due.
func (l *guardedLink) round() {
	l.t.Helper()
	l.now += pollInterval
	p, wall := part(&l.sender, 0), time.UnixMicro(1e15+l.now/1000).Add(l.ahead)
	p.Store = l.store
	r := Begin(fakeLog{}, &l.dup, &proto.AppInfo{PartitionCount: 1}, 1, l.now, []Part{p})
	r.Read(l.t.Context(), l.targets, confirmed(wall.UnixMicro()))
	r.Guard(proto.ClusterUUID{1}, wall)
	for _, q := range r.Requests() {
		args, guard, err := Unpack(q.Args())
		if err != nil {
			l.t.Fatal(err)
		}
		var receiver Position
		outcome := receiver.Admit(guard, l.identity, nil, 0)
		if outcome == proto.GuardRetry {
			outcome = proto.GuardRolledBack
			if receiver.Verify(guard, l.timetags[guard.Key]) {
				outcome = receiver.Admit(guard, l.identity, nil, 0)
			}
		}
		for records := rrdb.ReadIncomings(args); args != nil && outcome == proto.GuardPassed && records.Next(); {
			l.timetags[string(records.Record().Key)] = records.Record().Timetag
		}
		q.Answered(l.identity.Verdict(outcome))
	}
	r.End(l.now)
}

func TestIdleSenderChecksItsReceiver(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*guardedLink)
		trouble string
		copies  bool
	}{
		"unchanged":     {func(*guardedLink) {}, "", false},
		"split":         {func(l *guardedLink) { l.targets = 4 }, "", false},
		"went back":     {func(l *guardedLink) { clear(l.timetags) }, "lost writes", true},
		"back, split":   {func(l *guardedLink) { clear(l.timetags); l.targets = 4 }, "lost writes", true},
		"other table":   {func(l *guardedLink) { l.identity.Table[1]++ }, "another table", true},
		"other cluster": {func(l *guardedLink) { l.identity.Cluster[1]++ }, "has the UUID", false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newGuardedLink(t)
			c.change(l)
			l.round()
			s := l.state()
			if (s.Confirmed < 0) != c.copies || !strings.Contains(s.Trouble, c.trouble) || c.trouble == "" && s.Trouble != "" {
				t.Fatalf("%+v", s)
			}
			l.round()
			if s := l.state(); s.Confirmed != 0 || s.Receipt.Targets != int32(l.targets) || s.Refused != (name == "other cluster") {
				t.Errorf("one round later: %+v", s)
			}
		})
	}
}

// A primary that takes over during the second copy has the old receipt, and must start the copy
// again.
func TestOldReceiptStillDetectsLoss(t *testing.T) {
	l := newGuardedLink(t)
	old := l.state().Receipt
	clear(l.timetags)
	l.round()
	l.round()
	l.sender = Position{}
	l.dup.Confirmed, l.dup.Receipts = []proto.Decree{0}, map[int32]proto.DuplicationReceipt{0: old}
	l.round()
	if l.state().Confirmed >= 0 {
		t.Errorf("the new primary sends nothing: %+v", l.state())
	}
}

// Compactions drop old tombstones, so an idle sender renews its watermarks.
func TestWatermarksAreRenewed(t *testing.T) {
	l := newGuardedLink(t)
	first := l.state().Receipt.Mark
	l.round()
	if l.state().Receipt.Mark != first {
		t.Error("a probe writes")
	}
	l.now += int64(25 * time.Hour)
	l.round()
	if l.state().Receipt.Mark < first+refreshAfter {
		t.Error("the watermark is not renewed after a day")
	}
}

func TestReceiverRefusesOtherSenderWithSameID(t *testing.T) {
	own := []proto.TableDuplication{{ID: 3, ClusterID: 1, Receipts: map[int32]proto.DuplicationReceipt{0: {Cluster: proto.ClusterUUID{1}, Mark: 1}}}}
	for guard, want := range map[proto.DuplicateGuard]proto.GuardOutcome{
		{Origin: 1, Sender: proto.ClusterUUID{1}}: proto.GuardPassed,
		{Origin: 1}: proto.GuardPassed,
		{Origin: 3, Sender: proto.ClusterUUID{9}}: proto.GuardPassed,
		{Origin: 1, Sender: proto.ClusterUUID{9}}: proto.GuardOtherSender,
	} {
		if got := new(Position).Admit(&guard, Identity{}, own, 0); got != want {
			t.Errorf("%+v: outcome %d, want %d", guard, got, want)
		}
	}
}

// Apache Pegasus and earlier releases answer without a verdict, and get no further empty requests.
func TestReceiverWithoutGuards(t *testing.T) {
	pos := &Position{}
	d := &proto.TableDuplication{ID: 3, Confirmed: []proto.Decree{0}}
	r := Begin(fakeLog{}, d, &proto.AppInfo{PartitionCount: 1}, 1, 0, []Part{part(pos, 0)})
	r.Read(t.Context(), 1, confirmed(1e15))
	r.Guard(proto.ClusterUUID{1}, time.UnixMicro(1e15))
	r.Requests()[0].Answered(nil)
	r.End(0)
	if s := pos.States(0, 0)[0]; s.Receipt.Mark != 0 || s.Trouble != "" || !pos.Idle([]proto.TableDuplication{*d}, 0, 10*pollInterval) {
		t.Errorf("%+v", s)
	}
}
