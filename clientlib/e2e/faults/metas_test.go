package faults

import (
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

func TestKillMetaLeader(t *testing.T) { simulate(t, time.Millisecond, testKillMetaLeader) }

func testKillMetaLeader(t *testing.T) {
	testcluster.ShortLeases(t)
	w, l := begin(t, onebox.Options{})
	over := w.unharmed(l)
	leader := w.metaLeader()
	w.Must(w.Kill(leader.Name))
	w.Must(l.progress(everything()...))
	if now := w.metaLeader(); now.Name == leader.Name {
		t.Errorf("%s leads after its death", now.Name)
	}
	// The new leader can do what needs a majority.
	_, err := w.client.CreateTable(testcluster.Context(t), clientlib.TableSpec{Name: "after", Partitions: 2, Replicas: replicas, IfMissing: true})
	w.Must(err)
	w.Must(w.client.WaitHealthy(testcluster.Context(t), "after", replicas))
	over()
	w.Must(w.Start(leader.Name))
	// And it can lead through a failure.
	victim := w.busiest()
	w.Must(w.Kill(victim))
	w.Must(l.progress(everything()...))
	w.Must(w.Start(victim))
	w.settled(l)
}

// Twenty seconds is how long servers of Apache Pegasus go on without their meta servers.
const metaOutage = 20 * time.Second

func TestAllMetasDown(t *testing.T) { simulate(t, 5*time.Millisecond, testAllMetasDown) }

func testAllMetasDown(t *testing.T) {
	testcluster.ShortLeases(t)
	// Without metas an unplanned failover could not complete. The leases must still be renewed
	// several times during the outage.
	w, l := begin(t, onebox.Options{ReplicaExtra: "[replication]\nlease = \"8s\"\ngrace = \"10s\""})
	metas := w.Names(onebox.Meta)
	over := w.unharmed(l)
	w.Must(w.Kill(metas...))
	for end := time.Now().Add(metaOutage); time.Now().Before(end); hold(time.Second) {
		w.Must(l.progress(everything()...))
	}
	over()
	w.Must(w.Start(metas...))
	w.settled(l)
}

func TestOneMetaIsEnough(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	w, l := begin(t, onebox.Options{Metas: 1})
	w.Must(w.Kill("meta1"))
	w.Must(l.progress(everything()...))
	w.Must(w.Start("meta1"))
	victim := w.busiest()
	w.Must(w.Kill(victim))
	w.Must(l.progress(everything()...))
	w.Must(w.Start(victim))
	w.settled(l)
}
