package session

import (
	"strings"
	"testing"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
)

// gone is a loop whose sessions have all ended.
type gone struct{}

func (gone) Session(loop.Ref) *loop.Session { return nil }

func newReplies(shard proto.ShardID) *Replies {
	r := NewReplies(Config{Shard: shard, Shards: 2, Clock: func() int64 { return 5000 }})
	r.Sessions = gone{}
	return &r
}

func getFrame(seq int32) []byte {
	frame, mark := proto.AppendRequest(nil, proto.CodeGet, proto.GPID{App: 1, Part: seq}, seq, 1000, 0)
	return proto.FinishRequest(frame, mark)
}

// Requests arrive at the shard that owns their partition as they came, and so do the replies at the
// sessions that wait for them.
func TestThereAndBack(t *testing.T) {
	forwards := NewForwards(0, 2)
	for i := range int32(3) {
		forwards.Add(1, &Dest{Ref: loop.Ref{Slot: uint32(i), Gen: 7}, Known: i == 1, At: 42}, false, getFrame(i))
	}
	forwards.Add(1, &Dest{At: 42}, false, []byte("not a frame"))
	requests := forwards.Take(1)
	if forwards.Take(1) != nil || forwards.Take(0) != nil {
		t.Error("there is a batch for a shard that nothing came for")
	}
	owner := newReplies(1)
	var req proto.Request
	for i := range int32(3) {
		d, ok := requests.Next(&req)
		if want := (Dest{Ref: loop.Ref{Slot: uint32(i), Gen: 7}, Known: i == 1, At: 42}); !ok || d != want || req.GPID.Part != i {
			t.Fatalf("request %d: %+v for %v, want %+v", i, d, req.GPID, want)
		}
		c := (Call{Dest: d, To: req.ReplyTo()})
		switch i {
		case 0:
			text := "result"
			owner.Answer(&c, &text)
		case 1:
			owner.Silence(&c.Dest)
		default:
			owner.Fail(&c, proto.ErrBusy)
		}
	}
	if d, ok := requests.Next(&req); ok {
		t.Errorf("bytes that are no frame are a request to %+v", d)
	}
	requests.Release()
	if n := owner.Failures.Reads[proto.ErrBusy]; n != 1 {
		t.Errorf("%d refusals are counted", n)
	}
	replies := owner.Take(0)
	for i, want := range []struct {
		served bool
		code   proto.ErrCode
	}{{true, proto.ErrOK}, {}, {false, proto.ErrBusy}} {
		ref, bytes, served, ok := replies.Next()
		if !ok || ref.Slot != uint32(i) || served != want.served || (len(bytes) == 0) != (i == 1) {
			t.Fatalf("reply %d: to %v, %d bytes, served %v", i, ref, len(bytes), served)
		}
		if len(bytes) == 0 {
			continue
		}
		var r proto.Reply
		if n, _, err := proto.ParseReply(bytes, len(bytes), &r); err != nil || n != len(bytes) || r.Seq != int32(i) || r.Code() != want.code {
			t.Errorf("reply %d: %+v, %v", i, r, err)
		}
	}
	if _, _, _, ok := replies.Next(); ok {
		t.Error("there is one reply too many")
	}
	replies.Release()
}

// A traced request sends its explanation to the requester of the trace, even if it is rejected, and
// the trace then ends.
func TestTraces(t *testing.T) {
	r := newReplies(0)
	asker := Call{Dest: Dest{Shard: 1}}
	for i := range uint32(MaxTraces) {
		if id := r.BeginTrace(&asker); id != i+1 {
			t.Fatalf("trace %d is called %d", i+1, id)
		}
	}
	if id := r.BeginTrace(&asker); id != 0 {
		t.Fatalf("more than %d traces", MaxTraces)
	}
	r.Fail(&Call{Dest: Dest{Trace: 2, At: 1000}, To: proto.ReplyTo{Code: proto.CodePut}}, proto.ErrBusy)
	r.Silence(&Dest{Trace: 3})
	r.EndTrace(1, "took long")
	if n := r.Traces(); n != MaxTraces-3 {
		t.Errorf("%d traces are under way", n)
	}
	told := r.Take(1)
	for _, want := range []string{"put refused with ERR_BUSY after 4µs", "not answered", "took long"} {
		_, bytes, _, _ := told.Next()
		if !strings.Contains(string(bytes), want) {
			t.Errorf("told %q, want %q", bytes, want)
		}
	}
}

func TestEveryEndOfAWriteReleasesItsReservation(t *testing.T) {
	for name, end := range map[string]func(*Replies, *Call){
		"answered": func(r *Replies, c *Call) { r.Answer(c, new(string)) },
		"failed":   func(r *Replies, c *Call) { r.Fail(c, proto.ErrTimeout) },
		"silenced": func(r *Replies, c *Call) { r.Silence(&c.Dest) },
	} {
		for from := range proto.ShardID(2) {
			r, queued := newReplies(0), Call{Dest: Dest{Shard: from}}
			r.Memory = membudget.New(membudget.Limits{Replies: 64 << 20})
			if !r.Reserve(&queued, 1<<20) || r.Memory.Stats().Held != 1<<20 {
				t.Fatalf("nothing is reserved: %+v", r.Memory.Stats())
			}
			inMutation := queued
			end(r, &inMutation)
			if r.Memory.Stats().Held != 0 {
				t.Errorf("%s for shard %d: %+v", name, from, r.Memory.Stats())
			}
		}
	}
}
