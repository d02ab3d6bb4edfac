package faults

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
)

// With two of three meta servers down, new clients can still open tables, read and write. A call
// that needs the leader reports the missing servers and that nothing was changed; a call that waits
// continues when there is a leader again.
func TestNoMetaLeader(t *testing.T) { simulate(t, time.Millisecond, testNoMetaLeader) }

func testNoMetaLeader(t *testing.T) {
	w := open(t, onebox.Options{})
	leader := w.metaLeader()
	var left, other *onebox.Node
	for _, n := range w.Nodes {
		switch {
		case n.Kind != onebox.Meta || n == leader:
		case left == nil:
			left = n
		default:
			other = n
		}
	}
	w.Must(w.Kill(leader.Name))
	w.Must(w.Kill(other.Name))

	ctx, cancel := context.WithTimeout(context.Background(), testcluster.Timeout)
	defer cancel()
	late := w.Connect()
	tb, err := late.OpenTable(ctx, table)
	w.Must(err)
	w.Must(tb.Set(ctx, hash, text, text))
	if v, err := tb.Get(ctx, hash, text); err != nil || string(v) != "text" {
		t.Errorf("without a leader: %q, %v", v, err)
	}

	together(map[string]func(context.Context) error{
		"list": func(ctx context.Context) error { return last(late.ListTables(ctx, proto.AppAvailable)) },
		"drop": func(ctx context.Context) error { return late.DropTable(ctx, table) },
		"lead": func(ctx context.Context) error { return last(late.MetaLeader(ctx)) },
		"open": func(ctx context.Context) error { return last(late.OpenTable(ctx, "new")) },
	}, func(what string, ask func(context.Context) error) {
		ctx, cancel := context.WithTimeout(ctx, 6*time.Second)
		defer cancel()
		err := ask(ctx)
		if !errors.Is(err, clientlib.ErrRetriable) || classes(err) != 1 || !errors.Is(err, clientlib.ErrNoLeader) || !errors.Is(err, clientlib.ErrTimeout) {
			t.Errorf("%s: %v", what, err)
		}
		if err != nil && (!strings.Contains(err.Error(), "only "+left.Address+" is alive") || !strings.Contains(err.Error(), other.Address)) {
			t.Errorf("%s does not name who is alive: %v", what, err)
		}
	})

	listed := make(chan error)
	go func() { listed <- last(late.ListTables(ctx, proto.AppAvailable)) }()
	w.Must(w.Start(other.Name))
	w.Must(<-listed)
	if address, err := late.MetaLeader(ctx); err != nil || address != left.Address && address != other.Address {
		t.Errorf("the leader is %s, %v", address, err)
	}
}

// together runs several calls concurrently.
func together(asks map[string]func(context.Context) error, do func(string, func(context.Context) error)) {
	var all sync.WaitGroup
	for what, ask := range asks {
		all.Go(func() { do(what, ask) })
	}
	all.Wait()
}

// waits is an Observer that reports when a client waits for a leader.
type waits chan error

func (w waits) Observe(e clientlib.Event) {
	if e.Kind == clientlib.EventNoLeader {
		select {
		case w <- e.Err:
		default:
		}
	}
}

// A client that has never reached its cluster fails every call quickly; one that has waits for the
// cluster to return.
func TestNoCluster(t *testing.T) { simulate(t, time.Millisecond, testNoCluster) }

func testNoCluster(t *testing.T) {
	w := open(t, onebox.Options{Metas: 1, Replicas: 3})
	ctx, cancel := context.WithTimeout(context.Background(), testcluster.Timeout)
	defer cancel()
	told := make(waits, 1)
	known, err := clientlib.Dial(w.options(clientlib.Options{MetaPatience: time.Millisecond, Observer: told}))
	w.Must(err)
	defer func() { _ = known.Close() }()
	w.Must(last(known.ListNodes(ctx, proto.NodeAlive)))

	w.Must(w.Kill("meta1"))
	late, err := clientlib.Dial(w.options(clientlib.Options{MetaPatience: 2 * time.Second}))
	w.Must(err)
	defer func() { _ = late.Close() }()
	says := "no meta server can be reached: " + w.Metas()[0] + ": connection refused"
	together(map[string]func(context.Context) error{
		"list": func(ctx context.Context) error { return last(late.ListTables(ctx, proto.AppAvailable)) },
		"create": func(ctx context.Context) error {
			return last(late.CreateTable(ctx, clientlib.TableSpec{Name: "t", Partitions: 4, Replicas: 3}))
		},
		"open": func(ctx context.Context) error { return last(late.OpenTable(ctx, table)) },
	}, func(what string, ask func(context.Context) error) {
		if err := ask(ctx); !errors.Is(err, clientlib.ErrNoMeta) || !errors.Is(err, clientlib.ErrRetriable) || classes(err) != 1 ||
			errors.Is(err, clientlib.ErrTimeout) || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", what, err)
		}
	})

	listed := make(chan error, 1)
	go func() { listed <- last(known.ListTables(ctx, proto.AppAvailable)) }()
	if why := <-told; !strings.Contains(why.Error(), says) {
		t.Errorf("it waits because %v", why)
	}
	w.Must(w.Start("meta1"))
	w.Must(<-listed)
	w.Must(last(late.OpenTable(ctx, table)))
}
