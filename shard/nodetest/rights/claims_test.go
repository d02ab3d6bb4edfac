package rights

import (
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// memberRole is another server of the cluster.
var memberRole = fixture.Role{Name: login.MemberName, Admin: true}

func enterAs(c *nodetest.Cluster, r fixture.Role) *fixture.Client {
	c.T.Helper()
	password := r.Name
	if r == memberRole {
		password = fixture.Secret
	}
	cl, err := c.DialAs(r.Name, password)
	if err != nil {
		c.T.Fatal(err)
	}
	return cl
}

// callClaiming sends a request that is marked as relayed for user.
func callClaiming(c *fixture.Client, user string, code proto.Code, g proto.GPID, args func([]byte) []byte) proto.ErrCode {
	c.T.Helper()
	c.Seq++
	out, mark := proto.AppendRequest(nil, code, g, c.Seq, fixture.RequestTimeoutMS, 0)
	c.Out = proto.FinishRelayed(args(out), mark, user)
	c.Flush()
	reply := c.Recv()
	return reply.Code()
}

// The user in a relayed frame counts only on a connection of another server, and then in place of
// that server's own rights. The two partitions are on different loops, so that one is forwarded.
func TestOnlyServersMayClaimAUser(t *testing.T) {
	t.Parallel()
	command := func(b []byte) []byte { return proto.AppendArgs(b, &proto.Command{Cmd: "replica.deny-client"}, 1) }
	requests := []struct {
		code proto.Code
		gpid proto.GPID
		args func([]byte) []byte
	}{
		{proto.CodeGet, fixture.Part0, fixture.KeyArgs("h", "s")},
		{proto.CodePut, fixture.Part0, fixture.PutArgs("h", "s", "v")},
		{proto.CodeGet, proto.GPID{App: 1, Part: 1}, fixture.KeyArgs("h", "s")},
		{proto.CodeRedisWrite, proto.GPID{App: 1, Part: 1}, fixture.RedisArgs("h", "incr", "h")},
		{proto.CodeQueryDiskInfo, proto.GPID{}, fixture.NoArgs},
		{proto.CodeCLICall, proto.GPID{}, command},
		{proto.CodeLearn, proto.GPID{}, fixture.NoArgs},
	}
	senders := append([]fixture.Role{memberRole}, fixture.Roles...)
	claims := append([]fixture.Role{{Name: "unknown"}}, senders...)
	for _, mode := range []access.Mode{access.Required, access.Allowed} {
		c := nodetest.NewCluster(t, 2, nodetest.Guarded(t, mode))
		c.Table(1, 2, nil)
		c.InstallACL(fixture.ACLSnapshot(t, 5))
		for _, sender := range senders {
			cl := enterAs(c, sender)
			for _, claim := range claims {
				effective := sender
				if sender == memberRole {
					effective = claim
				}
				unrestricted := effective == memberRole || mode == access.Allowed && effective.Name == ""
				for _, q := range requests {
					got := callClaiming(cl, claim.Name, q.code, q.gpid, q.args)
					if want := unrestricted || effective.May(q.code.Need()); (got != proto.ErrACLDeny) != want {
						t.Errorf("logins %v: %v for %v by %q claiming %q: %v", mode, q.code, q.gpid, sender.Name, claim.Name, got)
					}
				}
			}
		}
	}
}

// A frame of the protocol between servers claims to come from one. No user's login is enough.
func TestUsersCannotSendPeerFrames(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 1, nodetest.Guarded(t, access.Required))
	c.InstallACL(fixture.ACLSnapshot(t, 5))
	for _, r := range fixture.Roles {
		cl := enterAs(c, r)
		out, mark := proto.AppendPeerFrame(nil, proto.PeerIntro, 0, 1)
		frame := proto.FinishPeerFrame(proto.Marshal(out, &proto.NodeIntro{}), mark)
		cl.Out = frame[:len(frame)-1] // incomplete, so that only the sender is a reason to refuse it
		cl.Flush()
		cl.Closed()
	}
}

// One connection alternates between tables; rights on one must not carry over to the other.
func TestRightsAreCheckedPerTable(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 1, nodetest.Guarded(t, access.Required))
	owners := []string{"reader", "writer"}
	for i, owner := range owners {
		c.Table(int32(1+i), 1, map[string]string{access.AllowedEnv: owner})
	}
	book := fixture.ACLSnapshot(t, 5)
	book.Grants = nil
	c.InstallACL(book)
	for _, r := range fixture.Roles {
		cl := enterAs(c, r)
		for i := range 4 {
			g, want := proto.GPID{App: int32(1 + i%2)}, proto.ErrACLDeny
			if r.Admin || r.Name == owners[i%2] {
				want = proto.ErrOK
			}
			get, put := cl.Call(proto.CodeGet, g, 0, fixture.KeyArgs("h", "s")), cl.Call(proto.CodePut, g, 0, fixture.PutArgs("h", "s", "v"))
			if get.Code() != want || put.Code() != want {
				t.Errorf("%q on table %d: get %v, put %v, want %v", r.Name, g.App, get.Code(), put.Code(), want)
			}
		}
	}
}
