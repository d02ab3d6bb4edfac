package writepath

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/internal/request/session"
)

// sheddingReplica numbers its writes from 1, and collects the refusals.
type sheddingReplica struct {
	*replica
	replies session.Replies
	writes  uint64
}

func newSheddingReplica(t *testing.T) *sheddingReplica {
	r := &sheddingReplica{replica: newReplica(t, rand.New(rand.NewPCG(1, 1))), replies: session.NewReplies(session.Config{Shards: 2})}
	r.w.Shard.Replies = &r.replies
	return r
}

func (r *sheddingReplica) set(link uint32, connection, until int64, value []byte) {
	key := []byte("k")
	req := proto.RedisRequest{HashKey: key, Commands: resp.AppendCommand(nil, []byte("set"), key, value), Connection: connection}
	r.writes++
	r.w.Write(&session.Call{
		Dest: session.Dest{Ref: loop.Ref{Slot: link}, Shard: 1, Until: until},
		To:   proto.ReplyTo{Code: proto.CodeRedisWrite, Seq: r.writes},
	}, proto.CodeRedisWrite, req.AppendArgs(nil))
}

func (r *sheddingReplica) expectBusy(want ...int32) {
	r.t.Helper()
	var got []int32
	for batch := r.replies.Take(1); batch != nil; {
		_, frame, _, ok := batch.Next()
		if !ok {
			break
		}
		var reply proto.Reply
		if _, _, err := proto.ParseReply(frame, len(frame), &reply); err != nil || reply.Code() != proto.ErrBusy {
			r.t.Fatalf("reply %v, %v", reply.Code(), err)
		}
		got = append(got, reply.Seq)
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("writes %v were refused, want %v", got, want)
	}
}

// drain executes the queue and returns the numbers of the executed writes.
func (r *sheddingReplica) drain() (executed []uint64) {
	for r.w.Queue.Len() > 0 {
		r.w.Evaluate()
		r.runLaneJobs()
		for r.Propose(); len(r.proposed) > 0; r.commit() {
			for _, op := range r.proposed[0].Ops {
				executed = append(executed, op.Call.To.Seq)
			}
		}
	}
	return executed
}

func TestExpiredWriteIsShedWithTheLaterWritesOfItsConnection(t *testing.T) {
	r := newSheddingReplica(t)
	r.set(1, 7, 200, nil)
	r.set(1, 7, 50, nil)  // expires
	r.set(1, 8, 200, nil) // another client behind the same relay
	r.set(2, 7, 200, nil) // a client of another server
	r.set(1, 7, 200, nil)
	r.set(0, 0, 0, nil) // no deadline
	r.now = 100
	if executed := r.drain(); !slices.Equal(executed, []uint64{1, 3, 4, 6}) {
		t.Errorf("writes %v were executed", executed)
	}
	r.expectBusy(2, 5)
	if s := r.w.Flow.Stats(r.now); s.Shed[fairshare.Expired] != 2 || s.Queued != 0 || s.Waits != 2 {
		t.Errorf("account: %+v", s)
	}
}

func TestWriteExpiresOnceWhileTheQueueWaitsForALane(t *testing.T) {
	r := newSheddingReplica(t)
	r.set(1, 1, 50, nil)
	r.set(1, 2, 200, nil)
	r.w.Queue.Reading = true
	r.timer()
	if r.w.Flow.Stats(r.now).Queued != 2 {
		t.Errorf("account: %+v", r.w.Flow.Stats(r.now))
	}
	r.now = 100
	r.timer()
	r.expectBusy(1)
	r.timer()
	r.w.FailQueue(proto.ErrBusy)
	r.expectBusy(2)
	if s := r.w.Flow.Stats(r.now); s.Queued != 0 || s.Waits != 2 || s.Waited != 200 {
		t.Errorf("account: %+v", s)
	}
}

func TestQueueReservesItsMemory(t *testing.T) {
	r := newSheddingReplica(t)
	budget := membudget.New(membudget.Limits{Total: 1 << 20})
	r.w.Shard.Memory = budget
	for range 3 {
		r.set(1, 1, 0, make([]byte, 150<<10))
	}
	r.expectBusy(3)
	r.drain()
	if held, s := budget.Usage(membudget.Requests).Held, r.w.Flow.Stats(0); held != 0 || s.Shed[fairshare.NoMemory] != 1 {
		t.Errorf("%d bytes are held; account: %+v", held, s)
	}
}

func TestRefusalExtendsToLaterWritesOfItsConnection(t *testing.T) {
	r := newSheddingReplica(t)
	r.w.Shard.MaxQueued = 1
	r.set(1, 7, math.MaxInt64, nil)
	r.set(1, 7, math.MaxInt64, nil)
	r.drain()
	r.set(1, 7, math.MaxInt64, nil)
	r.expectBusy(2, 3)
	if shed := r.w.Flow.Stats(r.now).Shed; shed[fairshare.QueueFull] != 2 {
		t.Errorf("shed: %v", shed)
	}
	r.now += int64(refusalPeriod)
	r.set(1, 7, math.MaxInt64, nil)
	r.timer()
	if len(r.w.Queue.recentRefusals) > 0 || !slices.Equal(r.drain(), []uint64{4}) {
		t.Error("the repeated write was not executed")
	}
}

func TestQueueIsShortenedAfterWritesHaveExpired(t *testing.T) {
	r := newSheddingReplica(t)
	for connection := range int64(10) {
		r.set(1, connection, int64(time.Second), nil)
	}
	r.set(2, 1, math.MaxInt64, nil)
	r.now = int64(2 * time.Second)
	r.timer()
	r.expectBusy(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11)
}

func TestThrottledWriteIsNotOvertaken(t *testing.T) {
	r := newSheddingReplica(t)
	large := proto.Request{Code: proto.CodeRedisWrite, Args: (&proto.RedisRequest{Connection: 7}).AppendArgs(nil)}
	r.w.Throttled(session.Dest{Ref: loop.Ref{Slot: 1}, Shard: 1}, &large, time.Second)
	r.now = int64(time.Second)
	r.set(1, 7, math.MaxInt64, nil)
	r.set(1, 8, math.MaxInt64, nil)
	r.expectBusy(1)
	if shed := r.w.Flow.Stats(r.now).Shed; shed != [fairshare.Reasons]uint64{} {
		t.Errorf("throttled writes count as shed: %v", shed)
	}
}

func TestWriteExpiresWhileItsJobWaitsForAWorker(t *testing.T) {
	r := newSheddingReplica(t)
	r.now = 1
	r.set(1, 1, 100, make([]byte, 2*commandBudget<<10))
	r.set(2, 2, 0, []byte("v"))
	r.w.Evaluate()
	job := r.lane[0].(readlane.Sheddable)
	if _, obsolete := job.Obsolete(r.now); obsolete {
		t.Fatal("the job is obsolete before its deadline")
	}
	r.now = 101
	r.w.Evaluate()
	why, obsolete := job.Obsolete(r.now)
	if !obsolete {
		t.Fatal("the job outlasts its deadline")
	}
	job.CountShed(why)
	r.lane[0].Refuse(proto.ErrBusy)
	r.lane = nil
	if executed := r.drain(); !slices.Equal(executed, []uint64{2}) {
		t.Errorf("writes %v were executed", executed)
	}
	r.expectBusy(1)
}
