// Package replay detects Kerberos authenticators that are presented twice.
//
// All servers of a cluster have the same service principal, so RFC 4120 (section 3.2.3) requires
// them to share a replay cache. Each server has a Cache for its own logins. The shared cache is one
// more Cache in the memory of every meta server, which servers reach through a Client.
package replay

import (
	"crypto/sha256"
	"errors"
	"sync"
	"time"
)

// Cache remembers authenticators. The zero value is ready and safe for concurrent use.
type Cache struct {
	mu                sync.Mutex
	current, previous map[Digest]Claimant
	began             time.Time // of current
}

// Digest identifies an authenticator.
type Digest [16]byte

// DigestOf returns the digest of an encrypted authenticator.
func DigestOf(authenticator []byte) Digest {
	sum := sha256.Sum256(authenticator)
	return Digest(sum[:])
}

// Claimant identifies the server that presented a digest, so that it can repeat a request whose
// reply was lost. The zero value can repeat nothing.
type Claimant uint64

const (
	// Period is how long an authenticator is valid: twice the permitted clock skew.
	Period = 10 * time.Minute
	// maxEntries limits the logins per Period, and the memory to about 100 MB.
	maxEntries = 1 << 20
)

// ErrRepeated is the error for an authenticator that was presented before.
var ErrRepeated = errors.New("the client's request is a duplicate, possibly a replay attack")

var errFull = errors.New("too many logins within minutes")

// Add records a digest for at least one Period and at most two. now needs a monotonic reading, so
// that no step of a clock empties the cache.
func (c *Cache) Add(d Digest, by Claimant, now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if age := now.Sub(c.began); age >= Period {
		c.previous = c.current
		if age >= 2*Period {
			c.previous = nil
		}
		c.current, c.began = map[Digest]Claimant{}, now
	}
	first, seen := c.current[d]
	if !seen {
		first, seen = c.previous[d]
	}
	switch {
	case seen && (by == 0 || by != first):
		return ErrRepeated
	case len(c.current) >= maxEntries:
		return errFull
	}
	c.current[d] = by
	return nil
}
