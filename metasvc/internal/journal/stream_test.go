package journal

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/testenv"
)

// with has a member begin again with a door.
func (m *member) with(t *testing.T, mode access.Mode) {
	t.Helper()
	d, err := login.NewAuthenticator(login.Settings{Mode: mode, Secret: "the secret of this cluster"})
	if err != nil {
		t.Fatal(err)
	}
	address := ""
	for _, other := range m.cfg.Members {
		if other.ID == m.cfg.Self {
			address = other.Address
		}
	}
	m.close(t)
	ln, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	var plain net.Dialer
	m.cfg.Listener = d.Listen(ln, Refusal)
	m.cfg.Dial = d.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
		return plain.DialContext(ctx, "tcp", address)
	})
	m.start(t)
}

// A group keeps working while its members are switched one by one to allow logins, and then to
// require them. In the end an unauthenticated Raft peer gets an error that names the cause.
func TestMembersLogIn(t *testing.T) {
	g := newMembers(t, 3, 0)
	g.write(t, "first")
	for _, mode := range []access.Mode{access.Allowed, access.Required} {
		for _, m := range g {
			m.with(t, mode)
			g.write(t, m.cfg.Self+" begins anew, mode "+string('0'+rune(mode)))
		}
	}
	for _, m := range g {
		testenv.Eventually(t, "all entries at "+m.cfg.Self, func() bool { return len(m.t.copy()) == 7 })
	}

	stranger, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, 5*time.Second, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	defer stranger.CloseStreams() // Close leaves pooled connections open
	to := g[0].cfg.Members[0]
	var answer raft.RequestVoteResponse
	err = stranger.RequestVote(raft.ServerID(to.ID), raft.ServerAddress(to.Address), &raft.RequestVoteRequest{Term: 99}, &answer)
	if err == nil || !strings.Contains(err.Error(), "only servers of the cluster") {
		t.Errorf("a stranger got %v, %+v", err, answer)
	}
}
