package shard

import (
	"fmt"
	"syscall"
	"testing"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

var solo1 = proto.GPID{App: 1}

func (s *solo) want(seq int32, code proto.ErrCode) {
	s.t.Helper()
	r, ok := s.replies[seq]
	if !ok || string(r.Err) != code.String() {
		s.t.Errorf("request %d: answered %v, %s, want %v", seq, ok, r.Err, code)
	}
}

func (s *solo) put(key, value string) (seq int32) {
	s.turn(func() { seq = s.request(proto.CodePut, solo1, fixture.PutArgs(key, "", value)) })
	return seq
}

// A log write that meets a full disk waits, what comes meanwhile is refused, and reads go on; with the tick it is tried again.
func TestLogWithoutSpace(t *testing.T) {
	t.Parallel()
	fsys := disk.NewMem(1)
	s := newSolo(t, fsys, "/log")
	p := s.open(solo1, mem.New(mem.Options{}))
	s.put("a", "1")
	s.finish()
	fsys.Inject(disk.Fault{Op: disk.OpWrite, Glob: "*.log", Times: 2, Err: syscall.ENOSPC})
	waiting := s.put("b", "2")
	s.sync()
	refused := s.put("c", "3")
	s.want(refused, proto.ErrDiskInsufficient)
	var read int32
	s.turn(func() { read = s.request(proto.CodeGet, solo1, fixture.KeyArgs("a", "")) })
	s.want(read, proto.ErrOK)
	if _, answered := s.replies[waiting]; answered || !p.life.Open() {
		t.Fatalf("answered %v, %s", answered, p.life.Reason())
	}
	for range 2 {
		s.do(s.node.space.LookAll)
		s.turn(s.sh.retry)
		s.sync()
	}
	s.finish()
	s.want(waiting, proto.ErrOK)
	again := s.put("c", "3")
	s.finish()
	s.want(again, proto.ErrOK)
}

// What is committed and cannot be applied waits with everything that is committed behind it; nobody is told that it was done, nor
// that it was not. Then it is applied in order. Resigning meanwhile ends what is not committed, and only that.
func TestStoreWithoutSpace(t *testing.T) {
	t.Parallel()
	for _, resign := range []bool{false, true} {
		t.Run(fmt.Sprint("resign ", resign), func(t *testing.T) {
			full := false
			store := mem.New(mem.Options{Fail: func(op mem.Op) error {
				if full && op == mem.OpApply {
					return engine.ErrNoSpace
				}
				return nil
			}})
			s := newSolo(t, disk.NewMem(1), "/log")
			p := s.open(solo1, store)
			s.put("z", "0")
			s.finish() // the log has a segment now
			var second, incr int32
			first := s.put("a", "1") // is being written when the others come
			second = s.put("b", "2")
			s.turn(func() { incr = s.request(proto.CodeIncr, solo1, fixture.IncrArgs("n", "", 1)) })
			full = true
			s.sync() // the first is committed
			if !p.committed.NoSpace() || p.committed.Len() != 1 || !p.life.Open() {
				t.Fatalf("%d wait, %s", p.committed.Len(), p.life.Reason())
			}
			s.want(s.put("c", "3"), proto.ErrDiskInsufficient)
			last := proto.ErrOK
			if resign {
				last = proto.ErrTimeout
				s.turn(func() {
					p.assigned.Restore(2)
					p.assigned.Assign(consensus.Config{Ballot: 2, Primary: proto.NodeID{9}})
					p.assigned.adopt()
				})
			} else {
				s.sync()
				if p.committed.Len() < 2 {
					t.Fatalf("%d wait", p.committed.Len())
				}
			}
			s.do(s.node.space.LookAll)
			s.turn(s.sh.retry)
			if _, ok := s.replies[first]; ok || !p.committed.Blocked() {
				t.Fatal("answered while the disk is full")
			}
			full = false
			s.do(s.node.space.LookAll)
			s.turn(s.sh.retry)
			s.finish()
			s.want(first, proto.ErrOK)
			s.want(second, last)
			s.want(incr, last)
			if !p.life.Open() {
				t.Error(p.life.Reason())
			}
			if !resign {
				seq := s.put("d", "4")
				s.finish()
				s.want(seq, proto.ErrOK)
			}
		})
	}
}

// A new primary that has found what it has no room to log again keeps it until it has.
func TestBacklogOfANewPrimary(t *testing.T) {
	t.Parallel()
	fsys := disk.NewMem(1)
	s := newSolo(t, fsys, "/log")
	p := s.open(solo1, mem.New(mem.Options{}))
	first := s.put("a", "1")
	s.turn(func() {
		for i := range 3 {
			p.backlog.queue(&consensus.Mutation{Ballot: 1, Decree: 2 + proto.Decree(i), Timestamp: int64(i), Tokens: []uint64{1}})
		}
		if p.hasLogRoom(1) {
			t.Error("prepares are taken before the backlog is in the log")
		}
	})
	s.want(s.put("b", "2"), proto.ErrDiskInsufficient)
	fsys.Inject(disk.Fault{Op: disk.OpCreate, Times: 1, Err: syscall.ENOSPC})
	s.turn(func() {
		p.backlog.retry()
		if !p.backlog.empty() || s.sh.log.Check(solo1, 1) != nil {
			t.Errorf("%d left", len(p.backlog.waiting))
		}
	})
	_ = first
}

// A primary refuses writes while the node of a secondary is full, which it learns from leases, and takes them again afterwards.
func TestFullSecondary(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1, 1}, patientTiming)
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	c := g.client()
	if err := c.put(1, 1, "a", "1"); err != nil {
		t.Fatal(err)
	}
	primary, victim := g.primary(part0), g.secondary(part0)
	part, hash := fixture.PartOf(1, 1, "a")
	ask := func() string {
		r, err := c.once(primary.opts.Listen, proto.CodePut, part, hash, fixture.PutArgs("a", "", "2"))
		if err != nil {
			t.Fatal(err)
		}
		return string(r.Err)
	}
	before := g.meta.Config(part0).Ballot
	// Held down, as the watch would otherwise find that there is space.
	release := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			victim.node.space.MetNoSpace("")
			select {
			case <-release:
				return
			default:
			}
		}
	}()
	testenv.Eventually(t, "the write is refused", func() bool { return ask() == proto.ErrDiskInsufficient.String() })
	if v, err := c.get(1, 1, "a"); err != nil || v == "" {
		t.Errorf("a read: %q, %v", v, err)
	}
	close(release)
	<-done
	testenv.Eventually(t, "the write is taken", func() bool { return ask() == proto.ErrOK.String() })
	if now := g.meta.Config(part0).Ballot; now != before {
		t.Errorf("the group changed from ballot %d to %d", before, now)
	}
}

// A full disk keeps others from writing only while it has members of their groups.
func TestFullDiskWithoutMembers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1}, patientTiming, func(o *Options) { TwoDisks(t)(o) })
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	victim := g.secondary(part0)
	tag := onPartition(victim.node, part0, func(p *partition) string { return p.dir.Tag })
	for _, d := range victim.node.space.Dirs() {
		if d.Tag == "" {
			continue
		}
		testenv.Eventually(t, fmt.Sprintf("a full disk %s counts, %v", d.Tag, d.Tag == tag), func() bool {
			victim.node.space.MetNoSpace(d.Tag)
			full, _ := victim.node.leases.DiskFull()
			return full == (d.Tag == tag)
		})
		victim.node.space.LookAll()
	}
}
