package redisserver

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// halfClose passes a pipeline, waits, and ends the input. It returns the input that is left.
func (h *failoverHost) halfClose(pipeline string, wait time.Duration) []byte {
	input := encode(strings.Split(pipeline, ";")...)
	n, _, _ := h.conn.Data(input)
	h.pass(wait)
	h.conn.PeerEnded()
	return input[n:]
}

// serveRest lets the primary work until the connection closes, and returns the words of its output.
func (h *failoverHost) serveRest(input []byte) string {
	h.t.Helper()
	for consumed, end := false, h.now+int64(time.Minute); h.closed == nil; h.step() {
		if h.now > end {
			h.t.Fatalf("the connection stays open, with the output %q", h.out)
		}
		if !h.held && len(input) > 0 {
			n, _, _ := h.conn.Data(input)
			input = input[n:]
		}
		if len(input) == 0 && !consumed {
			consumed = true
			h.conn.InputConsumed()
		}
		h.execute(len(h.arrived))
		h.reply(len(h.executed))
	}
	h.conn.Closed()
	h.expectReleased()
	return strings.Join(strings.Fields(string(h.out)), " ")
}

func TestCommandsBeforeTheEndOfInputAreAnswered(t *testing.T) {
	t.Parallel()
	for pipeline, want := range map[string]string{
		strings.Repeat("set k v;", 5000) + "ping": strings.Repeat("+OK ", 5000) + "+PONG",
		"eval \"return 1\" 0;incr a;strlen a":     ":1 :1 :1",
		"watch a;multi;incr a;exec;incr a":        "+OK +OK +QUEUED *1 :1 :2",
		"set job 1;rpush q job;blpop q 0;incr a":  "+OK :1 *2 $1 q $3 job :1",
		"set a 1;dbsize;incr a":                   "+OK :1 :2",
		"incr a;blpop q 0;incr a":                 ":1", // as in Redis
	} {
		h := newFailoverHost(t, 1)
		if got := h.serveRest(h.halfClose(pipeline, 0)); got != want {
			t.Errorf("%.40s: got %.80q, want %.80q", pipeline, got, want)
		}
	}
}

func TestOnlyWritesAreExecutedAfterAReset(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	h.reset = true
	h.conn.PeerEnded()
	got := h.serveRest(encode("incr a", "strlen a", "mget a b", "dbsize", "multi", "incr a", "strlen a", "exec"))
	if want := ":1 " + strings.Repeat("-ERR the client has disconnected ", 3) + "+OK +QUEUED +QUEUED *2 :2 :1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHalfClosedConnectionRetriesWhileThePartitionServes(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*failoverHost){
		"rejected IDs": func(h *failoverHost) {
			for _, receipts := range h.receipts {
				receipts.Forget(h.Time().Add(time.Hour).UnixMicro())
			}
		},
		"overload":     func(h *failoverHost) { h.answer(&take(&h.arrived, 1)[0].event, proto.ErrBusy, nil) },
		"lost replies": func(h *failoverHost) { h.execute(5); h.disconnect() },
		"stale route":  (*failoverHost).failOver,
		"slow primary": func(h *failoverHost) { h.pass(3 * time.Second) },
	} {
		h, want := newFailoverHost(t, 1), ""
		for i := range 2 * initialWindow {
			want += fmt.Sprint(":", i+1, " ")
		}
		rest := h.halfClose(strings.Repeat("incr k;", 2*initialWindow)+"ping", 0)
		fault(h)
		if h.serveRest(rest) != want+"+PONG" || h.closed != io.EOF {
			t.Errorf("%s: got %q, and then %v", name, h.out, h.closed)
		}
	}
}

func TestDepartedClientDoesNotWaitOutAFailover(t *testing.T) {
	t.Parallel()
	outages := map[string]func(*failoverHost){
		"silent": func(h *failoverHost) { h.pass(100 * time.Millisecond) },
		"killed": (*failoverHost).disconnect,
		"refusing": func(h *failoverHost) {
			for _, a := range take(&h.arrived, len(h.arrived)) {
				h.answer(&a.event, proto.ErrInvalidState, nil)
			}
		},
	}
	for name, outage := range outages {
		for _, pipeline := range []string{"incr k", "multi;incr k;exec", "strlen k;incr k", "blmove q {q}p left left 0", strings.Repeat("incr k;", 3000) + "ping"} {
			for wait, lasts := range map[time.Duration]time.Duration{0: 2 * stuckAfter, minClientTimeout: 0} {
				h := newFailoverHost(t, 1)
				rest := h.halfClose(pipeline, wait)
				for end := h.now + int64(lasts); h.now <= end; h.step() {
					outage(h)
				}
				h.failOver()
				h.serveRest(rest)
				for _, a := range h.sent {
					if a.address == h.address() {
						t.Fatalf("%s, %.20s, ended after %v: the new primary got a request", name, pipeline, wait)
					}
				}
			}
		}
	}
}

// The end of a long input arrives late, while its commands are being answered.
func TestClientThatGetsRepliesHasNotTimedOut(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	h.submit("incr k;incr k")
	h.pass(stuckAfter / 2)
	h.execute(1)
	h.reply(1)
	h.conn.PeerEnded()
	h.pass(2 * stuckAfter)
	if got := h.serveRest(encode("incr k")); got != ":1 :2 :3" {
		t.Errorf("got %q", got)
	}
}

// A primary that waits for a failed secondary answers late, without a refusal.
func TestTimedOutClientStartsNothingAfterAStall(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	rest := h.halfClose("set job 1;rpush q job", 500*time.Millisecond)
	h.pass(stuckAfter)
	if got := h.serveRest(rest); got != "+OK" || len(h.sent) != 1 || h.closed != ErrStoppedByOutage {
		t.Errorf("got %q after %d requests, and then %v", got, len(h.sent), h.closed)
	}
}

func TestTimedOutClientStartsNothingAfterALaterStall(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	rest := h.halfClose("set job 1;rpush q job;strlen job;set job 2", 500*time.Millisecond)
	h.execute(1)
	h.reply(1)
	n, _, _ := h.conn.Data(rest)
	h.pass(2 * stuckAfter)
	sent := len(h.sent)
	got := h.serveRest(rest[n:])
	if len(h.sent) != sent || h.closed != ErrStoppedByOutage {
		t.Errorf("got %q after %d more requests, and then %v", got, len(h.sent)-sent, h.closed)
	}
}

// A script runs although the wait for storing it has timed out.
func TestScriptsOfADepartedClientDoNotWaitOutAFailover(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	rest := h.halfClose(`multi;eval "return 1" 0;eval "return 2" 0;eval "return 3" 0;incr k;exec`, 0)
	for end := h.now + int64(2*stuckAfter); h.now <= end; h.step() {
		n, _, _ := h.conn.Data(rest)
		rest = rest[n:]
	}
	h.failOver()
	got := h.serveRest(rest)
	if slices.ContainsFunc(h.sent, func(a attempt) bool { return a.address == h.address() }) {
		t.Errorf("the new primary got a request, and the client %q", got)
	}
}

func TestDepartedClientWaitsBrieflyForTheFirstRoutes(t *testing.T) {
	t.Parallel()
	for wait, want := range map[time.Duration]string{stuckAfter / 2: "+OK :2", 2 * stuckAfter: ""} {
		h := newFailoverHost(t, 1)
		h.mu.Lock() // the meta server does not answer
		h.conn.db.switchTo(0, "new")
		rest := h.halfClose("set k 1;incr k", 0)
		h.pass(wait)
		n, _, _ := h.conn.Data(rest)
		h.mu.Unlock()
		testenv.Eventually(t, "the routes are known", h.conn.db.knowsLayout)
		if got := h.serveRest(rest[n:]); got != want {
			t.Errorf("routes after %v: got %q, want %q", wait, got, want)
		}
	}
}

func TestAbandonedReadsEndWithTheirConnection(t *testing.T) {
	t.Parallel()
	for pipeline, closes := range map[string]bool{"strlen k": true, "incr k": false} {
		h := newFailoverHost(t, 1)
		h.halfClose(pipeline, abandonedAfter)
		h.conn.InputConsumed()
		if (h.closed != nil) != closes {
			t.Errorf("%s: closed with %v", pipeline, h.closed)
		}
	}
}

func TestBlockingCommandThatCannotTryItsKeyIsNotAnsweredWithNil(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"blpop q 1", "blmove q {q}p left left 1", "bzpopmin q 1", "xreadgroup group g me block 1000 streams q >", "xread block 1000 streams q 0"} {
		h := newQueueHost(t, 0)
		h.refusal = func(proto.GPID) proto.ErrCode { return proto.ErrNotEnoughMember }
		if got := h.lastReply(command); !strings.HasPrefix(got, "-LOADING") {
			t.Errorf("%s: got %q", command, got)
		}
	}
}

// crossingHost is a spread table whose homes wait for a participant.
type crossingHost struct {
	*scriptedHost
	silence   time.Duration
	cancelled map[int32]bool
}

func (h *crossingHost) Cancel(seq int32) { h.cancelled[seq] = true }

func (h *crossingHost) Silence() time.Duration { return h.silence }

func (h *crossingHost) pass(d time.Duration) {
	for end := h.now + int64(d); h.now < end; {
		h.step()
	}
}

// departFromSpread sends a pipeline, waits, and ends the input.
func departFromSpread(t *testing.T, pipeline string, wait, silence time.Duration) *crossingHost {
	h := &crossingHost{&scriptedHost{fakeHost: newFakeHost(t, 1, proto.LayoutSpread)}, silence, map[int32]bool{}}
	h.ids, h.now = new(WriteIDs), 1
	h.conn = New(h.conn.server, h, 1, 1)
	_, _, _ = h.conn.Data(encode(strings.Split("select spread;"+pipeline, ";")...))
	h.pass(wait)
	h.conn.PeerEnded()
	return h
}

var crossingWrites = []string{"mset a 1 b 1", "get c;rename a b", "multi;incr a;incr b;exec", "blmove a b left left 0"}

// The home of a transaction retries until its request is cancelled.
func TestWriteAcrossTagsIsCancelledForADepartedClient(t *testing.T) {
	t.Parallel()
	const timeout = 100 * time.Millisecond
	for name, tc := range map[string]struct{ wait, silence, open time.Duration }{
		"timeout":              {timeout, timeout, 0},
		"half-close":           {0, 0, stuckAfter},
		"end of long pipeline": {timeout, 0, stuckAfter - timeout},
	} {
		for _, pipeline := range crossingWrites {
			h := departFromSpread(t, pipeline, tc.wait, tc.silence)
			h.pass(tc.open - time.Millisecond)
			if len(h.cancelled) > 0 {
				t.Errorf("%s, %s: it was cancelled early", name, pipeline)
			}
			h.pass(minClientTimeout + 2*time.Millisecond)
			write := h.sent[slices.IndexFunc(h.sent, func(e *event) bool { return e.call.Code.IsWrite() })]
			if len(h.cancelled) != 1 || !h.cancelled[write.call.Seq] || h.closed != nil {
				t.Errorf("%s, %s: cancelled %v; closed with %v", name, pipeline, h.cancelled, h.closed)
			}
			h.answer(write, proto.ErrBusy, nil) // the home has ended it
			sent := len(h.sent)
			h.pass(stuckAfter)
			if len(h.sent) > sent {
				t.Errorf("%s, %s: it was sent again", name, pipeline)
			}
		}
	}
}

// A home reports the failover of a participant as overload.
func TestWriteAcrossTagsIsNotRepeatedForAClientThatHasTimedOut(t *testing.T) {
	t.Parallel()
	for _, pipeline := range crossingWrites {
		h := departFromSpread(t, pipeline, minClientTimeout, 0)
		sent := len(h.sent)
		for _, e := range h.sent {
			h.answer(e, proto.ErrBusy, nil)
		}
		h.pass(stuckAfter / 2)
		for _, e := range h.sent[sent:] {
			if e.call.Code.IsWrite() {
				t.Errorf("%s was sent again", pipeline)
			}
		}
	}
}
