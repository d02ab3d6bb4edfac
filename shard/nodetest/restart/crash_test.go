package restart

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
	"pegasus/shard"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// writer puts rising numbers into keys of its own and remembers the last one acknowledged for each.
type writer struct {
	id    int
	acked map[string]int // key -> number
	sent  map[string]int
	acks  atomic.Int64 // in the current run
}

// startWriters runs the writers in wg, and waits until each has a batch of acknowledgements.
func startWriters(t *testing.T, wg *sync.WaitGroup, writers []*writer, addr string, partitions int32) {
	t.Helper()
	for _, w := range writers {
		w.acks.Store(0)
		wg.Go(func() {
			if err := w.run(addr, partitions); err != nil {
				t.Error(err)
			}
		})
	}
	for _, w := range writers {
		testenv.Eventually(t, "writes are acknowledged", func() bool { return w.acks.Load() >= 32 || t.Failed() })
	}
}

// run writes until the connection ends.
func (w *writer) run(addr string, partitions int32) error {
	cl, err := fixture.TryDial(addr)
	if err != nil {
		return err
	}
	defer cl.Conn.Close()
	type sent struct {
		key string
		n   int
	}
	inFlight := map[int32]sent{}
	for i := 0; ; i++ {
		for len(inFlight) < 32 {
			key := fmt.Sprintf("w%d-%d", w.id, i%50)
			i++
			w.sent[key]++
			g, h := fixture.PartOf(1, partitions, key)
			value := fmt.Sprintf("%d %s", w.sent[key], stuffing)
			inFlight[cl.Add(proto.CodePut, g, h, fixture.PutArgs(key, "s", value))] = sent{key, w.sent[key]}
		}
		if _, err := cl.Conn.Write(cl.Out); err != nil {
			return nil
		}
		cl.Out = cl.Out[:0]
		for range 16 {
			r, err := cl.Read()
			if _, closing := r.ClosingNotice(); err != nil || closing {
				return nil
			}
			s, ok := inFlight[r.Seq]
			if !ok {
				return fmt.Errorf("reply to %d, which is not in flight", r.Seq)
			}
			delete(inFlight, r.Seq)
			if r.Code() == proto.ErrOK {
				w.acked[s.key] = max(w.acked[s.key], s.n)
				w.acks.Add(1)
			}
		}
	}
}

var stuffing = string(make([]byte, 300))

// A process that is killed under load comes back with everything that it acknowledged, also with another number of shards.
func TestKilledNodeKeepsWhatItAcknowledged(t *testing.T) {
	const partitions = 6
	meta := fixture.NewFakeMeta(t)
	dir := t.TempDir()
	writers := make([]*writer, 4)
	for i := range writers {
		writers[i] = &writer{id: i, acked: map[string]int{}, sent: map[string]int{}}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	shards := []int{2, 3, 1, 2, 2, 4}
	if fixture.RaceEnabled || testing.Short() {
		shards = shards[:3]
	}
	made := false
	for round, n := range shards {
		addr, kill := fixture.StartChild(t, meta, dir, n)
		if !made {
			made = true
			meta.Table(1, partitions, nil)
		}
		fixture.WaitServed(t, addr, partitions)
		verifyAcked(t, addr, partitions, writers, fmt.Sprintf("round %d", round))
		var wg sync.WaitGroup
		startWriters(t, &wg, writers, addr, partitions)
		time.Sleep(time.Duration(200+rng.IntN(300)) * time.Millisecond) // the load, not a synchronisation
		kill()
		wg.Wait()
		if t.Failed() {
			return
		}
	}
	opts := nodetest.ChildOptions(fixture.ChildOrders{Dir: dir, Meta: meta.Addr(), Shards: 2, Port: heldport.Take(t, 3)})
	node, err := shard.Start(opts)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := node.Stop(fixture.Within(t)); err != nil {
			t.Error(err)
		}
	}()
	fixture.WaitServed(t, opts.Listen, partitions)
	verifyAcked(t, opts.Listen, partitions, writers, "at the end")
	total := 0
	for _, w := range writers {
		for _, n := range w.acked {
			total += n
		}
	}
	if total < 100 {
		t.Errorf("only %d writes were acknowledged", total)
	}
}

func verifyAcked(t *testing.T, addr string, partitions int32, writers []*writer, when string) {
	t.Helper()
	cl := fixture.DialNode(t, addr)
	for _, w := range writers {
		for key, n := range w.acked {
			v, _ := cl.Get(1, partitions, key, "s")
			var got int
			fmt.Sscan(v, &got)
			// Later writes may have been done without having been acknowledged, earlier ones must not be back.
			if got < n || got > w.sent[key] {
				t.Fatalf("%s: %s is %d; %d was acknowledged, %d sent", when, key, got, n, w.sent[key])
			}
		}
	}
}
