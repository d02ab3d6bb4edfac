// Package fairshare divides the resources of a server among their owners: the time of a loop and
// its lanes (Ledger), workers (Workers), bounded queues (Pool) and memory (Owner). It counts each
// table's time, queue delays and shed requests. The manual's page "Bounded resources" lists them
// all.
//
// Shares of time are equal, and not measured in requests, whose costs differ by a factor of a
// million. No capacity is left idle: a table that is alone gets all of it. When a table sends
// expensive requests beside another table, it is restricted: turns of the loop become short, and
// its computations move to threads of lower priority. That costs some throughput, so cheap requests
// never cause it.
//
// The package reads no clock and knows no requests. Times are nanoseconds on a monotonic clock.
package fairshare

import (
	"sync"
	"time"
)

// The time that a flow may use in one turn of the loop.
const (
	// LongQuantum keeps heartbeats and replication going under any load, and leaves the batches of
	// ordinary loads whole.
	LongQuantum = 4 * time.Millisecond
	// ShortQuantum applies while a table of the loop is restricted.
	ShortQuantum = 300 * time.Microsecond
)

// RestrictedStep bounds a command of a restricted table on the loop. A longer command goes to a
// lane.
const RestrictedStep = 500 * time.Microsecond

// RestrictedReply is the size in bytes of a reply whose TransferTime is about that long. A larger
// read of a restricted table is paced like a scan, because the loop must copy and send its reply.
const RestrictedReply = 256 << 10

const (
	// period is how often the tables are classified.
	period = 20 * time.Millisecond
	// A table is heavy if it uses more than 1/heavyPart of a processor with requests that take more
	// than expensive on average.
	heavyPart = 4
	expensive = 30 * time.Microsecond
	// inUse is how long a table counts as in use after a request.
	inUse = 5 * time.Second
)

// Ledger holds the accounts of one loop. Only that loop may use it.
type Ledger struct {
	// ExtraTime is added to every quantum. Tests that drive a loop by hand set it.
	ExtraTime time.Duration
	// Owners are those of the server's memory, or nil.
	Owners *Owners

	server *Activity
	// accounts are kept alive by the replicas and the queued work of their tables.
	accounts weakMap[int32, Account]
	active   []*Account // those with recent use

	turn      int64
	quantum   time.Duration
	contended bool // more than one table of the server is in use

	periodStart int64
	span        time.Duration // elapsed time, halved like Account.used
}

// NewLedger returns the ledger of a loop. The loops of a server share an Activity.
func NewLedger(server *Activity) *Ledger {
	return &Ledger{server: server, turn: 1, quantum: LongQuantum}
}

// Account returns the account of a table.
func (l *Ledger) Account(table int32) *Account {
	if a := l.accounts.get(table); a != nil {
		return a
	}
	a := &Account{Table: table, Owner: l.Owners.Table(table), ledger: l}
	a.Reads.Account, a.Writes.Account = a, a
	l.accounts.put(table, a)
	return a
}

// EndTurn gives every flow another quantum.
func (l *Ledger) EndTurn(now int64) {
	l.turn++
	if now-l.periodStart >= int64(period) {
		l.classify(now)
	}
}

// classify ends a period.
func (l *Ledger) classify(now int64) {
	l.span += min(time.Duration(now-l.periodStart), inUse)
	l.periodStart = now
	anyHeavy, keep := false, l.active[:0]
	for _, a := range l.active {
		a.settle(now)
		if a.Table != 0 && (a.fresh || a.computing > 0) {
			l.server.note(a.Table, now)
		}
		a.heavy = a.used > l.span/heavyPart && a.used > time.Duration(a.requests)*expensive
		anyHeavy = anyHeavy || a.heavy
		a.used, a.requests, a.fresh = a.used/2, a.requests/2, false
		if a.listed = a.heavy || a.running > 0 || a.used > time.Millisecond; a.listed {
			keep = append(keep, a)
		} else {
			a.used, a.requests = 0, 0
		}
	}
	clear(l.active[len(keep):])
	l.active, l.span = keep, l.span/2
	l.quantum = LongQuantum
	if l.contended = anyHeavy && l.server.several(now); l.contended {
		l.quantum = ShortQuantum
	}
}

// Activity knows whether several tables of a server are in use. Tables on different loops compete
// too, for processors. The zero value is ready, and any goroutine may use it.
type Activity struct {
	mu     sync.Mutex
	latest [2]tableUse // of two different tables, the later first
}

type tableUse struct {
	table int32
	at    int64
}

func (a *Activity) note(table int32, now int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.latest[0].table != table {
		a.latest[1] = a.latest[0]
	}
	a.latest[0] = tableUse{table, now}
}

func (a *Activity) several(now int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.latest[1].table != 0 && now-a.latest[1].at < int64(inUse)
}
