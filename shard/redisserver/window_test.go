package redisserver

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
)

// queueHost is a primary that executes one request after another, and sheds those that wait too
// long. It replies with the number of requests that it has executed.
type queueHost struct {
	*fakeHost
	cost func(executed int) time.Duration
	// refusal answers a request at once, unless it is ERR_OK.
	refusal func(proto.GPID) proto.ErrCode

	queue    []queuedRequest
	executed int
	requests int
	longest  int // length of the queue
}

type queuedRequest struct {
	event
	until int64
}

// silence is the refusal of a request that gets no reply.
const silence = proto.ErrCode(255)

func newQueueHost(t *testing.T, cost time.Duration) *queueHost {
	h := &queueHost{fakeHost: newFakeHost(t, 1)}
	h.cost = func(int) time.Duration { return cost }
	h.refusal = func(proto.GPID) proto.ErrCode { return proto.ErrOK }
	h.conn = New(h.conn.server, h, 1, 1)
	return h
}

func (h *queueHost) Send(c *Call, g proto.GPID, _ string) {
	h.requests++
	switch code := h.refusal(g); code {
	case silence:
	case proto.ErrOK:
		timeout := time.Duration(c.TimeoutMS()) * time.Millisecond
		h.queue = append(h.queue, queuedRequest{event{call: *c}, h.now + int64(timeout*4/5)})
		h.longest = max(h.longest, len(h.queue))
		if len(h.queue) == 1 {
			h.After(h.cost(h.executed), h.execute)
		}
	default:
		h.answer(&event{call: *c}, code, nil)
	}
}

// execute ends the first request, and the following ones if they cost nothing.
func (h *queueHost) execute() {
	for len(h.queue) > 0 {
		h.executed++
		h.answer(&h.queue[0].event, proto.ErrOK, valueResult(fmt.Appendf(nil, ":%d\r\n", h.executed)))
		if h.queue = h.queue[1:]; len(h.queue) > 0 && h.queue[0].until < h.now {
			for i := range h.queue {
				h.answer(&h.queue[i].event, proto.ErrBusy, nil)
			}
			h.queue = nil
		}
		if cost := h.cost(h.executed); cost > 0 && len(h.queue) > 0 {
			h.After(cost, h.execute)
			return
		}
	}
}

// pipeline sends a command n times, with its index for "#", and returns the replies.
func (h *queueHost) pipeline(command string, n int) []string {
	var input []byte
	for i := range n {
		input = append(input, encode(strings.ReplaceAll(command, "#", fmt.Sprint(i)))...)
	}
	h.run(input)
	return h.replies()
}

// expectInOrder checks that a pipeline is executed completely and in order.
func (h *queueHost) expectInOrder(command string, n int) {
	h.t.Helper()
	before := h.executed
	for i, reply := range h.pipeline(command, n) {
		if want := fmt.Sprintf(":%d\r\n", before+i+1); reply != want {
			h.t.Fatalf("%s: reply %d is %q, want %q", command, i, reply, want)
		}
	}
}

func TestSlowPipelineIsNotFailed(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"sadd s #", "sadd s# x", "scard s"} {
		for _, cost := range []time.Duration{100 * time.Millisecond, time.Second, 4500 * time.Millisecond} {
			newQueueHost(t, cost).expectInOrder(command, min(100, int(time.Minute/cost)))
		}
	}
}

func TestSlowPartsOfACommandAreNotFailed(t *testing.T) {
	t.Parallel()
	for _, keys := range []int{maxSplitWindow / 2, 2 * maxSplitWindow} {
		h := newQueueHost(t, 20*time.Millisecond)
		command := []byte("del")
		for i := range keys {
			command = fmt.Append(command, " k", i)
		}
		if got, want := h.lastReply(string(command)), fmt.Sprint(":", keys*(keys+1)/2); got != want {
			t.Errorf("%d keys: got %q, want %q", keys, got, want)
		}
	}
}

func TestWindowFollowsTheCostOfCommands(t *testing.T) {
	t.Parallel()
	h := newQueueHost(t, 0)
	h.expectInOrder("incr k", 10_000)
	if h.longest != h.conn.server.MaxPendingCommands {
		t.Errorf("at most %d fast commands were in flight", h.longest)
	}
	h.cost = func(int) time.Duration { return 100 * time.Millisecond }
	h.expectInOrder("incr k", 200) // the window is wide open, so most of them are shed once
	h.pass(2 * RequestTimeout)
	h.longest = 0
	h.expectInOrder("incr k", 50)
	if h.longest > 2*minWindow {
		t.Errorf("%d slow commands were in flight", h.longest)
	}
}

func (h *queueHost) pass(d time.Duration) {
	for end := h.now + int64(d); h.now < end; {
		h.step()
	}
}

func TestThrottledPipelineIsNotFailed(t *testing.T) {
	t.Parallel()
	h := newQueueHost(t, 0)
	const perSecond, commands = 100, 1500
	admitted := map[int64]int{}
	h.refusal = func(proto.GPID) proto.ErrCode {
		second := h.now / int64(time.Second)
		if admitted[second]++; admitted[second] > perSecond {
			return proto.ErrBusy
		}
		return proto.ErrOK
	}
	h.expectInOrder("incr k", commands)
	if h.requests > commands+commands/10 {
		t.Errorf("%d requests for %d commands", h.requests, commands)
	}
}

func TestOverloadIsReportedAfterFewAttempts(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"incr k", "get k", "mset a 1 b 2", "blpop k 0"} {
		h := newQueueHost(t, 0)
		h.refusal = func(proto.GPID) proto.ErrCode { return proto.ErrBusy }
		if got := h.pipeline(command, 1); got[0] != overloadedReply || h.requests > 12 {
			t.Errorf("%s: %q after %d requests", command, got, h.requests)
		}
	}
}

func TestPartlyShedCommandIsNotReportedAsUnexecuted(t *testing.T) {
	t.Parallel()
	for refusal, cause := range map[proto.ErrCode]string{proto.ErrBusy: "overloaded", proto.ErrDiskInsufficient: "ERR_DISK_INSUFFICIENT"} {
		h := newQueueHost(t, 0)
		h.refusal = func(proto.GPID) proto.ErrCode {
			if h.requests > 1 {
				return refusal
			}
			return proto.ErrOK
		}
		h.expect([][2]string{{"del a b", "executed for some of its keys only.*" + cause}})
	}
}

func TestOutageFailsAPipelineWithinOneTimeLimit(t *testing.T) {
	t.Parallel()
	for _, refusal := range []proto.ErrCode{proto.ErrInvalidState, proto.ErrBusy, silence} {
		for _, command := range []string{"incr k#", "scard k#"} {
			h := newQueueHost(t, 0)
			h.refusal = func(proto.GPID) proto.ErrCode { return refusal }
			replies := h.pipeline(command, 3000)
			if i := slices.IndexFunc(replies, func(r string) bool { return r[0] != '-' }); i >= 0 || h.now > int64(RequestTimeout*5/4) {
				t.Errorf("%s, refusal %d: the pipeline took %v of the fake clock; success at %d", command, refusal, time.Duration(h.now), i)
			}
			if h.closed != nil { // after an unknown outcome
				h.conn, h.closed, h.held = New(h.conn.server, h, 2, 1), nil, false
			}
			h.refusal = func(proto.GPID) proto.ErrCode { return proto.ErrOK }
			h.expectInOrder(command, 100)
		}
	}
}

func TestOutageOfOnePartitionSparesTheOthers(t *testing.T) {
	t.Parallel()
	for refusal, command := range map[proto.ErrCode]string{proto.ErrInvalidState: "incr k#", silence: "scard k#"} {
		h := newQueueHost(t, 0)
		h.refusal = func(g proto.GPID) proto.ErrCode {
			if g.Part == 0 {
				return refusal
			}
			return proto.ErrOK
		}
		for i, reply := range h.pipeline(command, 1000) {
			if down := proto.KeyHash(fmt.Append(nil, "k", i))%fakeParts == 0; down != (reply[0] == '-') {
				t.Fatalf("refusal %d: reply %d is %q", refusal, i, reply)
			}
		}
		if h.now > int64(RequestTimeout*5/4) {
			t.Errorf("refusal %d: the pipeline took %v of the fake clock", refusal, time.Duration(h.now))
		}
	}
}

func TestPipelineSlowsDownWhenMemoryIsShort(t *testing.T) {
	t.Parallel()
	h := newQueueHost(t, time.Millisecond)
	budget := membudget.New(membudget.Limits{Total: 64 << 10})
	h.conn.calls.memory = budget.Account(membudget.Requests, nil)
	h.expectInOrder("append k "+strings.Repeat("v", 10<<10), 50)
	if held := budget.Usage(membudget.Requests).Held; held != 0 || h.longest > 3 {
		t.Errorf("%d commands were in flight, and %d bytes are still held", h.longest, held)
	}
}

// keyIn returns a key of a partition.
func keyIn(part uint64) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); proto.KeyHash([]byte(key))%fakeParts == part {
			return key
		}
	}
}

// refuse makes some partitions refuse all requests.
func (h *queueHost) refuse(code proto.ErrCode, parts ...int32) {
	h.refusal = func(g proto.GPID) proto.ErrCode {
		if slices.Contains(parts, g.Part) {
			return code
		}
		return proto.ErrOK
	}
}

// remoteHost delays the refusals, as the network does.
type remoteHost struct{ *queueHost }

func (h remoteHost) Send(c *Call, g proto.GPID, to string) {
	h.After(2*time.Millisecond, func() { h.queueHost.Send(c, g, to) })
}

func TestLaterCommandsDoNotDeferATimeout(t *testing.T) {
	t.Parallel()
	h := newQueueHost(t, 0)
	h.conn = New(h.conn.server, remoteHost{h}, 1, 1)
	h.refuse(proto.ErrNotEnoughMember, 0)
	for next := encode("incr " + keyIn(0)); len(h.out) == 0; h.step() {
		if h.now > int64(RequestTimeout*5/4) {
			t.Fatalf("no reply within the time limit; %d later commands were executed", h.executed)
		}
		h.conn.ReplyProgress() // the later commands have large replies
		if !h.held {
			if n, _, _ := h.conn.Data(next); n > 0 {
				next = encode("incr " + keyIn(1))
			}
		}
	}
	if h.out[0] != '-' || h.executed == 0 {
		t.Errorf("replies %.40q, %d commands executed", h.out, h.executed)
	}
}

func TestTimeLimitRestartsWhileAReplyArrives(t *testing.T) {
	t.Parallel()
	const transfer = 4 * RequestTimeout
	for cost, want := range map[time.Duration]string{transfer: ":1\r\n", transfer + 2*RequestTimeout: unavailableReply} {
		h := newQueueHost(t, cost)
		for at := time.Second; at < transfer; at += time.Second {
			h.After(at, h.conn.ReplyProgress)
		}
		if got := h.pipeline("scard s", 1)[0]; got != want {
			t.Errorf("a reply after %v, with progress for %v: got %q, want %q", cost, transfer, got, want)
		}
	}
}

func TestOverdueFlushIsNotReportedAsUnexecuted(t *testing.T) {
	t.Parallel()
	h := &queueHost{fakeHost: newFakeHost(t, 1, "u")}
	h.refusal = func(proto.GPID) proto.ErrCode { return proto.ErrBusy }
	h.conn.server.AllowFlush = true
	h.conn = New(h.conn.server, h, 1, 1)
	h.expect([][2]string{{"set " + keyIn(0) + " v;flushall", "ERR_BUSY .* throttled$"}})
}

func TestRecoveredPartitionIsTriedWhileAnotherIsDown(t *testing.T) {
	t.Parallel()
	down, recovered := "incr "+keyIn(0), "incr "+keyIn(1)
	for name, recovery := range map[string]func(*queueHost){
		"success": func(h *queueHost) { h.expect([][2]string{{recovered, "^:"}}) },
		"time":    func(h *queueHost) { h.pass(2 * maxOverduePeriod) },
	} {
		h := newQueueHost(t, 0)
		h.refuse(proto.ErrInvalidState, 0, 1)
		h.expect([][2]string{{recovered, "^-"}})
		h.refuse(proto.ErrInvalidState, 0)
		recovery(h)
		if got := h.lastReply(down + ";" + recovered); got[0] != ':' {
			t.Errorf("after %s: %q", name, got)
		}
	}
}
