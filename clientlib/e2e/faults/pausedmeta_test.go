package faults

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
)

type eventFunc func(clientlib.Event)

func (f eventFunc) Observe(e clientlib.Event) { f(e) }

// Each change comes from a client that has a connection to the paused server and asks it first.
func TestChangesPassOverAPausedMetaServer(t *testing.T) {
	simulate(t, time.Millisecond, testChangesPassOverAPausedMetaServer)
}

func testChangesPassOverAPausedMetaServer(t *testing.T) {
	w := open(t, onebox.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	_, others := w.others(w.metaLeader().Name, onebox.Meta)
	follower := others[0]
	connect := func(o clientlib.Options) admin.Admin {
		o = w.options(o)
		o.Metas = append([]string{follower.Address}, slices.DeleteFunc(o.Metas, func(a string) bool { return a == follower.Address })...)
		client, err := clientlib.Dial(o)
		w.Must(err)
		t.Cleanup(func() { _ = client.Close() })
		w.Must(last(client.ListTables(ctx, proto.AppAvailable)))
		return admin.New(client)
	}
	var attempts atomic.Int32
	dropper := connect(clientlib.Options{Observer: eventFunc(func(e clientlib.Event) {
		if e.Kind == clientlib.EventAsked && e.Op == proto.CodeCMDropApp && attempts.Add(1) == 1 {
			w.Must(w.Pause(follower.Name))
		}
	})})
	creator, commander := connect(clientlib.Options{}), connect(clientlib.Options{})

	w.Must(dropper.DropTable(ctx, table, 0))
	if attempts.Load() < 2 {
		t.Fatal("the drop was not sent to the paused server")
	}
	w.Must(commander.SetGroups(ctx, "ann", nil))
	id, err := creator.Client().CreateTable(ctx, clientlib.TableSpec{Name: table, Partitions: 1, Replicas: 1})
	w.Must(err)

	// The follower now forwards the first attempt of the drop, and after it a change that passes
	// through the journal.
	w.Must(w.Resume(follower.Name))
	late := connect(clientlib.Options{})
	w.Must(late.SetEnvs(ctx, table, map[string]string{"default_ttl": "5"}))
	if config, err := late.Client().QueryConfig(ctx, table); err != nil || config.AppID != id {
		t.Fatalf("table %d is now %+v, %v", id, config, err)
	}
}
