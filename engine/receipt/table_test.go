package receipt

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"
	"unsafe"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

const now = int64(1e15)

func id(client, seq uint64) *proto.WriteID {
	return &proto.WriteID{Client: client, Seq: seq, Issued: now + int64(seq)}
}

func batchOf(receipts []byte) []byte {
	var b engine.BatchBuilder
	b.AttachReceipts(receipts)
	return b.Bytes()
}

// group is a primary and a secondary.
type group struct {
	primary, secondary Table
	decree             proto.Decree
}

func newGroup(limit int) *group {
	return &group{primary: Table{Budget: &Budget{Limit: limit}}, secondary: Table{Budget: &Budget{Limit: limit}}}
}

func (g *group) commit(receipts []byte) {
	g.decree++
	g.primary.Commit(g.decree, batchOf(receipts))
	g.secondary.Commit(g.decree, batchOf(receipts))
}

func (g *group) write(user string, id *proto.WriteID, reply []byte) {
	g.commit(g.primary.Propose(nil, user, id, reply, MaxReply))
}

func expect(t *testing.T, table *Table, user string, id *proto.WriteID, want Verdict, reply string) {
	t.Helper()
	if got, r := table.Check(user, id, now); got != want || string(r.Reply) != reply {
		t.Errorf("%q %+v: verdict %d with %.40q, want %d with %.40q", user, *id, got, r.Reply, want, reply)
	}
}

func TestRepeatGetsTheOriginalReply(t *testing.T) {
	g := newGroup(0)
	expect(t, &g.primary, "ann", id(7, 1), Execute, "")
	receipts := g.primary.Propose(nil, "ann", id(7, 1), []byte("one"), MaxReply)
	expect(t, &g.primary, "ann", id(7, 1), Early, "")
	g.commit(receipts)
	for _, table := range []*Table{&g.primary, &g.secondary} {
		expect(t, table, "ann", id(7, 1), Repeated, "one")
		expect(t, table, "bob", id(7, 1), Execute, "")
		expect(t, table, "ann", id(8, 1), Execute, "")
	}
}

func TestRepeatUnderAnotherNameIsNotExecuted(t *testing.T) {
	g, repeat := newGroup(0), id(7, 1)
	g.write("", id(7, 1), []byte("one"))
	repeat.Repeat = true
	expect(t, &g.secondary, "ann", repeat, Expired, "")
	repeat.Seq++
	expect(t, &g.secondary, "ann", repeat, Execute, "")
}

func TestAcknowledgementReleasesAndFences(t *testing.T) {
	g := newGroup(0)
	g.write("", id(7, 1), make([]byte, 1<<20))
	third := id(7, 3)
	third.Acked = 2
	g.write("", third, nil)
	expect(t, &g.secondary, "", id(7, 1), Expired, "")
	expect(t, &g.secondary, "", id(7, 2), Expired, "")
	if s := g.secondary.Budget.Stats(); s.Bytes > 1000 || s.Clients != 1 {
		t.Errorf("stats %+v", s)
	}
}

func TestUncommittedReceiptsAreDropped(t *testing.T) {
	g := newGroup(0)
	g.primary.Withdraw(g.primary.Propose(nil, "", id(7, 1), []byte("rejected"), MaxReply))
	expect(t, &g.primary, "", id(7, 1), Execute, "")

	receipts := g.primary.Propose(nil, "", id(7, 1), []byte("inherited"), MaxReply)
	g.primary.Resign()
	g.primary.Lead(0, 1)
	expect(t, &g.primary, "", id(7, 1), Behind, "")
	g.commit(receipts)
	expect(t, &g.primary, "", id(7, 1), Repeated, "inherited")
}

func TestSuccessorReplicatesALocalReceipt(t *testing.T) {
	g := newGroup(0)
	second := id(7, 2)
	second.After = 1
	expect(t, &g.primary, "", second, Early, "")
	g.primary.NoteLocal("", id(7, 1), []byte("nil"))
	expect(t, &g.primary, "", id(7, 1), Execute, "")
	expect(t, &g.primary, "", second, Execute, "")
	if g.primary.NeedsMutation("", id(7, 3)) || !g.primary.NeedsMutation("", second) {
		t.Error("only the successor of a local receipt needs a mutation")
	}
	g.write("", second, nil)
	expect(t, &g.secondary, "", id(7, 1), Repeated, "nil")
}

// localChain returns a group whose primary has local receipts for the writes 1 to 3.
func localChain(t *testing.T, limit int) *group {
	g := newGroup(limit)
	for seq := range uint64(3) {
		if g.primary.NeedsMutation("", successor(seq)) {
			t.Errorf("write %d needs a mutation", seq+1)
		}
		g.primary.NoteLocal("", successor(seq), bytes.Repeat([]byte("x"), 1000))
	}
	return g
}

func successor(after uint64) *proto.WriteID {
	w := id(7, after+1)
	w.After, w.InOrder = after, true
	return w
}

func TestOnlyNeededLocalReceiptsAreReplicated(t *testing.T) {
	g := localChain(t, 0)
	g.write("", id(7, 4), nil)
	g.write("", successor(4), nil)
	expect(t, &g.secondary, "", id(7, 1), Execute, "")
	sixth := successor(5)
	sixth.After = 2
	g.write("", sixth, nil)
	expect(t, &g.secondary, "", id(7, 1), Repeated, string(bytes.Repeat([]byte("x"), 1000)))
	expect(t, &g.secondary, "", id(7, 3), Execute, "")
}

func TestChainOfLocalReceiptsHasNoGap(t *testing.T) {
	expect(t, &localChain(t, 0).primary, "", successor(3), Execute, "")
	repeated, rejected, evicted := localChain(t, 0), localChain(t, 0), localChain(t, 6000)
	repeated.write("", id(7, 1), nil)
	rejected.primary.Withdraw(nil)
	for _, g := range []*group{repeated, rejected, evicted} {
		expect(t, &g.primary, "", successor(3), Early, "")
		if g.primary.Budget.Stats().Bytes > 1000 {
			t.Errorf("stats %+v", g.primary.Budget.Stats())
		}
	}
}

func TestLimits(t *testing.T) {
	g := newGroup(0)
	ahead := id(7, 1)
	ahead.Issued = now + MaxLead.Microseconds() + 1
	expect(t, &g.primary, "", ahead, Expired, "")

	g.write("", id(7, 1), make([]byte, MaxReply+1))
	expect(t, &g.secondary, "", id(7, 1), Expired, "")

	g.write("", id(7, 2), []byte("two"))
	g.secondary.Budget.Sweep(1)
	g.secondary.Budget.Sweep(int64(DefaultMaxAge))
	expect(t, &g.secondary, "", id(7, 2), Repeated, "two")
	g.secondary.Budget.Sweep(int64(DefaultMaxAge + time.Second))
	expect(t, &g.secondary, "", id(7, 2), Expired, "")
	expect(t, &g.secondary, "", id(7, 3), Execute, "")
	if s := g.secondary.Budget.Stats(); s != (Stats{}) {
		t.Errorf("stats %+v", s)
	}
}

// Under any memory pressure and across snapshots, an executed write is never executed again, and
// a reply is never wrong.
func TestEvictionNeverRepeatsAWrite(t *testing.T) {
	verdicts := map[Verdict]int{}
	for seed := range uint64(20) {
		rng, limit := rand.New(rand.NewPCG(seed, 0)), 300<<(seed%10)
		g, replies := newGroup(limit), map[[2]uint64][]byte{}
		for step := range uint64(2000) {
			w := id(1+rng.Uint64N(20), 1+step/8+rng.Uint64N(30))
			key, user := [2]uint64{w.Client, w.Seq}, strconv.Itoa(int(w.Client%3))
			w.Acked = w.Seq - min(w.Seq, 1+rng.Uint64N(200))
			original, executed := replies[key]
			v, r := g.primary.Check(user, w, now)
			verdicts[v]++
			switch {
			case v == Execute && !executed:
				replies[key] = bytes.Repeat([]byte{byte(step)}, rng.IntN(100))
				g.write(user, w, replies[key])
			case v == Repeated && executed && bytes.Equal(r.Reply, original), v == Expired:
			default:
				t.Fatalf("seed %d: verdict %d for %+v, executed before: %v", seed, v, *w, executed)
			}
			if rng.IntN(100) == 0 {
				if err := g.primary.Restore(g.secondary.AppendSnapshot(nil)); err != nil {
					t.Fatal(err)
				}
			}
			if s := g.primary.Budget.Stats(); s.Bytes > limit || s.Clients != g.primary.Len() {
				t.Fatalf("seed %d: stats %+v with a limit of %d", seed, s, limit)
			}
		}
		g.primary.Reset()
		if g.primary.Budget.Stats().Bytes != 0 {
			t.Fatalf("seed %d: an empty table has %+v", seed, g.primary.Budget.Stats())
		}
	}
	if min(verdicts[Execute], verdicts[Repeated], verdicts[Expired]) < 500 {
		t.Errorf("verdicts %v", verdicts)
	}
}

func TestSnapshot(t *testing.T) {
	g := newGroup(0)
	g.primary.Forget(now - 5)
	g.write("ann", id(7, 1), bytes.Repeat([]byte("x"), 100))
	g.primary.Propose(nil, "ann", id(7, 2), nil, MaxReply)
	snapshot, copied := g.primary.AppendSnapshot(nil), Table{Budget: new(Budget)}
	for n := range snapshot {
		if err := copied.Restore(snapshot[:n]); !errors.Is(err, ErrBadSnapshot) || copied.Len() != 0 {
			t.Fatalf("%d of %d bytes: %v, %d clients", n, len(snapshot), err, copied.Len())
		}
	}
	if err := copied.Restore(snapshot); err != nil || copied.Horizon() != now-5 {
		t.Fatalf("%v, horizon %d", err, copied.Horizon())
	}
	expect(t, &copied, "ann", id(7, 1), Repeated, string(bytes.Repeat([]byte("x"), 100)))
	expect(t, &copied, "ann", id(7, 2), Execute, "")
}

func TestSizesInTheBudget(t *testing.T) {
	const mapSlot = 32
	if r, c := unsafe.Sizeof(record{}), unsafe.Sizeof(client{}); r != recordBytes || c+mapSlot > clientBytes {
		t.Errorf("a record has %d bytes and a client %d", r, c)
	}
}

// pipelinedWrite returns a function that runs a write of a client with 64 in flight on 3 replicas.
func pipelinedWrite(clients uint64) func() {
	g, third := newGroup(0), Table{Budget: new(Budget)}
	var b engine.BatchBuilder
	var receipts []byte
	n, reply := uint64(0), []byte{0, 0, 0}
	return func() {
		seq := n/clients + 1
		w := proto.WriteID{Client: 1 + n%clients, Seq: seq, Issued: now, Acked: seq - min(seq, 64)}
		n++
		g.primary.Check("application", &w, now)
		receipts = g.primary.Propose(receipts[:0], "application", &w, reply, MaxReply)
		b.Reset()
		b.AttachReceipts(receipts)
		for _, table := range [...]*Table{&g.primary, &g.secondary, &third} {
			table.Commit(proto.Decree(n), b.Bytes())
		}
	}
}

func TestWritesAllocateNothing(t *testing.T) {
	write := pipelinedWrite(3)
	if n := testing.AllocsPerRun(3, func() {
		for range 3000 {
			write()
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkWrite(b *testing.B) {
	for _, clients := range []uint64{1, 1000} {
		b.Run("clients="+strconv.Itoa(int(clients)), func(b *testing.B) {
			write := pipelinedWrite(clients)
			for range b.N {
				write()
			}
		})
	}
}
