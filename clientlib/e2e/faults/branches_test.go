package faults

import (
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// All servers are rolled back and take other writes. Then the primary gets a snapshot of the
// abandoned branch, which is the longer one.
func TestSnapshotOfAbandonedBranchIsQuarantined(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := start(t, onebox.Options{
		Metas: 1, Tables: []onebox.Table{{Name: table, Partitions: 1, Replicas: replicas}},
		// The long grace lets all servers start before any gives another up.
		ReplicaExtra: "[replication]\ngrace = \"1m\"",
	})
	w.Settle()
	w.fill("common")
	var early []func()
	for _, name := range w.Names(onebox.Replica) {
		early = append(early, w.snapshot(name))
	}
	w.fill("abandoned")
	w.fill("also abandoned")
	victim := w.primaries()[0]
	late := w.snapshot(victim)

	all := w.outage()
	for _, restore := range early {
		restore()
	}
	w.Must(w.Start(all...))
	w.fill("current")

	w.outage()
	late()
	w.Must(w.Start(all...))
	w.has("current")
	testenv.Eventually(t, victim+" has quarantined its replica", func() bool { return len(w.quarantined(victim)) == 1 })
	w.Settle()
	w.has("common")
	handle, err := w.client.OpenTable(testcluster.Context(t), table)
	w.Must(err)
	if got, err := handle.Get(testcluster.Context(t), []byte("abandoned0"), nil); got != nil || err != nil {
		t.Errorf("a write of the abandoned branch is %q, %v", got, err)
	}
}
