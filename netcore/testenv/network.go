package testenv

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
)

// Dialer connects to a TCP address.
type Dialer func(ctx context.Context, address string) (net.Conn, error)

var replacedNetwork atomic.Pointer[Dialer]

// ReplaceNetwork sends the connections of Dial and of HTTP clients through dial until the test
// ends. The test must not be parallel.
func ReplaceNetwork(t testing.TB, dial Dialer) {
	former, formerTransport := replacedNetwork.Swap(&dial), http.DefaultTransport
	http.DefaultTransport = &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) },
	}
	t.Cleanup(func() {
		replacedNetwork.Store(former)
		http.DefaultTransport = formerTransport
	})
}

// Dial is net.Dial, unless ReplaceNetwork is in effect.
func Dial(network, address string) (net.Conn, error) {
	if dial := replacedNetwork.Load(); dial != nil {
		return (*dial)(context.Background(), address)
	}
	return net.Dial(network, address)
}
