package relay

import (
	"testing"

	"pegasus/netcore/loop"
)

func TestOutdated(t *testing.T) {
	var o StaleSessions
	first, second, later := loop.Ref{Slot: 1, Gen: 1}, loop.Ref{Slot: 2, Gen: 1}, loop.Ref{Slot: 3, Gen: 1}
	learns := func(int32, int32) bool { return false }
	want := func(what string, got, want bool) {
		t.Helper()
		if got != want {
			t.Errorf("%s: refused is %v", what, got)
		}
	}
	want("no split", o.RejectsScan(1, 0, first, 5, learns), false)
	o.Split(1, 4, 8, []loop.Ref{first, second})
	want("a new session", o.RejectsScan(1, 0, later, 5, learns), false)
	want("another table", o.RejectsScan(2, 0, first, 5, learns), false)
	want("a session from before", o.RejectsScan(1, 0, first, 5, learns), true)
	want("while it asks", o.RejectsScan(1, 1, first, 6, learns), true)
	want("one that scans a new partition", o.RejectsScan(1, 4, first, 7, learns), false)
	want("and then an old one", o.RejectsScan(1, 0, first, 8, learns), false)
	want("the other session", o.RejectsScan(1, 3, second, 5, learns), true)
	want("when it has had time to ask", o.RejectsScan(1, 3, second, 5+int64(metaQueryTime), learns), false)

	// A client that has missed two splits may not accept a fourfold partition count.
	o = StaleSessions{}
	o.Split(1, 4, 8, []loop.Ref{first, second})
	want("before the second split", o.RejectsScan(1, 5, second, 5, learns), false)
	o.Split(1, 8, 16, []loop.Ref{first, second, later})
	doubts := func(knows, now int32) bool { return now/4 >= knows }
	for _, c := range []struct {
		ref     loop.Ref
		forever bool
	}{{first, true}, {second, false}, {later, false}} {
		want("after the second split", o.RejectsScan(1, 0, c.ref, 5, doubts), true)
		want("much later", o.RejectsScan(1, 0, c.ref, 5+10*int64(metaQueryTime), doubts), c.forever)
	}
	want("one that has found out", o.RejectsScan(1, 8, first, 5, doubts), false)

	if !o.Forget(func(loop.Ref) bool { return true }) == (o.table(1) != nil) {
		t.Error("Forget does not say what is left")
	}
	o.Split(2, 1, 2, []loop.Ref{first})
	if o.Forget(func(r loop.Ref) bool { return r != first }) || o.table(2) != nil {
		t.Error("a session that has ended is remembered")
	}
}
