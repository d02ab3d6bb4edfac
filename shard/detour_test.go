package shard

import (
	"bufio"
	"testing"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// detour sends a request in the name of a user, for the server to pass on to a target.
func detour(c *fixture.Client, target *groupNode, user string, code proto.Code, args func([]byte) []byte) proto.ErrCode {
	c.T.Helper()
	c.Seq++
	frame, mark := proto.AppendRequest(c.Out, code, part0, c.Seq, fixture.RequestTimeoutMS, proto.KeyHash([]byte("h")))
	c.Out = proto.FinishDetour(args(frame), mark, user, target.id)
	c.Flush()
	reply := c.Recv()
	return reply.Code()
}

// The primary authorizes a detour as a request of its user, and only servers may ask for one.
func TestDetourKeepsPermissions(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1}, patientTiming, Guarded(t, access.Required))
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	book := fixture.ACLSnapshot(t, 5)
	for i := range book.Grants {
		book.Grants[i].On = "*"
	}
	for _, n := range g.nodes {
		n.opts.Login.Install(book)
	}
	primary, third := g.primary(part0), g.secondary(part0)

	conn, err := primary.opts.dialer()(t.Context(), third.opts.Listen)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	member := &fixture.Client{T: t, Conn: conn, In: bufio.NewReader(conn)}
	writer := fixture.DialNode(t, third.opts.Listen)
	if err := writer.LogIn("writer", "writer"); err != nil {
		t.Fatal(err)
	}
	name := func(user string) string { return (&access.Principal{Name: user}).RelayName() }
	put := fixture.PutArgs("h", "s", "v")
	for _, c := range []struct {
		what string
		from *fixture.Client
		user string
		code proto.Code
		args func([]byte) []byte
		want proto.ErrCode
	}{
		{"a ping", member, login.MemberName, proto.CodeUnknown, fixture.NoArgs, proto.ErrHandlerNotFound},
		{"a write of a writer", member, name("writer"), proto.CodePut, put, proto.ErrOK},
		{"a read of a reader", member, name("reader"), proto.CodeGet, fixture.KeyArgs("h", "s"), proto.ErrOK},
		{"a write of a reader", member, name("reader"), proto.CodePut, put, proto.ErrACLDeny},
		{"a read without a login", member, "", proto.CodeGet, fixture.KeyArgs("h", "s"), proto.ErrACLDeny},
		{"a detour from a client", writer, name("writer"), proto.CodePut, put, proto.ErrACLDeny},
	} {
		var got proto.ErrCode
		testenv.Eventually(t, c.what+" is not rejected for a stall", func() bool {
			got = detour(c.from, primary, c.user, c.code, c.args)
			return got != proto.ErrInvalidState
		})
		if got != c.want {
			t.Errorf("%s: got %v, want %v", c.what, got, c.want)
		}
	}
}
