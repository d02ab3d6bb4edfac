package clientlib_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/testenv"
)

// dialThrough returns a client that reaches only the given addresses, each as the server that it
// is mapped to. Other connections are refused, or dropped silently.
func dialThrough(t *testing.T, o clientlib.Options, tunnels map[string]string, drop bool) *clientlib.Client {
	o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		if server := tunnels[address]; server != "" {
			return new(net.Dialer).DialContext(ctx, "tcp", server)
		}
		var err error = syscall.ECONNREFUSED
		if drop {
			<-ctx.Done()
			err = ctx.Err()
		}
		return nil, &net.OpError{Op: "dial", Err: err}
	}
	client, err := clientlib.Dial(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestUnreachableLeaderIsNamedWithReferrerAndCause(t *testing.T) {
	t.Parallel()
	c := clienttest.New(t, 2, 1, 1)
	c.SetLeader(1)
	for cause, drop := range map[string]bool{"connection refused": false, "no answer": true} {
		o := clientlib.Options{Metas: []string{"127.0.0.9:1"}, Timeout: 300 * time.Millisecond}
		client := dialThrough(t, o, map[string]string{"127.0.0.9:1": c.Metas()[0]}, drop)
		want := "the meta leader cannot be reached: 127.0.0.9:1 names " + c.Metas()[1] + " as the leader: " + cause
		testenv.Succeeds(t, "the follower to answer before the deadline", func() error {
			_, err := client.MetaLeader(t.Context())
			if !errors.Is(err, clientlib.ErrLeaderUnreachable) || !errors.Is(err, clientlib.ErrNoLeader) ||
				!strings.HasSuffix(err.Error(), want) {
				return fmt.Errorf("got %v, want ... %s", err, want)
			}
			return nil
		})
	}
}

func TestSilentMetaServersAreNotCalledLeaderless(t *testing.T) {
	t.Parallel()
	client := dialThrough(t, clientlib.Options{Metas: []string{"127.0.0.9:1"}, Timeout: 100 * time.Millisecond}, nil, true)
	testenv.Succeeds(t, "an attempt to begin before the deadline", func() error {
		_, err := client.MetaLeader(t.Context())
		if !errors.Is(err, clientlib.ErrNoLeader) || !strings.HasSuffix(err.Error(), "no meta server can be reached: 127.0.0.9:1: no answer") {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
}

func TestLeaderIsFoundAmongTunnels(t *testing.T) {
	t.Parallel()
	c := clienttest.New(t, 2, 1, 1)
	c.SetLeader(1)
	o := clientlib.Options{Metas: []string{"127.0.0.9:1", "127.0.0.9:2"}, Timeout: testenv.Timeout}
	client := dialThrough(t, o, map[string]string{"127.0.0.9:1": c.Metas()[0], "127.0.0.9:2": c.Metas()[1]}, false)
	if leader, err := client.MetaLeader(t.Context()); leader != "127.0.0.9:2" || err != nil {
		t.Errorf("got %q, %v", leader, err)
	}
}

func TestUnlistedLeaderIsFollowedAfterAnElection(t *testing.T) {
	t.Parallel()
	c := clienttest.New(t, 2, 1, 1)
	c.SetLeader(-1)
	o := clientlib.Options{Metas: c.Metas()[:1], Timeout: 300 * time.Millisecond}
	client := dialThrough(t, o, map[string]string{c.Metas()[0]: c.Metas()[0], c.Metas()[1]: c.Metas()[1]}, false)
	if _, err := client.MetaLeader(t.Context()); !errors.Is(err, clientlib.ErrNoLeader) {
		t.Fatal(err)
	}
	c.SetLeader(1)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	if leader, err := client.MetaLeader(ctx); leader != c.Metas()[1] || err != nil {
		t.Errorf("got %q, %v", leader, err)
	}
}

// waitWatcher records whether an EventWaiting has had a text.
type waitWatcher struct {
	text string
	seen atomic.Bool
}

func (w *waitWatcher) Observe(e clientlib.Event) {
	if e.Kind == clientlib.EventWaiting && strings.HasPrefix(e.Err.Error(), w.text) {
		w.seen.Store(true)
	}
}

func TestLongWaitNamesTheServer(t *testing.T) {
	t.Parallel()
	for name, connects := range map[string]bool{"dropped connection": false, "stalled server": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := clienttest.New(t, 1, 1, 1)
			meta, replica := c.Metas()[0], c.Replicas()[0]
			reachable := map[string]string{meta: meta}
			if connects {
				reachable[replica] = replica
				c.Stall(1, true)
			}
			w := &waitWatcher{text: "GET on table " + c.Table + " at " + replica + ": "}
			client := dialThrough(t, clientlib.Options{Metas: c.Metas(), Observer: w, Timeout: testenv.Timeout}, reachable, true)
			table, err := client.OpenTable(t.Context(), c.Table)
			if err != nil {
				t.Fatal(err)
			}
			go func() { _, _ = table.Get(t.Context(), []byte("h"), []byte("s")) }() // ends with the test
			testenv.Eventually(t, "an event that begins with "+w.text, w.seen.Load)
		})
	}
}
