package shard

import (
	"bufio"
	"testing"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// detour sends a request in the name of a user, for the server to pass on to a target.
func (c *testClient) detour(target *groupNode, user string, code proto.Code, args func([]byte) []byte) proto.ErrCode {
	c.t.Helper()
	c.seq++
	frame, mark := proto.AppendRequest(c.out, code, part0, c.seq, requestTimeoutMS, proto.KeyHash([]byte("h")))
	c.out = proto.FinishDetour(args(frame), mark, user, target.id)
	c.flush()
	reply := c.recv()
	return reply.Code()
}

// The primary authorizes a detour as a request of its user, and only servers may ask for one.
func TestDetourKeepsPermissions(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1}, patientTiming, guarded(t, access.Required))
	g.meta.groupTable(1, 1, 2)
	g.full(1, 1, 2)
	book := bookOf(t, 5)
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
	member := &testClient{t: t, conn: conn, in: bufio.NewReader(conn)}
	writer := dialNode(t, third.opts.Listen)
	if err := writer.logIn("writer", "writer"); err != nil {
		t.Fatal(err)
	}
	name := func(user string) string { return (&access.Principal{Name: user}).RelayName() }
	put := putArgs("h", "s", "v")
	for _, c := range []struct {
		what string
		from *testClient
		user string
		code proto.Code
		args func([]byte) []byte
		want proto.ErrCode
	}{
		{"a ping", member, login.MemberName, proto.CodeUnknown, noArgs, proto.ErrHandlerNotFound},
		{"a write of a writer", member, name("writer"), proto.CodePut, put, proto.ErrOK},
		{"a read of a reader", member, name("reader"), proto.CodeGet, keyArgs("h", "s"), proto.ErrOK},
		{"a write of a reader", member, name("reader"), proto.CodePut, put, proto.ErrACLDeny},
		{"a read without a login", member, "", proto.CodeGet, keyArgs("h", "s"), proto.ErrACLDeny},
		{"a detour from a client", writer, name("writer"), proto.CodePut, put, proto.ErrACLDeny},
	} {
		var got proto.ErrCode
		testenv.Eventually(t, c.what+" is not rejected for a stall", func() bool {
			got = c.from.detour(primary, c.user, c.code, c.args)
			return got != proto.ErrInvalidState
		})
		if got != c.want {
			t.Errorf("%s: got %v, want %v", c.what, got, c.want)
		}
	}
}
