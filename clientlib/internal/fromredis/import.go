// Package fromredis imports Redis keys into tables, from an RDB file or from a live server, whose
// changes it then follows. Repair moves records that the Redis proxy of Apache Pegasus wrote to
// where the Redis port looks for them.
//
// It writes through package wholekey, so it does not know how a key is laid out in a table, and the
// servers need no Redis port.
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
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/rdb"
)

// Import is one import run. Its counters may be read at any time.
type Import struct {
	// Tables maps each database to its table, or to nil to skip it. Keys of other databases are
	// reported as omissions.
	Tables map[int]*clientlib.Table
	// Rate limits the keys and elements of a snapshot that are written per second; 0: no limit.
	Rate int
	// Omit is called for each omission, one call at a time. An error ends the import.
	Omit func(Omission) error
	// Note receives other messages for the user.
	Note func(text string)

	Written, Expired, Skipped, Omitted atomic.Int64 // keys
	Changes                            atomic.Int64 // commands that were replicated

	limiter *rate.Limiter
	targets map[*clientlib.Table]*wholekey.Target
	// expiringFields is set once any hash field has had its own expiry.
	expiringFields atomic.Bool

	mu    sync.Mutex
	named map[uint64]bool
}

// Omission describes data that was not imported.
type Omission struct {
	DB  int
	Key []byte // nil for data that is not a key
	Why string
}

// maxRememberedOmissions omissions are remembered, so that a key is reported once however often it changes.
const maxRememberedOmissions = 1 << 20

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
	if len(m.named) < maxRememberedOmissions {
		m.named[name] = true
	}
	m.Omitted.Add(1)
	return m.Omit(o)
}

const noTable = "no table is named for its database"

// Check reads a file without writing, and returns the number of keys in each database. If tell is
// set, it counts and reports keys as File would, except for errors that only the servers can
// detect.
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
		case isExpired(p.Expires):
			m.Expired.Add(1)
		case p.Unread != "":
			return m.omit(Omission{p.DB, p.Key, p.Unread})
		default:
			m.Written.Add(1)
		}
		return ctx.Err()
	})
	if err == nil && tell {
		m.reportModules(s)
	}
	return keys, err
}

// File imports the keys of an RDB file. An invalid file causes an rdb.Error.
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
	m.reportModules(s)
	for _, source := range s.Libraries {
		if err := m.function(ctx, "load", "replace", source); err != nil {
			return s, err
		}
	}
	return s, nil
}

func (m *Import) reportModules(s rdb.Summary) {
	// Modules write such data merely by being loaded, so it does not count as an omission.
	for _, name := range s.Modules {
		m.Note("the data that the module " + name + " keeps beside its keys is not imported")
	}
}
