package receipt

import (
	"runtime"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// shapes are tables of several steps: a number of clients, and of receipts for each.
var shapes = map[string][2]uint64{"many clients": {5000, 1}, "one client": {1, 20_000}}

func filled(clients, each uint64) *group {
	g := newGroup(0)
	for client := range clients {
		for seq := uint64(1); seq <= each; seq++ {
			g.write("u", id(client, seq), []byte(strconv.FormatUint(seq, 10)))
		}
	}
	return g
}

// No write before the copy may be executed again, and none after it may be taken as done, whatever
// happens to both tables between the steps.
func TestCopyOfAChangingTable(t *testing.T) {
	for name, shape := range shapes {
		for change, between := range map[string]func(*Table){
			"nothing":  func(*Table) {},
			"eviction": func(table *Table) { table.drop(table.Budget.oldest) },
			"trimming": func(table *Table) { table.Budget.newest.dropOldest() },
		} {
			t.Run(name+"/"+change, func(t *testing.T) {
				clients, each := shape[0], shape[1]
				g := filled(clients, each)
				later, steps := each, 0
				p := g.primary.Copy(g.decree)
				for ; !p.Step(); steps++ {
					later++
					g.write("u", id(clients-1, later), nil)
					between(&g.primary)
				}
				copied := &Table{Budget: new(Budget)}
				for l := copied.Load(p.Append(nil)); ; steps++ {
					if done, err := l.Step(); err != nil {
						t.Fatal(err)
					} else if done {
						break
					}
					between(copied)
				}
				if steps < 2 || !p.Complete() {
					t.Fatalf("%d steps; complete: %t", steps, p.Complete())
				}
				for client := range clients {
					for seq := uint64(1); seq <= each; seq++ {
						verdict, r := copied.Check("u", id(client, seq), now)
						if known := verdict == Repeated && string(r.Reply) == strconv.FormatUint(seq, 10); !known && (verdict != Expired || change == "nothing") {
							t.Fatalf("write %d of client %d: verdict %d with %q", seq, client, verdict, r.Reply)
						}
					}
				}
				for seq := each + 1; seq <= later; seq++ {
					if verdict, _ := copied.Check("u", id(clients-1, seq), now); verdict == Repeated {
						t.Errorf("the copy has write %d, which came after its decree", seq)
					}
				}
			})
		}
	}
}

func TestResetSpoilsACopy(t *testing.T) {
	g := filled(5000, 1)
	p := g.primary.Copy(g.decree)
	p.Step()
	g.primary.Reset()
	if !p.Step() || p.Complete() {
		t.Error("the copy went on, although the horizon was cleared")
	}
}

func TestClientsAreDroppedInSteps(t *testing.T) {
	const clients = 3 * maxSwept
	g := filled(clients, 1)
	if g.primary.Discard() || g.primary.Len() != clients-stepCost/clientCost {
		t.Errorf("a step of Discard has left %d of %d clients", g.primary.Len(), clients)
	}
	g.secondary.Budget.Sweep(1)
	for left := clients - maxSwept; left >= 0; left -= maxSwept {
		g.secondary.Budget.Sweep(int64(time.Hour))
		if g.secondary.Len() != left {
			t.Errorf("a sweep has left %d clients, want %d", g.secondary.Len(), left)
		}
	}
}

func threadTime() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now) // the clock exists
	return time.Duration(now.Nano())
}

// BenchmarkSteps reports the CPU time of the longest step for a table that fills the default
// budget.
func BenchmarkSteps(b *testing.B) {
	for name, shape := range map[string][2]uint64{"many clients": {110_000, 1}, "few clients": {100, 3000}} {
		b.Run(name, func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			longest := map[string]time.Duration{} // the least of all runs, since a busy machine only adds
			measure := func(work string, step func() bool) {
				var worst time.Duration
				for done := false; !done; {
					began := threadTime()
					done = step()
					worst = max(worst, threadTime()-began)
				}
				if old, ok := longest[work]; !ok || worst < old {
					longest[work] = worst
					b.ReportMetric(worst.Seconds()*1e3, work+"-ms")
				}
			}
			g := filled(shape[0], shape[1])
			for b.Loop() {
				p, copied := g.primary.Copy(g.decree), Table{Budget: new(Budget)}
				measure("copy", p.Step)
				l := copied.Load(p.Append(nil))
				measure("load", func() bool { done, _ := l.Step(); return done })
				measure("discard", copied.Discard)
			}
		})
	}
}
