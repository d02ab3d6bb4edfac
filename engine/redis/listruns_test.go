package redis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
)

// listModel is a long list and its expected elements.
type listModel struct {
	*bench
	r      *rand.Rand
	want   []string
	next   int
	recent string // the last element inserted
}

func newListModel(b *bench, seed uint64, n int) *listModel {
	m := &listModel{bench: b, r: rand.New(rand.NewPCG(seed, 67)), next: n}
	b.add("k", keystore.KindList, 0, n, 0)
	m.want = b.command("lrange", "k", 0, -1)
	return m
}

func (m *listModel) fresh() string {
	m.next++
	return element(m.next)
}

func (m *listModel) expect(want any, words ...any) {
	m.t.Helper()
	if got := strings.Join(m.command(words...), " "); got != fmt.Sprint(want) {
		m.t.Fatalf("%v: got %.200s, want %.200s", words, got, fmt.Sprint(want))
	}
}

// changeMiddle inserts or removes. It often stays near the last insertion.
func (m *listModel) changeMiddle() {
	i := m.r.IntN(len(m.want))
	if near := slices.Index(m.want, m.recent); near >= 0 && m.r.IntN(3) == 0 {
		i = min(max(near+m.r.IntN(3)-1, 0), len(m.want)-1)
	}
	pivot := m.want[i]
	i = slices.Index(m.want, pivot)
	switch op := m.r.IntN(20); {
	case op == 0:
		n := len(m.want)
		m.want = slices.DeleteFunc(m.want, func(e string) bool { return e == "same" })
		m.expect(fmt.Sprint(":", n-len(m.want)), "lrem", "k", 0, "same")
	case op < 8:
		m.want = slices.Delete(m.want, i, i+1)
		m.expect(":1", "lrem", "k", 1, pivot)
	default:
		m.recent = m.fresh()
		if op < 11 {
			m.recent = "same"
		}
		m.want = slices.Insert(m.want, i+op%2, m.recent)
		m.expect(fmt.Sprint(":", len(m.want)), "linsert", "k", []string{"before", "after"}[op%2], pivot, m.recent)
	}
}

func (m *listModel) changeEnds() {
	n, i := []int{1, 3, 20}[m.r.IntN(3)], m.r.IntN(len(m.want))
	e := m.fresh()
	switch m.r.IntN(6) {
	case 0:
		m.command("lpush", "k", e, e+"x")
		m.want = slices.Insert(m.want, 0, e+"x", e)
	case 1:
		m.command("rpush", "k", e, e+"x")
		m.want = append(m.want, e, e+"x")
	case 2:
		m.expect(strings.Join(m.want[:n], " "), "lpop", "k", n)
		m.want = m.want[n:]
	case 3:
		last := slices.Clone(m.want[len(m.want)-n:])
		slices.Reverse(last)
		m.expect(strings.Join(last, " "), "rpop", "k", n)
		m.want = m.want[:len(m.want)-n]
	case 4:
		m.expect(m.want[0], "lmove", "k", "k", "left", "right")
		m.want = append(m.want[1:], m.want[0])
	default:
		m.expect("+OK", "lset", "k", i, e)
		m.want[i] = e
	}
}

// trimAndRegrow pushes over the dead records of a trim before the background has removed them.
func (m *listModel) trimAndRegrow() {
	from, to := 600+m.r.IntN(20), len(m.want)-600-m.r.IntN(20)
	m.command("linsert", "k", "before", m.want[from], "cut")
	m.want = m.command("lrange", "k", 0, -1)
	m.expect("+OK", "ltrim", "k", from, to)
	m.want = m.want[from : to+1]
	for range 13 {
		left, right := []any{"lpush", "k"}, []any{"rpush", "k"}
		for range 50 {
			a, b := m.fresh(), m.fresh()
			left, right, m.want = append(left, a), append(right, b), append(slices.Insert(m.want, 0, a), b)
		}
		m.command(left...)
		m.command(right...)
	}
}

func (m *listModel) check(name string) {
	m.t.Helper()
	i := m.r.IntN(len(m.want) - 5)
	m.expect(strings.Join(m.want, " "), "lrange", name, 0, -1)
	m.expect(strings.Join(m.want[i:i+5], " "), "lrange", name, i, i+4)
	m.expect(fmt.Sprint(":", slices.Index(m.want, m.want[i])), "lpos", name, m.want[i])
	m.requireWellFormed(name, "")
}

// formatVersion returns the cluster version that the records need, and the size of the list's head.
func (b *bench) formatVersion(name string) (needed, headSize int) {
	for _, r := range b.liveRecords() {
		needed = max(needed, int(keystore.RecordVersion(r.raw, r.User)))
	}
	head, _ := b.nativeGet(name, "\x00h")
	return needed, len(head)
}

func TestLongListIsChangedAnywhere(t *testing.T) {
	t.Parallel()
	for seed, ttl := range []int{0, 100_000} {
		if testing.Short() && ttl == 0 {
			continue // slow; make test-system runs it
		}
		m := newListModel(newClockedBench(t), uint64(seed), 2500)
		if ttl > 0 {
			m.command("expire", "k", ttl)
		}
		for step := 1; step <= 2000; step++ {
			m.changeMiddle()
			if step%5 == 0 {
				m.changeEnds()
			}
			i := m.r.IntN(len(m.want))
			m.expect(m.want[i], "lindex", "k", i)
			switch {
			case step%700 == 0:
				m.trimAndRegrow()
				m.check("k")
			case step%100 == 0:
				m.reap(1)
				m.check("k")
			}
		}
		if needed, size := m.formatVersion("k"); needed != int(clusterversion.ListGaps) || size < 500 || size > 2500 {
			t.Errorf("the list needs version %d, and its head has %d bytes", needed, size)
		}
		other := newClockedBench(t)
		m.copyKeyTo(other, "k")
		if other.describe("k") != m.describe("k") {
			t.Error("the copy in pieces differs")
		}
		m.expect("+OK", "rename", "k", "{k}2")
		m.check("{k}2")
		for len(m.want) > 0 {
			m.expect(m.want[0], "lpop", "{k}2")
			m.want = m.want[1:]
		}
		m.expect(":0", "exists", "{k}2")
		m.requireNothingLeft("", "k")
	}
}

func TestListHasNoGapsBeforeTheClusterVersion(t *testing.T) {
	b := newClockedBench(t)
	b.env.Version = clusterversion.ListGaps - 1
	m := newListModel(b, 1, 1500)
	for range 30 {
		m.changeMiddle()
	}
	m.check("k")
	if needed, _ := m.formatVersion("k"); needed != 0 {
		t.Errorf("the list needs version %d", needed)
	}
}

func TestListWithScatteredRemovals(t *testing.T) {
	m := newListModel(newClockedBench(t), 1, 1)
	words := []any{"rpush", "k"}
	for i := range 4000 {
		words = append(words, element(i+1))
		if i%3 == 0 {
			words = append(words, "same")
		}
		m.want = append(m.want, element(i+1))
	}
	m.command(words...)
	m.expect(":1000", "lrem", "k", -1000, "same")
	m.expect(":334", "lrem", "k", 0, "same")
	m.check("k")
}

func TestClustersMergeChangesInTheMiddleOfAList(t *testing.T) {
	all := newSites(t)
	m := newListModel(all[0].bench, 1, 3000)
	all.settle()
	all[0].command("lrem", "k", 1, element(1000))
	all[0].command("linsert", "k", "after", element(1200), "first")
	all.advance(1)
	all[1].command("lrem", "k", 1, element(2000))
	all.settle()
	all.requireEqual("", "k")
	m.want = slices.Delete(slices.Insert(slices.Delete(m.want, 2000, 2001), 1201, "first"), 1000, 1001)
	m.check("k")
}
