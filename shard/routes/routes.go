// Package routes knows where the tables of this cluster are served, for clients that send their
// requests to whichever server they like. What it knows is asked of the metas when a request was
// refused, as clients do; package route says when.
package routes

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// Routes are those of a server. They are safe for concurrent use.
type Routes struct {
	ask     Ask
	life    context.Context
	started time.Time
	asking  sync.WaitGroup

	mu     sync.Mutex
	tables map[string]*Table
}

// Ask asks the metas for a table. An answer that it does not exist is one, and not an error.
type Ask func(ctx context.Context, table string) (*proto.QueryCfgResponse, error)

// New makes the routes of a server, which asks until life ends.
func New(life context.Context, ask Ask) *Routes {
	return &Routes{ask: ask, life: life, started: time.Now(), tables: map[string]*Table{}}
}

const (
	// maxTables is how many are remembered. Clients may name any.
	maxTables = 1000
	// askPatience bounds a question, lookEvery is how long an answer is good for a table that is
	// served where it was: it may have another name by then.
	askPatience = 10 * time.Second
	lookEvery   = 10 * time.Second
	// moment is how old a view may be by which a client is sent elsewhere. Nobody refuses such a
	// command, so that nothing else would show that the view is wrong.
	moment = 250 * time.Millisecond
)

// Table is a table as it is known by its name.
type Table struct {
	Name string

	routes *Routes
	seen   atomic.Pointer[View]
	looked atomic.Int64 // when a look was asked for last, as time since Routes.started

	mu     sync.Mutex // guards the following
	route  route.Table
	asking bool
}

// View is where a table is served, as far as that is known.
type View struct {
	Map  *route.Map    // nil before the first answer
	Gone proto.ErrCode // why there is no such table; proto.ErrOK when there is

	asked time.Duration // when the question began that it answers, as time since Routes.started
}

// Table returns the table of a name, which need not exist.
func (r *Routes) Table(name string) *Table {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.tables[name]; t != nil {
		return t
	}
	if len(r.tables) >= maxTables {
		for any := range r.tables { // who uses it goes on with what it has
			delete(r.tables, any)
			break
		}
	}
	t := &Table{Name: name, routes: r}
	t.seen.Store(&View{})
	r.tables[name] = t
	return t
}

// Wait returns when nobody asks any more, for which its life must have ended.
func (r *Routes) Wait() { r.asking.Wait() }

// View returns what is known. Somebody who finds no map sees to it that there will be one.
func (t *Table) View() *View {
	v := t.seen.Load()
	now := int64(time.Since(t.routes.started))
	if last := t.looked.Load(); v.Map == nil || now-last > int64(lookEvery) {
		if t.looked.CompareAndSwap(last, now) {
			t.mu.Lock()
			t.route.Look()
			t.mu.Unlock()
			t.kick()
		}
	}
	return v
}

// Recent tells whether a view says what was so a moment ago. If it does not, a later one will, as
// soon as the metas answer.
func (t *Table) Recent(v *View) bool {
	if (v.Map != nil || v.Gone != proto.ErrOK) && time.Since(t.routes.started)-v.asked <= moment {
		return true
	}
	t.mu.Lock()
	t.route.Refresh()
	t.mu.Unlock()
	t.kick()
	return false
}

// Suspect says that a partition was not served where a map said.
func (t *Table) Suspect(part int32, m *route.Map) {
	t.mu.Lock()
	newer := m != nil && t.route.Suspect(part, m.Version)
	t.mu.Unlock()
	if !newer {
		t.kick()
	}
}

// kick has somebody ask the metas, unless somebody does.
func (t *Table) kick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.asking || t.routes.life.Err() != nil {
		return
	}
	t.asking = true
	t.routes.asking.Go(t.ask)
}

// ask asks as long as there is something to ask.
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
		// Whatever the question is about: the answer has all partitions.
		ctx, cancel := context.WithTimeout(r.life, askPatience)
		resp, err := r.ask(ctx, t.Name)
		cancel()
		t.learn(resp, err)
	}
}

func (t *Table) learn(resp *proto.QueryCfgResponse, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Since(t.routes.started)
	if err != nil {
		t.route.Fail(now)
		return
	}
	_, _ = t.route.Answer(now, resp) // one that makes no sense counts as none
	v := &View{Map: t.route.Map(), Gone: t.route.Gone(), asked: t.route.Known()}
	if v.Gone == proto.ErrOK && v.Map == nil {
		v.Gone = t.route.Missing()
	}
	t.seen.Store(v)
}
