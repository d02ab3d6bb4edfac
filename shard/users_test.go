package shard

import (
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// role is a test user: a name and its grants on the table "t".
type role struct {
	name   string // "": has not logged in
	rights proto.Right
	admin  bool
}

var roles = []role{
	{}, {name: "reader", rights: proto.RightRead}, {name: "writer", rights: proto.RightRead | proto.RightWrite}, {name: "root", admin: true},
}

// may is the expected authorization of a request about the table "t".
func (r *role) may(n proto.Need) bool {
	switch n.On {
	case proto.ScopeNone:
		return true
	case proto.ScopeLogin:
		return r.name != ""
	case proto.ScopeTable:
		return r.admin || r.rights&n.Right != 0
	case proto.ScopeCluster, proto.ScopeDatabase: // the meta servers handle database-scoped requests
		return r.admin
	}
	return false
}

// bookOf returns an ACL snapshot with the roles, whose passwords are their names.
func bookOf(t testing.TB, revision int64) *access.Snapshot {
	t.Helper()
	b := &access.Snapshot{Revision: revision, Tokens: []byte("a key for the tests of this package")}
	for _, r := range roles[1:] {
		k, err := login.NewKey(r.name, r.name)
		if err != nil {
			t.Fatal(err)
		}
		b.Users = append(b.Users, access.User{Name: r.name, Key: k})
		if r.rights != 0 {
			b.Grants = append(b.Grants, access.Grant{To: r.name, On: "t", Rights: r.rights})
		}
	}
	return b
}

// tell has the meta server send an ACL snapshot, and waits until it is installed.
func (c *cluster) tell(b *access.Snapshot) {
	c.t.Helper()
	text := proto.Marshal(nil, b)
	c.meta.with(func() { c.meta.access = text })
	c.meta.push(proto.PeerAssign, &proto.Assignments{Revision: 2, Access: text})
	testenv.Eventually(c.t, "the book is in force", func() bool { return c.opts.Login.Rules().Revision() == b.Revision })
}

// enter connects, and logs in if there is a name.
func (c *cluster) enter(name, password string) (*testClient, error) {
	c.t.Helper()
	cl := c.dial()
	if name == "" {
		return cl, nil
	}
	return cl, cl.logIn(name, password)
}

func (c *testClient) logIn(name, password string) error {
	c.t.Helper()
	p, err := login.NewPassword(name, password)
	if err != nil {
		c.t.Fatal(err)
	}
	_, err = login.Join(p, func(q *proto.NegotiationRequest) (*proto.NegotiationResponse, error) {
		return c.step(q), nil
	})
	return err
}

func (c *testClient) step(q *proto.NegotiationRequest) *proto.NegotiationResponse {
	c.t.Helper()
	r := c.call(proto.CodeNegotiation, proto.GPID{}, 0, func(b []byte) []byte { return proto.AppendArgs(b, q, 1) })
	answer := &proto.NegotiationResponse{}
	if err := proto.UnmarshalArgs(r.Body, answer); r.Code() != proto.ErrOK || err != nil {
		c.t.Fatalf("negotiation: %v, %v", r.Code(), err)
	}
	return answer
}
