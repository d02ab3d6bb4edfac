package clientlib_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// zonedTable has one partition, whose primary is server 0.
type zonedTable struct {
	*clientlib.Table
	t       *testing.T
	cluster *clienttest.Cluster

	retries, routings atomic.Int32

	mu       sync.Mutex
	requests map[attempt]int
	action   clienttest.Action // for local reads
	code     proto.ErrCode
}

type attempt struct {
	server int
	local  bool
}

// openZoned returns once a number of secondaries have had a read. Without zones, the table has no
// local reads.
func openZoned(t *testing.T, o clientlib.Options, secondaries int, zones ...string) *zonedTable {
	z := &zonedTable{t: t, cluster: clienttest.New(t, 1, 3, 1), requests: map[attempt]int{}}
	if zones != nil {
		z.cluster.EnableLocalReads(zones...)
	}
	z.cluster.SetRule(func(server int, req *proto.Request) (clienttest.Action, proto.ErrCode) {
		z.mu.Lock()
		defer z.mu.Unlock()
		z.requests[attempt{server, req.Local}]++
		if req.Local {
			return z.action, z.code
		}
		return clienttest.Serve, proto.ErrOK
	})
	o.Observer = observer(func(e clientlib.Event) {
		switch e.Kind {
		case clientlib.EventRetry:
			z.retries.Add(1)
		case clientlib.EventRouted:
			z.routings.Add(1)
		}
	})
	_, z.Table = dial(t, z.cluster, o)
	if err := z.Set(t.Context(), b("k"), b("s"), b("v")); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "connections to the secondaries", func() bool {
		got := z.read(6)
		delete(got, attempt{0, false})
		return len(got) == secondaries
	})
	return z
}

// attempts returns the requests that an action causes.
func (z *zonedTable) attempts(action func()) map[attempt]int {
	z.mu.Lock()
	clear(z.requests)
	z.mu.Unlock()
	action()
	z.mu.Lock()
	defer z.mu.Unlock()
	return maps.Clone(z.requests)
}

func (z *zonedTable) read(times int) map[attempt]int {
	return z.attempts(func() {
		for range times {
			if v, err := z.Get(z.t.Context(), b("k"), b("s")); err != nil || string(v) != "v" {
				z.t.Fatalf("get: %q, %v", v, err)
			}
		}
	})
}

func (z *zonedTable) failLocalReads(action clienttest.Action, code proto.ErrCode) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.action, z.code = action, code
}

func (z *zonedTable) expect(got, want map[attempt]int) {
	z.t.Helper()
	if !maps.Equal(got, want) || z.retries.Load() != 0 {
		z.t.Errorf("requests %v with %d retries, want %v", got, z.retries.Load(), want)
	}
}

var (
	nearB     = clientlib.Options{ReadFrom: clientlib.ReadFromNearest, Zone: "b"}
	atPrimary = attempt{0, false}
)

func TestReadFromChoosesMembers(t *testing.T) {
	all := clientlib.Options{ReadFrom: clientlib.ReadFromAll, Zone: "b"}
	for name, c := range map[string]struct {
		options clientlib.Options
		zones   []string
		want    map[attempt]int
	}{
		"default":         {clientlib.Options{Zone: "b"}, []string{"a", "b", "c"}, map[attempt]int{atPrimary: 6}},
		"setting off":     {all, nil, map[attempt]int{atPrimary: 6}},
		"all":             {all, []string{"a", "b", "c"}, map[attempt]int{atPrimary: 2, {1, true}: 2, {2, true}: 2}},
		"one in the zone": {nearB, []string{"a", "c", "b"}, map[attempt]int{{2, true}: 6}},
		"two in the zone": {nearB, []string{"a", "b", "b"}, map[attempt]int{{1, true}: 3, {2, true}: 3}},
		"primary in zone": {nearB, []string{"b", "b", "b"}, map[attempt]int{atPrimary: 6}},
		"none in zone":    {nearB, []string{"a"}, map[attempt]int{atPrimary: 6}},
	} {
		t.Run(name, func(t *testing.T) {
			secondaries := maps.Clone(c.want)
			delete(secondaries, atPrimary)
			z := openZoned(t, c.options, len(secondaries), c.zones...)
			z.expect(z.read(6), c.want)
		})
	}
}

func TestOnlyReadsOfOneHashKeyAreLocal(t *testing.T) {
	z, ctx := openZoned(t, nearB, 1, "a", "b"), t.Context()
	check := func(_ any, err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	z.expect(z.attempts(func() {
		check(z.TTL(ctx, b("k"), b("s")))
		check(z.Exist(ctx, b("k"), b("s")))
		check(z.Async().Get(b("k"), b("s")).Wait(ctx))
		kvs, _, err := z.MultiGetRange(ctx, b("k"), nil, nil)
		if err != nil || len(kvs) != 1 {
			t.Fatal(kvs, err)
		}
	}), map[attempt]int{{1, true}: 4})
	z.expect(z.attempts(func() {
		check(z.SortKeyCount(ctx, b("k")))
		check(z.Incr(ctx, b("k"), b("n"), 1))
	}), map[attempt]int{atPrimary: 2})
}

func TestRefusedLocalReadGoesToPrimary(t *testing.T) {
	z := openZoned(t, nearB, 1, "a", "b")
	routings := z.routings.Load()
	for _, code := range []proto.ErrCode{proto.ErrInvalidState, proto.ErrBusy, proto.ErrDiskIOError} {
		z.failLocalReads(clienttest.Serve, code)
		z.expect(z.read(10), map[attempt]int{{1, true}: 10, atPrimary: 10})
	}
	if z.routings.Load() != routings {
		t.Error("a refusal has refreshed the routes")
	}

	z.cluster.EnableLocalReads("a", "c", "b")
	z.failLocalReads(clienttest.Serve, proto.ErrObjectNotFound)
	z.expect(z.read(1), map[attempt]int{{1, true}: 1, atPrimary: 1})
	testenv.Eventually(t, "a refresh", func() bool { return z.routings.Load() > routings })
	if got := z.read(1); got[attempt{1, true}] != 0 {
		t.Errorf("requests after the refresh: %v", got)
	}
}

func TestFailedSecondaryIsAvoided(t *testing.T) {
	for _, action := range []clienttest.Action{clienttest.Ignore, clienttest.Close} {
		z := openZoned(t, nearB, 1, "a", "b")
		z.failLocalReads(action, proto.ErrOK)
		z.expect(z.read(10), map[attempt]int{{1, true}: 1, atPrimary: 10})
	}
}

func TestLocalReadIsNotHedged(t *testing.T) {
	o := nearB
	o.Hedge = 1
	z := openZoned(t, o, 1, "a", "b")
	z.failLocalReads(clienttest.Serve, proto.ErrInvalidState)
	z.read(200) // reads at the primary earn the budget
	z.failLocalReads(clienttest.Ignore, proto.ErrOK)
	// A hedge of the first attempt would answer the read before it reaches the primary.
	if got := z.read(1); got[atPrimary] == 0 {
		t.Errorf("requests: %v", got)
	}
}

func TestCanceledLocalReadIsNoFailureOfTheSecondary(t *testing.T) {
	z := openZoned(t, nearB, 1, "a", "b")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	z.failLocalReads(clienttest.Ignore, proto.ErrOK)
	if _, err := z.Async().Get(b("k"), b("s")).Wait(ctx); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	z.failLocalReads(clienttest.Serve, proto.ErrOK)
	if got := z.read(3); got[atPrimary] != 0 {
		t.Errorf("requests: %v", got)
	}
}

func TestInvalidReadFrom(t *testing.T) {
	for from, want := range map[clientlib.ReadFrom]string{clientlib.ReadFromNearest: "needs Options.Zone", 3: "ReadFrom is 3"} {
		_, err := clientlib.Dial(clientlib.Options{Metas: []string{"127.0.0.1:1"}, ReadFrom: from})
		if !errors.Is(err, clientlib.ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("%d: %v", from, err)
		}
	}
}
