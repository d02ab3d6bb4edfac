package tracking

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/network/routes"
)

// world is a loop with one client, and the primary of a table with one partition.
type world struct {
	t       *testing.T
	now     int64
	timers  []timer
	drops   func(*Request) bool // loses the answer to a request
	leased  bool
	budget  *membudget.Budget
	primary *Table
	table   *routes.Table
	client  *Client
	got     []string // invalidated keys, and "*" for a flush
}

type timer struct {
	at int64
	fn func()
}

func (w *world) Now() int64 { return w.now }
func (w *world) After(d time.Duration, fn func()) {
	w.timers = append(w.timers, timer{w.now + int64(d), fn})
}
func (w *world) MayRead(access.Table) bool { return true }
func (w *world) Invalidate(keys []string)  { w.got = append(w.got, keys...) }
func (w *world) Flush()                    { w.got = append(w.got, "*") }

func (w *world) Call(_ string, _ proto.GPID, r *Request, done func(*Response)) {
	w.After(0, func() {
		w.primary.Serve(r, w.now, func(answer *Response) {
			if w.drops == nil || !w.drops(r) {
				w.After(0, func() { done(answer) })
			}
		})
	})
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, leased: true, budget: membudget.New(membudget.Limits{Total: 64 << 20})}
	w.primary = NewTable(&access.Table{Name: "t"}, w.budget.Account(membudget.Tracking, nil))
	w.table = routes.New(t.Context(), func(context.Context, string) (*proto.QueryCfgResponse, error) {
		primary := proto.NewRPCAddress(netip.MustParseAddrPort("127.0.0.1:1"))
		return &proto.QueryCfgResponse{AppID: 1, PartitionCount: 1, Partitions: []proto.PartitionConfiguration{{PID: proto.GPID{App: 1}, Ballot: 1, Primary: primary}}}, nil
	}).Table("t")
	testenv.Eventually(t, "the routes arrive", func() bool { return w.table.View().Map != nil })
	w.client = &Client{Hub: &Hub{Loop: w}, Cache: w, ID: 1}
	w.client.Waits(w.table)
	if w.pass(Interval) != "" || w.client.Waits(w.table) {
		t.Fatal("the session was not opened quietly")
	}
	return w
}

// pass lets time pass, and returns the invalidations.
func (w *world) pass(d time.Duration) string {
	w.primary.Deliver()
	for end := w.now + int64(d); w.now < end; w.now += int64(Interval) {
		w.primary.Sweep(w.now, w.now/1e6, w.leased)
		for {
			i := slices.IndexFunc(w.timers, func(t timer) bool { return t.at <= w.now })
			if i < 0 {
				break
			}
			fn := w.timers[i].fn
			w.timers = slices.Delete(w.timers, i, i+1)
			fn()
		}
	}
	got := strings.Join(w.got, " ")
	w.got = nil
	return got
}

func (w *world) expect(d time.Duration, want string) {
	w.t.Helper()
	if got := w.pass(d); got != want {
		w.t.Fatalf("got %.80q, want %q", got, want)
	}
}

func (w *world) read(key string) {
	w.primary.Read(w.client.Tracker(w.table, true), []byte(key), 0, w.primary.Changes())
}

func (w *world) write(key string) { w.primary.Changed(proto.Tracker{}, []byte(key), 0) }

func TestCacheIsFlushedWhenAnInvalidationMayBeLost(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"lost answer":    func(w *world) { w.drops = func(r *Request) bool { return r.Operation == Poll }; w.write("k") },
		"lost lease":     func(w *world) { w.leased = false },
		"new primary":    func(w *world) { w.primary = NewTable(&access.Table{}, membudget.Account{}) },
		"unknown change": func(w *world) { w.primary.ChangedAll() },
		"full queue": func(w *world) {
			for i := range 100 {
				key := fmt.Sprint(i, strings.Repeat("k", 60_000))
				w.read(key)
				w.write(key)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.read("k")
			w.expect(time.Minute, "")
			fault(w)
			w.expect(Silence+2*Interval, "*")
			w.drops, w.leased = nil, true
			w.expect(2*Silence, "")
			w.read("k")
			w.write("k")
			w.expect(Interval, "k")
		})
	}
}

func TestReadWithoutASessionIsFlushed(t *testing.T) {
	w := newWorld(t)
	w.drops = func(*Request) bool { return true }
	w.expect(2*Silence, "")
	w.read("k")
	w.expect(flushInterval+Interval, "*")
}

func TestChangeDuringAReadInvalidatesIt(t *testing.T) {
	w := newWorld(t)
	since := w.primary.Changes()
	w.write("k")
	w.primary.Read(w.client.Tracker(w.table, true), []byte("k"), 0, since)
	w.expect(Interval, "k")
}

func TestKeysBeyondTheBudgetAreInvalidated(t *testing.T) {
	w := newWorld(t)
	const keys = 2000
	invalidated := 0
	for i := range keys {
		w.read(fmt.Sprint(i, strings.Repeat("k", 10_000)))
		if i%10 == 9 {
			invalidated += len(strings.Fields(w.pass(Interval)))
		}
	}
	if kept := len(w.primary.keys.byName); invalidated == 0 || invalidated+kept != keys {
		t.Errorf("%d keys were invalidated and %d kept, of %d", invalidated, kept, keys)
	}
	w.client.Close()
	w.pass(linger + Hold)
	if !w.primary.Empty() || len(w.client.Hub.subscriptions) > 0 {
		t.Error("the subscription has outlived its last client")
	}
	w.primary.Close()
	if w.budget.Usage(membudget.Tracking).Held != 0 {
		t.Errorf("still reserved: %+v", w.budget.Usage(membudget.Tracking))
	}
}

func TestBarrierFollowsTheInvalidationsOrAFlush(t *testing.T) {
	for want, fault := range map[string]func(*world){
		"a b job": func(*world) {},
		"* job":   func(w *world) { w.drops = func(r *Request) bool { return r.Operation == Poll } },
	} {
		w := newWorld(t)
		w.read("a")
		w.read("b")
		fault(w)
		w.write("a")
		w.primary.Deliver()
		w.write("b") // it waits for the next poll
		w.client.AfterInvalidations(func() { w.got = append(w.got, "job") })
		w.expect(Silence+Interval, want)
	}
}
