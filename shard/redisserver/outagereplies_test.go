package redisserver

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/readiness"
)

// hangUp stands for a connection that is closed in place of a reply.
const hangUp = "hang-up"

// repliesAndHangUp returns the replies of a connection, followed by hangUp after an unknown
// outcome.
func (h *fakeHost) repliesAndHangUp() []string {
	if errors.Is(h.closed, ErrUnknownOutcome) {
		return append(h.replies(), hangUp)
	}
	return h.replies()
}

func TestTimeoutInvitesOnlyAHarmlessResend(t *testing.T) {
	if got := string(errorText(proto.ErrTimeout)); got != timedOutReply {
		t.Fatalf("a timeout is reported as %q", got)
	}
	for p, want := range map[pipeline]string{
		{}:                                         unavailableReply,
		{waitExpired: true}:                        unavailableReply,
		{redirectsBySlot: true}:                    clusterDownReply,
		{pendingWrites: 1}:                         "",
		{hasMoreInput: true}:                       "",
		{pendingWrites: 1, waitExpired: true}:      timedOutReply,
		{hasMoreInput: true, waitExpired: true}:    timedOutReply,
		{hasExecutedWrite: true}:                   timedOutReply,
		{hasExecutedWrite: true, pendingWrites: 1}: timedOutReply,
	} {
		if got := p.replyForTimeout(); got != want {
			t.Errorf("%+v: got %q, want %q", p, got, want)
		}
	}
}

func TestOutageReplyDependsOnTheWritesOfThePipeline(t *testing.T) {
	t.Parallel()
	const refused, lost = proto.ErrInvalidState, proto.ErrTimeout
	// Keys: D is in the failed partition, and U in another.
	keys := strings.NewReplacer("D", keyIn(0), "U", keyIn(1))
	for _, tc := range []struct {
		failure  proto.ErrCode
		pipeline string
		want     []string // beginnings of the replies
	}{
		{refused, "incr D", []string{unavailableReply}},
		{silence, "get D", []string{unavailableReply}},
		{refused, "mget D U", []string{unavailableReply}},
		{refused, "incr D;incr D;get D;ping", []string{unavailableReply, unavailableReply, unavailableReply, "+PONG"}},
		{refused, "scard U;incr D;scard U", []string{":", unavailableReply, ":"}},
		{refused, "multi;incr D;exec", []string{"+OK", "+QUEUED", unavailableReply}},
		{refused, "incr D;quit", []string{unavailableReply, "+OK"}},

		{refused, "incr U;incr D", []string{":", timedOutReply}},
		{refused, "incr D;incr U", []string{timedOutReply, ":"}},
		{refused, "scard D;multi;incr U;exec", []string{timedOutReply, "+OK", "+QUEUED", ":"}},
		{refused, "del U {U}a;incr D", []string{":", timedOutReply}},
		{refused, "del D U", []string{"-ERR the command was executed for some"}},
		{refused, "client reply skip;del U D;incr D", []string{timedOutReply}},

		{lost, "incr D", []string{hangUp}},
		{silence, "incr U;incr D;incr U", []string{":", hangUp}},
		{lost, "del U D", []string{hangUp}},
		{refused, "flushdb", []string{hangUp}},
	} {
		h := newQueueHost(t, 0)
		h.conn.server.AllowFlush = true
		h.refuse(tc.failure, 0)
		h.run(encode(strings.Split(keys.Replace(tc.pipeline), ";")...))
		if got := h.repliesAndHangUp(); !slices.EqualFunc(got, tc.want, strings.HasPrefix) {
			t.Errorf("%s, failure %d: got %q, want %q", tc.pipeline, tc.failure, got, tc.want)
		}
	}
}

func TestEarlierPipelineDoesNotChangeTheSignal(t *testing.T) {
	t.Parallel()
	h := newQueueHost(t, 0)
	h.refuse(proto.ErrInvalidState, 0)
	h.expect([][2]string{{"incr " + keyIn(1), "^:"}, {"incr " + keyIn(0), "^-LOADING "}})
}

func TestPipelineInPiecesIsNotResent(t *testing.T) {
	t.Parallel()
	for gap, want := range map[time.Duration]string{0: "^-ERR ERR_TIMEOUT", maxBurstGap: "^-LOADING "} {
		h := newQueueHost(t, 0)
		h.refuse(proto.ErrInvalidState, 0)
		h.expect([][2]string{{strings.Repeat("incr "+keyIn(1)+";", 2) + "echo " + strings.Repeat("x", 6000), "x$"}})
		h.now += int64(gap)
		h.expect([][2]string{{"incr " + keyIn(0), want}})
	}
}

func TestScriptCommandsSignalAnOutage(t *testing.T) {
	t.Parallel()
	sha := strings.Repeat("0", shaLength)
	for pipeline, want := range map[string][]string{
		"script load return":                 {unavailableReply},
		"evalsha " + sha + " 0":              {unavailableReply},
		"multi;evalsha " + sha + " 1 k;exec": {"+OK", unavailableReply, "-EXECABORT"},
	} {
		h := newQueueHost(t, 0)
		h.refusal = func(proto.GPID) proto.ErrCode { return proto.ErrInvalidState }
		h.run(encode(strings.Split(pipeline, ";")...))
		if got := h.repliesAndHangUp(); !slices.EqualFunc(got, want, strings.HasPrefix) {
			t.Errorf("%s: got %q, want %q", pipeline, got, want)
		}
	}
}

func TestServerThatIsNotReadyAcceptsHandshakes(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, 1)
	for state, loading := range map[readiness.State]string{
		readiness.Joining: "1", readiness.Isolated: "0", readiness.DiskStalled: "0", readiness.Stopping: "0",
	} {
		h.conn.server.Readiness = func() readiness.State { return state }
		h.expect([][2]string{
			{"hello 2", "redis"}, {"select 0", "OK"}, {"client setname a", "OK"},
			{"ping", "^-LOADING .*" + state.String()}, {"info persistence", "loading:" + loading},
		})
	}
}

func TestOnlyApplicationsGetLoadingForMasterDown(t *testing.T) {
	t.Parallel()
	const check, application = "^-MASTERDOWN the server is stopping$", "^-LOADING MASTERDOWN the server is stopping$"
	for commands, want := range map[string]string{
		"ping;ping;ping":                         check,
		"select 0;info server;role;ping":         check,
		"ping;client setinfo lib-ver 6.4.0;ping": application, // as Celery connects
		"hello 3;ping":                           application,
		"get a;ping":                             application,
	} {
		h := newFakeHost(t, 1)
		h.conn.server.Readiness = func() readiness.State { return readiness.Stopping }
		h.expect([][2]string{{commands, want}})
	}
}

func TestStoredSettingIsNotReportedAsUnexecuted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	c := w.client("config set notify-keyspace-events Ex")
	w.down = true
	w.pass(2 * RequestTimeout)
	c.got(strings.TrimSpace(settingDelayedReply))
}

func TestNoCommandStartsAfterAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
	h.conn = New(h.conn.server, h, 1, 1)
	var input []byte
	for i := range 2 * initialWindow {
		input = append(input, encode("incr "+strings.Repeat("k", i+1))...)
	}
	n, _, _ := h.conn.Data(input)
	sent := len(h.sent)
	h.answer(h.sent[1], proto.ErrTimeout, nil)
	if h.closed != nil {
		t.Fatal("the connection was closed before the first reply")
	}
	_, _, _ = h.conn.Data(input[n:])
	h.answer(h.sent[0], proto.ErrOK, valueResult([]byte(":1\r\n")))
	h.conn.Resume()
	if got := h.repliesAndHangUp(); !slices.Equal(got, []string{":1\r\n", hangUp}) || len(h.sent) != sent {
		t.Errorf("got %q, and %d further requests", got, len(h.sent)-sent)
	}
}
