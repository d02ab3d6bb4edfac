// Package routes caches the partition maps of this cluster's tables, for clients that send requests
// to any server. Like a client, it refreshes a map from the meta servers after a request was
// rejected; package route decides when.
package routes

import (
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// Routes is the routing cache of a server. It is safe for concurrent use.
type Routes struct {
	driver Driver

	mu     sync.Mutex
	tables map[string]*Table
}

// NewDriven returns a routing cache on the clock of a driver.
func NewDriven(d Driver) *Routes {
	return &Routes{driver: d, tables: map[string]*Table{}}
}

const (
	// maxTables bounds the cache, because clients may name any table.
	maxTables = 1000
	// lookEvery is the refresh interval of a table without routing errors, which may have been
	// renamed.
	lookEvery = 10 * time.Second
	// maxRedirectAge is the maximum age of a view by which a client is redirected. No server
	// rejects such a command, so nothing else would reveal a stale view.
	maxRedirectAge = 250 * time.Millisecond
)

// Table is the cache entry of a table name.
type Table struct {
	Name string

	routes *Routes
	seen   atomic.Pointer[View]
	looked atomic.Bool // within lookEvery

	mu     sync.Mutex // guards the following
	route  route.Table
	asking bool
	// silent has the servers whose partitions are queried again and again, and until when, by the
	// driver's clock.
	silent map[string]time.Duration
}

// View is a snapshot of a table's routing.
type View struct {
	Map  *route.Map    // nil before the first answer
	Gone proto.ErrCode // why there is no such table; proto.ErrOK when there is

	asked time.Duration // when its query began, by the driver's clock
}

// Table returns the table of a name, which need not exist.
func (r *Routes) Table(name string) *Table {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.tables[name]; t != nil {
		return t
	}
	if len(r.tables) >= maxTables {
		for any := range r.tables { // its users keep their reference
			delete(r.tables, any)
			break
		}
	}
	t := &Table{Name: name, routes: r, silent: map[string]time.Duration{}}
	t.seen.Store(&View{})
	r.tables[name] = t
	return t
}

// View returns the current view, and starts a refresh if there is no map, or once per lookEvery.
func (t *Table) View() *View {
	v := t.seen.Load()
	due := !t.looked.Load() && !t.looked.Swap(true)
	if due { // a timer, because every command would read the clock several times
		t.routes.driver.After(lookEvery, func() { t.looked.Store(false) })
	}
	if due || v.Map == nil {
		t.look()
	}
	return v
}

// look starts a refresh that no rejected request waits for.
func (t *Table) look() {
	t.mu.Lock()
	t.route.Look()
	t.mu.Unlock()
	t.kick()
}

// Recent reports whether a view is at most moment old. If not, it starts a refresh.
func (t *Table) Recent(v *View) bool {
	if (v.Map != nil || v.Gone != proto.ErrOK) && t.routes.driver.Now()-v.asked <= maxRedirectAge {
		return true
	}
	t.mu.Lock()
	t.route.Refresh()
	t.mu.Unlock()
	t.kick()
	return false
}

// Suspect reports that a partition was not served where a map said.
func (t *Table) Suspect(part int32, m *route.Map) {
	t.mu.Lock()
	newer := m != nil && t.route.Suspect(part, m.Version)
	t.mu.Unlock()
	if !newer {
		t.kick()
	}
}

// Hurry refreshes the routes without the pause that earlier queries without news have built up.
func (t *Table) Hurry() {
	t.mu.Lock()
	t.route.Refresh()
	t.mu.Unlock()
	t.ask() // of the calls that wait for one query, only the first finds it due
}

// kick starts a refresh unless one is running.
func (t *Table) kick() {
	t.mu.Lock()
	idle := !t.asking
	t.asking = true
	t.mu.Unlock()
	if idle {
		t.ask()
	}
}

// ask queries the meta servers until no refresh is pending.
func (t *Table) ask() {
	d := t.routes.driver
	t.mu.Lock()
	_, wait, due := t.route.Next(d.Now())
	t.asking = due || wait >= 0
	t.mu.Unlock()
	switch {
	case due: // regardless of which partition is suspect, the answer has all of them
		d.Query(t.Name, func(resp *proto.QueryCfgResponse, err error) {
			t.learn(resp, err)
			t.ask()
		})
	case wait >= 0:
		d.After(wait, t.ask)
	}
}

func (t *Table) learn(resp *proto.QueryCfgResponse, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.suspectSilent()
	now := t.routes.driver.Now()
	if err != nil {
		t.route.Fail(now)
		return
	}
	_, _ = t.route.Answer(now, resp) // an invalid answer counts as none
	v := &View{Map: t.route.Map(), Gone: t.route.Gone(), asked: t.route.Known()}
	if v.Gone == proto.ErrOK && v.Map == nil {
		v.Gone = t.route.Missing()
	}
	t.seen.Store(v)
}
