package shard

import (
	"fmt"
	"testing"
	"time"

	"pegasus/clientlib/route"
	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest/fixture"
)

// takenForRefused reports whether clients conclude from code that a write was not executed.
func takenForRefused(code proto.ErrCode) bool {
	step := new(route.Attempts).Judge(true, route.Replied, code, time.Hour, new(route.Rand)).Step
	return step != route.Done && step != route.Doubtful
}

// outcomeRig is a primary whose log and store fail on demand.
type outcomeRig struct {
	*solo
	p          *partition
	files      *disk.Mem
	applyError error
}

func newOutcomeRig(t *testing.T) *outcomeRig {
	r := &outcomeRig{files: disk.NewMem(1)}
	r.solo = newSolo(t, r.files, "/log")
	r.p = r.open(part0, mem.New(mem.Options{Fail: func(op mem.Op) error {
		if op == mem.OpApply {
			return r.applyError
		}
		return nil
	}}))
	r.p.dir.Path = t.TempDir()
	r.turn(func() { r.request(proto.CodePut, part0, fixture.PutArgs("h", "s", "1")) })
	r.finish()
	return r
}

// interruptions are the ways in which a primary loses sight of its writes. They run on the loop.
var interruptions = map[string]func(r *outcomeRig){
	"replica closes": func(r *outcomeRig) {
		r.p.Hold() // keeps the store open, which has no directory to be closed into
		r.p.close()
	},
	"replica is quarantined": func(r *outcomeRig) { r.p.quarantine("test") },
	"server stops":           func(r *outcomeRig) { r.sh.stopReplicating() },
	"another server becomes primary": func(r *outcomeRig) {
		r.p.assigned.Restore(2)
		r.p.assigned.Assign(consensus.Config{Ballot: 2, Primary: proto.NodeID{2}, Secondaries: []proto.NodeID{r.node.id}})
		r.p.assigned.adopt()
	},
	"log write fails": func(r *outcomeRig) {
		r.files.Inject(disk.Fault{Op: disk.OpWrite, Glob: "*.log", Keep: 4096})
		r.written()
	},
	"store fails after the commit": func(r *outcomeRig) {
		r.applyError = fmt.Errorf("%w: test", engine.ErrIO)
		r.written()
		r.p.settle()
	},
}

// A write that has reached the log may take effect later, here or on another member. A client that
// takes it for refused sends it again, and an increment counts twice.
func TestUnknownOutcomeIsNeverReportedAsRefusal(t *testing.T) {
	t.Parallel()
	writes := map[proto.Code]func([]byte) []byte{
		proto.CodePut:         fixture.PutArgs("h", "s", "2"),
		proto.CodeRemove:      fixture.KeyArgs("h", "s"),
		proto.CodeIncr:        fixture.IncrArgs("h", "s", 1),
		proto.CodeCheckAndSet: fixture.CasArgs("h", "s", "1", "2"),
		proto.CodeRedisWrite:  fixture.RedisArgs("h", "incr", "h"),
	}
	for name, interrupt := range interruptions {
		for code, args := range writes {
			t.Run(name+"/"+code.String(), func(t *testing.T) {
				r := newOutcomeRig(t)
				var seqs []int32
				for range 2 { // the first is being written to the log, the second waits for that
					r.turn(func() {
						seqs = append(seqs, r.request(code, part0, args))
						r.p.writes.Evaluate()
						r.p.Propose()
					})
				}
				if r.ended != 1 {
					t.Fatalf("the writes are not in flight: %v", r.replies)
				}
				r.turn(func() { interrupt(r) })
				if r.ended != 1+len(seqs) {
					t.Errorf("%d writes still wait for an answer", 1+len(seqs)-r.ended)
				}
				for _, seq := range seqs {
					if reply, answered := r.replies[seq]; answered && takenForRefused(reply.Code()) {
						t.Errorf("write %d is answered with %v", seq, reply.Code())
					}
				}
			})
		}
	}
}

// The converse: a write that was never proposed is refused, so that its client may send it again.
func TestQueuedWriteIsRefusedWithoutEffect(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"replica closes", "replica is quarantined", "another server becomes primary"} {
		t.Run(name, func(t *testing.T) {
			r := newOutcomeRig(t)
			var seq int32
			var pending int
			r.turn(func() {
				seq = r.request(proto.CodeIncr, part0, fixture.IncrArgs("h", "s", 1))
				interruptions[name](r)
			})
			r.do(func() { pending = r.sh.log.PendingBytes() })
			if reply, answered := r.replies[seq]; !answered || !takenForRefused(reply.Code()) {
				t.Errorf("answered: %v, with %q", answered, reply.Err)
			}
			if pending > 0 || r.write != nil {
				t.Error("the refused write is in the log")
			}
		})
	}
}
