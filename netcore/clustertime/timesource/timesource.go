// Package timesource holds the wall clock of a component that is built before the server's cluster
// time exists. It does not know package clustertime, so that clients can import it.
package timesource

import (
	"sync/atomic"
	"time"
)

// Source is a replaceable clock, safe for concurrent use. The zero value is the local clock.
type Source struct {
	now atomic.Pointer[func() time.Time]
}

// Use replaces the clock.
func (s *Source) Use(now func() time.Time) { s.now.Store(&now) }

// Now returns the current time.
func (s *Source) Now() time.Time {
	if now := s.now.Load(); now != nil {
		return (*now)()
	}
	return time.Now()
}
