package shard

import (
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
)

// memberRole is another server of the cluster.
var memberRole = role{name: login.MemberName, admin: true}

func (c *cluster) enterAs(r role) *testClient {
	c.t.Helper()
	password := r.name
	if r == memberRole {
		password = testSecret
	}
	cl, err := c.enter(r.name, password)
	if err != nil {
		c.t.Fatal(err)
	}
	return cl
}

// callClaiming sends a request that is marked as relayed for user.
func (c *testClient) callClaiming(user string, code proto.Code, g proto.GPID, args func([]byte) []byte) proto.ErrCode {
	c.t.Helper()
	c.seq++
	out, mark := proto.AppendRequest(nil, code, g, c.seq, requestTimeoutMS, 0)
	c.out = proto.FinishRelayed(args(out), mark, user)
	c.flush()
	reply := c.recv()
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
		{proto.CodeGet, part0, keyArgs("h", "s")},
		{proto.CodePut, part0, putArgs("h", "s", "v")},
		{proto.CodeGet, proto.GPID{App: 1, Part: 1}, keyArgs("h", "s")},
		{proto.CodeRedisWrite, proto.GPID{App: 1, Part: 1}, redisArgs("h", "incr", "h")},
		{proto.CodeQueryDiskInfo, proto.GPID{}, noArgs},
		{proto.CodeCLICall, proto.GPID{}, command},
		{proto.CodeLearn, proto.GPID{}, noArgs},
	}
	senders := append([]role{memberRole}, roles...)
	claims := append([]role{{name: "unknown"}}, senders...)
	for _, mode := range []access.Mode{access.Required, access.Allowed} {
		c := newCluster(t, 2, guarded(t, mode))
		c.table(1, 2, nil)
		c.tell(bookOf(t, 5))
		for _, sender := range senders {
			cl := c.enterAs(sender)
			for _, claim := range claims {
				effective := sender
				if sender == memberRole {
					effective = claim
				}
				unrestricted := effective == memberRole || mode == access.Allowed && effective.name == ""
				for _, q := range requests {
					got := cl.callClaiming(claim.name, q.code, q.gpid, q.args)
					if want := unrestricted || effective.may(q.code.Need()); (got != proto.ErrACLDeny) != want {
						t.Errorf("logins %v: %v for %v by %q claiming %q: %v", mode, q.code, q.gpid, sender.name, claim.name, got)
					}
				}
			}
		}
	}
}

// A frame of the protocol between servers claims to come from one. No user's login is enough.
func TestUsersCannotSendPeerFrames(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, guarded(t, access.Required))
	c.tell(bookOf(t, 5))
	for _, r := range roles {
		cl := c.enterAs(r)
		out, mark := proto.AppendPeerFrame(nil, proto.PeerIntro, 0, 1)
		frame := proto.FinishPeerFrame(proto.Marshal(out, &proto.NodeIntro{}), mark)
		cl.out = frame[:len(frame)-1] // incomplete, so that only the sender is a reason to refuse it
		cl.flush()
		cl.closed()
	}
}

// One connection alternates between tables; rights on one must not carry over to the other.
func TestRightsAreCheckedPerTable(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, guarded(t, access.Required))
	owners := []string{"reader", "writer"}
	for i, owner := range owners {
		c.table(int32(1+i), 1, map[string]string{access.AllowedEnv: owner})
	}
	book := bookOf(t, 5)
	book.Grants = nil
	c.tell(book)
	for _, r := range roles {
		cl := c.enterAs(r)
		for i := range 4 {
			g, want := proto.GPID{App: int32(1 + i%2)}, proto.ErrACLDeny
			if r.admin || r.name == owners[i%2] {
				want = proto.ErrOK
			}
			get, put := cl.call(proto.CodeGet, g, 0, keyArgs("h", "s")), cl.call(proto.CodePut, g, 0, putArgs("h", "s", "v"))
			if get.Code() != want || put.Code() != want {
				t.Errorf("%q on table %d: get %v, put %v, want %v", r.name, g.App, get.Code(), put.Code(), want)
			}
		}
	}
}
