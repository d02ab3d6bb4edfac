package databases

import (
	"context"
	"sync"
	"time"
)

const (
	// MaxAge is how long a listing is recent.
	MaxAge = time.Second
	// queryPause limits the load that clients can put on the meta leader.
	queryPause   = 20 * time.Millisecond
	queryTimeout = 10 * time.Second
)

// List asks the meta servers for the names of the tables with Prefix and redis.numbered.
type List func(context.Context) ([]string, error)

// Catalog caches which databases exist. It queries only on demand, so a server whose clients use
// only listed tables and no INFO sends nothing. It is safe for concurrent use.
type Catalog struct {
	list List
	life context.Context

	mu        sync.Mutex
	numbering Numbering
	numbered  []string  // the latest answer
	tables    []string  // numbering.Among(numbered)
	asked     time.Time // when the query behind tables began
	waiting   time.Time // since when a listing is wanted; zero if none is
	// The number of the latest query that has begun, has succeeded, and is wanted.
	begun, answered, wanted Ticket
	running                 bool
}

// Ticket identifies a query. Later queries have higher tickets.
type Ticket uint64

// Listing is the result of a query.
type Listing struct {
	// Tables has the table of each number, as Numbering.Among. It must not be changed.
	Tables []string
	Ticket Ticket // 0 before the first answer
	Recent bool
	// Stalled reports that the meta servers have not answered for MaxAge.
	Stalled bool
}

// Has reports whether a number has a table.
func (l Listing) Has(number int) bool { return number < len(l.Tables) && l.Tables[number] != "" }

// NewCatalog returns a catalog that queries until life ends.
func NewCatalog(life context.Context, n Numbering, list List) *Catalog {
	return &Catalog{numbering: n, list: list, life: life, tables: n}
}

// SetNumbering replaces the listed tables.
func (c *Catalog) SetNumbering(n Numbering) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.numbering, c.tables = n, n.Among(c.numbered)
}

// Listing returns the latest listing, and starts a query if that is not recent.
func (c *Catalog) Listing() Listing {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := Listing{
		Tables: c.tables, Ticket: c.answered, Recent: time.Since(c.asked) <= MaxAge,
		Stalled: !c.waiting.IsZero() && time.Since(c.waiting) > MaxAge,
	}
	if !l.Recent && c.answered >= c.wanted {
		c.request()
	}
	return l
}

// Refresh starts a query. A listing with its ticket or a later one has every table that was created
// before the call.
func (c *Catalog) Refresh() Ticket {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.request()
	return c.wanted
}

// request needs mu.
func (c *Catalog) request() {
	c.wanted = c.begun + 1
	if c.waiting.IsZero() {
		c.waiting = time.Now()
	}
	if !c.running {
		c.running = true
		go c.run()
	}
}

// run queries until the wanted listing has arrived.
func (c *Catalog) run() {
	for pause := queryPause; c.life.Err() == nil; {
		ticket, ok := c.begin()
		if !ok {
			return
		}
		if c.query(ticket) {
			pause = queryPause
		} else {
			pause = min(2*pause, MaxAge)
		}
		select {
		case <-time.After(pause):
		case <-c.life.Done():
		}
	}
}

// begin returns the ticket of the next query, or false if none is wanted.
func (c *Catalog) begin() (Ticket, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running = c.answered < c.wanted; c.running {
		c.begun++
	}
	return c.begun, c.running
}

func (c *Catalog) query(ticket Ticket) (answered bool) {
	ctx, cancel := context.WithTimeout(c.life, queryTimeout)
	defer cancel()
	began := time.Now()
	names, err := c.list(ctx)
	if err != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.numbered = names
	c.tables, c.asked, c.answered, c.waiting = c.numbering.Among(names), began, ticket, time.Time{}
	if c.wanted > ticket {
		c.waiting = time.Now()
	}
	return true
}
