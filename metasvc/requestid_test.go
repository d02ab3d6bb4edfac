package metasvc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/access"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// lossyNetwork loses the answer to the next request that is not a query for a table.
type lossyNetwork struct {
	armed     atomic.Bool
	meanwhile atomic.Pointer[func()] // runs between the loss and the repeat
}

type lossyConn struct {
	net.Conn
	network *lossyNetwork
	losing  atomic.Bool
}

func (c *lossyConn) Write(b []byte) (int, error) {
	has := func(text string) bool { return bytes.Contains(b, []byte(text)) }
	if (has("RPC_CM_") || has("RPC_CLI_")) && !has("QUERY_PARTITION_CONFIG") && c.network.armed.Swap(false) {
		c.losing.Store(true)
	}
	return c.Conn.Write(b)
}

func (c *lossyConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		var reply proto.Reply
		if !c.losing.Load() || err != nil {
			return n, err
		}
		if _, _, err := proto.ParseReply(b[:n], server.MaxFrame, &reply); err == nil && reply.Code() == proto.ErrHandlerNotFound {
			continue // the answer to a ping
		}
		if f := c.network.meanwhile.Swap(nil); f != nil {
			(*f)()
		}
		return 0, io.ErrUnexpectedEOF
	}
}

func connectLossy(t *testing.T, o clientlib.Options) (admin.Admin, *lossyNetwork) {
	t.Helper()
	network := new(lossyNetwork)
	o.Timeout = testenv.Timeout
	o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dialPlainly(ctx, address)
		return &lossyConn{Conn: conn, network: network}, err
	}
	client, err := clientlib.Dial(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return admin.New(client), network
}

// acceptRequestIDs starts the first replica server, which gives a new cluster its version.
func (g *group) acceptRequestIDs(o *server.Options) *node {
	g.t.Helper()
	n := startNodeBy(g.t, 1, g.metas(), o.Dialer(), func(n *node) { n.newest = clusterversion.Latest })
	testenv.Eventually(g.t, "the cluster version", func() (raised bool) {
		s := g.servers[g.leader()]
		s.OnLoop(func() { raised = s.Core.State().ClusterVersion() == clusterversion.Latest })
		return raised && n.greeted() > 0
	})
	return n
}

func receiptsAt(s *Server) (n int64) {
	s.OnLoop(func() { n = s.Core.State().Receipts() })
	return n
}

func errorOf[T any](_ T, err error) error { return err }

func returns[T comparable](want T) func(T, error) error {
	return func(got T, err error) error {
		if err == nil && got != want {
			err = fmt.Errorf("got %v, want %v", got, want)
		}
		return err
	}
}

func TestChangesSucceedOnceWhenTheirAnswerIsLost(t *testing.T) {
	t.Parallel()
	place := localBackups(t)
	g := startGroup(t, 1, func(o *server.Options) { o.Backup = place })
	n := g.acceptRequestIDs(&g.servers[0].Options)
	a, network := connectLossy(t, clientlib.Options{Metas: g.metas()})
	ctx := t.Context()
	once := func(name string, receipts int64, change func() error) {
		t.Helper()
		before := receiptsAt(g.servers[0])
		network.armed.Store(true)
		err := change()
		if got := receiptsAt(g.servers[0]) - before; err != nil || network.armed.Load() || got != receipts {
			t.Fatalf("%s: %v, with %d receipts; the answer was lost: %v", name, err, got, !network.armed.Load())
		}
	}
	var job admin.Job
	grant := admin.Grant{To: "ann", On: "t", Rights: []string{"read"}}
	type change struct {
		name string
		do   func() error
	}
	for _, c := range []change{
		{"create", func() error {
			return returns[int32](1)(a.Client().CreateTable(ctx, clientlib.TableSpec{Name: "old", Partitions: 1, Replicas: 1}))
		}},
		{"rename", func() error { return a.RenameTable(ctx, "old", "t") }},
		{"drop", func() error { return a.DropTable(ctx, "t", 0) }},
		{"recall", func() error { return errorOf(a.RecallTable(ctx, 1, "")) }},
		{"set variables", func() error { return a.SetEnvs(ctx, "t", map[string]string{"default_ttl": "5"}) }},
		{"clear variables", func() error { return a.ClearEnvs(ctx, "t", "") }},
		{"replica count", func() error { return returns[int32](1)(a.SetReplicaCount(ctx, "t", 1)) }},
		{"idempotence", func() error { return returns(false)(a.SetAtomicIdempotent(ctx, "t", true)) }},
		{"level", func() error { return returns(proto.LevelSteady)(a.SetMetaLevel(ctx, proto.LevelLively)) }},
		{"level again", func() error { return returns(proto.LevelLively)(a.SetMetaLevel(ctx, proto.LevelSteady)) }},
		{"proposal", func() error { return a.Balance(ctx, proto.GPID{App: 1}, nil, false, nil) }},
		{"compact", func() error { return a.StartManualCompact(ctx, "t", admin.CompactSpec{}) }},
		{"backup", func() (err error) {
			job, _, err = a.Backup(ctx, "local_service", []string{"t"}, admin.BackupOptions{})
			return err
		}},
		{"cancel", func() error { return errorOf(a.ControlJob(ctx, job.ID, "cancel")) }},
		{"add policy", func() error {
			return a.AddBackupPolicy(ctx, &proto.AddBackupPolicyRequest{
				PolicyName: "p", BackupProviderType: "local_service", AppIDs: []int32{1}, BackupIntervalSeconds: 86400,
				BackupHistoryCountToKeep: 1, StartTime: "3:00",
			})
		}},
		{"remove policy", func() error { return a.RemoveBackupPolicy(ctx, "p") }},
		{"add user", func() error { return a.SetGroups(ctx, "ann", []string{"web"}) }},
		{"grant", func() error { return a.Grant(ctx, grant) }},
		{"revoke", func() error { return a.Revoke(ctx, grant) }},
		{"remove user", func() error { return a.RemoveUser(ctx, "ann") }},
		{"cluster ID", func() error { return a.SetClusterID(ctx, 1) }},
		{"add cluster", func() error { return a.AddCluster(ctx, "west", admin.Cluster{ID: 2, Metas: []string{"127.0.0.1:1"}}) }},
		{"remove cluster", func() error { return a.RemoveCluster(ctx, "west") }},
		{"create another", func() error {
			return returns[int32](2)(a.Client().CreateTable(ctx, clientlib.TableSpec{Name: "s", Partitions: 1, Replicas: 1}))
		}},
		{"split", func() error { g.assigned("s"); return a.Split(ctx, "s", 2) }},
		{"drain", func() error { return errorOf(a.Drain(ctx, n.address.String())) }},
		{"return", func() error { return a.Return(ctx, n.address.String()) }},
	} {
		once(c.name, 1, c.do)
	}
	once("meta backup", 2, func() error {
		path, err := a.BackupMeta(ctx, "state")
		return returns(true)(strings.HasSuffix(path, "state"), err)
	})
	once("query", 0, func() error { return errorOf(a.Jobs(ctx)) })
}

func TestRepeatedDropSparesTheNewTableAfterAFailover(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g.acceptRequestIDs(&g.servers[0].Options)
	g.create("t", 1, 1)
	at := g.leader()
	// A client that knows only a follower has its attempts forwarded.
	a, network := connectLossy(t, clientlib.Options{Metas: []string{g.peers[(at+1)%3].Address}})
	lost, resume, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	network.meanwhile.Store(new(func() { close(lost); <-resume }))
	network.armed.Store(true)
	go func() { done <- a.DropTable(t.Context(), "t", 0) }()
	<-lost
	successor := g.create("t", 1, 1)
	g.stop(at)
	g.leader()
	close(resume)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if config, err := a.Client().QueryConfig(t.Context(), "t"); err != nil || config.AppID != successor {
		t.Errorf("table %d is now %+v, %v", successor, config, err)
	}
}

func TestChangeIsNotRepeatedBeforeClusterVersion7(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1)
	startNode(t, 1, g.metas())
	g.create("t", 1, 1)
	a, network := connectLossy(t, clientlib.Options{Metas: g.metas()})
	ctx := t.Context()
	for name, change := range map[string]func() error{
		"an RPC":         func() error { return a.SetEnvs(ctx, "t", map[string]string{"default_ttl": "5"}) },
		"a text command": func() error { return a.SetGroups(ctx, "ann", nil) },
	} {
		network.armed.Store(true)
		if err := change(); !errors.Is(err, clientlib.ErrUnknownOutcome) {
			t.Errorf("%s: got %v, want an unknown outcome", name, err)
		}
	}
	network.armed.Store(true)
	if users, err := a.Users(ctx); err != nil || len(users) != 1 || network.armed.Load() || receiptsAt(g.servers[0]) != 0 {
		t.Errorf("a query whose answer is lost returns %v, %v", users, err)
	}
}

// askWithID sends one attempt.
func (c *client) askWithID(id proto.RequestID, code proto.Code, args, result any) proto.ErrCode {
	c.t.Helper()
	b, mark := proto.AppendRequest(nil, code, proto.GPID{}, 1, int32(server.MaxWait.Milliseconds()), 0)
	in, err := exchange(c.conn, false, proto.FinishRequest(proto.AppendArgs(id.Append(b), args, 1), mark))
	var r proto.Reply
	if err == nil {
		_, _, err = proto.ParseReply(in, server.MaxFrame, &r)
	}
	if err == nil && r.Code() == proto.ErrOK {
		err = proto.UnmarshalArgs(r.Body, result)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return r.Code()
}

func TestReceiptBelongsToItsUserAtEveryMetaServer(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, patient, guarded(t, access.Allowed))
	g.acceptRequestIDs(&g.servers[0].Options)
	at := g.leader()
	a, _ := connectLossy(t, clientlib.Options{Metas: g.metas()})
	if err := a.SetPassword(t.Context(), "root", "a long enough password"); err != nil {
		t.Fatal(err)
	}
	id, request := proto.RequestID{Random: 1}, &proto.MetaControlRequest{Level: proto.LevelLively}
	for _, i := range []int{(at + 1) % 3, at, (at + 2) % 3} {
		var root *client
		testenv.Succeeds(t, "the login", func() (err error) {
			root, err = enter(t, g.peers[i].Address, "root", "a long enough password")
			return err
		})
		var answer proto.MetaControlResponse
		if code := root.askWithID(id, proto.CodeCMControlMeta, request, &answer); code != proto.ErrOK || answer.OldLevel != proto.LevelSteady {
			t.Errorf("meta %d answers %v, %+v", i, code, answer)
		}
		if code := g.enter(i, "", "").askWithID(id, proto.CodeCMControlMeta, request, &answer); code != proto.ErrExpired {
			t.Errorf("meta %d answers another user with %v", i, code)
		}
	}
}

func TestRepeatThatIsDeniedHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1, guarded(t, access.Allowed))
	g.acceptRequestIDs(&g.servers[0].Options)
	g.create("t", 1, 1)
	ctx, grant := t.Context(), admin.Grant{To: "ann", On: admin.TheCluster, Rights: []string{"all"}}
	owner, _ := connectLossy(t, clientlib.Options{Metas: g.metas()})
	if err := owner.SetPassword(ctx, "ann", "a long enough password"); err != nil {
		t.Fatal(err)
	}
	ann, network := connectLossy(t, clientlib.Options{Metas: g.metas(), User: "ann", Password: "a long enough password"})
	revoke := func() {
		if err := owner.Revoke(ctx, grant); err != nil {
			t.Error(err)
		}
	}
	for name, change := range map[string]func() error{
		"an RPC":         func() error { return errorOf(ann.SetMetaLevel(ctx, proto.LevelLively)) },
		"a text command": func() error { return ann.RotateTokenKey(ctx) },
	} {
		if err := owner.Grant(ctx, grant); err != nil {
			t.Fatal(err)
		}
		network.meanwhile.Store(&revoke)
		network.armed.Store(true)
		if err := change(); !errors.Is(err, clientlib.ErrUnknownOutcome) || errors.Is(err, clientlib.ErrRefused) {
			t.Errorf("%s: got %v, want only an unknown outcome", name, err)
		}
	}
}

// The silent leader has received each request, so only a repeat at its successor can end it.
func TestRequestsMoveOnFromASilentLeader(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g.acceptRequestIDs(&g.servers[0].Options)
	g.create("t", 1, 1)
	at := g.leader()
	requests := map[string]func(admin.Admin) error{
		"an RPC":         func(a admin.Admin) error { return a.DropTable(t.Context(), "t", 0) },
		"a text command": func(a admin.Admin) error { return errorOf(a.BackupMeta(t.Context(), "state")) },
		"a query":        func(a admin.Admin) error { return errorOf(a.Jobs(t.Context())) },
	}
	var lost, ended sync.WaitGroup
	silence := make(chan struct{})
	for name, request := range requests {
		a, network := connectLossy(t, clientlib.Options{Metas: append([]string{g.peers[at].Address}, g.metas()...)})
		lost.Add(1)
		network.meanwhile.Store(new(func() { lost.Done(); <-silence }))
		network.armed.Store(true)
		ended.Go(func() {
			if err := request(a); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	lost.Wait()
	g.stop(at)
	ended.Wait()
	close(silence)
}
