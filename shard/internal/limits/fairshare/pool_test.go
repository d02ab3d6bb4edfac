package fairshare

import (
	"slices"
	"testing"
)

func TestPoolLeavesRoomForEachFurtherTable(t *testing.T) {
	var p Pool
	var got []int
	for table := range int32(3) {
		held := 0
		for ; p.Admits(table, 1, 6400); held++ {
			p.Add(table, 1)
		}
		got = append(got, held)
	}
	if !slices.Equal(got, []int{4800, 1200, 300}) {
		t.Fatalf("three greedy tables hold %v", got)
	}
	p.Add(0, -100)
	if p.Admits(0, 1, 6400) || !p.Admits(2, 1, 6400) {
		t.Error("the freed room does not go to the lightest table")
	}
	p.Add(0, -4700)
	p.Add(1, -1200)
	p.Add(2, -300)
	if p.Used() != 0 || len(p.others) != 0 {
		t.Errorf("left: %+v", p)
	}
}

func TestWorkersGoToTheTableWithTheFewest(t *testing.T) {
	ledger, w := NewLedger(new(Activity)), Workers{Shared: 2, Spare: 1}
	noisy, quiet, third := ledger.Account(1), ledger.Account(2), ledger.Account(3)
	jobs := []*Job{w.Request(noisy, 0), w.Request(noisy, 0), w.Request(noisy, 0), w.Request(quiet, 0), w.Request(third, 0), w.Request(quiet, 0)}
	var woken []int
	for i, j := range jobs {
		j.Wake = func() { woken = append(woken, i) }
	}
	if !jobs[3].Granted() || w.Running() != 3 || noisy.Stats(0).Queued != 1 {
		t.Fatalf("%d jobs run; that of the quiet table: %v", w.Running(), jobs[3].Granted())
	}
	for _, i := range []int{0, 3, 4, 1} {
		w.Release(jobs[i], 5)
	}
	if !slices.Equal(woken, []int{4, 5, 2}) {
		t.Errorf("the jobs %v were woken", woken)
	}
	cancelled := w.Request(noisy, 5)
	for _, j := range []*Job{cancelled, jobs[5], jobs[2]} {
		w.Release(j, 6)
	}
	s := noisy.Stats(6)
	if w.Running() != 0 || len(w.tables) != 0 || s.Queued != 0 || s.Waits != 2 || s.Waited != 6 {
		t.Errorf("left: %+v, %+v", w, s)
	}
}
