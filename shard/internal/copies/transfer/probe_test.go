package transfer

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
)

func TestProbePassesTheLoginLikeALearner(t *testing.T) {
	t.Parallel()
	auth, err := login.NewAuthenticator(login.Settings{Mode: access.Required, Secret: "the secret of this cluster"})
	must(t, err)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	s := NewServer(auth.Listen(ln, Refusal), Options{})
	t.Cleanup(s.Close)
	address, plain := ln.Addr().String(), Options{}.withDefaults().Dial

	must(t, Probe(within(t), address, Options{Dial: auth.Dialer(plain)}))
	if err := Probe(within(t), address, Options{}); err == nil || !strings.Contains(err.Error(), "only servers of the cluster") {
		t.Errorf("without a login: %v", err)
	}
	refuse := func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	if err := Probe(within(t), address, Options{Dial: refuse}); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a closed port: %v", err)
	}
}
