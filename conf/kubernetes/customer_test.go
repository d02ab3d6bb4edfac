//go:build system

package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/testenv"
)

// customer is a client that writes and reads until it is stopped.
type customer struct {
	client *clientlib.Client
	cancel context.CancelFunc
	done   sync.WaitGroup

	// lost counts writes that were repeated because the server ended before it had answered.
	lost    atomic.Int32
	written int
	longest time.Duration
	err     error
}

const table = "cart"

// customer starts a client, with TLS unless secure is nil.
func (n *network) customer(t *testing.T, secure *tls.Config) *customer {
	t.Helper()
	resolver := n.names.resolver()
	dialer := net.Dialer{Resolver: resolver}
	o := clientlib.Options{
		Timeout: testenv.Timeout,
		TLS:     secure,
		Resolve: resolver.LookupHost,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp4", address)
		},
	}
	for i := range 3 {
		o.Metas = append(o.Metas, fmt.Sprintf("%s-%d.%s.%s:%d", metas.name, i, metas.name, domain, metas.port))
	}
	client, err := clientlib.Dial(o)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	testenv.Succeeds(t, "create a table", func() error {
		_, err := client.CreateTable(t.Context(), clientlib.TableSpec{Name: table, Partitions: 8, Replicas: 3, IfMissing: true})
		return err
	})
	must(t, client.WaitHealthy(t.Context(), table, 3))
	open, err := client.OpenTable(t.Context(), table)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	c := &customer{client: client, cancel: cancel}
	c.done.Go(func() {
		for ctx.Err() == nil && c.err == nil {
			c.err = c.write(open)
		}
		for i := range c.written {
			if c.err == nil {
				c.err = read(open, i)
			}
		}
	})
	return c
}

// write sets a record and gets an earlier one.
func (c *customer) write(t *clientlib.Table) error {
	from := time.Now()
	hash, value := record(c.written)
	err := t.Set(context.Background(), hash, nil, value)
	// A server that is being killed may accept and lose several connections.
	for try := 0; try < 10 && errors.Is(err, clientlib.ErrUnknownOutcome); try++ {
		c.lost.Add(1)
		err = t.Set(context.Background(), hash, nil, value)
	}
	if err != nil {
		return fmt.Errorf("set %s: %w", hash, err)
	}
	c.written++
	c.longest = max(c.longest, time.Since(from))
	return read(t, c.written/2)
}

func read(t *clientlib.Table, i int) error {
	hash, want := record(i)
	got, err := t.Get(context.Background(), hash, nil)
	if err != nil || string(got) != string(want) {
		return fmt.Errorf("get %s: %q, %w, want %q", hash, got, err, want)
	}
	return nil
}

func record(i int) (hash, value []byte) {
	return fmt.Appendf(nil, "user%d", i), fmt.Appendf(nil, "value %d", i)
}

func (c *customer) end(t *testing.T) {
	t.Helper()
	c.cancel()
	c.done.Wait()
	t.Logf("%d records written, the slowest in %v", c.written, c.longest)
	if c.err != nil {
		t.Errorf("after %d records: %v", c.written, c.err)
	}
}
