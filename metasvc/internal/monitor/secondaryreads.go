package monitor

import (
	"cmp"
	"slices"

	"pegasus/metasvc/console"
	"pegasus/metasvc/state"
)

func (w *Watcher) hasLocalReads(table int32) bool {
	a := w.s.Core.State().App(table)
	return a != nil && a.Info.LocalReads()
}

// addSecondaryReads adds the outcomes of the reads at the secondaries of a partition.
func (w *Watcher) addSecondaryReads(p *console.Partitions, a *state.App, i int) {
	if p.SecondaryReads == nil && a.Info.LocalReads() {
		p.SecondaryReads = map[string]int64{}
	}
	for _, l := range w.s.Core.Inspect().SecondaryLoads(a, i) {
		for outcome, perSec := range l.SecondaryReads {
			p.SecondaryReads[outcome] += perSec
		}
	}
}

// hotOfPartition merges the hot keys of the members that answer requests. A key is shown with the
// member that gets it most often.
func (w *Watcher) hotOfPartition(a *state.App, i int) (list []console.Hot) {
	l := w.loadOf(a, i)
	if l == nil {
		return nil
	}
	all := w.hotOf(a.Partitions[i].Primary, l)
	if !a.Info.LocalReads() {
		return all
	}
	for node, secondary := range w.s.Core.Inspect().SecondaryLoads(a, i) {
		all = append(all, w.hotOf(node, secondary)...)
	}
	slices.SortStableFunc(all, func(x, y console.Hot) int { return cmp.Compare(y.PerSec, x.PerSec) })
	for _, h := range all {
		at := slices.IndexFunc(list, func(k console.Hot) bool { return k.HashKey == h.HashKey && k.Write == h.Write })
		if at < 0 {
			list = append(list, h)
		} else {
			list[at].PerSec += h.PerSec
		}
	}
	for j := range list {
		if h := &list[j]; !h.Write && l.ReadsPerSec > 0 {
			h.Percent = int32(min(100*h.PerSec/l.ReadsPerSec, 100))
		}
	}
	return list
}
