package faults

import (
	"slices"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// outdateMeta stops the primary of the only partition, has the others write without it, and restores
// the meta state from before that. The meta server and the former primary are left stopped.
func outdateMeta(t *testing.T, metaExtra string) (w *world, meta, stale string, current []string) {
	w = start(t, onebox.Options{
		Metas: 1, Tables: []onebox.Table{{Name: table, Partitions: 1, Replicas: replicas}}, MetaExtra: metaExtra,
	})
	w.Settle()
	w.fill("a")
	meta, stale = w.Names(onebox.Meta)[0], w.primaries()[0]
	restore := w.snapshot(meta)
	w.Must(w.Kill(stale))
	w.fill("later")
	w.Must(w.Kill(meta))
	restore()
	current = slices.DeleteFunc(w.Names(onebox.Replica), func(name string) bool { return name == stale })
	return w, meta, stale, current
}

// The old state names the former primary, which asks for a ballot that the others already use.
func TestOldMetaStateLosesNothing(t *testing.T) {
	simulate(t, time.Millisecond, testOldMetaStateLosesNothing)
}

func testOldMetaStateLosesNothing(t *testing.T) {
	testcluster.ShortLeases(t)
	w, meta, stale, _ := outdateMeta(t, "")
	w.Must(w.Start(stale, meta))
	w.fill("b")
	w.Settle()
	w.has("a")
	w.has("later")
}

func TestOldMetaStateKeepsLateReplicas(t *testing.T) {
	simulate(t, time.Millisecond, testOldMetaStateKeepsLateReplicas)
}

func testOldMetaStateKeepsLateReplicas(t *testing.T) {
	testcluster.ShortLeases(t)
	// By default the metas change no group while most servers are down.
	w, meta, stale, current := outdateMeta(t, "[cluster]\nlive_percentage = 0\nmin_live_nodes = 1")
	w.Must(w.Kill(current...))
	w.Must(w.Start(stale, meta))
	w.has("a")
	w.Must(w.Start(current...))
	for _, name := range current {
		testenv.Eventually(t, name+" has quarantined its replica", func() bool { return len(w.quarantined(name)) == 1 })
	}
	w.Settle()
	w.fill("b")
}
