package transfer

import (
	"context"
	"errors"
	"net"
	"path"
	"strings"
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
)

// A learner without the cluster's secret gets a protocol error that says so.
func TestLearnersLogIn(t *testing.T) {
	t.Parallel()
	door, err := login.NewAuthenticator(login.Settings{Mode: access.Required, Secret: "the secret of this cluster"})
	must(t, err)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	s := NewServer(door.Listen(ln, Refusal), Options{})
	t.Cleanup(s.Close)
	dir, tr := path.Join(t.TempDir(), "offer"), randomTree(1, 17, BlockSize+1)
	tr.write(t, s.o.FS, dir)
	must(t, s.Offer(testID, testGPID, 42, dir))

	_, err = Fetch(within(t), ln.Addr().String(), testID, path.Join(t.TempDir(), "learn"), Options{Attempts: 1})
	if !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), "only servers of the cluster") {
		t.Errorf("a stranger got %v", err)
	}
	var d net.Dialer
	dial := func(ctx context.Context, address string) (net.Conn, error) { return d.DialContext(ctx, "tcp", address) }
	_, err = Fetch(within(t), ln.Addr().String(), testID, path.Join(t.TempDir(), "learn"), Options{Dial: door.Dialer(dial)})
	must(t, err)
}
