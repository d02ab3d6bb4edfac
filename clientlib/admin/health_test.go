package admin_test

import (
	"context"
	"net"
	"slices"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/netcore/proto"
)

// serveProblems plays a meta leader that lists one problem, and passes on the commands it gets.
func serveProblems(t *testing.T, conn net.Conn, commands chan<- proto.Command) {
	defer conn.Close()
	var in []byte
	for chunk := make([]byte, 4096); ; {
		var req proto.Request
		size, _, err := proto.ParseTHFT(in, 1<<20, &req)
		if err != nil {
			t.Error(err)
			return
		}
		if size == 0 {
			n, err := conn.Read(chunk)
			if err != nil {
				return
			}
			in = append(in, chunk[:n]...)
			continue
		}
		var result any = &proto.QueryCfgResponse{Err: proto.ErrObjectNotFound}
		if req.Code == proto.CodeCLICall {
			var command proto.Command
			if err := proto.UnmarshalArgs(req.Args, &command); err != nil {
				t.Error(err)
			}
			commands <- command
			result = new(`{"error": "ok", "health": {"problems": [{"name": "server_on_probation"}]}}`)
		}
		to := req.ReplyTo()
		reply, mark := proto.AppendReply(nil, &to, proto.ErrOK, 0)
		if _, err := conn.Write(proto.FinishReply(proto.AppendResult(reply, result), mark)); err != nil {
			return
		}
		in = in[size:]
	}
}

func TestOnlyQuickHealthSkipsThePoll(t *testing.T) {
	commands := make(chan proto.Command, 1)
	dial := func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go serveProblems(t, far, commands)
		return near, nil
	}
	client, err := clientlib.Dial(clientlib.Options{Metas: []string{"127.0.0.1:1"}, Dial: dial, Timeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	check := func(ask func(context.Context) (*admin.Health, error), wantArgs ...string) {
		t.Helper()
		health, err := ask(t.Context())
		if err != nil || len(health.Problems) != 1 || health.Problems[0].Name != "server_on_probation" {
			t.Fatalf("got %+v, %v, want the leader's problem", health, err)
		}
		if got := <-commands; got.Cmd != "meta.problems" || !slices.Equal(got.Arguments, wantArgs) {
			t.Errorf("the leader got %+v, want meta.problems %v", got, wantArgs)
		}
	}
	check(admin.New(client).QuickHealth, "no-poll")
	check(admin.New(client).Health)
}
