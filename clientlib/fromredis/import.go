// Package fromredis brings the keys of a Redis into tables: those of an RDB file, or those of a
// live server, whose changes it then follows. Repair puts records where the port for Redis looks
// for them, after the proxy of Apache Pegasus has written them elsewhere.
//
// It writes commands of Redis with the RPC that the port uses, so it does not know how a key lies
// in a table, and the servers need no port for Redis.
package fromredis

import (
	"bufio"
	"context"
	"fmt"
	"hash/maphash"
	"io"
	"sync"
	"sync/atomic"

	"golang.org/x/time/rate"

	"pegasus/clientlib"
	"pegasus/clientlib/fromredis/rdb"
)

// Import is one move. Its counts may be read at any time.
type Import struct {
	// Tables has the table of each database, or nil for one that is not wanted. Keys of other
	// databases are left out.
	Tables map[int]*clientlib.Table
	// Rate limits the keys and elements of a snapshot that are written per second; 0: no limit.
	Rate int
	// Omit is told what is left out, one at a time. Its error ends the import.
	Omit func(Omission) error
	// Note is told what else people should know.
	Note func(text string)

	Written, Expired, Skipped, Omitted atomic.Int64 // keys
	Changes                            atomic.Int64 // commands that were followed

	limiter *rate.Limiter
	// expiringFields: some field of a hash has had an expiry of its own.
	expiringFields atomic.Bool

	mu    sync.Mutex
	named map[uint64]bool
}

// Omission is something that is not in the tables.
type Omission struct {
	DB  int
	Key []byte // nil for what is no key
	Why string
}

// mostNamed omissions are remembered, so that a key is named once however often it changes.
const mostNamed = 1 << 20

var seed = maphash.MakeSeed()

func (m *Import) omit(o Omission) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	name := maphash.String(seed, fmt.Sprintf("%d %q %s", o.DB, o.Key, o.Why))
	if m.named[name] {
		return nil
	}
	if m.named == nil {
		m.named = map[uint64]bool{}
	}
	if len(m.named) < mostNamed {
		m.named[name] = true
	}
	m.Omitted.Add(1)
	return m.Omit(o)
}

const noTable = "no table is named for its database"

// Check reads a file without writing, and returns how many keys each database has. With tell, it
// counts and names what File would, but for what only the servers can refuse.
func (m *Import) Check(ctx context.Context, in io.Reader, tell bool) (keys map[int]int64, err error) {
	keys = map[int]int64{}
	s, err := rdb.ReadFile(bufio.NewReader(in), func(p *rdb.Piece) error {
		if !p.Last {
			return ctx.Err()
		}
		keys[p.DB]++
		switch table, named := m.Tables[p.DB]; {
		case !tell:
		case named && table == nil:
			m.Skipped.Add(1)
		case past(p.Expires):
			m.Expired.Add(1)
		case p.Unread != "":
			return m.omit(Omission{p.DB, p.Key, p.Unread})
		default:
			m.Written.Add(1)
		}
		return ctx.Err()
	})
	if err == nil && tell {
		err = m.beside(s)
	}
	return keys, err
}

// File writes the keys of an RDB file. What is wrong with the file is an rdb.Error.
func (m *Import) File(ctx context.Context, in io.Reader) error {
	_, err := m.load(ctx, bufio.NewReader(in), rdb.ReadFile)
	return err
}

func (m *Import) load(ctx context.Context, in *bufio.Reader, read func(*bufio.Reader, func(*rdb.Piece) error) (rdb.Summary, error)) (rdb.Summary, error) {
	if m.Rate > 0 && m.limiter == nil {
		m.limiter = rate.NewLimiter(rate.Limit(m.Rate), max(m.Rate/10, 1))
	}
	w := m.newWriter(ctx, false)
	s, err := read(in, w.add)
	if err = w.wait(err); err != nil {
		return s, err
	}
	return s, m.beside(s)
}

const functions = "libraries of functions"

// beside names what a snapshot has that is no key.
func (m *Import) beside(s rdb.Summary) error {
	// Modules that are merely loaded write some, so it does not count as a loss.
	for _, name := range s.Modules {
		m.Note("the data that the module " + name + " keeps beside its keys is not imported")
	}
	if s.Functions > 0 {
		return m.omit(Omission{Why: functions})
	}
	return nil
}
