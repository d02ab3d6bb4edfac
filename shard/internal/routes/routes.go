// Package routes caches the partition maps of this cluster's tables, for clients that send requests
// to any server. Like a client, it refreshes a map from the meta servers after a request was
// rejected; package route decides when.
package routes

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// Routes is the routing cache of a server. It is safe for concurrent use.
type Routes struct {
	ask     Ask
	life    context.Context
	started time.Time
	asking  sync.WaitGroup

	mu     sync.Mutex
	tables map[string]*Table
	// advertised has the host name and port of each primary, by its address in routes.
	advertised map[string]string
}

// Ask queries the meta servers for a table. "No such table" is a response, not an error.
type Ask func(ctx context.Context, table string) (*proto.QueryCfgResponse, error)

// New returns a routing cache that refreshes until life ends.
func New(life context.Context, ask Ask) *Routes {
	return &Routes{ask: ask, life: life, started: time.Now(), tables: map[string]*Table{}, advertised: map[string]string{}}
}

const (
	// maxTables bounds the cache, because clients may name any table.
	maxTables = 1000
	// queryTimeout is the timeout of a query. lookEvery is the refresh interval of a table without
	// routing errors, which may have been renamed.
	queryTimeout = 10 * time.Second
	lookEvery    = 10 * time.Second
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
	// silent has the servers whose partitions are queried again and again, and until when, as time
	// since Routes.started.
	silent map[string]time.Duration
}

// View is a snapshot of a table's routing.
type View struct {
	Map  *route.Map    // nil before the first answer
	Gone proto.ErrCode // why there is no such table; proto.ErrOK when there is

	asked time.Duration // when its query began, as time since Routes.started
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

// Wait returns when all queries have ended. The context passed to New must have ended.
func (r *Routes) Wait() { r.asking.Wait() }

// View returns the current view, and starts a refresh if there is no map, or once per lookEvery.
func (t *Table) View() *View {
	v := t.seen.Load()
	due := !t.looked.Load() && !t.looked.Swap(true)
	if due { // a timer, because every command would read the clock several times
		time.AfterFunc(lookEvery, func() { t.looked.Store(false) })
	}
	if due || v.Map == nil {
		t.mu.Lock()
		t.route.Look()
		t.mu.Unlock()
		t.kick()
	}
	return v
}

// Recent reports whether a view is at most moment old. If not, it starts a refresh.
func (t *Table) Recent(v *View) bool {
	if (v.Map != nil || v.Gone != proto.ErrOK) && time.Since(t.routes.started)-v.asked <= maxRedirectAge {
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

// kick starts a refresh unless one is running.
func (t *Table) kick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.asking || t.routes.life.Err() != nil {
		return
	}
	t.asking = true
	t.routes.asking.Go(t.ask)
}

// ask queries the meta servers until no refresh is pending.
func (t *Table) ask() {
	r := t.routes
	for {
		t.mu.Lock()
		_, wait, ok := t.route.Next(time.Since(r.started))
		if !ok && wait < 0 || r.life.Err() != nil {
			t.asking = false
			t.mu.Unlock()
			return
		}
		t.mu.Unlock()
		if !ok {
			select {
			case <-time.After(wait):
			case <-r.life.Done():
			}
			continue
		}
		// Regardless of which partition is suspect, the answer has all of them.
		ctx, cancel := context.WithTimeout(r.life, queryTimeout)
		resp, err := r.ask(ctx, t.Name)
		cancel()
		t.learn(resp, err)
	}
}

func (t *Table) learn(resp *proto.QueryCfgResponse, err error) {
	if err == nil {
		t.routes.recordNames(resp)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.suspectSilent()
	now := time.Since(t.routes.started)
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
