package redisserver

import (
	"bytes"
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

// startOnSpread sends a pipeline to a table with the spread layout, whose requests stay unanswered.
func startOnSpread(t *testing.T, pipeline string) *scriptedHost {
	t.Helper()
	h := &scriptedHost{fakeHost: newFakeHost(t, 1, proto.LayoutSpread)}
	h.conn = New(h.conn.server, h, 1, 1)
	if _, _, err := h.conn.Data(encode(strings.Split("select spread;"+pipeline, ";")...)); err != nil {
		t.Fatal(err)
	}
	h.out = bytes.TrimPrefix(h.out, okReply)
	return h
}

// reply answers the latest request, and returns the next one, if that follows.
func (h *scriptedHost) reply(code proto.ErrCode, text string) (next proto.RedisRequest) {
	h.t.Helper()
	n := len(h.sent)
	h.answer(h.sent[n-1], code, valueResult([]byte(text)))
	h.conn.Resume()
	if len(h.sent) > n {
		if err := next.DecodeArgs(h.sent[n].call.Args); err != nil || len(h.sent) > n+1 {
			h.t.Fatalf("%d further requests, %v", len(h.sent)-n, err)
		}
	}
	return next
}

func TestSpreadLayoutHoldsBackOnlyDependentCommands(t *testing.T) {
	t.Parallel()
	for pipeline, want := range map[string]int{
		"set a 1;set b 1;hset c f v;get d":          4,
		"del a;del b;unlink c":                      3,
		"set {q}job 1;rpush q job;zadd q 1 a":       3,
		"rpush q job;set a 1":                       2,
		"mget a b;mget c d;set e 1;get f":           4,
		"mset a 1 b 1;set c 1;get d":                3,
		"set job 1;rpush q job":                     1,
		"rpush args 1;rpush q job":                  1,
		"set job 1;zadd q 1 job":                    1,
		"set job 1;sadd q job":                      1,
		"zadd q 1 job;publish c x":                  1,
		"set data 1;del lock":                       1,
		"set a 1;mset b 1 c 1":                      1,
		"set a 1;multi;set b 1;exec":                1,
		"multi;set a 1;exec;del lock":               1,
		"mset a 1 b 1;get b":                        1,
		"mset a 1 b 1;set b 2":                      1,
		"mset a 1 b 1;watch b":                      1,
		"mget a b;set b 1":                          1,
		"get b;rename a b":                          1,
		"set b 1;mget a b":                          1,
		"set a 1;rpush q 1;set b 1;llen q":          1,
		"set data 1;getdel lock":                    1,
		"del data;delex lock ifeq me":               1,
		"set data 1;delifeq lock me":                1,
		"getdel data;del lock":                      1,
		"set data 1;expire lock 0":                  1,
		"set data 1;pexpireat lock 5000":            1,
		"set a 1;expire b 9;expireat c 99999999999": 3,
		"set a 1;sort_ro b by w*":                   1,
		"sort b get w*;set a 1":                     1,
		"sort b get w*;get a;sort c by w*":          3,
		"get a;sort b by w* store b":                1,
		"sort b by w* store b;get a":                1,
		"sort b by w* store b;watch a":              1,
		"multi;get a;get b;exec;multi;get b;exec":   2,
	} {
		if h := startOnSpread(t, pipeline); len(h.sent) != want {
			t.Errorf("%s: %d requests before any reply, want %d", pipeline, len(h.sent), want)
		}
	}
}

func TestWriteAcrossTagsWaitsForAReadInTheWritePath(t *testing.T) {
	t.Parallel()
	h := startOnSpread(t, "set a 1;get a")
	h.answer(h.sent[0], proto.ErrOK, valueResult(okReply))
	if _, _, err := h.conn.Data(encode("rename b a")); err != nil || len(h.sent) != 2 {
		t.Errorf("%d requests while the read is unanswered (%v)", len(h.sent), err)
	}
}

func TestRetryOfAWriteAcrossTagsRepeatsNoOtherWrite(t *testing.T) {
	t.Parallel()
	neighbor := "k"
	for proto.KeyHash([]byte(neighbor))%fakeParts != proto.KeyHash([]byte("a"))%fakeParts {
		neighbor += "k"
	}
	h := startOnSpread(t, "ping")
	h.ids, h.out = new(WriteIDs), nil
	if _, _, err := h.conn.Data(encode("rename a b", "incr "+neighbor, "incr "+neighbor)); err != nil || len(h.sent) != 3 {
		t.Fatalf("%d requests (%v)", len(h.sent), err)
	}
	h.answer(h.sent[1], proto.ErrOK, valueResult([]byte(":1\r\n")))
	h.answer(h.sent[2], proto.ErrOK, valueResult([]byte(":2\r\n")))
	if h.conn.calls.earlyResultBytes != 0 || h.conn.calls.window.inFlight != 1 {
		t.Errorf("%d requests count as unanswered, want only the first", h.conn.calls.window.inFlight)
	}
}

func TestWaitingWritesAreOneTransaction(t *testing.T) {
	t.Parallel()
	h := startOnSpread(t, "set a 1;rpush q 1;set b 2;rpush r 3")
	batch := h.reply(proto.ErrOK, "+OK\r\n")
	if !batch.Together || !batch.CrossTag || !bytes.Equal(batch.Commands, encode("rpush q 1", "set b 2", "rpush r 3")) {
		t.Fatalf("the second request is %+v", batch)
	}
	h.reply(proto.ErrOK, "*3\r\n:1\r\n+OK\r\n-WRONGTYPE\r\n")
	if got := string(h.out); got != "+OK\r\n:1\r\n+OK\r\n-WRONGTYPE\r\n" || h.conn.order.HasQueue() || h.conn.writeQueue.bytes != 0 {
		t.Errorf("replies %q; %d bytes are left", got, h.conn.writeQueue.bytes)
	}
}

func TestRefusedBatchIsSentOneByOne(t *testing.T) {
	t.Parallel()
	h := startOnSpread(t, "set a 1;rpush q 1;lpop r;lpop s")
	h.reply(proto.ErrOK, "+OK\r\n")
	if next := h.reply(proto.ErrACLDeny, ""); next.Together || next.CrossTag || !bytes.Equal(next.Commands, encode("rpush q 1")) {
		t.Fatalf("after the refusal: %+v", next)
	}
	if next := h.reply(proto.ErrOK, ":1\r\n"); !bytes.Equal(next.Commands, encode("lpop r")) {
		t.Fatalf("after the push: %+v", next)
	}
	h.reply(proto.ErrACLDeny, "")
	h.reply(proto.ErrOK, "$-1\r\n")
	if got := string(h.out); got != "+OK\r\n:1\r\n"+string(errorText(proto.ErrACLDeny))+"$-1\r\n" {
		t.Errorf("replies %q", got)
	}
}

func TestBatchWithAnUnknownOutcomeIsNotRepeated(t *testing.T) {
	t.Parallel()
	h := startOnSpread(t, "set a 1;rpush q 1;rpush r 1;rpush s 1")
	h.reply(proto.ErrOK, "+OK\r\n")
	if next := h.reply(proto.ErrTimeout, ""); next.Commands != nil || string(h.out) != "+OK\r\n" || h.closed == nil {
		t.Errorf("then %q was sent; replies %q; closed with %v", next.Commands, h.out, h.closed)
	}
}

// leavesHashTag is the reply for which redis.NeedsCrossTag is true.
const leavesHashTag = "-ERR the request uses keys of other hash tags, and must be sent with CrossTag; it had no effect\r\n"

func TestRequestThatLeavesItsHashTagIsResentOnce(t *testing.T) {
	t.Parallel()
	for _, pipeline := range []string{"sort a by w*", "sort_ro a get w*", "multi;sort a by w*;exec"} {
		h := startOnSpread(t, pipeline)
		h.out = nil
		if next := h.reply(proto.ErrOK, leavesHashTag); !next.CrossTag || len(h.out) > 0 {
			t.Fatalf("%s: the second request is %+v; replies %q", pipeline, next, h.out)
		}
		if next := h.reply(proto.ErrOK, leavesHashTag); next.Commands != nil || !h.conn.replies.isEmpty() {
			t.Errorf("%s: the third request is %+v", pipeline, next)
		}
	}
}

func TestTransactionWithATableCommandCrossesTags(t *testing.T) {
	t.Parallel()
	h := startOnSpread(t, "multi;dbsize;exec;set a 1")
	var req proto.RedisRequest
	if len(h.sent) != 1 || req.DecodeArgs(h.sent[0].call.Args) != nil || !req.CrossTag {
		t.Errorf("%d requests, the first is %+v; replies %q", len(h.sent), req, h.out)
	}
}
