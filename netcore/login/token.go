package login

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"
)

// tokenKeyLen is the length of a key from NewTokenKey. Such a key signs only together with the
// cluster secret, if there is one, so that a copy of a data directory does not suffice. Keys of
// earlier releases have 32 bytes and sign alone, as servers of those releases expect.
const tokenKeyLen = 48

// NewTokenKey returns a random key for access.Snapshot.Tokens.
func NewTokenKey() []byte {
	key := make([]byte, tokenKeyLen)
	rand.Read(key)
	return key
}

// signingKeys returns the keys that verify a token; the first also signs. There are two while the
// cluster secret is being replaced.
func (d *Authenticator) signingKeys() [][]byte {
	key, r := d.Rules().Tokens(), d.cluster.ring.Load()
	if len(key) != tokenKeyLen || r == nil {
		return [][]byte{key}
	}
	bind := func(secret []byte) []byte {
		h := hmac.New(sha256.New, secret)
		h.Write(key)
		return h.Sum(nil)
	}
	if r.other == nil {
		return [][]byte{bind(r.key.Server)}
	}
	return [][]byte{bind(r.key.Server), bind(r.other.Server)}
}

// ConsoleLogin identifies a login: its session cookie and all tokens derived from it.
type ConsoleLogin struct {
	User   string
	Expiry int64 // Unix seconds
}

// LoginsOf returns the logins of a session cookie and of an Authorization header, if they are
// valid.
func (d *Authenticator) LoginsOf(cookie, header string) (logins []ConsoleLogin) {
	if d == nil {
		return nil
	}
	token, _ := cutScheme(header, "Bearer")
	for _, c := range [][2]string{{sessionMark, cookie}, {tokenMark, token}} {
		if user, times, ok := d.verified(c[0], c[1], d.clock.Now()); ok {
			logins = append(logins, ConsoleLogin{user, times[len(times)-1].Unix()})
		}
	}
	return logins
}

// expiries keeps apart the logins that begin in the same second on this server.
type expiries struct {
	mu   sync.Mutex
	used map[ConsoleLogin]struct{}
}

const (
	maxExpiries = 4096
	// maxExpiryShift bounds by how many seconds a login is extended to make its expiry unique.
	maxExpiryShift = 60
)

// firstExpiry returns the earliest expiry, in Unix seconds, of a login that begins at now.
func (d *Authenticator) firstExpiry(user string, now time.Time) int64 {
	return max(now.Add(SessionTime).Unix(), d.Rules().Book().LogoutsOf(user).Through+1)
}

// maxIssuerLead is how far the clock of the server that began a login may be ahead. A login from a
// later time would outlast SessionTime by the error of that clock.
const maxIssuerLead = time.Hour

// NewExpiry returns the expiry for a login that begins now. It differs from those of the user's
// other recent logins, so that a logout ends only one, and no logout covers it.
func (d *Authenticator) NewExpiry(user string) time.Time {
	book, e := d.Rules().Book(), &d.expiries
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.used == nil || len(e.used) >= maxExpiries {
		e.used = map[ConsoleLogin]struct{}{}
	}
	first := d.firstExpiry(user, d.clock.Now())
	for l := (ConsoleLogin{user, first}); ; l.Expiry++ {
		if _, used := e.used[l]; (!used || l.Expiry >= first+maxExpiryShift) && !book.LoggedOut(user, l.Expiry) {
			e.used[l] = struct{}{}
			return time.Unix(l.Expiry, 0)
		}
	}
}
