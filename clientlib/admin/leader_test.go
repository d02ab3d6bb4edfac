package admin_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// serveCommands plays a meta server. An empty answer closes the connection.
func serveCommands(t *testing.T, conn net.Conn, version proto.ClusterVersion, answer func(proto.Command) string) {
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
		var result any = &proto.QueryCfgResponse{Err: proto.ErrObjectNotFound, Cluster: &proto.ClusterState{Version: version}}
		if req.Code == proto.CodeCLICall {
			var command proto.Command
			id, args := proto.CutRequestID(req.Args)
			if !id.IsZero() && version < clusterversion.AdminRequestIDs {
				t.Errorf("a request ID at cluster version %d", version)
			}
			if err := proto.UnmarshalArgs(args, &command); err != nil {
				t.Error(err)
			}
			text := answer(command)
			if text == "" {
				return
			}
			result = &text
		}
		to := req.ReplyTo()
		reply, mark := proto.AppendReply(nil, &to, proto.ErrOK, 0)
		if _, err := conn.Write(proto.FinishReply(proto.AppendResult(reply, result), mark)); err != nil {
			return
		}
		in = in[size:]
	}
}

func scriptedMeta(t *testing.T, version proto.ClusterVersion, answer func(proto.Command) string) admin.Admin {
	dial := func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go serveCommands(t, far, version, answer)
		return near, nil
	}
	client, err := clientlib.Dial(clientlib.Options{Metas: []string{"127.0.0.1:1"}, Dial: dial, Timeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return admin.New(client)
}

func TestCommandsDuringElection(t *testing.T) {
	const (
		ok        = `{"error": "ok", "job": {"id": 7}}`
		following = `{"error": "ERR_FORWARD_TO_OTHERS"}`
		electing  = `{"error": "ERR_SERVICE_NOT_ACTIVE"}`
		disabled  = `{"error": "ERR_SERVICE_NOT_ACTIVE: backups are disabled"}`
		deposed   = `{"error": "ERR_TIMEOUT"}`
		expired   = `{"error": "ERR_EXPIRED"}`
		lost      = ""
	)
	for _, c := range []struct {
		name    string
		query   bool
		ids     bool     // the cluster accepts request IDs
		answers []string // the last is repeated
		want    error
	}{
		{name: "an unapplied change waits for the successor", answers: []string{following, following, electing, electing, ok}},
		{name: "a query is repeated after a lost answer", query: true, answers: []string{lost, following, ok}},
		{name: "a query is repeated after its leader is deposed", query: true, answers: []string{deposed, ok}},
		{name: "a change with a lost answer does not wait", answers: []string{lost, following, ok}, want: clientlib.ErrUnknownOutcome},
		{name: "a change of a deposed leader is not repeated", answers: []string{deposed, ok}, want: clientlib.ErrUnknownOutcome},
		{name: "a change is not sent to the next server after a lost answer", answers: []string{lost, ok}, want: clientlib.ErrUnknownOutcome},
		{name: "a change with an ID is repeated", ids: true, answers: []string{lost, following, deposed, ok}},
		{name: "a repeat without a receipt ends", ids: true, answers: []string{lost, expired, ok}, want: clientlib.ErrUnknownOutcome},
		{name: "a later failure does not hide a lost answer", ids: true, answers: []string{lost, following}, want: clientlib.ErrUnknownOutcome},
		{name: "a disabled feature is refused", answers: []string{disabled, ok}, want: clientlib.ErrRefused},
		{name: "the attempts are limited", answers: []string{following}, want: clientlib.ErrRetriable},
	} {
		t.Run(c.name, func(t *testing.T) {
			var asked atomic.Int32
			version := clusterversion.AdminRequestIDs
			if !c.ids {
				version--
			}
			a := scriptedMeta(t, version, func(proto.Command) string { return c.answers[min(int(asked.Add(1)), len(c.answers))-1] })
			var job admin.Job
			var err error
			if c.query {
				job, err = a.Job(t.Context(), 7)
			} else {
				job, err = a.Rebalance(t.Context(), "")
			}
			if !errors.Is(err, c.want) || err == nil && job.ID != 7 {
				t.Errorf("got job %d and the error %v after %d requests, want the error %v", job.ID, err, asked.Load(), c.want)
			}
		})
	}
}
