package faults

import (
	"context"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

// Longer than a lease and the grace after it, so that a paused or cut-off primary is replaced.
const outage = 5 * time.Second

// begin opens a cluster under load that is checked when the test ends well.
func begin(t *testing.T, o onebox.Options) (*world, *load) {
	t.Helper()
	w := open(t, o)
	w.applyLocalReads(table)
	l := startLoad(t, w.client, table, t.Name(), 1)
	t.Cleanup(func() {
		l.end()
		l.tell()
	})
	w.Must(l.progress(everything()...))
	w.awaitLocalReads(table)
	return w, l
}

// settled waits until the cluster is whole again and serves, and checks what happened.
func (w *world) settled(l *load) {
	w.t.Helper()
	w.Settle()
	w.Must(l.progress(everything()...))
	w.awaitLocalReads(table)
	l.check()
}

// settledWithReceipts is settled for faults that lose no receipts: only its deadline may leave the
// outcome of a write unknown.
func (w *world) settledWithReceipts(l *load) {
	w.t.Helper()
	w.settled(l)
	if len(l.unsure) > 0 {
		w.t.Errorf("%d writes had an unknown outcome before their deadline, the first: %v", len(l.unsure), l.unsure[0])
	}
}

// hold lets a fault last: nothing is waited for, time itself is the fault.
func hold(d time.Duration) { <-time.After(d) }

func TestKillEachServer(t *testing.T) { simulate(t, time.Millisecond, testKillEachServer) }

func testKillEachServer(t *testing.T) {
	testcluster.ShortLeases(t)
	w, l := begin(t, onebox.Options{})
	for _, name := range w.Names(onebox.Replica) {
		w.Must(w.Kill(name))
		w.Must(l.progress(everything()...))
		w.Must(w.Start(name))
		w.Settle()
		w.Must(l.progress(everything()...))
	}
	w.settledWithReceipts(l)
}

func TestKillAllServersAtOnce(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w, l := begin(t, onebox.Options{})
	all := w.Names(onebox.Replica)
	for range 2 {
		w.Must(w.Kill(all...))
		w.Must(w.Start(all...))
		w.Settle()
		w.Must(l.progress(everything()...))
	}
	w.settled(l)
}

func TestRestartEachServer(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	w, l := begin(t, onebox.Options{})
	for _, name := range w.Names(onebox.Replica) {
		w.Must(w.Restart(name))
		w.Settle()
		w.Must(l.progress(everything()...))
	}
	w.settledWithReceipts(l)
}

func TestPausedPrimary(t *testing.T) { simulate(t, time.Millisecond, testPausedPrimary) }

func testPausedPrimary(t *testing.T) {
	testcluster.ShortLeases(t)
	w, l := begin(t, onebox.Options{})
	victim := w.busiest()
	part := w.leads(victim)[0]
	stop := l.insist(w, part)
	w.Must(l.progress(part))
	w.Must(w.Pause(victim))
	hold(outage)
	w.Must(l.progress(everything()...))
	w.Must(w.Resume(victim))
	w.Settle()
	w.Must(l.progress(everything()...))
	stop()
	w.settledWithReceipts(l)
}

// A short pause is over before anybody is replaced: leases lapse and are had again.
func TestHiccups(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	w, l := begin(t, onebox.Options{})
	for _, name := range w.Names(onebox.Replica) {
		for _, d := range []time.Duration{200 * time.Millisecond, 1700 * time.Millisecond} {
			w.Must(w.Pause(name))
			hold(d)
			w.Must(w.Resume(name))
			w.Must(l.progress(everything()...))
		}
	}
	w.settledWithReceipts(l)
}

func TestWipedServer(t *testing.T) { simulate(t, time.Millisecond, testWipedServer) }

func testWipedServer(t *testing.T) {
	testcluster.ShortLeases(t)
	// The last part leaves one server of three, which metas are not to take for a split network here.
	w, l := begin(t, onebox.Options{MetaExtra: "[cluster]\nlive_percentage = 1"})
	all := w.Names(onebox.Replica)
	victim := w.busiest()
	w.Must(w.Kill(victim))
	w.Must(l.progress(everything()...))
	w.Must(w.WipeData(victim))
	w.Must(w.Start(victim))
	w.Settle()
	w.Must(l.progress(everything()...))
	l.end()
	// What it learned must be everything: the others go, one after the other, and it is read alone.
	for _, name := range all {
		if name == victim {
			continue
		}
		w.Must(w.Kill(name))
		ctx, cancel := context.WithTimeout(context.Background(), testcluster.Timeout)
		w.Must(w.client.WaitHealthy(ctx, table, 1))
		cancel()
	}
	l.check()
}
