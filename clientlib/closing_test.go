package clientlib

import (
	"net"
	"slices"
	"syscall"
	"testing"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// outcomeLog records how the attempt of each call ended.
type outcomeLog map[*Call]route.Outcome

func (l outcomeLog) ended(call *Call, how route.Outcome, _ proto.ErrCode, _ error) { l[call] = how }

// resetConn fails all writes, but still has input to read.
type resetConn struct{ net.Conn }

func (resetConn) Write([]byte) (int, error) { return 0, syscall.EPIPE }

func TestClosingNoticeIsReadAfterAFailedWrite(t *testing.T) {
	near, far := net.Pipe()
	client, c := lone(resetConn{near}, 8)
	log := outcomeLog{}
	start := func(call *Call) started {
		call.Code = proto.CodePut
		return c.start(call, proto.GPID{App: 2}, call.prepare(log, client), false)
	}
	calls := make([]Call, 4)
	for i := range calls {
		start(&calls[i])
	}
	c.write()
	if start(new(Call)) != startEnded {
		t.Error("the connection accepts a call after a failed write")
	}

	go func() {
		refusal, mark := proto.AppendReply(nil, &proto.ReplyTo{Code: proto.CodePut, Seq: 1}, proto.ErrInvalidState, 0)
		_, _ = far.Write(proto.ClosingNotice{LastRead: 2}.Append(proto.FinishReply(refusal, mark)))
		_ = far.Close()
	}()
	c.read()
	var got []route.Outcome
	for i := range calls {
		if how, ended := log[&calls[i]]; ended {
			got = append(got, how)
		}
	}
	if want := []route.Outcome{route.Replied, route.Lost, route.Unsent, route.Unsent}; !slices.Equal(got, want) {
		t.Errorf("the calls ended as %v, want %v", got, want)
	}
}
