package shard

import (
	"strconv"
	"testing"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/nodetest/fixture"
)

// Serving costs what a request costs apart from sockets and storage: frame, admission, the turn, the reply. One operation is
// one request.

func benchmarkServe(b *testing.B, code proto.Code, args func([]byte) []byte, write bool) {
	for _, perTurn := range []int{1, 16, 64} {
		b.Run("turn="+strconv.Itoa(perTurn), func(b *testing.B) {
			h := newHot(b, code, args, perTurn)
			b.ReportAllocs()
			b.ResetTimer()
			h.rounds(b, perTurn, func() bool {
				h.serve()
				return !write || h.commit(b)
			})
		})
	}
}

// rounds runs round, which is n operations, until the benchmark has enough. A round that says false waits for room in the log,
// which is made outside the measured time.
func (h *hot) rounds(b *testing.B, n int, round func() bool) {
	for done := 0; done < b.N; {
		h.do(func() {
			b.StartTimer()
			for ok := true; ok && done < b.N; done += n {
				ok = round()
				h.replied()
			}
			b.StopTimer()
		})
		h.sync()
		for h.deliverOne() {
		}
		clear(h.replies)
	}
}

// commit completes a log write; only what the loop does of it is measured.
func (h *hot) commit(b *testing.B) bool {
	b.StopTimer()
	h.sh.log.Start()
	write := h.write
	if write == nil {
		return false
	}
	h.write = nil
	write()
	b.StartTimer()
	(&logWritten{}).deliver(h.sh)
	h.work()
	return true
}

func BenchmarkServeGet(b *testing.B) {
	benchmarkServe(b, proto.CodeGet, fixture.KeyArgs("hash", "sort"), false)
}

// BenchmarkServeGetLoggedIn is BenchmarkServeGet for a client with rights of its own.
func BenchmarkServeGetLoggedIn(b *testing.B) {
	for _, perTurn := range []int{1, 16, 64} {
		b.Run("turn="+strconv.Itoa(perTurn), func(b *testing.B) {
			h := newHot(b, proto.CodeGet, fixture.KeyArgs("hash", "sort"), perTurn)
			h.logIn()
			b.ReportAllocs()
			b.ResetTimer()
			h.rounds(b, perTurn, func() bool {
				h.serve()
				return true
			})
		})
	}
}

// BenchmarkServePut includes the append to the log and the commit, not the write of the log.
func BenchmarkServePut(b *testing.B) {
	benchmarkServe(b, proto.CodePut, fixture.PutArgs("hash", "sort", string(make([]byte, 100))), true)
}

// In a partition with Redis collections a put is queued and looks up the head of its key.
func BenchmarkServePutBesideRedisKeys(b *testing.B) {
	const perTurn = 64
	h := newHot(b, proto.CodePut, fixture.PutArgs("hash", "sort", string(make([]byte, 100))), perTurn)
	h.do(func() { h.sh.partitions[proto.GPID{App: 1}].env.NoteRedisHead() })
	b.ReportAllocs()
	b.ResetTimer()
	h.rounds(b, perTurn, func() bool {
		h.serve()
		return h.commit(b)
	})
}

func BenchmarkServeIncr(b *testing.B) {
	benchmarkServe(b, proto.CodeIncr, fixture.IncrArgs("hash", "sort", 1), true)
}

// BenchmarkForward is one frame's way through the batch to the owner and its reply's way back, without the two wake-ups.
func BenchmarkForward(b *testing.B) {
	for _, perTurn := range []int{1, 64} {
		b.Run("turn="+strconv.Itoa(perTurn), func(b *testing.B) {
			h := newHot(b, proto.CodeGet, fixture.KeyArgs("hash", "sort"), perTurn)
			b.ReportAllocs()
			h.do(func() {
				forwards := session.NewForwards(1, 2)
				b.ResetTimer()
				for n := 0; n < b.N; n += perTurn {
					for _, f := range h.frames {
						forwards.Add(0, &session.Dest{Ref: loop.Ref{Slot: 1, Gen: 1}, At: h.sh.turnStart()}, false, f)
					}
					(*requestBatch)(forwards.Take(0)).deliver(h.sh)
					h.work()
					h.sh.replies.Deliver(h.sh.replies.Take(1))
				}
				b.StopTimer()
			})
		})
	}
}

// BenchmarkCommit answers a window of mutations that was logged in one write.
func BenchmarkCommit(b *testing.B) {
	for _, window := range []int{16, 2048} {
		b.Run("window="+strconv.Itoa(window), func(b *testing.B) {
			h := newHot(b, proto.CodePut, fixture.PutArgs("hash", "sort", "value"), 1)
			b.ReportAllocs()
			b.ResetTimer()
			h.rounds(b, window, func() bool {
				b.StopTimer()
				for range window {
					h.serve()
				}
				return h.commit(b)
			})
		})
	}
}
