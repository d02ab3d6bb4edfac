// Package timesource holds the wall clock of the components that are built before the server's
// cluster time exists: TLS, logins, the audit log and storage providers. A server gives one Source
// to all of them. The package does not know package clustertime, so that clients can import it.
package timesource

import (
	"sync/atomic"
	"time"
)

// Source is a replaceable clock, safe for concurrent use. The zero value and nil are the local
// clock.
type Source struct {
	now atomic.Pointer[func() time.Time]
}

// Use replaces the clock. It does nothing for a nil Source.
func (s *Source) Use(now func() time.Time) {
	if s != nil {
		s.now.Store(&now)
	}
}

// Now returns the current time.
func (s *Source) Now() time.Time {
	if s != nil {
		if now := s.now.Load(); now != nil {
			return (*now)()
		}
	}
	return time.Now()
}

// Of returns a Source that uses a clock from the start.
func Of(now func() time.Time) *Source {
	s := new(Source)
	s.Use(now)
	return s
}
