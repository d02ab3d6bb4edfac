package shard

import (
	"testing"
	"time"

	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/disk"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/nodetest/fixture"
)

// admissionCase is a request that the admission rule must cover.
type admissionCase struct {
	name  string
	code  proto.Code
	args  func([]byte) []byte
	valid bool // the arguments can be executed
}

// admissionCases has every data operation and every Redis command that a primary evaluates. A
// request that is shed is never decoded, so the operations need no arguments.
func admissionCases(t *testing.T) (cases []admissionCase) {
	for code := proto.CodePut; code.IsData(); code++ {
		if code.IsRead() && code != proto.CodeClearScanner || code.IsAtomic() && code != proto.CodeDuplicate && code != proto.CodeBulkLoad {
			cases = append(cases, admissionCase{code.String(), code, fixture.NoArgs, false})
		}
	}
	for _, cmd := range redis.Commands() {
		if cmd.Group == "" || cmd.Route != redis.ToKeys {
			continue
		}
		words, _ := resp.Split(nil, []byte(redistest.Sample(t, cmd.Name, "t")))
		req, code := proto.RedisRequest{HashKey: []byte("t"), Commands: resp.AppendCommand(nil, words...)}, proto.CodeRedisRead
		if cmd.Writes(words) {
			code = proto.CodeRedisWrite
		}
		cases = append(cases, admissionCase{cmd.Name, code, req.AppendArgs, true})
	}
	return cases
}

// exhausted is a shard whose table has no time left on the loop.
type exhausted struct {
	*solo
	p *partition
}

func newExhausted(t *testing.T) exhausted {
	s := newSolo(t, disk.NewMem(1), "/log")
	e := exhausted{s, s.open(part0, newColdStore(nil, false))}
	s.finish()
	return e
}

// wait sends a request that arrived some time ago, checks that it waits, and then gives its table
// time. It returns the reply and the requests that were shed.
func (e exhausted) wait(t *testing.T, c admissionCase, from loop.Ref, age time.Duration) (code proto.ErrCode, shed [fairshare.Reasons]uint64) {
	t.Helper()
	var before fairshare.Stats
	e.seq++
	e.turn(func() {
		before, e.sh.ledger.ExtraTime = e.p.account.Stats(0), -time.Hour
		req := proto.Request{Framing: proto.FramingTHFT0, Code: c.code, GPID: part0, Seq: uint64(e.seq), TimeoutMS: 60_000, Args: c.args(nil)}
		e.sh.serve(session.Dest{Ref: from, Shard: 1, At: e.sh.turnStart() - int64(age)}, &req)
	})
	e.do(func() {
		mustWait := age == 0 || !c.code.IsWrite() // an expired write is shed without any time on the loop
		if waiting := e.p.account.Reads.Waiting + e.p.writes.Queue.Len(); mustWait && (waiting != 1 || e.ended == int(e.seq)) {
			t.Errorf("%s does not wait for its table's share of the loop", c.name)
		}
		e.sh.ledger.ExtraTime = time.Hour
	})
	e.finish()
	e.do(func() {
		after := e.p.account.Stats(0)
		for why := range shed {
			shed[why] = after.Shed[why] - before.Shed[why]
		}
		if after.Queued != 0 {
			t.Errorf("%s: %d requests are still counted as queued", c.name, after.Queued)
		}
	})
	reply := e.replies[e.seq]
	return reply.Code(), shed
}

var (
	openConn   = loop.Ref{Slot: 1, Gen: 1}
	closedConn = loop.Ref{Slot: 2, Gen: 1}
)

func TestEveryExpiredRequestIsShed(t *testing.T) {
	t.Parallel()
	e := newExhausted(t)
	for _, c := range admissionCases(t) {
		if code, shed := e.wait(t, c, openConn, time.Minute); code != proto.ErrBusy || shed[fairshare.Expired] != 1 {
			t.Errorf("%s: %v, shed %v", c.name, code, shed)
		}
	}
	if applied := e.p.committed.Upkeep().AppliedDecree(); applied > 1 {
		t.Errorf("shed writes have reached decree %d", applied)
	}
}

// A write is executed even if its client has disconnected without waiting for the reply.
func TestOnlyReadsOfClosedConnectionsAreShed(t *testing.T) {
	t.Parallel()
	e := newExhausted(t)
	e.sh.replies.Memory.Gone((&session.Dest{Ref: closedConn, Shard: 1}).Conn())
	for _, c := range admissionCases(t) {
		code, shed := e.wait(t, c, closedConn, 0)
		if c.valid && c.code.IsWrite() && code != proto.ErrOK {
			t.Errorf("%s: %v", c.name, code)
		}
		var want [fairshare.Reasons]uint64
		if c.code.IsRead() {
			want[fairshare.Abandoned] = 1
		}
		if shed != want {
			t.Errorf("%s: shed %v, want %v", c.name, shed, want)
		}
	}
}
