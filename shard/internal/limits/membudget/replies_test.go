package membudget

import (
	"math/rand/v2"
	"slices"
	"testing"

	"pegasus/netcore/loop"
)

func conn(i int) Conn { return Conn{Ref: loop.Ref{Slot: uint32(i), Gen: 1}} }

// A greedy connection starves no other: the others get their turn between two of its reads.
func TestConnectionsTakeTurns(t *testing.T) {
	const size = 100
	m := New(Limits{Replies: 12 * size, RepliesEach: 3 * size}) // nine reads at once, three of one connection
	var order []int
	ask := func(c int) {
		m.Wait(&Request{Conn: conn(c), Bytes: size, Done: func(ok bool) {
			if !ok {
				t.Error("refused")
			}
			order = append(order, c)
		}})
	}
	for range 50 {
		ask(0)
	}
	if len(order) != 3 {
		t.Fatalf("one connection has %d reads", len(order))
	}
	for c := 1; c < 5; c++ {
		for range 3 {
			ask(c)
		}
	}
	if !slices.Equal(order[3:], []int{1, 1, 1, 2, 2, 2}) {
		t.Fatalf("order %v", order)
	}
	for done := 0; done < len(order); done++ {
		m.Return(conn(order[done]), size)
	}
	// Waiting reads continue in turns.
	if want := []int{0, 3, 4, 0, 3, 4, 0, 3, 4, 0, 0}; !slices.Equal(order[9:20], want) {
		t.Errorf("then %v, want %v", order[9:20], want)
	}
	if s := m.Stats(); len(order) != 62 || s.Held != 0 || s.Waiting != 0 || len(m.conns) != 0 {
		t.Errorf("%d reads, %+v, %d connections", len(order), s, len(m.conns))
	}
}

// A large read waits for all the room that it needs, and small ones do not overtake it. One that is
// larger than the limit gets everything.
func TestLargeReadsAreNotOvertaken(t *testing.T) {
	m := New(Limits{Replies: 1000, RepliesEach: 250})
	if !m.Take(conn(1), 200) || !m.Take(conn(2), 200) {
		t.Fatal("no room in an empty memory")
	}
	got := false
	m.Wait(&Request{Conn: conn(3), Bytes: 5000, Done: func(ok bool) { got = ok }})
	if m.Take(conn(4), 1) || !m.UnderPressure() {
		t.Error("a small read overtakes the one whose turn it is")
	}
	m.Hold(conn(5), 200) // memory is scarce from here on, so even small replies are checked
	if !m.RoomForOne(conn(4), Guaranteed) || m.RoomForOne(conn(4), Guaranteed+1) {
		t.Error("a single record does not get exactly the guaranteed size")
	}
	m.Return(conn(5), 200)
	m.Return(conn(1), 200)
	if got {
		t.Error("room that is not there")
	}
	m.Return(conn(2), 200)
	if !got {
		t.Fatal("the large read still waits")
	}
	m.Return(conn(3), 5000)
	if !m.Take(conn(4), 1) || m.UnderPressure() {
		t.Error("the memory is not free again")
	}
}

// Reads of a connection that has ended get nothing, whether they wait or ask later.
func TestGone(t *testing.T) {
	m := New(Limits{Replies: 1000, RepliesEach: 250})
	m.Hold(conn(1), 800)
	granted, refused := 0, 0
	done := func(ok bool) {
		if ok {
			granted++
		} else {
			refused++
		}
	}
	m.Wait(&Request{Conn: conn(1), Bytes: 10, Done: done})
	m.Wait(&Request{Conn: conn(2), Bytes: 10, Done: done})
	m.Gone(conn(1))
	m.Return(conn(1), 800)
	m.Wait(&Request{Conn: conn(1), Bytes: 10, Done: done})
	if m.Take(conn(1), 1) || refused != 2 || granted != 1 {
		t.Errorf("%d granted, %d refused", granted, refused)
	}
	for i := range 2 * mostGone {
		m.Gone(conn(10 + i))
	}
	if len(m.gone) != mostGone || len(m.ended) != mostGone {
		t.Errorf("%d connections are remembered", len(m.gone))
	}
}

// Whatever comes and goes: reads never have more than their part, every read ends, and nothing is
// held in the end.
func TestAnyOrder(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		const limit = 1000
		m := New(Limits{Replies: limit, RepliesEach: limit / 4})
		type holder struct{ conn, bytes int }
		var held []holder
		var open []*Request
		reads, ended := 0, 0
		for step := 0; step < 400 || len(held) > 0 || len(open) > 0; step++ {
			c := rng.IntN(5)
			switch what := rng.IntN(6); {
			case step >= 400 || what < 2:
				if len(held) > 0 {
					i := rng.IntN(len(held))
					h := held[i]
					held = slices.Delete(held, i, i+1)
					m.Return(conn(h.conn), h.bytes)
				}
			case what == 2 && len(open) > 0:
				r := open[rng.IntN(len(open))]
				if !m.GiveUp(r) {
					t.Fatal("a read that waits cannot give up")
				}
				open = slices.DeleteFunc(open, func(o *Request) bool { return o == r })
				ended++
			default:
				bytes := 1 + rng.IntN(400)
				reads++
				if m.Take(conn(c), bytes) {
					held = append(held, holder{c, bytes})
					ended++
					break
				}
				r := &Request{Conn: conn(c), Bytes: bytes}
				r.Done = func(bool) {
					open = slices.DeleteFunc(open, func(o *Request) bool { return o == r })
					held = append(held, holder{c, bytes})
					ended++
				}
				open = append(open, r)
				m.Wait(r)
			}
			sum := 0
			for _, h := range held {
				sum += h.bytes
			}
			if s := m.Stats(); s.Held != int64(sum) || sum > limit*3/4 || s.Waiting != len(open) {
				t.Fatalf("seed %d, step %d: %+v, %d bytes held, %d wait", seed, step, s, sum, len(open))
			}
			if step > 10_000 {
				t.Fatalf("seed %d: %d reads wait for ever", seed, len(open))
			}
		}
		if s := m.Stats(); ended != reads || s.Held != 0 || len(m.conns) != 0 || len(m.turns) != 0 {
			t.Fatalf("seed %d: %d of %d reads ended, %+v", seed, ended, reads, s)
		}
	}
}

// Replies that wait for an earlier one must not keep it from being made.
func TestQueuedRepliesDoNotBlockTheEarliestRead(t *testing.T) {
	m := New(Limits{Replies: 100 * Free, RepliesEach: 50 * Free})
	m.Hold(conn(9), 30*Free)
	queued := m.QueuedTally()
	queued.Add(60 * Free)
	var granted []uint64
	for _, order := range []uint64{2, 1} {
		m.Wait(&Request{Conn: conn(1), Bytes: 30 * Free, Order: order, Done: func(bool) { granted = append(granted, order) }})
	}
	m.Return(conn(9), 30*Free)
	if !slices.Equal(granted, []uint64{1}) {
		t.Errorf("the reads %v run", granted)
	}
}

func TestReadKeepsItsTurnWhileItGrows(t *testing.T) {
	m := New(Limits{Replies: 1000, RepliesEach: 250})
	m.Hold(conn(1), 200)
	m.Wait(&Request{Conn: conn(2), Bytes: 700, Done: func(bool) { t.Error("both reads run") }})
	if !m.Extend(conn(1), 200, 700) || m.Stats().Held != 900 {
		t.Errorf("the only running read cannot grow: %+v", m.Stats())
	}
	m.Hold(conn(3), 200)
	if m.Extend(conn(1), 900, 1) || m.Stats().Held != 1100 {
		t.Errorf("it grows beyond the limit beside another reply: %+v", m.Stats())
	}
}
