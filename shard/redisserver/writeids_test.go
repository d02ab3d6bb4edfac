package redisserver

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/receipt"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/redis/order"
)

// failoverHost is a cluster with write IDs whose partitions have real receipts. A primary executes
// and commits the requests that it has received in order, and answers them later.
type failoverHost struct {
	*fakeHost
	receipts []*receipt.Table
	arrived  []attempt // not executed yet
	executed []attempt // not answered yet
	sent     []attempt // all so far

	mu         sync.Mutex // guards the following, which the routes read
	app        int32
	partitions int32
	primary    int
}

// attempt is a request to a server, and then its reply.
type attempt struct {
	event
	gpid    proto.GPID
	address string
	code    proto.ErrCode
}

func newFailoverHost(t testing.TB, seed uint64) *failoverHost {
	h := &failoverHost{fakeHost: newFakeHost(t, seed), app: 1, partitions: fakeParts, primary: 1}
	h.ids, h.now = new(WriteIDs), 1
	budget := new(receipt.Budget)
	for range fakeParts {
		h.receipts = append(h.receipts, &receipt.Table{Budget: budget})
	}
	life, end := context.WithCancel(context.Background())
	server := &Server{Limits: timelimit.Default(), Routes: routes.New(life, h.query), Tables: []string{"t"}, MaxPendingCommands: 1000, MaxBytes: 1 << 20}
	t.Cleanup(func() {
		end()
		server.Routes.Wait()
	})
	h.conn = New(server, h, 1, seed)
	h.reroute(func() {})
	return h
}

func (h *failoverHost) query(context.Context, string) (*proto.QueryCfgResponse, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	resp := &proto.QueryCfgResponse{AppID: h.app, PartitionCount: h.partitions}
	for i := range h.partitions {
		resp.Partitions = append(resp.Partitions, proto.PartitionConfiguration{
			PID: proto.GPID{App: h.app, Part: i}, Ballot: proto.Ballot(h.primary), HPPrimary: proto.NewHostPort("server", uint16(h.primary)),
		})
	}
	return resp, nil
}

func (h *failoverHost) address() string { return fmt.Sprint("server:", h.primary) }

// reroute changes the configuration, and waits until the routes show that.
func (h *failoverHost) reroute(change func()) {
	h.mu.Lock()
	change()
	h.mu.Unlock()
	table := h.conn.server.Routes.Table("t")
	testenv.Eventually(h.t, "the routes are current", func() bool {
		m := table.View().Map
		if m != nil && m.App == h.app && len(m.Entries) == int(h.partitions) && m.Entries[0].Primary == h.address() {
			return true
		}
		table.Recent(&routes.View{})
		return false
	})
}

func (h *failoverHost) failOver() {
	h.reroute(func() { h.primary++ })
	for _, receipts := range h.receipts {
		receipts.Resign()
	}
}

func (h *failoverHost) Send(c *Call, g proto.GPID, address string) {
	if c.Code == proto.CodeRedisWait {
		h.fakeHost.Send(c, g, address)
		return
	}
	a := attempt{event: event{call: *c, args: bytes.Clone(c.Args)}, gpid: g, address: address}
	h.arrived, h.sent = append(h.arrived, a), append(h.sent, a)
}

// execute executes the next n requests. A former primary refuses them. The partitions of a split
// share the store and the receipts of their parent.
func (h *failoverHost) execute(n int) {
	for _, a := range h.arrived[:n] {
		var req proto.RedisRequest
		if err := req.DecodeArgs(a.args); err != nil {
			h.t.Fatal(err)
		}
		if a.address == h.address() {
			a.code, a.reply = h.executeOnce(a.gpid.Part%fakeParts, &a.call.ID, &req)
		} else {
			a.code = proto.ErrInvalidState
		}
		h.executed = append(h.executed, a)
	}
	h.arrived = h.arrived[n:]
}

func (h *failoverHost) executeOnce(part int32, id *proto.WriteID, req *proto.RedisRequest) (proto.ErrCode, []byte) {
	p, receipts := h.parts[part], h.receipts[part]
	if !id.IsZero() {
		switch verdict, r := receipts.Check("", id, h.Time().UnixMicro()); verdict {
		case receipt.Repeated:
			return proto.ErrOK, valueResult(r.Reply)
		case receipt.Early:
			return proto.ErrTryAgain, nil
		case receipt.Expired:
			return proto.ErrExpired, nil
		default:
		}
	}
	reply, batch := p.evaluate(h.t, p.store, req)
	p.apply(h.t, p.store, batch)
	if !id.IsZero() && len(batch) == 0 && !receipts.NeedsMutation("", id) {
		receipts.NoteLocal("", id, reply)
	} else if !id.IsZero() {
		var b engine.BatchBuilder
		b.AttachReceipts(receipts.Propose(nil, "", id, reply, receipt.MaxReply))
		receipts.Commit(p.decree, b.Bytes())
	}
	return proto.ErrOK, valueResult(reply)
}

// take removes the first n attempts of a list.
func take(list *[]attempt, n int) []attempt {
	taken := (*list)[:n:n]
	*list = (*list)[n:]
	return taken
}

// reply delivers the next n replies.
func (h *failoverHost) reply(n int) {
	for _, a := range take(&h.executed, n) {
		h.answer(&a.event, a.code, a.reply)
	}
}

// disconnect ends all attempts as a broken connection does.
func (h *failoverHost) disconnect() {
	lost := slices.Concat(h.executed, h.arrived)
	h.executed, h.arrived = nil, nil
	h.r.Shuffle(len(lost), func(i, j int) { lost[i], lost[j] = lost[j], lost[i] })
	for _, a := range lost {
		h.answer(&a.event, proto.ErrTimeout, nil)
	}
}

// submit passes commands, separated by ";", that the connection takes at once.
func (h *failoverHost) submit(pipeline string) {
	h.t.Helper()
	input := encode(strings.Split(pipeline, ";")...)
	if n, _, err := h.conn.Data(input); err != nil || n != len(input) {
		h.t.Fatalf("%d of %d bytes were taken: %v", n, len(input), err)
	}
}

// pass lets time go by without any reply.
func (h *failoverHost) pass(d time.Duration) {
	for end := h.now + int64(d); h.now < end; {
		h.step()
	}
}

// expectReplies lets the primary work until all commands are answered, and checks the output.
func (h *failoverHost) expectReplies(want string) {
	h.t.Helper()
	for end := h.now + int64(time.Minute); !h.conn.replies.isEmpty() && h.now < end; h.step() {
		h.execute(len(h.arrived))
		h.reply(len(h.executed))
	}
	if got, want := strings.Fields(string(h.out)), strings.Fields(want); !slices.Equal(got, want) {
		h.t.Fatalf("got  %q\nwant %q", got, want)
	}
	h.out = nil
}

// expectReleased checks that no write holds back an acknowledgement.
func (h *failoverHost) expectReleased() {
	h.t.Helper()
	for g, s := range h.ids.streams {
		if !s.Idle() {
			h.t.Errorf("partition %v: a write has not ended", g)
		}
	}
	if n := len(h.conn.calls.renumbered); n > 0 && !h.conn.closed {
		h.t.Errorf("%d calls are still renumbered", n)
	}
}

// TestPipelineIsExecutedOnceAndInOrder compares the replies with those of sequential execution,
// while requests are refused, replies are lost or late, and primaries are replaced or split.
func TestPipelineIsExecutedOnceAndInOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			h, model := newFailoverHost(t, seed), newPartition(t)
			var input []byte
			var want strings.Builder
			for i := range 400 {
				k := fmt.Sprint(h.r.IntN(6))
				line := [...]string{
					"incr n" + k, "incr n" + k, "getset n" + k + " 5", "setnx n" + k + " 9", "del n" + k, "strlen n" + k,
					fmt.Sprint("rpush l", k, " ", i), "lpop l" + k, "llen l" + k,
				}[h.r.IntN(9)]
				input = append(input, encode(line)...)
				want.WriteString(model.one(t, line))
			}
			h.runWithFaults(input)
			h.expectReplies(want.String())
			h.expectReleased()
		})
	}
}

func (h *failoverHost) runWithFaults(input []byte) {
	var late []attempt // the replies of former primaries
	for failovers := 0; len(input) > 0 || !h.conn.replies.isEmpty(); h.step() {
		if h.now > int64(10*time.Minute) {
			h.t.Fatalf("no end: %d replies are owed", h.conn.replies.size())
		}
		if !h.held {
			n, _, _ := h.conn.Data(input)
			input = input[n:]
		}
		h.execute(h.r.IntN(len(h.arrived) + 1))
		h.reply(h.r.IntN(len(h.executed) + 1))
		switch fault := h.r.IntN(60); {
		case fault < 3:
			h.disconnect()
		case fault < 8 && len(h.arrived) > 0:
			codes := []proto.ErrCode{proto.ErrInvalidState, proto.ErrNotEnoughMember, proto.ErrSplitting, proto.ErrBusy}
			h.answer(&take(&h.arrived, 1)[0].event, codes[h.r.IntN(len(codes))], nil)
		case fault == 8 && failovers < 3: // the primary falls silent; the relay rejects its reads
			failovers++
			h.failOver()
			h.execute(len(h.arrived))
			for _, a := range take(&h.executed, len(h.executed)) {
				if a.call.isWrite {
					late = append(late, a)
				} else {
					h.answer(&a.event, proto.ErrInvalidState, nil)
				}
			}
		case fault == 9 && h.partitions == fakeParts:
			h.reroute(func() { h.partitions *= 2 })
		case fault == 10 && len(late) > 0:
			a := take(&late, 1)[0]
			h.answer(&a.event, a.code, a.reply)
		case fault < 20 && len(h.executed) > 1: // a reply waits for a broadcast
			h.executed = append(h.executed[1:], h.executed[0])
		}
	}
}

func TestEarlyReplyCountsOnlyIfItsPredecessorIsNotRepeated(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		h := newFailoverHost(t, 1)
		h.submit("set k v")
		h.expectReplies("+OK")
		h.submit("setnx k abc;setnx k d;strlen k")
		h.execute(3)
		first := take(&h.executed, 1)[0]
		h.reply(2)
		h.pass(time.Second)
		h.parts[first.gpid.Part].one(t, "del k") // by another client
		want, requests := ":0 :0 :1", 4
		if lost {
			first.code, first.reply, want, requests = proto.ErrTimeout, nil, ":1 :0 :3", 7
		}
		h.answer(&first.event, first.code, first.reply)
		h.expectReplies(want)
		if len(h.sent) != requests || h.conn.calls.earlyResultBytes != 0 {
			t.Errorf("lost: %v; %d requests, %d bytes are kept", lost, len(h.sent), h.conn.calls.earlyResultBytes)
		}
		h.expectReleased()
	}
}

func TestWritesAtASilentPrimaryAreRepeatedAtItsSuccessor(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	h.submit("incr k;multi;incr k;exec;incr k")
	h.execute(2)
	h.executed, h.arrived = nil, nil
	h.pass(RequestTimeout + time.Second)
	if len(h.sent) != 3 {
		t.Fatalf("%d requests for 3 writes while their primary may just be slow", len(h.sent))
	}
	h.failOver()
	h.expectReplies(":1 +OK +QUEUED *1 :2 :3")
	h.expectReleased()
}

func TestReplyToAnEarlierAttemptIsIgnored(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	h.submit("incr k")
	first := take(&h.arrived, 1)[0]
	h.failOver()
	h.pass(3 * routeCheckInterval)
	h.answer(&first.event, proto.ErrACLDeny, nil)
	h.expectReplies(":1")
	if len(h.sent) != 2 {
		t.Errorf("%d requests", len(h.sent))
	}
}

func TestWriteInDoubtIsNeverReportedAsRefused(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"incr k", "blpop k 1"} {
		for _, code := range []proto.ErrCode{proto.ErrInvalidState, proto.ErrBusy, proto.ErrACLDeny, proto.ErrExpired, proto.ErrTryAgain} {
			h := newFailoverHost(t, 1)
			h.submit(command)
			for h.disconnect(); h.closed == nil && h.now < int64(2*FailoverTimeout); h.step() {
				for _, a := range take(&h.arrived, len(h.arrived)) {
					h.answer(&a.event, code, nil)
				}
			}
			if !h.endedUnknown() {
				t.Errorf("%s, then %v: got %q", command, code, h.repliesAndHangUp())
			}
			h.expectReleased()
		}
	}
}

func (h *failoverHost) endedUnknown() bool {
	return slices.Equal(h.repliesAndHangUp(), []string{hangUp})
}

func TestWriteInDoubtIsNotRepeatedInAnotherTable(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"incr k", "blpop k 0"} {
		h := newFailoverHost(t, 1)
		h.submit(command)
		h.reroute(func() { h.app++ })
		h.disconnect()
		h.pass(time.Second)
		if !h.endedUnknown() || len(h.sent) != 1 {
			t.Errorf("%s: got %q after %d requests", command, h.out, len(h.sent))
		}
		h.expectReleased()
	}
}

func TestWritesWithRejectedIDsAreSentWithoutThem(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	for _, receipts := range h.receipts {
		receipts.Forget(h.Time().Add(time.Hour).UnixMicro())
	}
	h.submit("incr k;incr k;incr k")
	h.expectReplies(":1 :2 :3")
	h.submit("incr k")
	if !h.arrived[0].call.ID.IsZero() {
		t.Error("a write has an ID right after a rejection")
	}
	h.pass(time.Second) // the pause of IDs
	h.submit("incr k")
	if len(h.arrived) != 1 {
		t.Error("a write with an ID was sent before its predecessor without one had ended")
	}
	h.expectReplies(":4 :5")
	h.expectReleased()
}

func TestShedWriteWithoutAnIDIsNotOvertaken(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	for _, receipts := range h.receipts {
		receipts.Forget(h.Time().Add(time.Hour).UnixMicro())
	}
	h.submit("incr k")
	h.expectReplies(":1")
	h.submit("incr k;incr k")
	h.answer(&take(&h.arrived, 1)[0].event, proto.ErrBusy, nil)
	h.expectReplies(":2 :3")
	h.expectReleased()
}

func TestPoppedElementSurvivesALostReply(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*failoverHost){
		"killed": (*failoverHost).disconnect,
		"silent": func(h *failoverHost) { h.executed = nil },
	} {
		t.Run(name, func(t *testing.T) {
			h := newFailoverHost(t, 1)
			h.submit("rpush k a b")
			h.expectReplies(":2")
			h.submit("blpop k 0.1")
			h.execute(1)
			lose(h)
			h.pass(RequestTimeout + time.Second) // beyond the timeout of the command
			if h.conn.Blocked() {
				t.Error("a command that may have taken an element counts as waiting")
			}
			h.failOver()
			h.arrived = nil
			h.expectReplies("*2 $1 k $1 a")
			h.submit("llen k")
			h.expectReplies(":1")
			h.expectReleased()
		})
	}
}

func TestFewReadsFollowAWriteThroughTheWritePath(t *testing.T) {
	t.Parallel()
	for _, read := range []string{"strlen k", "exists k other", "multi;strlen k;exec"} {
		h := newFailoverHost(t, 1)
		input := encode(strings.Split("set k v"+strings.Repeat(";"+read, 100), ";")...)
		for ; len(input) > 0 && h.now < int64(time.Minute); h.step() {
			n, _, _ := h.conn.Data(input)
			input = input[n:]
			h.execute(min(len(h.arrived), 1))
			h.reply(len(h.executed))
		}
		writes := slices.DeleteFunc(h.sent, func(a attempt) bool { return !a.call.isWrite })
		if len(input) > 0 || len(writes) != 1+order.ReadsPerWrite {
			t.Errorf("%s: %d requests in the write path, %d bytes are left", read, len(writes), len(input))
		}
	}
	newFailoverHost(t, 1).submit(strings.Repeat("set k v;strlen k;", 10) + "ping") // without a pause
}

func TestWritesNameTheirPredecessorInALongPipeline(t *testing.T) {
	t.Parallel()
	h := newFailoverHost(t, 1)
	h.conn.calls.window.limit = maxWindow
	for _, partitions := range []int32{64, 256} {
		h.reroute(func() { h.partitions = partitions })
		for range 2 {
			h.sent = nil
			for range 500 {
				h.submit(fmt.Sprint("set k", h.r.IntN(300), " v"))
			}
			latest := map[proto.GPID]uint64{}
			for i, a := range h.sent {
				if a.call.ID.After != latest[a.gpid] {
					t.Fatalf("write %d follows %d, want %d", i, a.call.ID.After, latest[a.gpid])
				}
				latest[a.gpid] = a.call.ID.Seq
			}
			h.expectReplies(strings.Repeat("+OK ", 500))
		}
	}
}

// unreadHost has a client that may stop reading.
type unreadHost struct {
	*failoverHost
	unread int
}

func (h *unreadHost) Crowded() bool { return h.unread > 0 }
func (h *unreadHost) Unsent() int   { return h.unread }

func TestClientThatDoesNotReadHoldsBackNoAcknowledgement(t *testing.T) {
	t.Parallel()
	h := &unreadHost{failoverHost: newFailoverHost(t, 1)}
	h.conn = New(h.conn.server, h, 1, 1)
	h.submit("incr k;incr k")
	h.unread = 1
	h.answer(&take(&h.arrived, 1)[0].event, proto.ErrCapacityExceeded, nil)
	h.execute(1)
	h.reply(1)
	h.pass(maxIDAge*FailoverTimeout + RequestTimeout)
	h.expectReleased()
	h.unread = 0
	h.expectReplies(":1 :2")
}

func TestWriteWithAnIDWaitsForAFailoverButNotForOverload(t *testing.T) {
	t.Parallel()
	for refusal, limit := range map[proto.ErrCode]time.Duration{
		proto.ErrInvalidState: FailoverTimeout, proto.ErrTimeout: FailoverTimeout, silence: FailoverTimeout, proto.ErrBusy: RequestTimeout,
	} {
		for _, command := range []string{"incr k", "incr k#"} {
			h := newQueueHost(t, 0)
			h.ids = new(WriteIDs)
			h.refusal = func(proto.GPID) proto.ErrCode { return refusal }
			replies := h.pipeline(command, 3000)
			if closes := refusal == proto.ErrTimeout || refusal == silence; closes != (h.closed != nil) {
				t.Fatalf("%s, refusal %d: the connection ended with %v", command, refusal, h.closed)
			}
			for i, reply := range replies {
				if reply[0] != '-' || refusal == proto.ErrBusy && reply != overloadedReply {
					t.Fatalf("%s, refusal %d: reply %d is %q", command, refusal, i, reply)
				}
			}
			if took := time.Duration(h.now); took < limit/2 || took > limit*5/4 {
				t.Errorf("%s, refusal %d: the pipeline took %v of the fake clock", command, refusal, took)
			}
		}
	}
}

func TestSlowPipelineWithWriteIDsIsNotFailed(t *testing.T) {
	t.Parallel()
	for _, cost := range []time.Duration{100 * time.Millisecond, 4500 * time.Millisecond} {
		h := newQueueHost(t, cost)
		h.ids = new(WriteIDs)
		h.expectInOrder("incr k", min(100, int(time.Minute/cost)))
	}
}

// echoHost answers every write when the test asks for it, without allocating.
type echoHost struct {
	*fakeHost
	unanswered    []int32
	result, frame []byte
}

func (h *echoHost) Send(c *Call, _ proto.GPID, _ string) { h.unanswered = append(h.unanswered, c.Seq) }

// setter returns a function that runs a pipeline of SET commands.
func setter(t testing.TB, ids *WriteIDs, commands int) func() {
	return pipelineOf(t, newFakeHost(t, 1), ids, commands)
}

func pipelineOf(t testing.TB, fake *fakeHost, ids *WriteIDs, commands int) func() {
	h := &echoHost{fakeHost: fake, result: valueResult(okReply)}
	h.ids, h.conn = ids, New(h.conn.server, h, 1, 1)
	h.conn.calls.window.limit = maxWindow
	var input []byte
	for i := range commands {
		input = append(input, encode(fmt.Sprint("set k", i, " v"))...)
	}
	return func() {
		h.now++
		if n, _, err := h.conn.Data(input); err != nil || n != len(input) || len(h.unanswered) != commands {
			t.Fatalf("%d requests for %d commands: %v", len(h.unanswered), commands, err)
		}
		for _, seq := range h.unanswered {
			buf, mark := proto.AppendReply(h.frame[:0], &proto.ReplyTo{Code: proto.CodeRedisWrite, Seq: uint64(uint32(seq))}, proto.ErrOK, 0)
			h.frame = proto.FinishReply(append(buf, h.result...), mark)
			h.conn.Reply(h.frame)
		}
		h.unanswered, h.out = h.unanswered[:0], h.out[:0]
	}
}

func TestWriteIDsAllocateNothing(t *testing.T) {
	for _, commands := range []int{1, 16} {
		without := testing.AllocsPerRun(100, setter(t, nil, commands))
		if with := testing.AllocsPerRun(100, setter(t, new(WriteIDs), commands)); with > without {
			t.Errorf("%d commands: %v allocations with IDs, %v without", commands, with, without)
		}
	}
}

func BenchmarkLongPipeline(b *testing.B) {
	for _, partitions := range []int32{fakeParts, 256} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			f := newFailoverHost(b, 1)
			f.reroute(func() { f.partitions = partitions })
			run := pipelineOf(b, f.fakeHost, f.ids, 1000)
			for b.Loop() {
				run()
			}
		})
	}
}

func BenchmarkSet(b *testing.B) {
	for _, commands := range []int{1, 16} {
		for _, ids := range []*WriteIDs{nil, {}} {
			b.Run(fmt.Sprintf("pipeline=%d/ids=%v", commands, ids != nil), func(b *testing.B) {
				run := setter(b, ids, commands)
				for b.ReportAllocs(); b.Loop(); {
					run()
				}
			})
		}
	}
}
